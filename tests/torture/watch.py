"""What the nodes hold of memory, threads and descriptors: looked at every few seconds, and flat in the end."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median, median_high
from typing import Final

from tests.torture.account import Account, WrongError
from tests.torture.machines import Machine

_LOOK_SECONDS: Final = 2.0
_QUARTER_LOOKS_MIN: Final = 15
_RESIDENT_MIB_MAX: Final = 128
"""An idle node has 47 MiB. At some time it takes, and keeps, 25 for crowds at its door and 16 or more for bulk messages
(`capsa.net.memory`): when, is chance, so that growth says little, and what it comes to says all."""
_THREADS_MORE: Final = 1
_DESCRIPTORS_MORE: Final = 4


@dataclass(frozen=True, slots=True)
class Look:
    """What a node held at one moment."""

    resident_mib: float
    threads: int
    descriptors: int

    def __str__(self) -> str:
        return f"{self.resident_mib:.0f} MiB, {self.threads} threads, {self.descriptors} descriptors"


def count_descriptors(pid: int) -> int:
    """How many files and connections a process has open."""
    return sum(1 for _ in Path(f"/proc/{pid}/fd").iterdir())


class Watch:
    """`lives` are the looks at each process of each node, by its machine's name and process id."""

    def __init__(self, machines: Sequence[Machine]) -> None:
        self._machines = machines
        self.lives: dict[tuple[str, int], list[Look]] = {}

    async def run(self) -> None:
        """Look until cancelled."""
        while True:
            for machine in self._machines:
                machine.check_node()
                if machine.node is not None:
                    self._look(machine.name, machine.node.pid)
            await asyncio.sleep(_LOOK_SECONDS)

    def _look(self, name: str, pid: int) -> None:
        with suppress(FileNotFoundError, ProcessLookupError):  # it has just ended: the next look says so
            lines = Path(f"/proc/{pid}/status").read_text().splitlines()
            said = dict(line.split(":", 1) for line in lines)
            look = Look(int(said["VmRSS"].split()[0]) / 1024, int(said["Threads"]), count_descriptors(pid))
            self.lives.setdefault((name, pid), []).append(look)


def check_flat(watch: Watch, account: Account) -> None:
    """`WrongError` if a node held too much memory, or more threads or descriptors late in its life than early.

    What a node takes on in the first quarter of its life, such as sessions, it keeps; a leak goes on.
    """
    for (name, _), looks in watch.lives.items():
        most = max(look.resident_mib for look in looks)
        if most > _RESIDENT_MIB_MAX:
            raise WrongError(f"The node of {name} leaks: it came to hold {most:.0f} MiB.")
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
