"""Send one request to a member of an invite's network, as a joiner and without a node."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from capsa.api.runtime import SystemEntropy
from capsa.core.members.cards import ContactCard
from capsa.core.members.features import is_supported
from capsa.core.members.upgrades import JOIN_AFTER_UPGRADE_HINT, OUTDATED_INVITER
from capsa.core.messages import Hello, Message, Request
from capsa.core.peers.relays import is_relayed
from capsa.errors import CapsaError, RefusedError, UnknownKindError
from capsa.net.dialler import race
from capsa.net.identity import Peer
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.net.tls import TlsFiles
from capsa.net.transports.table import make_transports
from capsa.node.members.identity import GuestIdentity
from capsa.runtime import TaskGroup
from capsa.suppression import log_suppressed

_TRIED_MAX: Final = 48


def direct_addresses(card: ContactCard) -> list[str]:
    """Return the members' addresses on a contact card that need no relay, since a non-member cannot use relays."""
    found = [address for member in card.members for address in member.addresses if not is_relayed(address)]
    return list(dict.fromkeys(found))[:_TRIED_MAX]


async def ask_as_guest[R: Message](
    guest: GuestIdentity, addresses: Sequence[str], request: Request[R], seconds: float
) -> R | None:
    """Send a request to a network's members as a non-member, and return the first answer from any of the addresses.

    Returns None if all members refuse the request, or do not answer within `seconds`. Raises `RefusedError` instead if
    a member was not asked because its capsa is too old: this computer's node could not work with that member.
    """
    if not addresses:
        return None
    refusals: list[RefusedError] = []

    def check_release(peer: Peer, hello: Hello) -> None:
        if not is_supported(hello.features):
            refusals.append(RefusedError(OUTDATED_INVITER, JOIN_AFTER_UPGRADE_HINT))
            raise refusals[-1]

    transports = make_transports(TlsFiles())
    pool = Pool(transports, guest, _serve_nothing, entropy=SystemEntropy(), check_hello=check_release)

    async def ask(address: str, lock: asyncio.Lock) -> R:
        session = await pool.dial(address)
        return (await session.call(request, timeout=seconds)).body

    async with TaskGroup() as tasks:
        running = tasks.create_task(pool.run())
        try:
            async with asyncio.timeout(seconds):
                return await race(addresses, ask)
        except (CapsaError, TimeoutError) as error:
            log_suppressed(error, reason="The result says that no member has answered.")
        finally:
            running.cancel()
    if refusals:
        raise refusals[0]
    return None


async def _serve_nothing(session: Session, message: Message, payload: memoryview) -> Answer:
    raise UnknownKindError("This computer is no node yet.")
