"""The processes that are measured: what they burn and hold, by `/proc` and by what the system says of the dead."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeAlias

from capsa.errors import CapsaError
from capsa.frontends.cli.demo.processes import command

_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
_STOP_SECONDS = 60.0


class FailedError(Exception):
    """A process did not do what it was to do."""


@contextmanager
def telling_failures() -> Iterator[None]:
    """Around a whole benchmark: it ends with a sentence and exit code 1 if something is not as it must be.

    If it is told to end, the nodes that it started do, too.
    """
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    try:
        yield
    except CapsaError as error:
        sys.exit(f"{error.message} {error.hint}")
    except FailedError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)


@dataclass(frozen=True, slots=True)
class Cpu:
    """CPU seconds: in the program, and in the kernel on its behalf."""

    user: float = 0.0
    system: float = 0.0

    @classmethod
    def of(cls, pid: int) -> Cpu:
        """What a running process has used so far."""
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return cls(int(fields[11]) / _TICKS_PER_SECOND, int(fields[12]) / _TICKS_PER_SECOND)

    def __add__(self, other: Cpu) -> Cpu:
        return Cpu(self.user + other.user, self.system + other.system)

    def __sub__(self, other: Cpu) -> Cpu:
        return Cpu(self.user - other.user, self.system - other.system)

    @property
    def total(self) -> float:
        """Both."""
        return self.user + self.system

    def per_gb(self, size: int) -> dict[str, float]:
        """As it is told, for `size` bytes."""
        total, system = ((seconds * 1e9 / size) for seconds in (self.total, self.system))
        return {"cpu_seconds_per_gb": round(total, 2), "of_these_in_kernel": round(system, 2)}


def cpu_seconds_of(pids: Iterable[int]) -> float:
    """Return the CPU time of running processes so far. Unlike `Cpu.of`, it is precise enough for a single request."""
    # Python lacks clock_getcpuclockid(3), so this computes the id of a process's clock as the C library does.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


@dataclass(frozen=True, slots=True)
class Finished:
    """A process that ended: its JSON lines, wall seconds, CPU seconds, and its largest resident size in bytes."""

    lines: list[dict[str, Any]]
    seconds: float
    cpu: Cpu
    peak_bytes: int
    written_bytes: int = 0
    """What it wrote to files."""


Check: TypeAlias = Callable[[dict[str, Any]], None]


def run(
    words: Sequence[str | Path], *, said: bytes = b"", check: Check | None = None, accepted: Container[int] = (0,)
) -> Finished:
    """Run a process to its end, with `said` on its stdin; `FailedError` unless its exit status is `accepted`.

    With a `check`, each line is given to that and not kept: what this process holds when it starts another is counted
    by the system as memory of that one, too.
    """
    lines: list[dict[str, Any]] = []
    take = check or lines.append
    began = time.perf_counter()
    with tempfile.TemporaryFile() as told:  # read afterwards: who reads along takes a core from what is measured
        process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=told)
        assert process.stdin is not None
        try:
            with process.stdin as stdin:
                stdin.write(said)
            written_bytes = _written_at_exit(process.pid)
            _, status, usage = os.wait4(process.pid, 0)  # says what this one process used, which `wait` does not
            process.returncode = os.waitstatus_to_exitcode(status)
        finally:
            if process.returncode is None:
                process.kill()
                process.wait()
        if process.returncode not in accepted:
            raise FailedError(f"{' '.join(map(str, words))[:200]} ended with {process.returncode}.")
        seconds = time.perf_counter() - began
        told.seek(0)
        for line in told:
            take(json.loads(line))
    return Finished(lines, seconds, Cpu(usage.ru_utime, usage.ru_stime), usage.ru_maxrss * 1024, written_bytes)


def _written_at_exit(pid: int) -> int:
    """Wait for the end of a process without reaping it; return the bytes that it wrote, or 0 if Linux does not tell."""
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    with suppress(OSError):  # only root may read this of a process that has ended
        return int(dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())["wchar"])
    return 0


@dataclass(frozen=True, slots=True)
class Place:
    """Where processes run: the address that they listen on, and the words that run something in that network.

    Nodes there listen by the transport `scheme`, with these `settings` in their `capsa.toml`. A `program` runs there
    in place of this checkout's capsa.
    """

    address: str = "127.0.0.1"
    within: tuple[str, ...] = ()
    scheme: str = "tcp"
    settings: str = ""
    program: tuple[str, ...] = ()
    namespace: int = 0
    """The id of a process in the network namespace of this place, if the place has its own."""


HERE = Place()


@dataclass(frozen=True, slots=True)
class Home:
    """A home and how to run commands in it."""

    name: str
    root: Path
    place: Place = HERE

    def words(self, *arguments: str | Path, module: str = "capsa") -> list[str]:
        """Return the command line of a capsa command in this home."""
        words = command(self.root, *map(str, arguments), module=module)
        start = words.index("--home")
        return [*self.place.within, *(self.place.program or words[:start]), *words[start:]]

    def run(self, *arguments: str | Path, check: Check | None = None) -> Finished:
        """Run a capsa command in this home."""
        return run(self.words(*arguments), check=check)

    def run_quietly(self, *arguments: str | Path) -> Finished:
        """The same without JSON, and with no words but results."""
        return run([word for word in self.words("--quiet", *arguments) if word != "--json"])

    def ask(self, *arguments: str | Path) -> dict[str, Any]:
        """The one JSON document that a command answers with."""
        return self.run(*arguments).lines[-1]


@dataclass(frozen=True, slots=True)
class Node:
    """A running node, and how many seconds passed from its start to its ready line."""

    home: Home
    pid: int
    ready_seconds: float

    @property
    def cpu(self) -> Cpu:
        """What it has used so far."""
        return Cpu.of(self.pid)

    @property
    def resident_bytes(self) -> int:
        """Resident size now."""
        return self._memory("VmRSS")

    @property
    def peak_bytes(self) -> int:
        """The largest resident size since the start, or since `forget_peak`."""
        return self._memory("VmHWM")

    def forget_peak(self) -> None:
        """Begin to measure the largest resident size anew."""
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")

    def kill(self) -> None:
        """End it at once, as a power failure does."""
        os.kill(self.pid, signal.SIGKILL)

    def _memory(self, field: str) -> int:
        for line in Path(f"/proc/{self.pid}/status").read_text().splitlines():
            if line.startswith(f"{field}:"):
                return int(line.split()[1]) * 1024
        raise FailedError(f"Node {self.home.name} has ended.")


@contextmanager
def node(home: Home, *options: str, module: str = "capsa") -> Iterator[Node]:
    """Run `capsa up` in a home, from its ready line until the context is left. Its log lies beside the home.

    Another `module` is run in place of capsa, with the same arguments.
    """
    listen = ("--listen", f"{home.place.scheme}://{home.place.address}:0")
    if home.place.settings:
        (home.root / "capsa.toml").write_text(home.place.settings)
    words = home.words("up", *listen, *options, module=module)
    began = time.perf_counter()
    with home.root.with_name(f"{home.name}.log").open("ab") as log:
        # A session of its own: Ctrl-C at the terminal is for the benchmark, which then stops it in order.
        process = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=log, start_new_session=True)
    with process:
        try:
            assert process.stdout is not None
            first = process.stdout.readline()
            if not first or json.loads(first).get("event") != "ready":
                raise FailedError(f"Node {home.name} did not start: {first.decode()}")
            yield Node(home, process.pid, time.perf_counter() - began)
        finally:
            _end(process)


def _end(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(_STOP_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
