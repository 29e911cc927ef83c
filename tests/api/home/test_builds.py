"""Which build this is: from a clone, from a wheel, and without either."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

import capsa
from capsa import __version__
from capsa.api.home import builds
from capsa.api.home.builds import COMMIT_FILE, Build, build_of


def git(clone: Path, *words: str) -> None:
    person = ("-c", "user.name=Ann", "-c", "user.email=ann@example.net", "-c", "commit.gpgsign=false")
    subprocess.run(["git", "-C", str(clone), *person, *words], check=True, capture_output=True)


@pytest.fixture
def package(tmp_path: Path) -> Path:
    """A package's folder in a place that is no clone."""
    folder = tmp_path / "clone" / "src" / "capsa"
    folder.mkdir(parents=True)
    (folder / "a.py").write_text("a = 1\n")
    return folder


@pytest.mark.steady
def test_a_clone_names_its_commit_and_whether_files_changed(package: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    clone = package.parents[1]
    git(clone, "init", "-q")
    git(clone, "add", ".")
    git(clone, "commit", "-q", "-m", "Begin")
    monkeypatch.setenv("GIT_DIR", "/nowhere")  # as in a hook of another repository
    first = build_of(package)
    assert first.version == __version__ and len(first.commit) == 10 and not first.changed
    (package / "a.py").write_text("a = 2\n")
    assert build_of(package) == Build(__version__, first.commit, changed=True)
    assert str(build_of(package)) == f"{__version__} (commit {first.commit}, changed)"


def test_a_wheel_brings_its_commit(package: Path) -> None:
    (package / COMMIT_FILE).write_text("0123456789+\n")
    assert build_of(package) == Build(__version__, "0123456789", changed=True)


@pytest.mark.steady
def test_without_git_two_builds_differ_by_their_source(package: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (package.parents[1] / ".git").mkdir()
    monkeypatch.setenv("PATH", "")
    before = build_of(package)
    assert not before.commit and before == build_of(package)
    (package / "b.py").write_text("")
    assert build_of(package).source != before.source


def test_the_running_build_is_that_of_the_whole_package(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(builds, "build_of", lambda folder: folder)
    assert builds.this_build.__wrapped__() == Path(capsa.__file__).parent
