"""Commands of capsa that run in real processes, beside a `NodeProcess`. The demo, tests and benchmarks use this."""

from __future__ import annotations

import json
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from msgspec import Struct

from capsa.api.cluster.processes import NodeProcess, child_environment, command
from capsa.errors import CapsaError, DeadlineError

__all__ = ["COMMAND_SECONDS", "NodeProcess", "Outcome", "command", "run", "run_well"]

COMMAND_SECONDS: Final = 300.0
"""Only a command that hangs takes that long, on however busy a machine."""


class Outcome(Struct, frozen=True):
    """How a command ended: its exit code, the JSON documents on stdout, the text on stderr, wall-clock seconds."""

    code: int
    documents: list[dict[str, Any]]
    stderr: str
    seconds: float

    @property
    def last(self) -> dict[str, Any]:
        """Return the last document."""
        return self.documents[-1]


def run(
    home: Path,
    *arguments: str,
    stdin: bytes = b"",
    timeout: float = COMMAND_SECONDS,
    environment: Mapping[str, str] | None = None,
) -> Outcome:
    """Run one command to its end; `DeadlineError` if that takes longer than `timeout` seconds."""
    began = time.monotonic()
    try:
        done = subprocess.run(
            command(home, *arguments),
            input=stdin,
            capture_output=True,
            timeout=timeout,
            check=False,
            env=child_environment(environment),
        )
    except subprocess.TimeoutExpired:
        raise DeadlineError(f"capsa {arguments[0]} took longer than {timeout:g} seconds.") from None
    documents = [json.loads(line) for line in done.stdout.splitlines()]
    return Outcome(done.returncode, documents, done.stderr.decode(errors="replace"), time.monotonic() - began)


def run_well(home: Path, *arguments: str, stdin: bytes = b"", timeout: float = COMMAND_SECONDS) -> Outcome:
    """Run one command to its end; raises `CapsaError` with its message if it fails."""
    outcome = run(home, *arguments, stdin=stdin, timeout=timeout)
    if outcome.code:
        said = " ".join(outcome.stderr.split()) or "it printed nothing"
        raise CapsaError(f"capsa {arguments[0]} exited with status {outcome.code}: {said}")
    return outcome
