"""No process that capsa starts imports Python files from the current folder."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

import capsa
from capsa.api.cluster.processes import command

SOURCE = Path(capsa.__file__).parent


@pytest.mark.steady
def test_a_command_of_the_demo_does_not_run_python_files_of_the_current_folder(tmp_path):
    (tmp_path / "argparse.py").write_text("open('was run', 'w').close()")
    done = subprocess.run(command(tmp_path / "home", "--version"), cwd=tmp_path, capture_output=True, check=False)
    assert not (tmp_path / "was run").exists()
    assert done.returncode == 0, done.stderr


def test_python_is_always_started_without_the_current_folder_in_its_path():
    unsafe = set()
    for module in SOURCE.rglob("*.py"):
        if '"-m"' in module.read_text("utf-8").replace('"-P", "-m"', ""):
            unsafe.add(module.relative_to(SOURCE).as_posix())
    only_suggest_commands = {"frontends/cli/homes.py", "installation.py"}
    starts_modules_of_tests = {"api/cluster/processes.py"}
    assert unsafe == only_suggest_commands | starts_modules_of_tests, "use capsa.platform.programs.python_command"
