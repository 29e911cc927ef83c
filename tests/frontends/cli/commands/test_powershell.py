"""The refusal of the pipes of Windows PowerShell, against a fake of the program that created them."""

from __future__ import annotations

import os
from types import SimpleNamespace

import pytest

from capsa.platform import pipes
from tests.frontends.cli.commands.backing import ann
from tests.frontends.cli.inprocess import run

__all__ = ["ann"]
pytestmark = pytest.mark.gate


@pytest.mark.parametrize(
    ("shell", "trust", "code"),
    [("PowerShell.exe", "0", 7), ("PowerShell.exe", "1", 0), pytest.param("pwsh.exe", "", 0, marks=pytest.mark.full)],
)
def test_no_data_passes_through_a_text_pipe_unless_the_user_trusts_it(
    ann, monkeypatch, capfdbinary, shell, trust, code
):
    ann.backup()
    windows = SimpleNamespace(creator_of=lambda _: f"C:\\Windows\\{shell}", copy_standard=os.dup)
    monkeypatch.setattr(pipes, "windows", windows, raising=False)
    monkeypatch.setattr(pipes, "sys", SimpleNamespace(platform="win32"))
    put = run(ann.home, "put", "-", "--as", "piped", environment={"CAPSA_TRUST_PIPES": trust})
    assert (put.code, bool(ann.keys("piped"))) == (code, not code)
    monkeypatch.setenv("CAPSA_TRUST_PIPES", trust)
    for command in (("get", "docs/a"), ("restore", "docs")):
        assert ("$env:CAPSA_TRUST_PIPES = 1" in ann.text(*command, "-o", "-", code=code)) == bool(code)
        assert bool(capfdbinary.readouterr().out) == (not code)
    assert "PowerShell" not in ann.text("get", "docs/a", "-o", "file") + ann.text("put", "file")
