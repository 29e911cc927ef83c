"""The background processes of a system: started together, counted together, and all ended."""

from __future__ import annotations

import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import cycle, islice
from pathlib import Path

from benchmarks.peers.tools import clean_environment
from benchmarks.processes import Cpu, FailedError

_LOOK_SECONDS = 0.1
_SAID_MAX = 4096
_PORTS = cycle(range(20000, 30000))
"""Below the ephemeral ports, which a connection could take before the daemon listens."""


class Daemons:
    """Those that run; what each says goes to a file of its name in the folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, name: str, words: Sequence[str | Path]) -> None:
        """Start one, with the folder for its home."""
        with self._log(name).open("wb") as log:
            try:
                # A session of its own: Ctrl-C at the terminal is for the benchmark, which then ends it.
                process = subprocess.Popen(
                    words,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    env={**clean_environment(), "HOME": str(self._folder)},
                    start_new_session=True,
                )
            except OSError as error:
                raise FailedError(f"{name} cannot be started: {error.strerror}.") from None
        self._running[name] = process

    def pids(self) -> list[int]:
        """Return their process ids; `FailedError` if one has ended."""
        self.check()
        return [process.pid for process in self._running.values()]

    @property
    def cpu(self) -> Cpu:
        """What all of them have used so far."""
        return sum(map(Cpu.of, self.pids()), Cpu())

    def wait(self, ready: Callable[[], bool]) -> None:
        """Look again and again until something is as it should be; `FailedError` if one of them ends meanwhile."""
        while not ready():
            self.check()
            time.sleep(_LOOK_SECONDS)

    def check(self) -> None:
        """`FailedError` with its last words if one has ended."""
        for name, process in self._running.items():
            if process.poll() is not None:
                raise FailedError(f"{name} ended with {process.returncode}: {self._last_words(name)}")

    def _log(self, name: str) -> Path:
        return self._folder / f"{name}.log"

    def _last_words(self, name: str) -> str:
        said = self._log(name).read_bytes()[-_SAID_MAX:].decode(errors="replace").split("\n")
        return next((line.strip() for line in reversed(said) if line.strip()), "it said nothing.")

    def _end(self) -> None:
        """Without leave to tidy up, which some take a quarter of a minute for: their folder is thrown away."""
        for process in self._running.values():
            with process:
                process.kill()


@contextmanager
def daemons(folder: Path) -> Iterator[Daemons]:
    """None at first; all that were started end when the context is left."""
    running = Daemons(folder)
    try:
        yield running
    finally:
        running._end()


def free_ports(count: int) -> list[int]:
    """Return unused ports of loopback, other ones with each call."""
    return list(islice(filter(_is_free, _PORTS), count))


def _is_free(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True
