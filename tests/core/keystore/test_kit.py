"""Recovery kits: what a page holds is read back from it, however people treated it."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable

import pytest

from capsa.api.home.recovery_phrase import phrase_of, read_phrase
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.kit import WIDTH, Kit, format_kit, shorten_card
from capsa.core.keystore.recovery_phrase import PHRASE_WORDS
from capsa.core.members import statements as st
from capsa.core.members.cards import Contact, ContactCard, format_card, make_card, parse_card
from capsa.errors import UsageError
from capsa.faces.kit_page import kit_page
from tests.core.cast import seed

ENTROPY = seed("entropy")
WORDS = tuple(phrase_of(ENTROPY).split())
KEYS = OwnerKeys.from_entropy(ENTROPY)
CODE = "█▀▄\n" * 3


def card(contacts: int = 3) -> ContactCard:
    founding = st.found(KEYS.signing, nonce=bytes(16), created=1, name="Ann", copies=3)
    members = [Contact(bytes([n] * 32), bytes([n] * 32), (f"tcp://192.0.2.{n}:4747",)) for n in range(contacts)]
    return make_card(founding, bytes(range(32)), tuple(members))


KIT = Kit(KEYS.owner, "Ann <&> Co", "Ann", "2026-11-22", WORDS, card())
TEXT = format_kit(KIT, CODE)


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
