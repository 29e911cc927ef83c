"""Find the processes that a test has left running."""

from __future__ import annotations

import subprocess
from pathlib import Path


def processes_in(folder: Path) -> list[str]:
    """The command lines of running processes that name a folder."""
    listed = subprocess.run(["ps", "-ww", "-eo", "args"], capture_output=True, text=True, check=True).stdout
    return [line for line in listed.splitlines() if str(folder) in line]
