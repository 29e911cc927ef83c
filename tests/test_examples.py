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
from tests.node.network import noise

DOCS = Path(__file__).parents[1] / "docs"
_PYTHON = re.compile(r"^```python\n(.*?)^```", re.DOTALL | re.MULTILINE)


def examples(page: str) -> list[str]:
    """The Python blocks of a page, in order."""
    return _PYTHON.findall((DOCS / page).read_text("utf-8"))


def run(code: str, folder: Path) -> str:
    """Return what a program prints in a folder, with its home below it; it must end well, and without a warning."""
    command = [sys.executable, "-W", "error", "-c", code]
    environment = {**os.environ, "CAPSA_HOME": str(folder / "home"), "CAPSA_PASSPHRASE": ""}
    result = subprocess.run(
        command, check=False, capture_output=True, text=True, timeout=120, cwd=folder, env=environment
    )
    assert (result.returncode, result.stderr) == (0, "")
    return result.stdout


@pytest.mark.steady
def test_the_network_library_needs_nothing_else(tmp_path: Path) -> None:
    [example] = [code for code in examples("reference/python.md") if "capsa.net.pool" in code]
    assert run(example, tmp_path) == "HELLO (14 bytes)\n"


@pytest.mark.full
def test_python_programs_run_from_the_first_example_to_the_last(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "home", copies=0)
    (tmp_path / "film.mkv").write_bytes(noise(3_000_000))
    assert run("\n".join(examples("reference/python.md")), tmp_path).splitlines() == [
        "1 of 1 copies",
        "films/film.mkv 3000000",
        "b'Salve!'",
        "b'Salve!'",
        "changed notes/today",
        "Nothing is stored under films/lost.mkv.",
        "['a', 'b', 'films/film.mkv', 'notes/today']",
        "b'Metropolis,1927\\n'",
        "24 recovery words",
        "alone",
        "HELLO (14 bytes)",
    ]
    assert (tmp_path / "again.mkv").read_bytes() == (tmp_path / "film.mkv").read_bytes()


@pytest.mark.steady
def test_a_block_is_named_without_capsa(tmp_path: Path) -> None:
    (tmp_path / "BLOCK").write_bytes(b"Salve!")
    [example] = examples("design/format.md")
    digest, name = run(example, tmp_path).split()
    assert format_block_id(BlockId(bytes.fromhex(digest))) == name
