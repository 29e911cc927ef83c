"""Compare installed packages with the lock file. `python -m tools.lock_check` checks that Python's environment.

pip takes the newest version of a package that its constraints do not name, and does not report that.
"""

from __future__ import annotations

import sys
import sysconfig
from collections.abc import Iterable, Mapping
from importlib import metadata
from pathlib import Path
from typing import Final

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tools.locked_pip import LOCK

_EXEMPT: Final = ("capsa", "pip")
"""capsa comes from the clone, and a new virtual environment gets pip from Python itself."""


def read_pins(lock: Path = LOCK) -> list[Requirement]:
    """Return the entries of the lock file for all systems. A package can have several, with different markers."""
    lines = (line.partition("#")[0].strip() for line in lock.read_text("utf-8").splitlines())
    return [Requirement(line) for line in lines if line]


def locked_versions(system: Mapping[str, str], lock: Path = LOCK) -> dict[str, Version]:
    """Return the version of each package on one system, by normalised name.

    `system` contains the values of the environment markers that differ from those of the running Python.
    Raises `ValueError` if two entries for one package apply.
    """
    versions: dict[str, Version] = {}
    for pin in read_pins(lock):
        if pin.marker is None or pin.marker.evaluate(dict(system)):
            name = canonicalize_name(pin.name)
            if name in versions:
                raise ValueError(f"{lock.name} has two versions of {name} for one system.")
            [specifier] = pin.specifier
            versions[name] = Version(specifier.version)
    return versions


def find_differences(folders: Iterable[Path], locked: Mapping[str, Version]) -> list[str]:
    """Return a sentence for each package in the folders that does not have its locked version."""
    installed = list(metadata.distributions(path=[str(folder) for folder in folders]))
    if not installed:
        return ["No installed package was found."]
    differences = []
    for package in installed:
        name = canonicalize_name(package.name)
        if name in _EXEMPT:
            continue
        if name not in locked:
            differences.append(f"{name} {package.version} is installed, but is not locked for this system.")
        elif Version(package.version) != locked[name]:
            differences.append(f"{name} {package.version} is installed, but {locked[name]} is locked.")
    return sorted(differences)


def require_locked(folders: Iterable[Path], locked: Mapping[str, Version]) -> None:
    """Exit with an error unless all packages in the folders have their locked versions."""
    if differences := find_differences(folders, locked):
        advice = "If you have changed pyproject.toml, run 'make lock FLAGS=--no-upgrade'. Otherwise, run 'make clean'."
        sys.exit("\n".join([*differences, advice]))


def main() -> None:
    folders = {Path(sysconfig.get_path(name)).resolve() for name in ("purelib", "platlib")}
    require_locked(folders, locked_versions({}))


if __name__ == "__main__":
    main()
