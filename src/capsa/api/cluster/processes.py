"""A node that runs `capsa up` in a process of its own."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

from capsa.errors import CapsaError, DeadlineError
from capsa.platform.pipes import InterruptibleReader
from capsa.platform.processes import start_detached
from capsa.platform.programs import python_command
from capsa.platform.signals import ask_to_stop

READY_SECONDS: Final = 120.0
STOP_SECONDS: Final = 60.0
"""How long to wait for a node to stop before killing it. Only a hung node takes this long, even under load."""
_LINE_MAX: Final = 64 * 1024


def command(home: Path, *arguments: str, module: str = "capsa") -> list[str]:
    """Return the command line that runs this installation of capsa on a data directory, with JSON output.

    `module` names another Python module to run instead, which must accept the same arguments. It is a test's or
    a benchmark's, and is therefore also looked for in the current folder.
    """
    program = python_command("capsa") if module == "capsa" else [sys.executable, "-m", module]
    return [*program, "--home", str(home), "--json", *arguments]


def log_of(home: Path) -> Path:
    """Return the path of a `NodeProcess`'s log file, which is next to its data directory."""
    return home.with_name(f"{home.name}.log")


class NodeProcess:
    """A child process that runs `capsa up`, and logs to a file next to its data directory."""

    def __init__(
        self, home: Path, *options: str, environment: Mapping[str, str] | None = None, module: str = "capsa"
    ) -> None:
        """Start the process without waiting until it is ready. `module` is the Python module to run."""
        self.home = home
        self.log = log_of(home)
        self._ready: dict[str, Any] | None = None
        with self.log.open("ab") as log:
            # The child is detached so that Ctrl-C reaches only the parent, which then shuts the child down cleanly.
            self._process = start_detached(
                command(home, "up", *options, module=module),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
                env=child_environment(environment),
            )

    @classmethod
    def started(
        cls, home: Path, *options: str, environment: Mapping[str, str] | None = None, module: str = "capsa"
    ) -> Self:
        """Start a node, and wait until it is ready. If that fails, the process is killed."""
        node = cls(home, *options, environment=environment, module=module)
        try:
            node.wait_ready()
        except BaseException:
            node.kill()
            raise
        return node

    def wait_ready(self, timeout: float = READY_SECONDS) -> Self:
        """Read the line that says the node is ready; raises `CapsaError` if it ends or is silent instead."""
        if self._ready is None:
            first = json.loads(self._first_line(timeout))
            if first.get("event") != "ready":
                error = first.get("error", {})
                raise CapsaError(
                    f"Node {self.home.name} did not start: {error.get('message', first)}", error.get("hint", "")
                )
            self._ready = first
        return self

    def has_output(self) -> bool:
        """Whether the node has printed something or has ended, so that `wait_ready` need not wait."""
        assert self._process.stdout is not None
        return InterruptibleReader(self._process.stdout.fileno()).is_ready(0.0)

    def timeout_error(self, seconds: float) -> DeadlineError:
        """Return the error for a node that has printed nothing for this long."""
        return DeadlineError(f"Node {self.home.name} was not ready within {seconds:g} seconds.", f"See {self.log}.")

    def _first_line(self, timeout: float) -> bytes:
        assert self._process.stdout is not None
        give_up = time.monotonic() + timeout
        line, output = b"", InterruptibleReader(self._process.stdout.fileno())
        while not line.endswith(b"\n"):
            if not output.is_ready(max(0.0, give_up - time.monotonic())):
                raise self.timeout_error(timeout)
            piece = output.read(_LINE_MAX)
            if not piece or len(line) > _LINE_MAX:
                raise CapsaError(f"Node {self.home.name} ended before it was ready.", f"See {self.log}.")
            line += piece
        return line

    @property
    def http(self) -> str | None:
        """Return the address of the node's web UI."""
        found = (self._ready or {}).get("http")
        return None if found is None else str(found)

    @property
    def dav(self) -> str | None:
        """Return the address of the node's WebDAV server."""
        found = (self._ready or {}).get("dav")
        return None if found is None else str(found)

    @property
    def s3(self) -> str | None:
        """Return the address of the node's S3 server."""
        found = (self._ready or {}).get("s3")
        return None if found is None else str(found)

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def node(self) -> str:
        """Return the node's id, once it is ready."""
        return str(self._facts["node"])

    @property
    def listen(self) -> list[str]:
        """Return the addresses on which the node listens. The node must be ready."""
        return list(self._facts["listen"])

    @property
    def running(self) -> bool:
        """Return whether the process runs."""
        return self._process.poll() is None

    def stop(self) -> int:
        """Ask the node to stop, kill it if that takes too long, and return its exit status. Safe to repeat."""
        ask_to_stop(self._process)
        try:
            self._process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.kill()
        self._close()
        return self._process.returncode

    def kill(self) -> None:
        """Kill the process immediately. Safe to repeat."""
        self._process.kill()
        self._process.wait()
        self._close()

    @property
    def _facts(self) -> dict[str, Any]:
        assert self._ready is not None, "the node is not ready yet"
        return self._ready

    def _close(self) -> None:
        if self._process.stdout is not None:
            self._process.stdout.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()


def child_environment(more: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return this process's environment without capsa's own variables, plus the variables in `more`."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("CAPSA_")}
    return {**kept, "CAPSA_PASSPHRASE": "", **(more or {})}
