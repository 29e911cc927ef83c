"""The run of it all: the references and every system take turns, so that whatever the disk is up to meets all alike."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from benchmarks import ground, references
from benchmarks.peers.deadline import deadline
from benchmarks.peers.peer import COPIES, Facts, Peer
from benchmarks.peers.table import Row
from benchmarks.peers.tools import Program
from benchmarks.peers.workload import Measured, Workload
from benchmarks.processes import FailedError, Finished
from capsa.errors import CapsaError

_INSTALL_SECONDS = 900.0
_START_SECONDS = 180.0
_COPY = Facts(f"{COPIES} x copy + fsync", COPIES, False, "yes", "copied from the page cache, one after the other")
_SOCKET = Facts("socket -> file + fsync", 1, False, "yes", "sent over loopback by one process, written by another")


def compare(peers: Sequence[Peer], runs: int, workload: Workload, folder: Path, tools: Path) -> list[Row]:
    """A row for each system and reference. What goes wrong with a system ends up in its row, and ends its runs."""
    copy, socket = Row(_COPY), Row(_SOCKET)
    rows = [Row(peer.facts) for peer in peers]
    installed = []
    for peer, row in zip(peers, rows, strict=True):
        with _noted(row, "find or install"), deadline("Its installation", _INSTALL_SECONDS):
            program = peer.obtain(tools / peer.facts.name)
            row.version = program.version
            installed.append((peer, row, program))
    for number in range(1, runs + 1):
        _measure_references(copy, socket, workload.large, folder / "references")
        for peer, row, program in installed:
            if not row.failed:
                with _noted(row, f"run {number} of {runs}"):
                    row.runs.append(_measure(peer, program, workload, folder / peer.facts.name))
    return [*rows, copy, socket]


def _measure(peer: Peer, program: Program, workload: Workload, folder: Path) -> Mapping[str, Measured]:
    """One run of a system, from an empty folder."""
    with ground.room(folder) as room, ExitStack() as stack:
        (home := room / "system").mkdir()
        with deadline("Its start", _START_SECONDS):
            running = stack.enter_context(peer.run(program, home))
        return workload.measure(running, room)


def _measure_references(copy: Row, socket: Row, source: Path, folder: Path) -> None:
    size = source.stat().st_size
    with ground.room(folder) as room:
        done = references.copies(source, [room / str(number) for number in range(COPIES)])
        copy.runs.append({"put": _reference(size, done)})
    with ground.room(folder) as room:
        done = references.socket_to_file(source, room / "received")
        socket.runs.append({"get": _reference(size, done)})


def _reference(size: int, done: Finished) -> Measured:
    """A reference is its work alone, without the start of Python."""
    seconds = float(done.lines[-1]["seconds"])
    return Measured(size, 1, seconds, seconds, done.cpu)


@contextmanager
def _noted(row: Row, what: str) -> Iterator[None]:
    print(f"{row.facts.name}: {what}", file=sys.stderr, flush=True)
    try:
        yield
    except (FailedError, CapsaError, OSError) as error:
        row.failed = " ".join(str(error).split())
