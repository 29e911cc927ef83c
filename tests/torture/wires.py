"""What can be wrong between machines: packets that do not arrive, slow lines, and a flood of connections."""

from __future__ import annotations

import signal
import sys
from asyncio import create_subprocess_exec
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Final

from tests.torture.account import WrongError
from tests.torture.machines import PORT, Machine, send_signal

_ROOT: Final = Path(__file__).parents[2]


@contextmanager
def filtered(machine: Machine, *, heard: str = "accept", said: str = "accept") -> Iterator[None]:
    """What becomes of packets that come to the machine and go from it, in the words of nft(8)."""
    rules = f"""
        table inet trouble {{
            chain heard {{ type filter hook input priority filter; iifname "eth0" {heard}; }}
            chain said {{ type filter hook output priority filter; oifname "eth0" {said}; }}
        }}
    """
    machine.do("nft", "-f", "-", stdin=rules)
    try:
        yield
    finally:
        machine.do("nft", "delete", "table", "inet", "trouble")


@contextmanager
def slowed(machine: Machine, *, kilobits: int) -> Iterator[None]:
    """What goes from the machine does so at this many kilobits a second at most."""
    machine.do(*f"tc qdisc add dev eth0 root tbf rate {kilobits}kbit burst 32kb latency 400ms".split())
    try:
        yield
    finally:
        machine.do("tc", "qdisc", "del", "dev", "eth0", "root")


@asynccontextmanager
async def crowded(machine: Machine, stranger: Machine, card: str) -> AsyncIterator[None]:
    """Hundreds of connections of a stranger (`crowd`) at the port of the machine's node."""
    words = [sys.executable, "-m", "tests.torture.crowd", machine.address, str(PORT), *stranger.addresses()]
    crowd = await create_subprocess_exec(*stranger.within, *words, cwd=_ROOT, stdin=PIPE)
    assert crowd.stdin is not None
    crowd.stdin.write(f"{card}\n".encode())
    try:
        yield
    finally:
        if crowd.returncode is not None:
            raise WrongError(f"The connection flood at {machine.name} exited with status {crowd.returncode}.")
        send_signal(crowd, signal.SIGKILL)
        await crowd.wait()
