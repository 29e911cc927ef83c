"""What the nodes hold of memory, threads and descriptors: looked at every few seconds, and flat in the end."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median, median_high
from typing import Final

from tests.torture.account import Account, WrongError
from tests.torture.machines import Machine

_LOOK_SECONDS: Final = 2.0
_QUARTER_LOOKS_MIN: Final = 15
_RESIDENT_MIB_MAX: Final = 128
"""An idle node has 47 MiB. At some time it takes, and keeps, 25 for connection floods and 16 or more for bulk messages
(`capsa.net.memory`): when, is chance, so that growth says little, and what it comes to says all."""
_THREADS_MORE: Final = 1
_DESCRIPTORS_MORE: Final = 4


@dataclass(frozen=True, slots=True)
class Look:
    """What a node held at one moment, which may lie in the outages that the judgement causes (`Watch.outages`)."""

    resident_mib: float
    threads: int
    descriptors: int
    is_in_outage: bool = False

    def __str__(self) -> str:
        return f"{self.resident_mib:.0f} MiB, {self.threads} threads, {self.descriptors} descriptors"


def count_descriptors(pid: int) -> int:
    """How many files and connections a process has open."""
    return sum(1 for _ in Path(f"/proc/{pid}/fd").iterdir())


class Watch:
    """`lives` are the looks at each process of each node, by its machine's name and process id."""

    def __init__(self, machines: Sequence[Machine]) -> None:
        self._machines = machines
        self._is_in_outage = False
        self.lives: dict[tuple[str, int], list[Look]] = {}

    async def run(self) -> None:
        """Look until cancelled."""
        while True:
            for machine in self._machines:
                machine.check_node()
                if machine.node is not None:
                    self._look(machine.name, machine.node.pid)
            await asyncio.sleep(_LOOK_SECONDS)

    @asynccontextmanager
    async def outages(self) -> AsyncIterator[None]:
        """Mark the looks at a time in which nodes are stopped one after the other, and make up for them afterwards.

        Every call to a stopped node holds sockets until it is given up. That is no leak, but it would fall at the end
        of the other nodes' lives, where leaks are sought.
        """
        clock = asyncio.get_running_loop().time
        began = clock()
        self._is_in_outage = True
        yield
        self._is_in_outage = False
        await asyncio.sleep(clock() - began)

    def _look(self, name: str, pid: int) -> None:
        with suppress(FileNotFoundError, ProcessLookupError):  # it has just ended: the next look says so
            lines = Path(f"/proc/{pid}/status").read_text().splitlines()
            said = dict(line.split(":", 1) for line in lines)
            resident_mib = int(said["VmRSS"].split()[0]) / 1024
            look = Look(resident_mib, int(said["Threads"]), count_descriptors(pid), self._is_in_outage)
            self.lives.setdefault((name, pid), []).append(look)


def check_flat(watch: Watch, account: Account) -> None:
    """`WrongError` if a node held too much memory, or more threads or descriptors late in its life than early.

    What a node takes on in the first quarter of its life, such as sessions, it keeps; a leak goes on.
    """
    for (name, _), life in watch.lives.items():
        most = max(look.resident_mib for look in life)
        if most > _RESIDENT_MIB_MAX:
            raise WrongError(f"The node of {name} leaks: it came to hold {most:.0f} MiB.")
        looks = [look for look in life if not look.is_in_outage]
        quarter = len(looks) // 4
        if quarter < _QUARTER_LOOKS_MIN:
            continue
        before, after = _usual(looks[quarter : 2 * quarter]), _usual(looks[-quarter:])
        account.figures.append(f"{name}'s node, looked at {len(looks)} times: first {before}; later {after}")
        if after.threads > before.threads + _THREADS_MORE or after.descriptors > before.descriptors + _DESCRIPTORS_MORE:
            raise WrongError(f"The node of {name} leaks: it held {before}, and later {after}.")


def _usual(looks: Sequence[Look]) -> Look:
    return Look(
        median(look.resident_mib for look in looks),
        median_high([look.threads for look in looks]),
        median_high([look.descriptors for look in looks]),
    )
