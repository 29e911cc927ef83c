"""Keys: their normal form, what is refused, and folders."""

from __future__ import annotations

import json
import unicodedata
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsa.core.files.filenames import escape_non_ascii
from capsa.core.files.names import (
    as_stored_path,
    check_new_path,
    check_path,
    check_prefix,
    folders_of,
    is_valid_path,
    last_part,
    prefix_spellings,
    spellings,
    typed_new_path,
)
from capsa.errors import UsageError

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "names.json").read_text("utf-8"))


@pytest.mark.parametrize("vector", VECTORS["keys"], ids=lambda vector: vector["why"])
def test_paths(vector: dict[str, str]) -> None:
    assert check_path(vector["in"]).encode().hex() == vector["utf8"]


@pytest.mark.parametrize("vector", VECTORS["refused"], ids=lambda vector: vector["why"])
def test_refused_paths(vector: dict[str, str]) -> None:
    with pytest.raises(UsageError) as caught:
        check_path(vector["in"])
    assert caught.value.hint


@pytest.mark.parametrize("vector", VECTORS["reserved"], ids=lambda vector: vector["why"])
def test_reserved_characters_are_read_and_not_written(vector: dict[str, str]) -> None:
    assert check_path(vector["in"]) == vector["in"]
    with pytest.raises(UsageError, match="reserved"):
        check_new_path(vector["in"])


@pytest.mark.parametrize("vector", VECTORS["not reserved"] + VECTORS["keys"], ids=lambda vector: vector["why"])
def test_all_other_paths_can_be_written(vector: dict[str, str]) -> None:
    assert check_new_path(vector["in"]) == check_path(vector["in"])


@pytest.mark.parametrize(
    ("typed", "forms"),
    [
        ("a", ("a",)),
        ("\u00e9", ("\u00e9",)),
        ("e\u0301", (escape_non_ascii("e\u0301".encode()), "\u00e9", "e\u0301")),
        ("\u212a/b", (escape_non_ascii("\u212a".encode()) + "/b", "K/b", "\u212a/b")),
        ("e\u0301" * 500, ("\u00e9" * 500,)),  # as it is typed it is too long for a key
    ],
)
def test_a_typed_path_is_looked_for_to_the_byte_first_and_then_in_its_normal_form(
    typed: str, forms: tuple[str, ...]
) -> None:
    assert spellings(typed) == forms
    assert prefix_spellings(typed + "/") == tuple(form + "/" for form in forms)


@pytest.mark.parametrize("name", ["e\u0301", "e\u0301\r", "e\u0301\udcff"])
@pytest.mark.parametrize("folder", ["e\u0301", "\u00e9", "a"])
def test_a_name_that_has_a_twin_is_looked_for_in_folders_with_a_twin_and_without(folder: str, name: str) -> None:
    exact = escape_non_ascii(name.encode(errors="surrogateescape"))
    forms = spellings(f"{folder}/{name}")
    assert forms[0] == (escape_non_ascii(folder.encode()) if folder == "e\u0301" else folder) + "/" + exact
    assert unicodedata.normalize("NFC", folder) + "/" + exact in forms


def test_names_that_all_might_have_twins_are_looked_for_in_few_forms() -> None:
    assert len(spellings("/".join(["e\u0301"] * 40))) < 20


@pytest.mark.parametrize(
    ("path", "stored_path"),
    [
        ("./photos/x", "photos/x"),
        ("/photos/x", "photos/x"),
        ("./.x", ".x"),
        ("photos/.x", "photos/.x"),
    ],
)
def test_a_stored_path_may_be_typed_as_a_local_path(path: str, stored_path: str) -> None:
    assert spellings(path) == prefix_spellings(path) == (stored_path,)
    assert prefix_spellings(f"{path}/") == (f"{stored_path}/",)
    with pytest.raises(UsageError, match="names a folder"):
        spellings(f"{path}/")


def test_a_new_stored_path_may_be_typed_as_a_local_path() -> None:
    assert typed_new_path("./photos/x", folder=False) == typed_new_path("/photos/x/", folder=True) == "photos/x"
    with pytest.raises(UsageError, match="names a folder"):
        typed_new_path("photos/", folder=False)
    for path, folder in (("", False), ("/", True), (".", True)):
        with pytest.raises(UsageError):
            typed_new_path(path, folder=folder)


@pytest.mark.parametrize("path", ["", ".", "./", "/"])
def test_a_local_path_to_all_stored_paths_is_a_prefix_and_no_stored_path(path: str) -> None:
    assert as_stored_path(path) == ""
    assert prefix_spellings(path) == ("",)
    with pytest.raises(UsageError):
        spellings(path)


@pytest.mark.parametrize("path", ["../x", "photos/../x", "..", "//x", "photos//x"])
def test_a_local_path_that_leads_elsewhere_is_no_stored_path(path: str) -> None:
    with pytest.raises(UsageError):
        prefix_spellings(path)


@given(st.text(max_size=40))
def test_stored_paths_are_sound_if_any_python_could_have_written_them(text: str) -> None:
    """The same rules but for the normal form, which is the only one that depends on tables."""
    try:
        assert is_valid_path(check_path(text))
    except UsageError:
        with suppress(UnicodeEncodeError):
            assert not is_valid_path(text)


@given(st.text(max_size=40))
def test_the_normal_form_is_its_own(text: str) -> None:
    try:
        path = check_path(text)
    except UsageError:
        return
    assert check_path(path) == path
    assert check_path("/".join((*list(folders_of(path))[-1:], last_part(path)))) == path


def test_a_huge_text_is_refused_without_being_normalised() -> None:
    with pytest.raises(UsageError, match="longer"):
        check_path("e\u0301" * 100_000)


@pytest.mark.parametrize(("text", "prefix"), [("", ""), ("a", "a"), ("a/", "a/"), ("e\u0301/", "\u00e9/")])
def test_prefixes(text: str, prefix: str) -> None:
    assert check_prefix(text) == prefix


@pytest.mark.parametrize("text", ["/", "a//", "..", "../", "a\n"])
def test_refused_prefixes(text: str) -> None:
    with pytest.raises(UsageError):
        check_prefix(text)


def test_folders() -> None:
    assert list(folders_of("a/b/c")) == ["a", "a/b"]
    assert list(folders_of("a")) == []
    assert last_part("a/b/c") == "c"
