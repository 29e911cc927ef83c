"""Race the addresses of a node against each other, as in RFC 8305 ("Happy Eyeballs"): the first session wins."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from typing import Final

from capsa.core.peers.relays import is_relayed
from capsa.errors import CapsaError, UnreachableError
from capsa.net.base import Receiver, Transport
from capsa.net.transports.table import cost_of
from capsa.runtime import TaskGroup

_log = logging.getLogger(__name__)

STAGGER_SECONDS: Final = 0.25
"""The head start of the first address, and that of a cheaper transport over a costlier one."""
SAME_COST_SECONDS: Final = 0.05
"""The delay between the further addresses of equal cost, most of which are usually out of reach."""
AT_ONCE_MAX: Final = 8
"""The maximum number of a node's addresses that are dialled at once. It may advertise 16, even of other hosts.

A listener has up to eight addresses, so none of them has to wait until a silent one has timed out.
"""
RELAY_SECONDS: Final = 2.0
"""The delay after the start of the last attempt before a relay is tried, too. A silent address takes 10 s to fail."""

type Attempt[T] = Callable[[str, asyncio.Lock], Awaitable[T]]
"""A function that dials one address in a race.

It must acquire the lock before any step that only the winner may take, and keep the lock if it succeeds.
"""


def order_addresses(addresses: Iterable[str], *, worked: str | None = None, former: Sequence[str] = ()) -> list[str]:
    """Return a node's addresses without duplicates, in the order in which to dial them.

    The address that last succeeded (`worked`) comes first, and then the others by the cost of their transport. The
    addresses in `former` follow in their given order. Relays come last, also in their given order, because a relay that
    has worked may have changed since.
    """

    def turn(address: str) -> tuple[bool, int, bool, int]:
        relayed, age = is_relayed(address), former.index(address) + 1 if address in former else 0
        return relayed, age, not relayed and address != worked, cost_of(address)

    return sorted(dict.fromkeys(addresses), key=turn)


async def connect(transport: Transport, address: str, receiver: Receiver) -> None:
    """Dial an address, and convert any unexpected exception of the transport into an `UnreachableError`.

    Addresses come from other members, and a library may raise anything for them: that must not end the node.
    """
    try:
        await transport.dial(address, receiver)
    except CapsaError, TimeoutError:
        raise
    except Exception as error:
        _log.exception("an unexpected error when connecting to %s", address)
        raise UnreachableError(f"Cannot connect to {address}: {type(error).__name__}.") from error


async def race[T](addresses: Sequence[str], attempt: Attempt[T]) -> T:
    """Return the result of the first attempt that works; the others have been cancelled by then.

    Relays are tried one at a time: once all other addresses have failed, or none of those has answered for a while.
    Raises the `CapsaError` of the last address if none works, and `ValueError` without addresses.
    """
    lock = asyncio.Lock()
    *_, last = addresses
    if len(addresses) == 1:
        return await attempt(last, lock)

    async def outcome(address: str) -> T | CapsaError:
        try:
            return await attempt(address, lock)
        except CapsaError as error:
            return error

    loop = asyncio.get_running_loop()
    direct = deque(address for address in addresses if not is_relayed(address))
    relays = deque(address for address in addresses if is_relayed(address))
    running: dict[asyncio.Task[T | CapsaError], str] = {}
    errors: dict[str, CapsaError] = {}
    next_at = loop.time()
    async with TaskGroup() as group:
        try:
            while direct or relays or running:
                waiting = _next(direct, relays, running.values())
                if waiting and (waiting is direct or not running or loop.time() >= next_at):
                    address = waiting.popleft()
                    running[group.create_task(outcome(address))] = address
                    waiting = _next(direct, relays, running.values())
                    next_at = loop.time() + RELAY_SECONDS
                    if waiting is direct:
                        is_ahead = address == addresses[0] or cost_of(address) < cost_of(direct[0])
                        next_at = loop.time() + (STAGGER_SECONDS if is_ahead else SAME_COST_SECONDS)
                done, _ = await asyncio.wait(
                    running, timeout=next_at - loop.time() if waiting else None, return_when=asyncio.FIRST_COMPLETED
                )
                for task in done:
                    result = task.result()
                    if not isinstance(result, CapsaError):
                        return result
                    errors[running.pop(task)] = result
        finally:
            for task in running:
                task.cancel()
    raise errors[last]


def _next(direct: deque[str], relays: deque[str], running: Collection[str]) -> deque[str] | None:
    """Return the queue from which another address may be dialled in parallel now; None if the limits allow none."""
    relayed = sum(map(is_relayed, running))
    if direct and len(running) - relayed < AT_ONCE_MAX:
        return direct
    return relays if relays and not relayed else None


def resolve[T](dial: asyncio.Future[T], session: T) -> None:
    """Complete a dial's future with its session, unless the future is already done."""
    if not dial.done():
        dial.set_result(session)


def fail[T](dial: asyncio.Future[T], error: CapsaError) -> None:
    """Fail a dial's future with an error, unless the future is already done."""
    if not dial.done():
        dial.set_exception(error)
        # Retrieving the exception keeps asyncio from logging it if no caller is waiting any more.
        dial.exception()
