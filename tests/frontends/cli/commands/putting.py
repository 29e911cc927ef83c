"""A home and a folder of photos, for the tests of `put`."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from capsa.frontends.cli import main

LONG_AGO_NS = 1_600_000_000_123_456_789


class Capsa:
    """Runs commands in this process, in the home of a network's only member, who wants no other copies."""

    def __init__(self, home: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.home = home
        self._capsys = capsys
        self.stderr = ""

    def text(self, *words: str) -> tuple[int, list[str]]:
        """The exit code, and the lines on stdout."""
        code = main(["--home", str(self.home), *words])
        out, self.stderr = self._capsys.readouterr()
        return code, out.splitlines()

    def __call__(self, *words: str) -> tuple[int, list[dict[str, Any]]]:
        """The exit code, and the documents on stdout."""
        code, lines = self.text("--json", *words)
        return code, [json.loads(line) for line in lines]

    def keys(self, *words: str) -> list[str]:
        """The keys that a put would store, all well."""
        code, lines = self("put", "--dry-run", *words)
        assert code == 0
        return [line["key"] for line in lines]


@pytest.fixture
def capsa(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Capsa:
    capsa = Capsa(tmp_path / "home", capsys)
    assert capsa("init", "--copies", "0", "--no-passphrase")[0] == 0
    return capsa


@pytest.fixture
def photos(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder of two files, where the commands run."""
    path = tmp_path / "here" / "photos"
    fill(path, "1.jpg", "sea/2.jpg")
    monkeypatch.chdir(path.parent)
    return path


def fill(folder: Path, *names: str) -> None:
    for name in names:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{name} of {folder.name}")
        os.utime(path, ns=(LONG_AGO_NS, LONG_AGO_NS))
