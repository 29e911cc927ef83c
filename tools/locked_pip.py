"""Run pip so that it installs only the versions in the lock file, `constraints.txt`. The arguments are those of pip.

This script runs before anything is installed, so it imports only the standard library.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Final

LOCK: Final = Path(__file__).resolve().parents[1] / "constraints.txt"


def main() -> int:
    # The option `--constraint` does not reach the isolated environment in which pip installs the build backend.
    # There, pip obeys PIP_CONSTRAINT before version 26.2, and PIP_BUILD_CONSTRAINT since version 25.3.
    # pip splits both variables at spaces, so they contain a URL rather than a path.
    environment = {**os.environ, "PIP_CONSTRAINT": LOCK.as_uri(), "PIP_BUILD_CONSTRAINT": LOCK.as_uri()}
    # With `-I`, a package on PYTHONPATH does not count as installed.
    command = [sys.executable, "-I", "-m", "pip", "--disable-pip-version-check", *sys.argv[1:]]
    return subprocess.run(command, env=environment, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
