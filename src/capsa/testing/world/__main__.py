"""The command that runs seeded simulation tests: `python -m capsa.testing.world --seeds 0-299`."""

from __future__ import annotations

import os
import sys

from capsa.platform.programs import python_command
from capsa.testing.swarm.command import main

if __name__ == "__main__":
    # Without a fixed hash seed, sets of bytes would be iterated in a different order in each run.
    if os.environ.get("PYTHONHASHSEED") != "0":
        again = python_command("capsa.testing.world", *sys.argv[1:])
        os.execve(sys.executable, again, {**os.environ, "PYTHONHASHSEED": "0"})
    sys.exit(main())
