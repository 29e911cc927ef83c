"""Exclusions against gitignore(5): every row of the tables is what `git check-ignore` says of it."""

from __future__ import annotations

import pytest

from capsa.client.scan.exclusions import IGNORE_SIZE_MAX, NO_RULES, Rules
from capsa.errors import UsageError


def of_file(content: str, folder: str = "", rules: Rules = NO_RULES) -> Rules:
    return rules.within(folder, content.encode(), ".capsaignore")


@pytest.mark.parametrize(
    ("pattern", "excluded", "kept"),
    [
        ("foo", ["foo", "foo/", "a/foo", "a/b/foo/"], ["food", "a/afoo", "foo2/"]),
        ("foo/", ["foo/", "a/foo/"], ["foo", "a/foo"]),
        ("/foo", ["foo", "foo/"], ["a/foo", "a/foo/"]),
        ("a/foo", ["a/foo", "a/foo/"], ["b/a/foo", "foo"]),
        ("a/foo/", ["a/foo/"], ["a/foo", "b/a/foo/"]),
        ("*.o", ["x.o", ".o", "a/x.o", "x.o/"], ["x.oo", "o"]),
        ("a/*.o", ["a/x.o"], ["a/b/x.o", "x.o"]),
        ("x?", ["xy", "a/x1"], ["x", "xyz", "x/"]),
        ("[ab].c", ["a.c", "d/b.c"], ["c.c", "ab.c"]),
        ("[!ab].c", ["c.c"], ["a.c", "d/b.c"]),
        ("a[!b]c", ["axc", "d/axc"], ["abc", "a/c"]),
        ("**/foo", ["foo", "a/foo", "a/b/foo/"], ["food"]),
        ("foo/**", ["foo/x", "foo/a/b", "foo/a/"], ["foo", "foo/", "a/foo/x"]),
        ("a/**/b", ["a/b", "a/x/b", "a/x/y/b/"], ["b", "c/a/b", "a/x/bb"]),
        ("*", ["a", "a/", "a/b"], []),
        ("*/", ["a/", "a/b/"], ["a", "a/b"]),
        ("**", ["a", "a/b/"], []),
        ("\\#x", ["#x"], ["x"]),
        ("\\!x", ["!x"], ["x"]),
        ("foo\\ ", ["foo "], ["foo"]),
        ("foo   ", ["foo"], ["foo "]),
        ("a b", ["a b", "c/a b"], ["a", "b"]),
        ("café", ["café", "x/café"], ["cafe"]),
        ("caf\N{LATIN SMALL LETTER E}\N{COMBINING ACUTE ACCENT}", ["caf\N{LATIN SMALL LETTER E WITH ACUTE}"], ["cafe"]),
        ("Icon[\r]", ["Icon\r"], ["Icon"]),
        ("Icon\r\r", ["Icon\r"], ["Icon"]),
        ("f\t", ["f\t"], ["f"]),
        (" f", [" f"], ["f"]),
        ("f\\  ", ["f "], ["f", "f  "]),
        ("f\\\\ ", ["f\\"], ["f\\ "]),
        ("*.[[:digit:]]", ["log.1"], ["log.a", "log.:", "log.1]"]),
        ("[![:upper:][:punct:]x-z]", ["a", "1"], ["A", "-", "y"]),
        ("[]-]", ["]", "-"], ["a"]),
        ("[z-a]", ["z"], ["a", "m"]),
        ("a/b[!x]c", ["a/byc"], ["a/b/c"]),
        ("a[/b]c", ["abc"], ["a/c", "d/abc"]),
        ("**.orig", ["a.orig", "d/a.orig"], ["orig"]),
        ("a/**b", ["a/b", "a/xb"], ["a/x/b"]),
        ("a//", [], ["a", "a/"]),
        ("caf??", ["café"], ["cafe"]),
        ("a*", ["a\nb"], ["b\na"]),
        ("#foo", [], ["foo", "#foo"]),
        ("", [], ["a", "a/"]),
    ],
)
def test_a_pattern_fits_what_git_says(pattern: str, excluded: list[str], kept: list[str]) -> None:
    rules = of_file(f"{pattern}\n")
    judged = {path: rules.exclude(path.removesuffix("/"), is_folder=path.endswith("/")) for path in [*excluded, *kept]}
    assert judged == dict.fromkeys(excluded, True) | dict.fromkeys(kept, False)


