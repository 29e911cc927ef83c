"""What is compared: what has to be known of a system to judge its figures fairly, and what it does with files."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from benchmarks.peers.tools import Program
from benchmarks.processes import Cpu, Finished

COPIES = 4


class NotOfferedError(Exception):
    """A system does not do that."""


class Running(Protocol):
    """A system that runs. Whatever `put` told finds the files again; the `seconds` in a line are those of the work."""

    @property
    def cpu(self) -> Cpu:
        """What its background processes have used so far."""

    def put(self, source: Path) -> Finished:
        """Keep a file, or all files of a folder, in all copies."""

    def get(self, put: Finished, target: Path) -> Finished:
        """Bring back the file, or the files into a folder that is there, synced, by a node that holds nothing."""

    def get_range(self, put: Finished, start: int, stop: int, target: Path) -> Finished:
        """Bring some bytes of the one file that was put; `NotOfferedError` if the system cannot."""


@dataclass(frozen=True, slots=True)
class Facts:
    """What figures have to be read beside: `synced` says what of a put is on the disk when it returns."""

    name: str
    copies: int
    encrypted: bool
    synced: str
    settings: str


@dataclass(frozen=True, slots=True)
class Peer:
    """A system."""

    facts: Facts
    obtain: Callable[[Path], Program]
    """Finds its program, or installs it into a folder."""
    run: Callable[[Program, Path], AbstractContextManager[Running]]
    """Runs it in an empty folder."""
