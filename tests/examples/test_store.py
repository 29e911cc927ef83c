"""The examples of the file store run as they are, and leave nothing behind."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.variants import few

EXAMPLES = Path(__file__).parents[2] / "examples"
PRINTED = {
    "put_and_get.py": [
        "Node 1 stored films/one in 2 copies.",
        "Node 2 fetched the same bytes: True",
        "Node 2 reads b'Salve!'",
        "Node 2 lists ['films/one', 'greeting']",
    ],
    "lose_a_node.py": [
        "Node 1 is dead, and node 3 reads b'written by node 1'",
        "A new file has 2 of 3 copies.",
        "Node 1 is back, and reads b'written by node 2'",
        "The new file now has 3 of 3 copies.",
    ],
    "pandas_fsspec.py": ["        title  year", "0  Metropolis  1927", "1   Nosferatu  1922"],
}


@pytest.mark.steady
@pytest.mark.parametrize("name", few(list(PRINTED)))
def test_an_example_prints_what_it_should(name, tmp_path):
    done = subprocess.run(
        [sys.executable, "-W", "error", EXAMPLES / name],
        cwd=tmp_path,
        env={**os.environ, "TMPDIR": str(tmp_path), "CAPSA_HOME": str(tmp_path / "own")},
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines() == PRINTED[name]
    assert list(tmp_path.iterdir()) == []
