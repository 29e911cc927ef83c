"""What the command does before anything else."""

from __future__ import annotations

import subprocess
import sys

import pytest

RUN = """
import atexit, resource, sys
from capsa.__main__ import main
resource.setrlimit(resource.RLIMIT_NOFILE, (256, 2000))
atexit.register(lambda: print(*resource.getrlimit(resource.RLIMIT_NOFILE)))
sys.exit(main())
"""


@pytest.mark.full
def test_a_low_limit_of_open_files_is_raised_as_far_as_is_allowed():
    """launchd gives its jobs 256."""
    done = subprocess.run([sys.executable, "-c", RUN, "--version"], capture_output=True, text=True, check=True)
    assert done.stdout.splitlines()[-1] == "2000 2000"
