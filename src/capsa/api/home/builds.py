"""Which build of capsa this is: its version, and the commit or the source that it was made from."""

from __future__ import annotations

import hashlib
import os
import subprocess
from functools import cache
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.platform.programs import find_program
from capsa.platform.status import path_exists
from capsa.platform.terminal import without_window
from capsa.version import __version__

COMMIT_FILE: Final = "commit.txt"
"""The file in the package to which `hatch_build.py` writes the output of `git describe` when it builds a wheel."""
_CHANGED: Final = "+"
_DESCRIBE: Final = ("describe", "--always", "--abbrev=10", "--exclude=*", f"--dirty={_CHANGED}")
_GIT_SECONDS: Final = 5.0
_SIZE_MAX: Final = 100


class Build(Struct, frozen=True):
    """The version of a capsa installation, and the source code from which it was built."""

    version: str
    commit: str = ""
    changed: bool = False
    """Whether the build includes uncommitted changes."""
    source: str = ""
    """A digest of the package's files, which identifies the build if its commit is unknown."""

    def __str__(self) -> str:
        return f"{self.version} ({self.origin})"

    @property
    def origin(self) -> str:
        """Describe the commit or source digest, which distinguishes builds of the same version."""
        if not self.commit:
            return f"source {self.source}"
        return f"commit {self.commit}{', changed' if self.changed else ''}"


@cache
def this_build() -> Build:
    """Return the build that runs; it is looked up once, so that a later `git pull` does not change it."""
    return build_of(Path(__file__).parents[2])


def build_of(package: Path) -> Build:
    """Identify the build in a package folder, from a wheel's commit file, else from git, else by hashing the source."""
    described = _read_commit_file(package / COMMIT_FILE) or _git_describe(package.parents[1])
    if described:
        return Build(__version__, described.removesuffix(_CHANGED), described.endswith(_CHANGED))
    return Build(__version__, source=_digest(package))


def _read_commit_file(file: Path) -> str:
    try:
        return file.read_text("ascii")[:_SIZE_MAX].strip()
    except OSError, ValueError:
        return ""


def _git_describe(clone: Path) -> str:
    """Return the output of `git describe`; an empty string if git fails or the folder is not a clone."""
    if not path_exists(clone / ".git"):
        return ""
    if (git := find_program("git")) is None:
        return ""
    # Inside a git hook, the GIT_ variables refer to another repository. Optional locks are turned off so that
    # concurrent git commands are not disturbed.
    ours = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    try:
        done: subprocess.CompletedProcess[bytes] = subprocess.run(
            [git, "-C", str(clone), *_DESCRIBE],
            stdin=subprocess.DEVNULL,
            **without_window(),
            capture_output=True,
            check=True,
            timeout=_GIT_SECONDS,
            env={**ours, "GIT_OPTIONAL_LOCKS": "0"},
        )
    except OSError, subprocess.SubprocessError:
        return ""
    return done.stdout.decode("ascii", "replace").strip()


def _digest(package: Path) -> str:
    """Return a short digest of all modules: it takes some milliseconds."""
    digest = hashlib.sha256()
    for file in sorted(package.rglob("*.py")):
        data = file.read_bytes()
        digest.update(f"{file.relative_to(package).as_posix()}\0{len(data)}\0".encode())
        digest.update(data)
    return digest.hexdigest()[:10]