@pytest.mark.parametrize(
    ("lines", "path", "excluded"),
    [
        ("*.o\n!keep.o", "keep.o", False),
        ("!keep.o\n*.o", "keep.o", True),
        ("*\n!*/\n!*.c", "a/x.c", False),
        ("*\n!*/\n!*.c", "a/x.h", True),
        ("*\n!*/\n!*.c", "a/", False),
        ("*/\n!a/", "a/b/", True),
        ("/foo\n!foo/bar", "foo/bar", False),
        ("x\n!/foo", "foo/x", True),
        ("a\r\nb\r\n", "b", True),
        ("\ufeffa\n", "a", True),
    ],
)
def test_the_last_pattern_that_fits_decides(lines: str, path: str, excluded: bool) -> None:
    assert of_file(lines).exclude(path.removesuffix("/"), is_folder=path.endswith("/")) is excluded


def test_inner_files_come_after_outer_ones_and_the_command_line_after_all() -> None:
    rules = Rules.of(["*.tmp", "!/a/b/given.log"])
    top = of_file("*.log\n/top\n", rules=rules)
    outer = of_file("!*.log\n/top\n", "a", top)
    inner = of_file("*.log\n!x.tmp\n", "a/b", outer)
    asked = [
        (top, ("x.log", "top")),
        (outer, ("a/x.log", "a/top")),
        (inner, ("a/b/x.log", "a/b/given.log", "a/b/x.tmp", "a/b/top")),
    ]
    said = {path: rules.exclude(path, is_folder=False) for rules, paths in asked for path in paths}
    assert said == {
        "x.log": True,
        "a/x.log": False,
        "a/b/x.log": True,
        "a/b/given.log": False,
        "a/b/x.tmp": True,
        "top": True,
        "a/top": True,
        "a/b/top": False,
    }


@pytest.mark.parametrize("pattern", ["!", "/", "//", "foo\\", "foo[", "[!]", "[[:alfa:]]"])
def test_what_is_no_pattern_matches_nothing_in_a_file_and_is_refused_as_an_option(pattern: str) -> None:
    rules = of_file(f"*.o\n\n{pattern}\n*.a\n")
    names = ["x.o", "x.a", "foo", "a", pattern.strip("/") or "b"]
    assert [name for name in names if rules.exclude(name, is_folder=True)] == ["x.o", "x.a"]
    with pytest.raises(UsageError, match=r"^--exclude .* is not a valid pattern"):
        Rules.of(["good", pattern])


def test_a_file_of_patterns_has_a_bound_and_is_text() -> None:
    line = b"#" * (IGNORE_SIZE_MAX - 4)
    assert NO_RULES.within("", line + b"\nfoo", "there").exclude("foo", is_folder=False)
    with pytest.raises(UsageError, match="there has more than 1048576 bytes"):
        NO_RULES.within("", line + b"\n food", "there")
    with pytest.raises(UsageError, match="there is not UTF-8 text"):  # git would exclude everything
        NO_RULES.within("", b"secret\n" + "*.log\n".encode("utf-16-le"), "there")


@pytest.mark.parametrize("pattern", ["/caf?", "/caf[!a-z]"])
def test_a_wildcard_matches_a_byte_of_a_name_that_is_not_utf_8(pattern: str) -> None:
    rules = NO_RULES.within("s\udcfc\u00df", pattern.encode(), "there")
    assert rules.exclude("s\udcfc\u00df/caf\udce9", is_folder=False)
    assert not rules.exclude("s\udcfc\u00df/café", is_folder=False)


def test_a_pattern_of_the_command_line_matches_the_same_bytes_that_are_not_utf_8() -> None:
    rules = Rules.of(["caf\udce9"])
    assert rules.exclude("caf\udce9", is_folder=False)
    assert not rules.exclude("caf\udce8", is_folder=False)


@pytest.mark.parametrize("pattern", ["*a" * 60 + "*b", "**/a*/" * 30 + "b", "**/" * 60 + "b", "*a*a/" * 59 + "b"])
def test_an_evil_pattern_does_not_take_years(pattern: str) -> None:
    assert not of_file(pattern).exclude("/".join(["a" * 200] * 60), is_folder=False)


def test_without_patterns_nothing_is_excluded() -> None:
    assert Rules.of([]) == NO_RULES
    assert not NO_RULES.exclude("anything", is_folder=True)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_a_list_is_read_however_an_editor_saved_it(encoding: str, end: str) -> None:
    """Misread, it would leave out nothing, and store what was meant to stay at home."""
    rules = NO_RULES.within("", end.join(["secret/", "*.käse", ""]).encode(encoding), "there")
    assert [rules.exclude(name, is_folder=name == "secret") for name in ("secret", "a.käse", "b")] == [
        True,
        True,
        False,
    ]
