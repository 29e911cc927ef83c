"""Armoured text within whatever people copy along with it, and what is not to be taken for one."""

from __future__ import annotations

import base64
import textwrap

import pytest

from capsa.core.text.armour import SCHEME_CAP, SCHEME_CARD, SCHEME_INVITE, armour, find_armoured, has_scheme, unarmour
from capsa.errors import UsageError

DATA = bytes(range(200))
TEXT = armour(SCHEME_CARD, DATA)
BODY = TEXT.partition(":")[2]
WRAPPED = textwrap.wrap(TEXT, 64)


@pytest.mark.parametrize(
    "copied",
    [
        f"<{TEXT}>",
        f"“{TEXT}”.",
        f"`{TEXT}`,",
        f"*{TEXT}*",
        f"\ufeff{TEXT}\n",
        "\u200b".join(WRAPPED),
        "\n".join(f"> > {line}" for line in WRAPPED),
        "-\n".join(WRAPPED),
        "=\r\n".join(WRAPPED),
        "capsa-card: " + " ".join(textwrap.wrap(BODY, 4)),
        TEXT.replace("capsa-card", "capsa\u2011card"),
        TEXT.replace("capsa-card:", "Capsa-Card : "),
        TEXT.replace("o", "0").replace("l", "1").replace("b", "8"),
        TEXT.upper().replace("O", "0").replace("I", "1"),
        f"Dear Ben, here is my card: {TEXT} Best wishes and see you on the 9th, Ann",
        f"This is the capsa-card: copy it whole.\n{TEXT}\nIt lets nobody in.",
        f"<html><p>J&ouml;rg<p>capsa-card:{'<wbr>'.join(textwrap.wrap(BODY, 50))}</html>",
        f'<a href="{TEXT}">{TEXT[:30]}…</a>',
        f"{TEXT}\n\nAnn wrote:\n> {TEXT}",
    ],
    ids=lambda copied: ascii(copied[:24]),
)
def test_what_surrounds_an_armoured_text_does_not_matter(copied: str) -> None:
    assert unarmour(SCHEME_CARD, copied, size_max=1000) == DATA


@pytest.mark.parametrize("changed", [BODY[:-1], BODY[1:], f"{BODY}a", BODY[::-1], BODY.replace("q", "9", 1)])
def test_only_what_is_whole_is_found(changed: str) -> None:
    with pytest.raises(UsageError, match="missing or mistyped"):
        unarmour(SCHEME_CARD, f"See capsa-card:{changed}, Ann", size_max=1000)


def test_of_two_that_differ_none_is_picked() -> None:
    two = f"{TEXT} {armour(SCHEME_CARD, b'another')}"
    assert find_armoured(SCHEME_CARD, two, size_max=1000) == (DATA, b"another")
    with pytest.raises(UsageError, match="2 different ones"):
        unarmour(SCHEME_CARD, two, size_max=1000)


@pytest.mark.parametrize(
    ("text", "says"),
    [("", "not an invite"), ("my invite", "not an invite"), (f"<{TEXT}>", "a contact card, not an invite")],
)
def test_what_is_none_is_told_without_repeating_it(text: str, says: str) -> None:
    with pytest.raises(UsageError, match=says) as raised:
        unarmour(SCHEME_INVITE, text, size_max=1000)
    assert BODY[:20] not in f"{raised.value.message} {raised.value.hint}"


def test_a_scheme_is_meant_where_something_follows_it() -> None:
    assert has_scheme(SCHEME_CARD, f"“{TEXT}")
    assert has_scheme(SCHEME_CARD, f"Ann's: {TEXT[:40]}")
    assert not has_scheme(SCHEME_CARD, "notes on capsa-card: a.txt")
    assert not has_scheme(SCHEME_CAP, TEXT)


@pytest.mark.parametrize("size", [1, 5, 8, 9, 333, 4000])
def test_one_in_small_pieces_is_found_behind_many_that_are_broken(size: int) -> None:
    """As long as a card gets: the work has a bound, and that must not be in the way."""
    data = base64.b85encode(bytes(size)) * 3
    pieces = "capsa-card: " + " ".join(textwrap.wrap(armour(SCHEME_CARD, data).partition(":")[2], 4))
    assert unarmour(SCHEME_CARD, f"{(TEXT[:-2] + ' ') * 50} {pieces} and so on", size_max=16384) == data
