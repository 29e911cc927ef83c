"""`capsa access`."""

from __future__ import annotations

import stat

import pytest

import capsa
from capsa.frontends.cli import main
from tests.frontends.cli.inprocess import run, run_well


@pytest.fixture
def home(tmp_path):
    capsa.create_home(tmp_path / "ann", name="Ann", copies=0)
    return tmp_path / "ann"


def test_a_key_is_made_listed_without_its_secret_and_removed(home):
    made = run_well(home, "access", "add", "restic", "--folder", "./backups/nas/").last
    assert (made["name"], made["folder"], made["can"], made["s3"]) == ("restic", "backups/nas", ["read", "add"], None)
    [listed] = run_well(home, "access", "list").documents
    assert listed["id"] == made["id"] and made["secret"] not in str(listed)
    assert stat.S_IMODE((home / "access.json").stat().st_mode) == 0o600
    assert run(home, "access", "add", "Restic", "--all-folders").code == 7
    run_well(home, "access", "remove", "restic")
    assert (run_well(home, "access", "list").documents, run(home, "access", "remove", "restic").code) == ([], 3)


@pytest.mark.parametrize(
    "words",
    [
        (),
        ("--folder", ""),
        ("--folder", "/"),
        ("--folder", ".capsa-snapshots"),
        ("--folder", "a", "--all-folders"),
        ("--all-folders", "--can", "write"),
        ("--all-folders", "--can", "lock"),
        ("--all-folders", "--longest-lock", "1d"),
        ("--all-folders", "--expires", "2001-01-01"),
    ],
)
def test_a_key_that_is_not_clearly_limited_is_not_made(home, words):
    assert run(home, "access", "add", "key", *words).code == 2
    assert not (home / "access.json").exists()


def test_the_lines_to_paste_quote_what_a_shell_would_run(home, capsys):
    assert not main(["--home", str(home), "access", "add", "my key", "--folder", "a $(b)", "--can", "Read, ADD"])
    shown = capsys.readouterr().out
    assert "export RESTIC_REPOSITORY='s3:http://127.0.0.1:4750/a $(b)'" in shown and "[capsa-my-key]" in shown


def test_a_damaged_file_is_named_and_not_overwritten(home):
    (home / "access.json").write_text("[{")
    assert "access.json is damaged" in run(home, "access", "add", "key", "--all-folders").stderr
    assert (home / "access.json").read_text() == "[{"


def test_s3_beyond_this_computer_must_be_encrypted(home):
    refused = run(home, "up", "--s3", "0.0.0.0:4750")
    assert refused.code == 2 and "https://" in refused.stderr


@pytest.mark.gate
def test_locked_keys_are_mentioned_only_while_the_node_cannot_unlock_them(tmp_path, capsys):
    def warns(name):
        assert not main(["--home", str(home), "access", "add", name, "--folder", name])
        return "keys are locked" in capsys.readouterr().err

    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0, passphrase="correct horse battery")
    (file := tmp_path / "passphrase").touch(0o600)
    file.write_text("correct horse battery")
    assert warns("before")
    run_well(home, "unlock", "--unattended", "--passphrase-file", str(file))
    assert not warns("after")
