"""The README's make commands: what `make run` prints works, and one sentence says what a machine lacks."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
NAMES = ["python3.15", "python3", "python3.14"]
SENTENCE = (
    "capsa needs Python 3.14 or newer with its venv module: install it, for example with "
    "'uv python install 3.15', or name it with 'make PYTHON=/path/to/python3'."
)

OLD = """#!/bin/sh
exit 1
"""
WITHOUT_VENV = """#!/bin/sh
case "$*" in *ensurepip*) exit 1 ;; esac
"""


@pytest.mark.steady
@pytest.mark.parametrize("python", [OLD, WITHOUT_VENV], ids=["older Python", "no venv module"])
@pytest.mark.parametrize("target", ["run", "demo", "test"])
def test_one_sentence_says_what_the_machine_lacks(tmp_path: Path, python: str, target: str) -> None:
    fakes = tmp_path / "bin"
    fakes.mkdir()
    for name in NAMES:
        (fakes / name).write_text(python)
        (fakes / name).chmod(0o755)
    for name in ("Makefile", "pyproject.toml", "constraints.txt"):
        shutil.copy(ROOT / name, tmp_path)
    make = subprocess.run(
        ["make", target, f"PYTHONS={' '.join(NAMES)}"],
        cwd=tmp_path,
        env={"PATH": f"{fakes}:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        check=False,
    )
    said = [line for line in make.stderr.splitlines() if not line.startswith("make")]
    assert (make.returncode, said) == (2, [SENTENCE])
    assert not (tmp_path / ".venv").exists()


@pytest.mark.full
def test_make_run_starts_a_cluster_and_prints_commands_that_work(tmp_path: Path) -> None:
    def shell(line: str) -> str:
        environment = {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path)}
        done = subprocess.run(["sh", "-c", line], cwd=tmp_path, env=environment, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr
        return (done.stdout + done.stderr).decode()

    shutil.copy(ROOT / "Makefile", tmp_path)
    (tmp_path / ".venv").symlink_to(sys.prefix)
    try:
        # The second time, the stopped node starts again, and the file exists already.
        for _ in range(2):
            printed = shell("make --assume-old=.venv/.installed run").partition("Try this next:")[2]
            *steps, get = printed.partition("To delete the cluster:")[0].strip().splitlines()
            assert " put " in steps[0] and " get " in get
            shell(" && ".join(steps))
            assert shell(get).startswith("Salve\n")
    finally:
        shell(".venv/bin/capsa cluster remove --yes")
