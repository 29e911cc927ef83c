"""Paths as they arrive from the shells of Windows."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.frontends.cli import main
from tests.frontends.cli.inprocess import run, run_well


def test_a_backup_takes_a_tilde_for_the_users_folder(tmp_path: Path) -> None:
    for name in ("Documents", "disk"):
        (tmp_path / name).mkdir()
    (tmp_path / "Documents" / "letter.txt").write_text("hello")
    run_well(home := tmp_path / "home", "init")
    outcome = run(home, "backup", "~\\Documents", "--to", "~/disk", environment={"USERPROFILE": str(tmp_path)})
    assert (tmp_path / "disk" / "capsa-target").is_dir(), outcome
    run_well(home, "info", "Documents/letter.txt")


def test_a_failure_explains_an_escaped_quotation_mark(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    run_well(home := tmp_path / "home", "init")
    assert main(["--home", str(home), "backup", "--no-passphrase", f'{tmp_path}" --to E:\\'])
    assert "ends with a backslash" in capsys.readouterr().err


@pytest.mark.parametrize("command", [("backup",), ("put", "-r")])
def test_a_folder_has_one_path_in_whatever_case_it_is_typed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...]
) -> None:
    (folder := tmp_path / "Documents").mkdir()
    (folder / "letter.txt").write_text("Dear Ann")
    monkeypatch.chdir(tmp_path)
    run_well(home := tmp_path / "home", "init", "--no-passphrase", "--copies", "0")
    run_well(home, *command, "Documents")
    (folder / "secret.txt").write_text("not to be stored")
    for typed in ("documents", str(folder).swapcase()):
        run_well(home, *command, typed, "--exclude", f"{typed}/secret.txt")
    assert [one["key"] for one in run_well(home, "ls").documents] == ["Documents/letter.txt"]
    assert [one["key"] for one in run_well(home, "ls", str(folder).lower()).documents] == ["Documents/letter.txt"]
