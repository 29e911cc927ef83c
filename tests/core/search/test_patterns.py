"""What patterns find, by tables."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsa.client.scan.exclusions import Rules
from capsa.core.search.patterns import parse_pattern, parse_words
from capsa.errors import UsageError


@pytest.mark.parametrize(
    ("pattern", "fitting", "others"),
    [
        ("sea", "photos/sea.jpg deep-sea SEA.txt", "sea/photo.jpg"),
        ("Sea", "photos/Sea.jpg", "photos/sea.jpg"),
        ("ete", "\u00e9t\u00e9.jpg e\u0301te\u0301.jpg \u00c9T\u00c9", "et"),
        ("\u00e9t\u00e9", "ete e\u0301te\u0301.jpg", "t"),
        ("photos sea", "photos/sea.jpg sea-photos.jpg", "photos/lake.jpg photos/sea/lake.jpg"),
        ("photos/sea", "photos/sea.jpg my-photos/seaside", "photos/old/sea.jpg photos/sea/lake.jpg"),
        ("*.jpg", "a.jpg photos/A.JPG .jpg", "a.jpg.txt a.jpg/b ajpg"),
        ("*.JPG", "photos/A.JPG", "a.jpg"),
        ("holiday*", "holiday photos/Holiday-2024.jpg", "my-holiday holiday/a"),
        ("*a*b*c", "abc xaxbxc aabbcc", "acb abcd"),
        ("?.txt", "a.txt x/\u00e9.txt", "ab.txt .txt"),
        ("[a-c]?[!0-9]", "b1x", "d1x b11 b/x"),
        ("[]]x*", "]x", "x]"),
        ("[*", "[ab", "ab"),
        (r"\*x*", "*xy", "axy"),
        ("photos/*.jpg", "photos/a.jpg", "photos/x/a.jpg old/photos/a.jpg"),
        ("/*.jpg", "a.jpg", "photos/a.jpg"),
        ("photos/**/sea.jpg", "photos/sea.jpg photos/a/b/sea.jpg", "sea.jpg photos/a/deep-sea.jpg photos/sea.jpg/x"),
        ("**/a/*/b", "a/x/b a/a/x/b c/d/a/a/b", "a/b a/x/y/b"),
        ("photos/**", "photos/a photos/a/b", "photos photos2/a"),
        ("**/*.txt", "a.txt b/c/a.txt", "a.txt/b"),
    ],
)
def test_a_pattern_finds_paths(pattern: str, fitting: str, others: str) -> None:
    parsed = parse_pattern(pattern)
    texts = [parsed.fold(path) for path in fitting.split()]
    assert [text for text in texts if not parsed.fits(text)] == []
    assert [text for text in texts if parsed.literal not in text] == []
    assert [path for path in others.split() if parsed.fits(parsed.fold(path))] == []


@pytest.mark.parametrize("pattern", ["", "  ", "/", "[b-a]*", "[]", "x" * 2000])
def test_what_is_no_pattern_is_refused(pattern: str) -> None:
    with pytest.raises(UsageError):
        parse_pattern(pattern + ("*" if pattern.startswith("x") else ""))


def test_the_search_of_the_page_never_looks_at_capitals() -> None:
    parsed = parse_words("PLAGE Ete")
    assert parsed.fits(parsed.fold("\u00c9t\u00e9/S\u00f8ren \u00e0 la plage.jpg"))


PARTS = st.text("ab.*?", min_size=1, max_size=4).filter(lambda part: "**" not in part)


@given(st.lists(PARTS | st.just("**"), min_size=1, max_size=4), st.lists(st.text("ab.", min_size=1), min_size=1))
def test_stored_paths_are_compared_as_gitignore_compares_local_paths(parts: list[str], path: list[str]) -> None:
    pattern, stored_path = "/".join(parts), "/".join(path)
    if any(part in (".", "..") for part in path) or not set(pattern) & set("*?") or set(parts) == {"**"}:
        return
    ours = parse_pattern(pattern)
    assert ours.fits(ours.fold(stored_path)) == Rules.of([pattern]).fits(stored_path, is_folder=False)


def test_an_evil_pattern_does_not_take_years() -> None:
    evil = parse_pattern("/".join(["**", "*a" * 100, "**", "*a*a*a", "**", "*a*a"]) + "*b")
    assert not evil.fits("/".join(["a" * 100] * 10))
