"""Contact cards and invites, as text: how to reach a network, and the right to join it once.

A card has the addresses of members, and the network's secret, without which its nodes do not answer. It can be used
again and grants nothing. An invite is a card with a one-time grant and the key to use it. Both hold secrets: they are
shown to be given away, and never logged. Callers check whether an invite has expired.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from capsa.core.encoding import decode, encode
from capsa.core.ids import NetworkId
from capsa.core.keys import Ed25519Key
from capsa.core.members.statements import (
    ADDRESSES_MAX,
    Address,
    Founding,
    Grant,
    Hash32,
    check_address,
    network_id,
    read_statement,
    verify_statement,
)
from capsa.core.signatures import KIND_FOUNDING, Signed, encode_signed
from capsa.core.text.armour import SCHEME_CARD, SCHEME_INVITE, armour, find_armoured, has_scheme, unarmour
from capsa.errors import FormatError, IntegrityError, UsageError

VERSION: Final = 1
CONTACTS_MAX: Final = 16
CARD_SIZE_MAX: Final = 16 * 1024
INVITE_SIZE_MAX: Final = CARD_SIZE_MAX + 1024


class Contact(msgspec.Struct, frozen=True, array_like=True):
    """A member's node, and the URLs under which it may be reached."""

    node: Hash32
    owner: Hash32
    addresses: Annotated[tuple[Address, ...], Meta(max_length=ADDRESSES_MAX)]


class ContactCard(msgspec.Struct, frozen=True, array_like=True):
    """All that a computer needs to connect to a network: its identity, its shared secret and some members' addresses.

    The hash of `founding_statement` is the network's id.
    """

    version: int
    founding_statement: Signed
    secret: Hash32
    members: Annotated[tuple[Contact, ...], Meta(max_length=CONTACTS_MAX)]

    @property
    def network(self) -> NetworkId:
        return network_id(self.founding_statement)

    @property
    def founding(self) -> Founding:
        founding = read_statement(self.founding_statement)
        assert isinstance(founding, Founding)
        return founding

    def __repr__(self) -> str:
        return f"ContactCard(network={self.network.hex()}, members={len(self.members)})"


class Invite(msgspec.Struct, frozen=True, array_like=True):
    """A one-time token for joining a network.

    `card` says how to reach the network. In `grant_statement`, a member authorizes a one-time key to join, and `seed`
    is the 32-byte secret of that key.
    """

    card: ContactCard
    grant_statement: Signed
    seed: Hash32

    @property
    def network(self) -> NetworkId:
        return self.card.network

    @property
    def grant(self) -> Grant:
        grant = read_statement(self.grant_statement)
        assert isinstance(grant, Grant)
        return grant

    @property
    def one_time(self) -> Ed25519Key:
        """Return the invite's one-time signing key, with which the joiner grants membership to its own key."""
        return Ed25519Key(self.seed)

    def __repr__(self) -> str:
        return f"Invite(network={self.network.hex()}, one_time={self.one_time.public.hex()})"


def make_card(founding_statement: Signed, secret: bytes, members: tuple[Contact, ...]) -> ContactCard:
    """Build a contact card, which tells a computer how to reach the network, with the first `CONTACTS_MAX` members."""
    return ContactCard(VERSION, founding_statement, secret, members[:CONTACTS_MAX])


def format_card(card: ContactCard) -> str:
    """Return the card as one line of text."""
    return armour(SCHEME_CARD, encode(card))


def parse_card(text: str) -> ContactCard:
    """Return the contact card in a text; of several cards of one network, the one that names most members.

    Raises `UsageError` if it is incomplete, its founding statement is invalid, or there are cards of several networks.
    """
    cards = [_read_card(data) for data in find_armoured(SCHEME_CARD, text, size_max=CARD_SIZE_MAX)]
    if len({card.network for card in cards}) > 1:
        raise UsageError("This text has contact cards of several networks.", "Give only one of them.")
    return max(cards, key=lambda card: len(card.members))


def parse_card_or_invite(text: str) -> ContactCard:
    """Return the contact card in a text, or the card inside an invite if the text has only an invite."""
    if has_scheme(SCHEME_INVITE, text) and not has_scheme(SCHEME_CARD, text):
        return parse_invite(text).card
    return parse_card(text)


def _read_card(data: bytes) -> ContactCard:
    try:
        card = decode(ContactCard, data, size_max=CARD_SIZE_MAX, grows=True)
        _check_card(card, data)
    except IntegrityError as error:
        raise UsageError(f"This contact card cannot be used: {error.message}", "Ask a member for a new one.") from None
    return card


def format_invite(invite: Invite) -> str:
    """Return the invite as one line of text."""
    return armour(SCHEME_INVITE, encode(invite))


def parse_invite(text: str) -> Invite:
    """Return the invite in a text, which may have other text around it.

    Raises `UsageError` unless there is exactly one, complete, with valid statements and the key that belongs to them.
    """
    data = unarmour(SCHEME_INVITE, text, size_max=INVITE_SIZE_MAX)
    try:
        invite = decode(Invite, data, size_max=INVITE_SIZE_MAX, grows=True)
        _check_card(invite.card, data)
        _check_envelope(invite.grant_statement, data)
        verify_statement(invite.grant_statement, invite.network)
    except IntegrityError as error:
        raise UsageError(f"This invite cannot be used: {error.message}", "Ask for a new one.") from None
    grant = read_statement(invite.grant_statement)
    if not isinstance(grant, Grant) or not grant.one_time or grant.subject != invite.one_time.public:
        raise UsageError("This invite cannot be used: its key does not belong to it.", "Ask for a new one.")
    return invite


def _check_envelope(signed: Signed, data: bytes) -> None:
    """Raise `FormatError` unless the data contains the signed value's canonical encoding, without added fields."""
    if encode_signed(signed) not in data:
        raise FormatError("a signed value in it is not in canonical form.")


def _check_card(card: ContactCard, data: bytes) -> None:
    """Raise `IntegrityError` unless a contact card's version, founding statement and addresses are valid."""
    if card.version != VERSION:
        raise IntegrityError(f"it has the unknown version {card.version}.")
    if card.founding_statement.kind != KIND_FOUNDING:
        raise IntegrityError("the network's founding statement is missing.")
    _check_envelope(card.founding_statement, data)
    verify_statement(card.founding_statement, network_id(card.founding_statement))
    for contact in card.members:
        for address in contact.addresses:
            check_address(address)
