"""Recovery kits: what a page holds is read back from it, however people treated it."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable
from dataclasses import replace

import pytest

from capsa.api.home.recovery_phrase import read_phrase
from capsa.core.keystore.kit import WIDTH, format_kit, shorten_card
from capsa.core.keystore.recovery_phrase import PHRASE_WORDS
from capsa.core.members.cards import Contact, format_card, make_card, parse_card
from capsa.errors import UsageError
from capsa.frontends.kit_page import kit_page
from tests.core.keystore.sample_kit import CODE, ENTROPY, KEYS, KIT, TEXT, WORDS, card


def without_numbers(text: str) -> str:
    return re.sub(r"\b\d{1,2}  ", "", text)


def in_one_paragraph(text: str) -> str:
    return " ".join(text.split())


def in_columns_downwards(text: str) -> str:
    """As somebody copies it who reads each column down: the numbers put it right."""
    order = [place for column in range(4) for place in range(column, PHRASE_WORDS, 4)]
    return "\n".join(f"{place + 1}) {WORDS[place]}" for place in order) + "\n" + format_card(KIT.card)


def in_pieces(text: str) -> str:
    """The card in groups of four, as people type long codes."""
    groups = " ".join(textwrap.wrap(format_card(KIT.card).partition(":")[2], 4))
    return f"{' '.join(WORDS)}\ncapsa-card: {groups}\n(the end)"


def card_first(text: str) -> str:
    return f"{format_card(KIT.card)}\n\n{' '.join(WORDS)}\n"


@pytest.mark.parametrize(
    "treat",
    [str, str.upper, in_one_paragraph, without_numbers, in_columns_downwards, in_pieces, card_first],
)
def test_a_text_is_read_back(treat: Callable[[str], str]) -> None:
    treated = treat(TEXT)
    assert (read_phrase(treated), parse_card(treated)) == (ENTROPY, KIT.card)


@pytest.mark.parametrize("begins", ["<body>", "<body><![odd[ words ]]>"])
def test_a_page_is_read_back_and_shows_names_as_they_are(begins: str) -> None:
    page = kit_page(KIT, "<svg></svg>").replace("<body>", begins)
    assert (read_phrase(page), parse_card(page)) == (ENTROPY, KIT.card)
    assert "Ann &lt;&amp;&gt; Co" in page
    assert not re.search(r"<script|https?://|src=", page)


def test_a_text_fits_a_page_of_eighty_columns() -> None:
    assert max(map(len, TEXT.splitlines())) <= WIDTH
    assert CODE.rstrip() in TEXT


def test_a_mistyped_word_is_told_by_its_place() -> None:
    with pytest.raises(UsageError, match="Word 7 "):
        read_phrase(TEXT.replace(WORDS[6], "xyzzy"))


def _typed(lines: list[tuple[int, str, str]]) -> str:
    return "".join(f"{number} {groups} {check}\n" for number, groups, check in lines)


@pytest.mark.parametrize(
    "typed",
    [
        _typed(KIT.lines),
        "capsa-card:\r\n" + _typed(KIT.lines).replace("\n", "\r\n\r\n").upper(),
        _typed(KIT.lines).replace("o", "0").replace("l", "1"),
        "".join(f"{number}. {groups.replace(' ', '')}{check}\n" for number, groups, check in KIT.lines),
        "".join(f"{groups} {check}\n" for _, groups, check in KIT.lines),
        "capsa-card: " + " ".join(groups for _, groups, _ in KIT.lines),
    ],
    ids=["no heading", "on Windows", "digits for letters", "no spaces", "no numbers", "no numbers and no checks"],
)
def test_the_lines_are_read_as_people_type_them(typed: str) -> None:
    assert parse_card(typed) == KIT.card


@pytest.mark.parametrize("length", range(26))
def test_the_last_line_may_have_any_length(length: int) -> None:
    member = Contact(bytes(32), bytes(32), (f"tcp://{'a' * length}.example:4747",))
    kit = replace(KIT, card=make_card(KIT.card.founding_statement, KIT.card.secret, (member,)))
    assert parse_card(format_kit(kit, CODE)) == kit.card


@pytest.mark.parametrize("number", [1, 2, 10, len(KIT.lines)])
@pytest.mark.parametrize(
    "slip",
    [lambda groups: "ab"[groups[0] == "a"] + groups[1:], lambda groups: groups[1:], "x{}".format],
    ids=["another character", "one too few", "one too many"],
)
def test_a_mistyped_card_is_told_by_its_line(number: int, slip: Callable[[str], str]) -> None:
    groups = KIT.lines[number - 1][1]
    for text in (TEXT, kit_page(KIT, "")):
        with pytest.raises(UsageError, match=f"^Line {number} of the contact card"):
            parse_card(text.replace(f"  {groups}  ", f"  {slip(groups)}  "))


def test_the_lines_are_found_without_their_heading_among_the_words() -> None:
    words, lines = " ".join(WORDS), _typed(KIT.lines)
    for text in (TEXT.replace("capsa-card:", ""), f"{words}\r\n{lines.upper()}", f"{lines}{words}"):
        assert (parse_card(text), read_phrase(text)) == (KIT.card, ENTROPY)
    for number, groups, _ in KIT.lines[:3]:
        with pytest.raises(UsageError, match=f"^Line {number} of the contact card"):
            parse_card(f"{words}\n{lines}".replace(groups, "ab"[groups[0] == "a"] + groups[1:]))


def test_lines_that_are_left_out_or_swapped_are_told() -> None:
    first, second, third, *rest = KIT.lines
    for lines in ([first, third, *rest], [first, third, second, *rest], [first, (2, *third[1:]), *rest]):
        with pytest.raises(UsageError, match=r"^Line 2 "):
            parse_card(_typed(lines))
    with pytest.raises(UsageError, match="continues after line 3"):
        parse_card(_typed([first, second, third]))


def test_the_words_come_first_and_the_steps_begin_with_the_browser() -> None:
    for text in (TEXT, kit_page(KIT, "")):
        steps = ("capsa web", "I lost my computer", "recover --from DISK", "recover --kit")
        places = [text.index(part) for part in (f" {WORDS[-1]}", "If the computer of", *steps, "capsa-card:")]
        assert places == sorted(places)


def test_a_long_card_fits_the_sheet_and_leads_to_other_owners() -> None:
    own = Contact(bytes(32), KEYS.owner, ("tcp://192.0.2.99:4747",))
    kit = replace(KIT, card=make_card(KIT.card.founding_statement, KIT.card.secret, (own, *card(15).members)))
    assert len(kit.lines) <= 28
    assert parse_card(format_kit(kit, CODE)) == kit.printed
    assert kit.printed.members == kit.card.members[1:6]


def test_a_member_with_very_many_addresses_keeps_the_first() -> None:
    addresses = tuple(f"tcp://{'far.' * 20}example:{port}" for port in range(1, 17))
    whole = make_card(KIT.card.founding_statement, KIT.card.secret, (Contact(bytes(32), bytes(32), addresses),))
    [member] = replace(KIT, card=whole).printed.members
    assert member.addresses == addresses[:4]


def test_a_shorter_card_has_the_first_members() -> None:
    whole = card(5)
    assert shorten_card(whole, 10_000) == whole
    shorter = shorten_card(whole, 700)
    assert 0 < len(shorter.members) < 5
    assert shorter.members == whole.members[: len(shorter.members)]
    assert len(format_card(shorter)) <= 700
    assert shorten_card(whole, 1).members == ()


def test_a_kit_shows_no_secret_by_accident() -> None:
    assert not set(WORDS) & set(re.findall(r"\w+", f"{KIT!r}"))
