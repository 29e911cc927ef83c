"""Commands that run in the tests' own process, which costs a tenth of a process each."""

from __future__ import annotations

import gc
import io
import json
import os
import sys
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from capsa.frontends.cli import main
from capsa.frontends.cli.demo.processes import Outcome


class Capsa:
    """Runs commands in one home, in this process."""

    def __init__(self, home: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.home = home
        self._capsys = capsys
        self.stderr = ""

    def __call__(self, *words: str) -> tuple[int, list[dict[str, Any]]]:
        """The exit code, and the documents on stdout."""
        code = main(["--home", str(self.home), "--json", *words])
        out, self.stderr = self._capsys.readouterr()
        return code, [json.loads(line) for line in out.splitlines()]


def run(home: Path, *arguments: str, stdin: bytes = b"", environment: Mapping[str, str] | None = None) -> Outcome:
    """As the function of that name that starts a process, without one."""
    began = time.monotonic()
    ours = {name: value for name, value in os.environ.items() if not name.startswith("CAPSA_")}
    out, err = (io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True) for _ in range(2))
    with tempfile.TemporaryFile("w+", encoding="utf-8") as given:  # it has a descriptor, as a pipe would
        given.buffer.write(stdin)
        given.seek(0)
        with (
            mock.patch.dict(os.environ, {**ours, "CAPSA_PASSPHRASE": "", **(environment or {})}, clear=True),
            mock.patch.multiple(sys, stdin=given, stdout=out, stderr=err),
            mock.patch.object(gc, "freeze"),  # this process goes on, and its garbage must be collected
        ):
            code = main(["--home", str(home), "--json", *arguments])
    said, noted = (written.buffer.getvalue().decode() for written in (out, err))
    return Outcome(code, [json.loads(line) for line in said.splitlines()], noted, time.monotonic() - began)


def run_well(home: Path, *arguments: str, stdin: bytes = b"") -> Outcome:
    """As `run`, for a command that must succeed."""
    outcome = run(home, *arguments, stdin=stdin)
    assert not outcome.code, outcome
    return outcome
