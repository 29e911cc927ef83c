"""`make steady`: run the gate's tests with real processes twenty times in a row, beside a busy core.

Arguments go to pytest, as in `make steady FLAGS=tests/frontends/http/routes/test_files.py`.
"""

from __future__ import annotations

import os
import subprocess
import sys

ROUNDS = 20
MARKS = "steady and (safety or (not full and not big and not long))"
BUSY = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): pass"
"""Ends with its parent, even if that is killed."""


def main(arguments: list[str]) -> int:
    """Return the exit code of the first round that fails, or 0."""
    with subprocess.Popen([sys.executable, "-c", BUSY, str(os.getpid())]) as busy:
        try:
            for number in range(1, ROUNDS + 1):
                print(f"Round {number} of {ROUNDS}", flush=True)
                if code := subprocess.call([sys.executable, "-m", "pytest", "-q", "-x", "-m", MARKS, *arguments]):
                    return code
        finally:
            busy.kill()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
