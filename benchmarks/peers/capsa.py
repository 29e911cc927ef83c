"""capsa as `python -m benchmarks` measures it: one node puts and keeps a copy, three hold, and the fifth fetches."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks.network import Network, network
from benchmarks.peers.peer import COPIES, Facts, Peer
from benchmarks.peers.tools import Program
from benchmarks.processes import Cpu, Finished
from capsa import __version__

_PAGES_MAX: Final = 50
"""Of the catalog, for a thousand small files."""


@dataclass(frozen=True, slots=True)
class _Nodes:
    network: Network

    @property
    def cpu(self) -> Cpu:
        return self.network.cpu

    def put(self, source: Path) -> Finished:
        return self.network.put(*(("-r", source) if source.is_dir() else (source,)))

    def get(self, put: Finished, target: Path) -> Finished:
        if target.is_dir():
            folder = str(put.lines[0]["key"]).partition("/")[0]
            done = self.network.get_folder(folder, target)
            for path in (target / folder).iterdir():
                path.rename(target / path.name)  # where the others leave theirs
            return done
        return self.network.get(str(put.lines[-1]["cap"]), target)

    def get_range(self, put: Finished, start: int, stop: int, target: Path) -> Finished:
        return self.network.get_range(str(put.lines[-1]["cap"]), start, stop, target)


@contextmanager
def _run(python: Program, folder: Path) -> Iterator[_Nodes]:
    with network(folder) as nodes:
        yield _Nodes(nodes)
        nodes.check_fetcher_keeps_nothing(_PAGES_MAX)


CAPSA = Peer(
    facts=Facts(
        name="capsa",
        copies=COPIES,
        encrypted=True,
        synced="yes",
        settings=(
            "five nodes of four owners: one puts and keeps a copy, three hold the others, and a new device of the first"
            " owner, which keeps nothing, fetches; by its commands"
        ),
    ),
    obtain=lambda _: Program(Path(sys.executable), __version__),
    run=_run,
)
