"""Names of files as parts of keys: any bytes go in, and the same come out."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsa.core.files.filenames import (
    escape_filename,
    escape_link_target,
    escape_non_ascii,
    has_escaped_bytes,
    is_canonical_escape,
    parse_display_escapes,
    plain,
    unescape_path,
)
from capsa.core.files.names import check_new_path, is_valid_path, spellings
from capsa.core.files.pages import check_name, name_on_page

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "names.json").read_text("utf-8"))
BYTES = st.binary(min_size=1, max_size=60).filter(lambda name: not {0, 0x2F} & {*name} and name not in (b".", b".."))
TEXT = st.text(st.characters(codec="utf-8") | st.integers(0x10FE00, 0x10FEFF).map(chr), min_size=1, max_size=20)


@pytest.mark.parametrize("vector", VECTORS["names"], ids=lambda vector: vector["why"])
def test_names(vector: dict[str, str]) -> None:
    name = bytes.fromhex(vector["bytes"])
    assert (escape_filename(name), escape_non_ascii(name)) == (vector["part"], vector["exact"])
    assert unescape_path(vector["exact"]) == name
    assert unescape_path(vector["part"]) == name or vector["why"] in ("decomposed becomes composed", "Kelvin sign")


@pytest.mark.parametrize("vector", VECTORS["targets"], ids=lambda vector: vector["why"])
def test_targets_of_links(vector: dict[str, str]) -> None:
    assert escape_link_target(bytes.fromhex(vector["bytes"])) == vector["text"]
    assert unescape_path(vector["text"]).hex() == vector["bytes"]


@pytest.mark.parametrize("vector", VECTORS["stands for itself"], ids=lambda vector: vector["why"])
def test_what_spells_no_name_stands_for_itself(vector: dict[str, str]) -> None:
    assert unescape_path(vector["in"]) == vector["in"].encode()


@given(BYTES)
def test_every_name_has_a_path_and_comes_back(name: bytes) -> None:
    exact, usual = escape_non_ascii(name), escape_filename(name)
    assert unescape_path(exact) == name
    assert unescape_path(usual) == (name if has_escaped_bytes(usual) else usual.encode())
    assert escape_filename(unescape_path(usual)) == usual
    for part in (exact, usual):
        assert check_new_path(f"a/{part}/b") == f"a/{part}/b"
        assert is_valid_path(part) and (part.isascii() or is_canonical_escape(part))
        check_name(name_on_page(part))


@given(TEXT)
def test_no_spelling_leads_out_of_a_folder(part: str) -> None:
    assert unescape_path(part).count(b"/") == part.count("/")
    assert unescape_path(part).count(b"\0") == part.count("\0")
    assert unescape_path(part) not in (b"", b".", b"..") or part in (".", "..")


def test_a_name_that_is_too_long_for_its_page_is_cut() -> None:
    assert name_on_page(escape_filename(b"\xff" * 100)) == "\U0010feff" * 63
    assert name_on_page("a" * 300) == "a" * 300, "which is no name"


def test_patterns_are_matched_with_what_is_spelled() -> None:
    assert plain(escape_filename(b"a\r\xff")) == "a\r\udcff"
    assert plain("caf\u00e9") == "caf\u00e9"


@pytest.mark.parametrize(
    ("typed", "forms"),
    [
        (r"a\xff", (r"a\xff", "a\U0010feff")),
        (r"Icon\x0d", (r"Icon\x0d", "Icon\U0010fe0d")),
        ("Icon\r", ("Icon\U0010fe0d",)),
        ("a\udcff/b", ("a\U0010feff/b",)),
        ("a\U0010feff", ("a\U0010feff",)),
        (r"rtl\u202egpj.exe", (r"rtl\u202egpj.exe", "rtl\u202egpj.exe")),
        (r"a\x41\x2f\xZZ", (r"a\x41\x2f\xZZ",)),
        (r"a\u002f", (r"a\u002f",)),
        (r"a\ud800", (r"a\ud800",)),
    ],
)
def test_a_path_can_be_typed_as_it_is_shown(typed: str, forms: tuple[str, ...]) -> None:
    assert spellings(typed) == forms


def test_what_is_shown_is_read_back() -> None:
    assert parse_display_escapes(r"\xe9\x0a") == "\U0010fee9\U0010fe0a"
