"""Race the addresses of a node against each other, as in RFC 8305 ("Happy Eyeballs"): the first session wins."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from typing import Final, TypeAlias, TypeVar

from capsa.core.peers.relays import is_relayed
from capsa.errors import CapsaError, UnreachableError
from capsa.net.base import Receiver, Transport
from capsa.net.transports.table import cost_of

T = TypeVar("T")
_log = logging.getLogger(__name__)

STAGGER_SECONDS: Final = 0.25
"""How long an address is tried alone, before the next one is tried beside it."""
AT_ONCE_MAX: Final = 4
"""Addresses of one node that are tried at the same time: a record may name 16, and none of them need be its own."""
RELAY_SECONDS: Final = 2.0
"""How long after the start of the last attempt a relay is tried, too: addresses that are silent take 10 s to fail."""

Attempt: TypeAlias = Callable[[str, asyncio.Lock], Awaitable[T]]
"""Dials an address. It must hold the lock before it does what only one attempt may do, and keep it if that worked."""


def order_addresses(addresses: Iterable[str], *, worked: str | None = None, former: Sequence[str] = ()) -> list[str]:
    """Return each address once, in the order to try: the one that `worked` last, the cheapest, relays at the end.

    Before relays come the `former` addresses, in the order given. So do relays: one that worked may have changed since.
    """

    def turn(address: str) -> tuple[bool, int, bool, int]:
        relayed, age = is_relayed(address), former.index(address) + 1 if address in former else 0
        return relayed, age, not relayed and address != worked, cost_of(address)

    return sorted(dict.fromkeys(addresses), key=turn)


async def connect(transport: Transport, address: str, receiver: Receiver) -> None:
    """Dial as `transport.dial`; other errors become an `UnreachableError`.

    Addresses come from other members, and a library may raise anything for them: that must not end the node.
    """
    try:
        await transport.dial(address, receiver)
    except (CapsaError, TimeoutError):
        raise
    except Exception as error:
        _log.exception("an unexpected error when connecting to %s", address)
        raise UnreachableError(f"Cannot connect to {address}: {type(error).__name__}.") from error


async def race(addresses: Sequence[str], attempt: Attempt[T]) -> T:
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
    async with asyncio.TaskGroup() as group:
        try:
            while direct or relays or running:
                waiting = _next(direct, relays, running.values())
                if waiting and (waiting is direct or not running or loop.time() >= next_at):
                    address = waiting.popleft()
                    running[group.create_task(outcome(address))] = address
                    waiting = _next(direct, relays, running.values())
                    next_at = loop.time() + (STAGGER_SECONDS if waiting is direct else RELAY_SECONDS)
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
    """Return those of which the next may be tried beside the ones that are running."""
    relayed = sum(map(is_relayed, running))
    if direct and len(running) - relayed < AT_ONCE_MAX:
        return direct
    return relays if relays and not relayed else None


def resolve(dial: asyncio.Future[T], session: T) -> None:
    """Give all who wait for a dial its session, unless they have one."""
    if not dial.done():
        dial.set_result(session)


def fail(dial: asyncio.Future[T], error: CapsaError) -> None:
    """Raise an error in all who wait for a dial, unless it has ended."""
    if not dial.done():
        dial.set_exception(error)
        dial.exception()  # marks it as retrieved, if no caller waits any longer
