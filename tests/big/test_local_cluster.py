"""The README's cluster examples with each kind of installation of the last commit, and with a file of 5 GB."""

from __future__ import annotations

import shutil
import subprocess
import sys

import pytest

from capsa.frontends.cli.demo.sample_file import write_sample_file
from tests.walks import machines
from tests.walks.households import YES
from tests.walks.local_cluster import try_the_readme
from tests.walks.machines import Machine
from tests.walks.pages import ROOT

pytestmark = pytest.mark.big


def run(*words):
    subprocess.run(words, check=True)


def install(how, folder):
    """Return a new virtual environment with capsa and no extras. Only an installation by make keeps its clone."""
    clone, environment = folder / "clone", folder / "environment"
    run("git", "clone", "--quiet", ROOT, clone)
    if how == "make":
        run("make", "-C", clone, ".venv/.installed")
        return clone / ".venv"
    run(sys.executable, "-m", "venv", environment)
    pip, source = environment / "bin" / "pip", f"git+{clone.as_uri()}"
    if how == "wheel":
        run(pip, "wheel", "--quiet", "--no-deps", "--wheel-dir", folder, clone)
        [source] = folder.glob("*.whl")
    run(pip, "install", "--quiet", source)
    shutil.rmtree(clone)
    return environment


@pytest.mark.parametrize("how", ["make", "wheel", "git"])
def test_the_examples_run_on_a_new_installation(tmp_path, how):
    here = Machine(tmp_path / "here", answers=YES)
    (here.folder / ".venv").unlink()
    (here.folder / ".venv").symlink_to(install(how, tmp_path))
    write_sample_file(here.folder / "film.mkv", 3_000_000)
    try_the_readme(here)


def test_the_examples_run_with_five_gigabytes(tmp_path, monkeypatch):
    """This needs 30 GB: the file, four copies, and the fetched file."""
    monkeypatch.setattr(machines, "_PATIENCE_SECONDS", 1800.0)
    here = Machine(tmp_path / "here", answers=YES)
    try:
        write_sample_file(here.folder / "film.mkv", 5 * 10**9)
        try_the_readme(here)
    finally:
        shutil.rmtree(here.folder)
