"""A user with a home directory, a folder in it, and a lone home of capsa: for the tests of `backup` and `restore`."""

from __future__ import annotations

import errno
import io
import os
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from unittest import mock

import pytest

from capsa.frontends.cli import main
from tests.frontends.cli.inprocess import run, run_well


class User:
    """Runs commands in this process, in the user's home directory."""

    def __init__(self, folder, home):
        self.folder, self.home, self.docs = folder, home, folder / "docs"

    def __call__(self, *words, code=0):
        outcome = run(self.home, *map(str, words), environment={"HOME": str(self.folder)})
        assert code in (outcome.code, None), outcome
        return outcome

    def text(self, *words, code=0):
        """Run a command without --json; return all that it prints."""
        with (
            mock.patch.dict(os.environ, HOME=str(self.folder)),
            redirect_stdout(printed := io.StringIO()),
            redirect_stderr(printed),
        ):
            assert main(["--home", str(self.home), *map(str, words)]) == code, printed.getvalue()
        return printed.getvalue()

    def backup(self, *words, code=0):
        """Back up `docs`; return the summary, with the snapshot in it."""
        summary, snapshot = self("backup", "docs", *words, code=code).documents[-2:]
        return summary["backup"] | snapshot

    def restore(self, *words, code=0):
        return self("restore", *words, code=code).last["restore"]

    def keys(self, *words):
        return {line["key"] for line in self("ls", *words).documents}

    def snapshots(self):
        return self("snapshots").documents


@pytest.fixture
def ann(tmp_path, monkeypatch):
    user = User(tmp_path / "ann", tmp_path / "home")
    write(user.docs, {"a": "a", "b": "b", "sub/c": "c"})
    monkeypatch.chdir(user.folder)
    run_well(user.home, "init", "--name", "Ann", "--copies", "0")
    return user


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def read(folder):
    return {str(path.relative_to(folder)): path.read_text() for path in Path(folder).rglob("*") if path.is_file()}


def on_opening(monkeypatch, name, happens):
    """Have something happen whenever a file or folder of this name is opened by its path."""
    real = os.open

    def opened(path, *more, **named):
        if os.fspath(path).endswith(f"/{name}"):
            happens()
        return real(path, *more, **named)

    monkeypatch.setattr(os, "open", opened)


def deny():
    raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
