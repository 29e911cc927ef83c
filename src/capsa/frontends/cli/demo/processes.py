"""Running capsa commands as subprocesses, for the demo, tests and benchmarks."""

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
"""The default timeout for a command. It is long enough that only a hung command reaches it, even on a busy machine."""


class Outcome(Struct, frozen=True):
    """The result of a capsa subprocess: its exit status, the JSON documents on stdout, its stderr, and its duration."""

    code: int
    documents: list[dict[str, Any]]
    stderr: str
    seconds: float

    @property
    def last(self) -> dict[str, Any]:
        """Return the last JSON document that the command printed."""
        return self.documents[-1]


def run(
    home: Path,
    *arguments: str,
    stdin: bytes = b"",
    timeout: float = COMMAND_SECONDS,
    environment: Mapping[str, str] | None = None,
) -> Outcome:
    """Run a capsa command as a subprocess on a data directory; raise `DeadlineError` after `timeout` seconds."""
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
    """Run a capsa command as a subprocess, and raise `CapsaError` with its stderr if its exit status is not 0."""
    outcome = run(home, *arguments, stdin=stdin, timeout=timeout)
    if outcome.code:
        said = " ".join(outcome.stderr.split()) or "it printed nothing"
        raise CapsaError(f"capsa {arguments[0]} exited with status {outcome.code}: {said}")
    return outcome
