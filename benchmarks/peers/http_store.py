"""A running system that stores a file by one HTTP request, and returns it by another."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from benchmarks.ground import files_of
from benchmarks.peers import over_http
from benchmarks.peers.daemons import Daemons
from benchmarks.processes import Cpu, Finished


@dataclass(frozen=True, slots=True)
class HttpStore:
    """`put_url` takes a file's name; `get_url` takes that and the answer to its PUT."""

    daemons: Daemons
    put_url: Callable[[str], str]
    get_url: Callable[[str, str], str]

    @property
    def cpu(self) -> Cpu:
        """Return what the daemons have used so far."""
        return self.daemons.cpu

    def put(self, source: Path) -> Finished:
        """Send a file, or all files of a folder."""
        return over_http.put({path: self.put_url(path.name) for path in files_of(source)})

    def get(self, put: Finished, target: Path) -> Finished:
        """Fetch the file to `target`, or the files into it."""
        return over_http.get(self._urls(put, target))

    def get_range(self, put: Finished, start: int, stop: int, target: Path) -> Finished:
        """Fetch a part of the one file."""
        return over_http.get(self._urls(put, target), start, stop)

    def _urls(self, put: Finished, target: Path) -> dict[Path, str]:
        answers = ((Path(path).name, answer) for path, answer in put.lines[-1]["answers"].items())
        return {target / name if target.is_dir() else target: self.get_url(name, answer) for name, answer in answers}
