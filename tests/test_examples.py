"""The Python examples of the manual run as they are printed, and give what the pages say."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import capsa
from capsa.core.ids import BlockId, format_block_id
from tests.walks.pages import example

DOCS = Path(__file__).parents[1] / "docs"
_PYTHON = re.compile(r"^```python\n(.*?)^```", re.DOTALL | re.MULTILINE)


def examples(page: str) -> list[str]:
    """The Python blocks of a page, in order."""
    return _PYTHON.findall((DOCS / page).read_text("utf-8"))


def run(code: str, folder: Path) -> str:
    """Return what a program prints in a folder, with its home below it; it must end well, and without a warning."""
    (folder / "program.py").write_text(code, "utf-8")  # the workers of a pool import it
    command = [sys.executable, "-W", "error", "program.py"]
    environment = {**os.environ, "CAPSA_HOME": str(folder / "home"), "CAPSA_PASSPHRASE": ""}
    result = subprocess.run(
        command, check=False, capture_output=True, text=True, timeout=120, cwd=folder, env=environment
    )
    assert (result.returncode, result.stderr) == (0, "")
    return result.stdout


OUTPUTS = {
    example("a cluster as a fixture"): "b'Salve!'",
    example("three peers"): "Bob has joined\nAlice has joined\n3\nCarol Hello!",
    example("a stream"): "zeros.bin 20000000",
    example("a transport"): "All conformance tests have passed.",
    example("store and fetch"): "1 of 1 copies\nfilms/film.mkv 3000000\nb'Salve!'",
    example("a seekable file"): "b'78'",
    example("read from a snapshot"): "b'Salve!'\nchanged notes/today",
    example("handle errors"): "Nothing is stored under films/lost.mkv.",
    example("the asynchronous client"): "['a', 'b']",
    example("fsspec"): "b'Metropolis,1927\\n'",
    example("create a data directory"): "24 recovery words",
    example("run a node"): "alone",
    example("kill a node"): "b'Salve!'",
    example("conformance tests"): "",
    example("streams and folders"): "tables/squares.csv 1642641",
    example("a pool of processes"): "['squares/0', 'squares/1', 'squares/2']",
}


def cases():
    yield pytest.param(example("sessions without a peer"), "HELLO (14 bytes)", id="sessions", marks=pytest.mark.steady)
    for number, (code, output) in enumerate(OUTPUTS.items()):
        yield pytest.param(code, output, id=f"guide {number}", marks=pytest.mark.full)


@pytest.mark.parametrize(("code", "output"), list(cases()))
def test_each_example_runs_by_itself(tmp_path, code, output):
    capsa.create_home(tmp_path / "home", copies=0)
    assert run(code, tmp_path).rstrip() == output


@pytest.mark.steady
def test_a_block_is_named_without_capsa(tmp_path: Path) -> None:
    (tmp_path / "BLOCK").write_bytes(b"Salve!")
    [code] = examples("specifications/format.md")
    digest, name = run(code, tmp_path).split()
    assert format_block_id(BlockId(bytes.fromhex(digest))) == name
