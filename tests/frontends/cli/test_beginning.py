"""Ctrl-C before the command itself has begun."""

from __future__ import annotations

import subprocess
import sys

import pytest

INTERRUPTED_AT = """
import os, signal, sys

class Finder:
    def find_spec(self, name, *_):
        if name == {module!r}:
            sys.meta_path.remove(self)
            os.kill(os.getpid(), signal.SIGINT)

signal.signal(signal.SIGINT, signal.{handler})  # tests that a script started in the background inherit SIG_IGN
sys.meta_path.insert(0, Finder())
sys.argv = ["capsa", "--home", "/nowhere", "ls"]
from capsa.__main__ import main
sys.exit(main())
"""


def begin(module: str, handler: str = "default_int_handler") -> subprocess.CompletedProcess[str]:
    """Run a command that is interrupted when it asks for a module."""
    script = INTERRUPTED_AT.format(module=module, handler=handler)
    return subprocess.run([sys.executable, "-c", script], capture_output=True, timeout=60, text=True, check=False)


@pytest.mark.steady
@pytest.mark.parametrize("module", ["capsa.frontends.cli", "argparse", "capsa.frontends.cli.commands.ls"])
def test_ctrl_c_while_modules_are_read_ends_with_a_sentence(module: str) -> None:
    run = begin(module)

    assert (run.returncode, run.stdout, run.stderr) == (130, "", "capsa: Interrupted.\n")


@pytest.mark.steady
def test_ctrl_c_that_is_ignored_stays_so() -> None:
    run = begin("argparse", "SIG_IGN")

    assert run.returncode == 10
