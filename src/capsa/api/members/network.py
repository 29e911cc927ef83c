"""List peers and storage balances, make invites and contact cards, and announce absences."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from msgspec import Struct
from msgspec.structs import astuple

from capsa.advice import advise
from capsa.api.home import node_status
from capsa.api.home.addresses import is_private
from capsa.api.home.connection import CommandContext
from capsa.api.members.reach import INVITE_WARNINGS, Reach, widest_reach
from capsa.api.members.roster import ask_last_stored, last_seen
from capsa.api.members.rotation import newest_secret
from capsa.api.members.standalone import note_invite
from capsa.api.results import Balance, Invitation, OwnerBalance, Peer, moment_if, peer_of
from capsa.core.control.adjustments import DialContacts
from capsa.core.control.status import Balance as AskBalance
from capsa.core.control.status import BalanceReply, ContactLine, Contacts
from capsa.core.ids import format_id
from capsa.core.keys import Ed25519Key
from capsa.core.members import statements
from capsa.core.members.cards import (
    CONTACTS_MAX,
    Contact,
    ContactCard,
    Invite,
    format_invite,
    make_card,
    parse_card_or_invite,
)
from capsa.core.peers.absences import Absent, check_absence
from capsa.core.peers.addresses import share_limit
from capsa.core.signatures import decode_signed
from capsa.core.snapshots.moments import parse_retention
from capsa.core.text.times import moment
from capsa.errors import RefusedError, UsageError

_CARD_ADDRESSES_MAX = 48
"""The maximum number of addresses on a new contact card. Even the longest then fit into `CARD_SIZE_MAX`."""
_SEED_SIZE = 32


async def ask_peers(connection: CommandContext) -> list[Peer]:
    """Return every node that this one knows, itself first if it listens, the others by name."""
    now, stored = connection.clock.now(), await ask_last_stored(connection)
    return [last_seen(peer_of(line, now), stored) for line in await node_status.ask_peers(connection.link)]


async def ask_balance(connection: CommandContext) -> Balance:
    """Return how much this computer stores for each other member and the reverse, largest exchanges first."""
    return balance_of(await connection.link.ask(AskBalance()))


def balance_of(reply: BalanceReply) -> Balance:
    """Convert the node's reply to the result of `ask_balance`."""
    lines, own = reply.owners, reply.own
    return Balance(
        sum(line.kept_for for line in lines),
        sum(line.kept_by for line in lines),
        tuple(
            OwnerBalance(format_id(line.owner), *astuple(line)[1:])
            for line in sorted(lines, key=lambda line: (-line.kept_for - line.kept_by, line.name))
        ),
        here=own.kept_for,
        own_computers=own.kept_by,
    )


async def make_contact_card(connection: CommandContext) -> ContactCard:
    """Return the network's contact card, with the addresses that the local node currently knows."""
    reply = await connection.link.ask(Contacts())
    # Public addresses come first, because a card that is shortened for printing keeps the first addresses.
    lines = reply.contacts[:CONTACTS_MAX]
    addresses = share_limit([sorted(line.addresses, key=is_private) for line in lines], _CARD_ADDRESSES_MAX)
    contacts = tuple(Contact(line.node, line.owner, some) for line, some in zip(lines, addresses, strict=True))
    return make_card(decode_signed(reply.founding), await newest_secret(connection), contacts)


async def use_card(connection: CommandContext, text: str) -> list[str]:
    """Have the node dial and remember the addresses in a card or an invite; return the members that answered.

    Raises `UsageError` if the text has none of this network.
    """
    card = parse_card_or_invite(text)
    if card.network != connection.home.network:
        raise UsageError("This card belongs to another network.", "Ask a member of your own for a new one.")
    return await dial_contacts(connection, card.members)


async def dial_contacts(connection: CommandContext, contacts: Iterable[Contact]) -> list[str]:
    """Have the node dial and remember these nodes; return the names of the members that answered."""
    lines = tuple(ContactLine(one.node, one.owner, one.addresses) for one in contacts)
    return list((await connection.link.ask(DialContacts(lines))).reached)


async def make_invite(connection: CommandContext, seconds: int) -> tuple[Invitation, Reach]:
    """Sign an invite for one person, and say from where it can be used; `RefusedError` for a non-member."""
    if not connection.facts.admitted:
        raise RefusedError(
            "This computer is not a member yet, so it cannot invite.",
            advise("Keep `capsa up` running until a member accepts it."),
        )
    card = await make_contact_card(connection)
    now, one_time = int(connection.clock.now()), connection.entropy.take(_SEED_SIZE)
    grant = statements.invite(
        connection.keys.signing,
        connection.home.network,
        one_time=Ed25519Key(one_time).public,
        created=now,
        expires=now + seconds,
    )
    reach = widest_reach(address for member in card.members for address in member.addresses)
    text = format_invite(Invite(card, grant, one_time))
    note_invite(connection.home.root, now + seconds)
    return Invitation(text, moment(now + seconds), INVITE_WARNINGS[reach]), reach


class Absence(Struct, frozen=True):
    """The announcement that this computer will be offline for a while."""

    until: datetime | None
    """The announced time of its return; None if no absence is announced."""
    told: int
    """The number of other nodes that were just informed."""


async def announce_absence(connection: CommandContext, until: str = "", *, back: bool = False) -> Absence:
    """Announce to the network that this computer will be offline, and return the current announcement.

    `until` is a date such as `2027-08-15`, or a duration such as `3w`. `back` ends the absence. If neither is given,
    nothing changes. Raises `UsageError` for a time that is invalid, past or too far ahead, and `RefusedError` if no
    node is running.
    """
    at: int | None = 0 if back else None
    if until and not back:
        now = connection.clock.now()
        at = check_absence(parse_retention(until, now)[0], now)
    reply = await connection.link.ask(Absent(at))
    return Absence(moment_if(reply.until), reply.told)
