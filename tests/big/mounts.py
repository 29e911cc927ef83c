"""Mount a home, and run shell commands on it."""

from __future__ import annotations

import json
import os
import subprocess
from contextlib import contextmanager

from capsa.frontends.cli.demo.processes import command


def shell(folder, line):
    done = subprocess.run(["bash", "-ec", line], cwd=folder, capture_output=True, timeout=600, check=False)
    assert done.returncode == 0, (line, done.stdout, done.stderr)
    return done.stdout.decode(errors="replace")


@contextmanager
def mounted(home, folder, *options, **environment):
    """Give the process of a mount that is ready."""
    words = command(home, "mount", str(folder), *options)
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "env": os.environ | environment}
    with subprocess.Popen(words, **pipes) as process:
        try:
            assert json.loads(process.stdout.readline()) == {
                "event": "ready",
                "folder": str(folder),
                "pid": process.pid,
            }
            yield process
        finally:
            process.terminate()
            assert b"Traceback" not in process.stderr.read()
