"""What befalls machines: while a context lasts the trouble is there, and then it is made good again."""

from __future__ import annotations

import resource
import signal
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from typing import Final, TypeAlias

from tests.torture.machines import DESCRIPTORS_MAX, Machine, send_signal
from tests.torture.network import Network
from tests.torture.schedule import Trouble
from tests.torture.watch import count_descriptors
from tests.torture.wires import crowded, filtered, slowed

_YEAR_SECONDS: Final = 365 * 24 * 3600.0
_DESCRIPTORS_MORE: Final = 3
_FILL_BYTES: Final = 1024 * 1024


def befall(net: Network, trouble: Trouble) -> AbstractAsyncContextManager[None]:
    """A trouble, for as long as the context lasts."""
    return _TROUBLES[trouble.what](net, net.members[trouble.member], trouble.badly)


@asynccontextmanager
async def _node_killed(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    await machine.kill()
    yield
    await machine.start()


@asynccontextmanager
async def _commands_killed(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """All that run at this moment."""
    for command in machine.commands:
        send_signal(command, signal.SIGKILL)
    yield


@asynccontextmanager
async def _disk_full(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """Somebody else fills it to the last byte."""
    others = machine.disk / "others"
    with others.open("wb", buffering=0) as file, suppress(OSError):
        while file.write(bytes(_FILL_BYTES)):
            pass
    try:
        yield
    finally:
        others.unlink()


@asynccontextmanager
async def _clock_wrong(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """It jumps by up to a year, ahead or back, and then to where it was."""
    machine.set_clock((2 * badly - 1) * _YEAR_SECONDS)
    try:
        yield
    finally:
        machine.set_clock(0)


@asynccontextmanager
async def _few_descriptors(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """The node gets hardly more than it has open just now."""
    node = machine.node
    if node is None:
        yield
        return
    with suppress(FileNotFoundError, ProcessLookupError):  # it may be killed at any moment
        few = count_descriptors(node.pid) + round(badly * _DESCRIPTORS_MORE)
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (few, DESCRIPTORS_MAX))
    yield
    with suppress(ProcessLookupError):
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (DESCRIPTORS_MAX, DESCRIPTORS_MAX))


@asynccontextmanager
async def _cut_off(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """It hears nobody, and nobody hears it."""
    with filtered(machine, heard="drop", said="drop"):
        yield


@asynccontextmanager
async def _deaf(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """Everybody hears it, and it hears nobody."""
    with filtered(machine, heard="drop"):
        yield


@asynccontextmanager
async def _split(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """The machine and another one hear each other, and nobody else hears them."""
    others = [other for other in net.members.values() if other is not machine]
    friend = others.pop(int(badly * len(others)))
    far = ", ".join(other.address for other in others)
    with (
        filtered(machine, heard=f"ip saddr {{ {far} }} drop", said=f"ip daddr {{ {far} }} drop"),
        filtered(friend, heard=f"ip saddr {{ {far} }} drop", said=f"ip daddr {{ {far} }} drop"),
    ):
        yield


@asynccontextmanager
async def _packets_lost(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """Up to three of ten, in either direction."""
    lost = f"numgen random mod 100 < {1 + round(29 * badly)} drop"
    with filtered(machine, heard=lost, said=lost):
        yield


@asynccontextmanager
async def _slow_line(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    """What it says takes its time, as behind the uplink of a house."""
    with slowed(machine, kilobits=round(10_000 - 9_500 * badly)):
        yield


@asynccontextmanager
async def _connection_flood(net: Network, machine: Machine, badly: float) -> AsyncIterator[None]:
    async with crowded(machine, net.stranger, net.card):
        yield


_Harm: TypeAlias = Callable[[Network, Machine, float], AbstractAsyncContextManager[None]]
_TROUBLES: Final[Mapping[str, _Harm]] = {
    "node killed": _node_killed,
    "commands killed": _commands_killed,
    "disk full": _disk_full,
    "clock wrong": _clock_wrong,
    "few descriptors": _few_descriptors,
    "cut off": _cut_off,
    "deaf": _deaf,
    "split": _split,
    "packets lost": _packets_lost,
    "slow line": _slow_line,
    "connection flood": _connection_flood,
}
