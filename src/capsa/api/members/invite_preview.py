"""Inspect an invite or a card before joining: whose network it is, whether it is reachable, and name clashes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from msgspec import Struct

from capsa.api.home.create import read_invite
from capsa.api.members.guest import ask_as_guest, direct_addresses
from capsa.api.members.reach import widest_reach
from capsa.api.results import moment_if
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.core.keys import DeviceKey, OwnerKeys
from capsa.core.members import statements
from capsa.core.members.admission import is_among
from capsa.core.members.cards import ContactCard, Invite, parse_card_or_invite
from capsa.core.messages import FindName, NameFound
from capsa.errors import CapsaError, UnreachableError
from capsa.net.base import Refuser
from capsa.net.dialler import connect, race
from capsa.net.tls import TlsFiles
from capsa.net.transports.table import make_transports, parse_url
from capsa.node.members.identity import GuestIdentity
from capsa.suppression import suppress_and_log

TRY_SECONDS: Final = 6.0
"""How long an address may take to answer."""
_NAME_SECONDS: Final = 4.0
_SEED_SIZE: Final = 32


class InviteFacts(Struct, frozen=True):
    """A preview of the network to which an invite or a contact card leads."""

    founder: str
    expires: datetime | None
    copies: int
    """The network's default number of remote copies."""
    reached: bool
    """Whether any member accepted a connection."""
    problem: str = ""
    """Why no member could be reached; empty if one was."""
    hint: str = ""
    """What to do if no member could be reached."""


async def try_invite(text: str) -> InviteFacts:
    """Describe an invite's network, and test whether a member is reachable, without using up the invite.

    Raises `UsageError` or `RefusedError` if the invite is not valid.
    """
    invite = read_invite(text)
    return await _try(invite.card, invite.grant.expires)


async def try_card(text: str) -> InviteFacts:
    """Describe a contact card's network, and test whether a member is reachable. An old invite works as a card."""
    return await _try(parse_card_or_invite(text), 0)


async def is_name_taken(invite: Invite, name: str) -> bool:
    """Whether a member has this name, so that the joiner may be that member. The invite is not used up.

    Where no member answers, the founder's name alone is known.
    """
    if is_among(name, [invite.card.founding.name]):
        return True
    if not name:
        return False
    answer = await ask_as_guest(_guest(invite), direct_addresses(invite.card), FindName(name), _NAME_SECONDS)
    return answer == NameFound(taken=True)


async def _try(card: ContactCard, expires: int) -> InviteFacts:
    founding, addresses = card.founding, direct_addresses(card)
    reached = await is_reachable(card)
    problem, hint = ("", "") if reached else explain_silence(founding.name or "the other person", addresses)
    return InviteFacts(founding.name, moment_if(expires), founding.copies, reached, problem, hint)


def _guest(invite: Invite) -> GuestIdentity:
    """Return a throwaway identity for querying a network. It never requests admission, so the invite stays unused."""
    entropy, now, network = SystemEntropy(), int(SystemClock().now()), invite.network
    owner, device = OwnerKeys.from_entropy(entropy.take(_SEED_SIZE)).signing, DeviceKey(entropy.take(_SEED_SIZE))
    joined = statements.join(invite.one_time, owner, network, created=now)
    certificate = statements.certify(owner, device, network, created=now)
    return GuestIdentity(device, invite.card, (invite.grant_statement, joined, certificate))


def explain_silence(name: str, addresses: Sequence[str]) -> tuple[str, str]:
    """Return a non-technical explanation of why no member answers at these addresses, and advice on what to do."""
    way = (
        f"If you live in another household, ask {name} to choose “Ask the router” under Settings in capsa's web UI, "
        "and to send you a new invite."
    )
    reach = widest_reach(addresses)
    if reach in ("nowhere", "computer"):
        return (
            "The computers of this network cannot be reached from outside.",
            f"Ask {name} to run capsa, and to let it accept connections. {way}",
        )
    if reach == "local":
        return (
            f"The computer of {name} can only be reached from its own local network, and it does not answer from here.",
            f"In the same household, check that it is on, and that both use the same network. {way}",
        )
    return (
        f"The computer of {name} does not answer.",
        f"Ask {name} whether it is on and capsa runs there. If it is, a router blocks the connection. {way}",
    )


async def is_reachable(card: ContactCard) -> bool:
    """Whether any of a card's addresses accepts a connection without a relay."""
    transports, addresses = make_transports(TlsFiles()), direct_addresses(card)

    async def attempt(address: str, lock: asyncio.Lock) -> bool:
        try:
            async with asyncio.timeout(TRY_SECONDS):
                await connect(transports[parse_url(address).scheme], address, Refuser())
        except TimeoutError:
            raise UnreachableError(f"{address} does not answer.") from None
        return True

    with suppress_and_log(CapsaError, reason="The result says that no member can be reached."):
        return bool(addresses) and await race(addresses, attempt)
    return False
