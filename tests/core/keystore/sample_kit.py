"""A recovery kit and its text."""

from __future__ import annotations

from capsa.api.home.recovery_phrase import phrase_of
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.kit import Kit, format_kit
from capsa.core.members import statements as st
from capsa.core.members.cards import Contact, ContactCard, make_card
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
