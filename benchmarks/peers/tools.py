"""The programs of another system, in a virtual environment of its own."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from benchmarks.processes import FailedError


@dataclass(frozen=True, slots=True)
class Tools:
    """What a system is installed into; the folder may be there from an earlier run."""

    folder: Path

    def install(self, requirement: str) -> None:
        """Have pip install just that, unless it is there."""
        if not self.program("python").exists():
            _finish("venv", sys.executable, "-m", "venv", self.folder)
        pip = (self.program("python"), "-m", "pip", "--quiet", "--disable-pip-version-check")
        _finish(f"pip install {requirement}", *pip, "install", requirement)

    def program(self, name: str) -> Path:
        """Where a program is."""
        return self.folder / "bin" / name

    def run(self, name: str, *arguments: str | Path) -> None:
        """Run a program to its end; `FailedError` unless it exits with 0."""
        _finish(f"{name} {arguments[0]}", self.program(name), *arguments)


def _finish(what: str, *words: str | Path) -> None:
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        said = (done.stderr.strip() or done.stdout.strip() or "it said nothing").splitlines()
        raise FailedError(f"{what} ended with {done.returncode}: {said[-1]}")
