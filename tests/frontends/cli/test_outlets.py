"""What goes to stdout is the data alone, by whatever path stdout is reached."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from unittest import mock

import pytest

from capsa.frontends.cli import main
from tests.frontends.cli.inprocess import Capsa


def run_into(target: Path, *words: str) -> int:
    """Run a command whose stdout is redirected to a file."""
    kept = os.dup(1)
    try:
        with target.open("wb") as file:
            os.dup2(file.fileno(), 1)
        with open(1, "w", encoding="utf-8", closefd=False) as stdout, mock.patch.object(sys, "stdout", stdout):
            return main(words)
    finally:
        os.dup2(kept, 1)
        os.close(kept)


@pytest.mark.gate
def test_nothing_but_the_data_goes_to_stdout(alone: Capsa, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("plain").write_bytes(b"data\n")
    Path("link").symlink_to("/dev/stdout")
    alone("put", "plain")
    for place in ("-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1", "link", "out", "./out"):
        assert run_into(Path("out"), "--home", str(alone.home), "get", "plain", "-o", place) == 0
        assert Path("out").read_bytes() == b"data\n", place
    assert run_into(Path("out"), "--home", str(alone.home), "--json", "get", "plain", "-o", "out") == 2


def test_a_kit_goes_to_stdout_too(alone: Capsa, tmp_path: Path) -> None:
    assert run_into(tmp_path / "out", "--home", str(alone.home), "kit", "-o", "/dev/stdout") == 0
    assert (tmp_path / "out").read_text().count("\n") > 20
