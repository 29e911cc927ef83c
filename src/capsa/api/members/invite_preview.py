"""Look at an invite before anything is made: whose network it leads to, and whether one of its members answers."""

from __future__ import annotations

import asyncio
import ipaddress
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final
from urllib.parse import urlsplit

from msgspec import Struct

from capsa.api.home.create import read_invite
from capsa.api.results import moment_if
from capsa.core.peers.relays import is_relayed
from capsa.errors import CapsaError, UnreachableError
from capsa.net.base import Refuser
from capsa.net.dialler import connect, race
from capsa.net.tls import TlsFiles
from capsa.net.transports.table import make_transports, parse_url

TRY_SECONDS: Final = 6.0
"""How long an address may take to answer."""
_TRIED_MAX: Final = 12


class InviteFacts(Struct, frozen=True):
    """What an invite leads to: the network's founder, until when it is good, how many copies are kept.

    `reached` says whether a member answers now; if none does, `problem` and `hint` say why in plain sentences.
    """

    founder: str
    expires: datetime | None
    copies: int
    reached: bool
    problem: str = ""
    hint: str = ""


async def try_invite(text: str) -> InviteFacts:
    """Connect to the members that an invite names, and end that at once; `UsageError` or `RefusedError` if bad."""
    invite = read_invite(text)
    founding = invite.card.founding
    found = [address for member in invite.card.members for address in member.addresses if not is_relayed(address)]
    addresses = list(dict.fromkeys(found))[:_TRIED_MAX]
    reached = await _any_answers(addresses)
    problem, hint = ("", "") if reached else explain_silence(founding.name or "the other person", addresses)
    return InviteFacts(founding.name, moment_if(invite.grant.expires), founding.copies, reached, problem, hint)


def explain_silence(name: str, addresses: Sequence[str]) -> tuple[str, str]:
    """Return why no member answers at these addresses, and what to do, for people who know no addresses."""
    relay = (
        f"Or let {name} first invite a third computer that both of you can reach, such as a friend's, and then you: it "
        "passes everything on, and sees only encrypted bytes."
    )
    if not addresses:
        return (
            "The computers of this network cannot be reached from outside.",
            f"Ask {name} to let theirs accept connections. {relay}",
        )
    if not any(map(_is_public, addresses)):
        return (
            f"The computer of {name} can only be reached from its own house, and it does not answer from here.",
            f"In the same house, check that it is on, and that both use the same network. {relay}",
        )
    return (
        f"The computer of {name} does not answer.",
        f"Ask {name} whether it is on and capsa runs there. If it is, a router in between lets nothing in. {relay}",
    )


def _is_public(address: str) -> bool:
    host = urlsplit(address).hostname or ""
    try:
        return ipaddress.ip_address(host).is_global
    except ValueError:  # a name
        return not host.endswith((".local", "localhost"))


async def _any_answers(addresses: Sequence[str]) -> bool:
    transports = make_transports(TlsFiles())

    async def attempt(address: str, lock: asyncio.Lock) -> bool:
        try:
            async with asyncio.timeout(TRY_SECONDS):
                await connect(transports[parse_url(address).scheme], address, Refuser())
        except TimeoutError:
            raise UnreachableError(f"{address} does not answer.") from None
        return True

    with suppress(CapsaError):
        return bool(addresses) and await race(addresses, attempt)
    return False
