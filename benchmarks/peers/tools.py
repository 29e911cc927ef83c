"""The program of another system: found or installed, and asked for its version."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmarks.processes import FailedError


@dataclass(frozen=True, slots=True)
class Program:
    """An installed program."""

    path: Path
    version: str

    def run(self, *arguments: str | Path) -> str:
        """Run it to its end, and return its stdout; `FailedError` unless it exits with 0."""
        return _finish(self.path, *arguments, environment=clean_environment())


@dataclass(frozen=True, slots=True)
class Package:
    """The package that has a `program`, and the `version` to install if that is missing."""

    name: str
    version: str
    program: str
    install: Callable[[str, Path], None]
    version_argument: str = "--version"

    def obtain(self, folder: Path) -> Program:
        """Find the program in `folder/bin`, else on PATH, else install it into `folder`; `FailedError` says why not."""
        own = folder / "bin" / self.program
        found = shutil.which(own) or shutil.which(self.program)
        if not found:
            try:
                self.install(f"{self.name}=={self.version}", folder)
            except FailedError as error:
                raise FailedError(f"{self.program} is not on PATH, and cannot be installed: {error}") from None
        path = Path(found or own).absolute()
        return Program(path, self._version_of(path))

    def _version_of(self, path: Path) -> str:
        if number := re.search(r"\d+(\.\d+)+", _finish(path, self.version_argument)):
            return number[0]
        # conda-forge's Garage prints only a commit.
        record = next(path.resolve().parent.parent.glob(f"conda-meta/{self.name}-[0-9]*.json"), None)
        return str(json.loads(record.read_text())["version"]) if record else "(version unknown)"


def from_pypi(requirement: str, folder: Path) -> None:
    """Install into an environment with an older Python, because some libraries of Tahoe-LAFS have no newer wheels."""
    from_conda_forge("python=3.12", folder)
    _finish(folder / "bin" / "pip", "--quiet", "--disable-pip-version-check", "install", requirement)


def from_conda_forge(requirement: str, folder: Path) -> None:
    """Install into a conda environment, from no other channel."""
    channel = ("--override-channels", "--channel", "conda-forge")
    _finish("micromamba", "create", "--quiet", "--yes", "--prefix", folder, *channel, requirement)


def clean_environment() -> dict[str, str]:
    """Return an environment without proxies, or variables that override a system's configuration."""
    return {name: os.environ[name] for name in ("PATH", "HOME", "LANG", "TMPDIR") if name in os.environ}


def _finish(*words: str | Path, environment: Mapping[str, str] | None = None) -> str:
    name = Path(words[0]).name
    try:
        done = subprocess.run(
            words, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=environment, check=False
        )
    except OSError as error:
        raise FailedError(f"{name} cannot be started: {error.strerror}.") from None
    if done.returncode:
        said = (done.stderr.strip() or done.stdout.strip() or "it said nothing").splitlines()
        raise FailedError(f"{name} ended with {done.returncode}: {said[-1]}")
    return done.stdout.strip()
