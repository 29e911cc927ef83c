"""Capsa as it is today and as it was released: commands and nodes that run one or the other."""

from __future__ import annotations

import atexit
import io
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any, Final

from capsa.errors import CapsaError
from capsa.frontends.cli.demo.processes import NodeProcess, Outcome, run
from tests.frontends.cli import inprocess

COMMITS: Final = {
    "0.1.0": "d1cf689efe743c817e4d07e23fdfde595b16aaf4",
    "0.2.0": "7a2149c98f02f2db0c9919503f7859ee7e592667",
    "0.3.0": "db8906df2965cd275ea4639ac234c35d32f55b3e",
    "0.4.0": "1e13d71b042743c68d73561f6c5a86283b9136bc",
    "0.5.0": "b49ea53a4459a2c51c5affd50e6b625273864bb4",
    "0.6.0": "c8448c0e6219f11a1c7ee7050fb89736cf2706e4",
}
"""The releases: every later capsa opens their data directories."""
PREVIOUS: Final = "0.6.0"
"""The only release whose nodes and commands work beside today's."""
FIRST: Final = "0.1.0"
BEFORE_PACKS: Final = ("0.1.0", "0.2.0")
"""The releases that cannot read packs. They also lack backups, drills, S3 and port mapping."""
BEFORE_PARITY: Final = ("0.1.0", "0.2.0", "0.3.0", "0.4.0")
"""The releases that neither write nor use parity on targets."""
_GIVE_UP_SECONDS: Final = 120.0
_REPOSITORY: Final = Path(__file__).parents[2]


@dataclass(frozen=True)
class Capsa:
    """One version of capsa. Without an `environment` of its own it is the one that is installed."""

    name: str
    environment: Mapping[str, str] = field(default_factory=dict)
    run_command: Callable[..., Outcome] = run
    """Runs one command, by default in a process of its own."""

    def run(self, home: Path, *words: str | Path, stdin: str = "", passphrase: str = "") -> Outcome:
        """Run one command to its end."""
        environment = {**self.environment, "CAPSA_PASSPHRASE": passphrase}
        return self.run_command(home, *map(str, words), stdin=stdin.encode(), environment=environment)

    def ask(self, home: Path, *words: str | Path, stdin: str = "", passphrase: str = "") -> dict[str, Any]:
        """Return the last document of a command; `CapsaError` with what it said if it failed."""
        outcome = self.run(home, *words, stdin=stdin, passphrase=passphrase)
        if outcome.code:
            said = f"{outcome.stderr}{outcome.documents[-1:]}"
            raise CapsaError(f"capsa {words[0]} ({self.name}) in {home.name} ended with {outcome.code}: {said}")
        return outcome.last

    def up(self, home: Path, *options: str, listen: str = "tcp://127.0.0.1:0") -> NodeProcess:
        """Start a node, and wait until it is ready."""
        capacity = () if "--capacity" in options else ("--capacity", "1GB")
        words = ("--listen", listen, *capacity, *options)
        return NodeProcess.started(home, *words, environment=self.environment)


TODAY: Final = Capsa("today's", run_command=inprocess.run)
"""Today's capsa. Its commands run in the test's process, and its nodes in their own."""
TODAY_IN_PROCESSES: Final = Capsa("today's")
"""The same for a test whose thread runs an event loop already, as for a browser."""


def until(holds: Callable[[], object], what: str) -> None:
    """Ask again and again until something holds; an `AssertionError` after two minutes."""
    give_up = time.monotonic() + _GIVE_UP_SECONDS
    while not holds():
        assert time.monotonic() < give_up, f"still waiting for {what}"
        time.sleep(0.2)


def unpack(archive: bytes, folder: Path) -> None:
    """Lay out a tar archive, packed or not, with the modes it says."""
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        tar.extractall(folder, filter="tar")


@cache
def released(version: str) -> Capsa:
    """Return a release. All tests of this process share its code, so that Python compiles that only once."""
    folder = tempfile.mkdtemp(prefix=f"capsa-{version}-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return install(version, Path(folder))


def _correct_reference_count(module: Path) -> None:
    """Keep the first release from reusing buffers that are in use: since Python 3.14, they have one reference less."""
    source = module.read_text("utf-8")
    module.write_text(source.replace("_FREE_REFERENCES: Final = 3", "_FREE_REFERENCES: Final = 2"), "utf-8")


def install(version: str, folder: Path) -> Capsa:
    """Lay out the code of a release, or of any commit, in a folder; `AssertionError` without git's history."""
    commit = COMMITS.get(version, version)
    archive = subprocess.run(
        ["git", "-C", str(_REPOSITORY), "archive", "--format=tar", commit, "src"], capture_output=True, check=False
    )
    assert archive.returncode == 0, (
        f"The released commit {commit[:7]} cannot be had from git, and this test runs its code. It needs a clone with"
        f" the whole history ('git fetch --unshallow' completes one). git says: {archive.stderr.decode().strip()}"
    )
    unpack(archive.stdout, folder)
    code = folder / "src"
    if commit == COMMITS[FIRST]:
        _correct_reference_count(code / "capsa/net/memory.py")
    capsa = Capsa(version, {"PYTHONPATH": str(code)})
    # Else a test of the old code would pass by the new.
    told = subprocess.run(
        [sys.executable, "-c", "import capsa; print(capsa.__file__)"],
        env={**os.environ, **capsa.environment},
        check=True,
        capture_output=True,
        text=True,
    )
    assert Path(told.stdout.strip()).is_relative_to(code)
    return capsa
