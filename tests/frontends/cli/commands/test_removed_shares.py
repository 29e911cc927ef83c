"""Emptying the bin succeeds only if no shared cap reads a removed file, and each failure names a way out."""

from __future__ import annotations

import dataclasses
import random
import shlex
from pathlib import Path

import pytest

import capsa
from capsa.api.snapshots import share_notes
from capsa.api.snapshots.notes import StateFiles
from capsa.errors import RefusedError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys import passphrases, prompts
from capsa.frontends.http.routes import space
from tests.frontends.cli.commands.backing import ann, write
from tests.frontends.cli.inprocess import run
from tests.frontends.http.handlers import call_from_page

__all__ = ["ann"]
pytestmark = pytest.mark.safety

FILES = {
    name: random.Random(name).randbytes(size).hex() for name, size in {"secret": 1500, "x": 25_000, "y": 25_000}.items()
}


@pytest.fixture(autouse=True)
def _files(ann):
    write(ann.docs, FILES)


def share(ann, path):
    return ann("share", path).last["cap"]


def reads(ann, cap, *words):
    Path("cap").write_text(cap)
    Path("got").unlink(missing_ok=True)
    return not run(ann.home, "get", "--cap-file", "cap", "-o", "got", *words).code


def put_share_and_remove(ann):
    ann("put", "-r", "docs")
    cap = share(ann, "docs/secret")
    ann("rm", "docs/secret")
    return cap


def refusal(ann):
    error = ann("bin", "empty", "--yes", code=7).last["error"]
    return error["message"], error["hint"]


def follow(ann, hint):
    """Run the commands that a hint suggests."""
    for command in hint.split("'capsa ")[1:]:
        ann(*shlex.split(command.partition("'")[0]))


def test_the_bin_is_emptied_and_the_command_fails_until_the_pack_of_a_removed_share_is_rewritten(ann):
    cap = put_share_and_remove(ann)
    stored_cap = ann("ls", "docs/x").last["cap"]

    *_, emptied, failure = ann("bin", "empty", "--yes", code=7).documents

    assert emptied["blocks"]
    assert "docs/secret, because it is in one pack with" in failure["error"]["message"]
    assert reads(ann, stored_cap)
    follow(ann, failure["error"]["hint"])
    ann("bin", "empty", "--yes")
    assert not reads(ann, cap)
    ann("get", "docs/x", "-o", "x")
    assert Path("x").read_text() == FILES["x"]


def test_python_raises_while_a_shared_cap_reads_a_removed_file(ann):
    cap = put_share_and_remove(ann)
    with capsa.Client(ann.home) as client:
        client.empty_trash(preview=True)
        with pytest.raises(RefusedError, match="docs/secret"):
            client.empty_trash()
    assert reads(ann, cap)


def test_the_web_ui_fails_for_a_removed_share_of_a_backup_until_no_snapshot_or_pack_has_it(ann):
    def empty():
        preview = call_from_page(ann.home, space.preview_emptying_bin)
        call_from_page(ann.home, space.empty_local_bin, space.ConfirmedBin(preview.fingerprint))

    ann.backup()
    cap = share(ann, "docs/secret")
    ann("rm", "docs/secret")

    for reason in ("the snapshot", "it is in one pack"):
        with pytest.raises(RefusedError, match=f"docs/secret, because {reason}") as failure:
            empty()
        assert "--all" not in failure.value.hint
        follow(ann, failure.value.hint)
    empty()
    assert not reads(ann, cap)


def test_free_fails_while_a_shared_cap_reads_a_removed_file(ann):
    put_share_and_remove(ann)
    write(ann.folder / "notes", {"a": "first"})
    for text in ("second", "the third"):
        ann("backup", "notes")
        write(ann.folder / "notes", {"a": text})

    assert "docs/secret" in ann("free", "older", "notes", "--yes", code=7).last["error"]["message"]


def test_another_shared_file_in_the_pack_keeps_its_cap_and_is_named_as_the_reason(ann):
    cap, kept = put_share_and_remove(ann), share(ann, "docs/x")
    ann("compact", "--all")

    message, hint = refusal(ann)

    assert "docs/x, which is shared too" in message
    assert reads(ann, kept)
    ann("cp", "docs/x", "docs/copy")
    ann("rm", "docs/x")
    follow(ann, hint)
    ann("bin", "empty", "--yes")
    assert not reads(ann, cap)


def test_a_copy_with_the_same_cap_is_named_as_the_reason(ann):
    ann("put", "docs/secret", "--as", "first/secret")
    cap = share(ann, "first/secret")
    ann("cp", "first/secret", "second/secret")
    ann("rm", "first/secret")

    message, hint = refusal(ann)

    assert "second/secret has the same cap" in message
    follow(ann, hint)
    ann("bin", "empty", "--yes")
    assert not reads(ann, cap)


def test_a_removed_file_of_a_shared_folder_is_named_until_the_folder_no_longer_has_it(ann):
    ann("put", "-r", "docs")
    cap = share(ann, "docs")
    ann("rm", "docs/secret")

    message, hint = refusal(ann)

    assert "docs/secret, because the shared folder docs has it" in message
    follow(ann, hint)
    ann("bin", "empty", "--yes")
    assert not reads(ann, cap, "-r")


def test_a_shared_file_that_was_renamed_or_restored_is_no_reason_to_fail_until_it_is_removed(ann):
    cap = put_share_and_remove(ann)
    ann("bin", "restore", "docs/secret")
    ann("bin", "empty", "--yes")
    ann("mv", "docs/secret", "docs/renamed")
    ann("compact", "--all")
    ann("bin", "empty", "--yes")
    assert reads(ann, cap)

    ann("rm", "docs/renamed")
    ann("compact", "--all")
    ann("bin", "empty", "--yes")
    assert not reads(ann, cap)


def test_a_removed_file_that_was_never_shared_is_no_reason_to_fail_or_to_rewrite_its_pack(ann):
    ann("put", "-r", "docs")
    ann("rm", "docs/secret")
    assert not ann("compact", "--all").last["rewritten"]
    ann("bin", "empty", "--yes")


class Locked:
    """A data directory with a passphrase, whose bin is emptied without it."""

    PASSPHRASE = "correct horse battery staple"

    def __init__(self, home):
        self.home = home
        self("init", "--name", "Ann", "--copies", "0")

    def __call__(self, *words):
        assert not run(self.home, *words, environment={"CAPSA_PASSPHRASE": self.PASSPHRASE}).code

    def empty(self):
        return run(self.home, "bin", "empty", "--yes")

    def lose_notes(self):
        """Make the data directory like one of release 0.6.0, or like a recovered one."""
        for name in ("has-shared", "shares-checked"):
            StateFiles(self.home).remove(name)


@pytest.fixture
def locked(ann, tmp_path):
    return Locked(tmp_path / "locked")


@pytest.mark.full
def test_with_locked_keys_emptying_succeeds_until_something_changes_after_a_share(locked):
    assert not locked.empty().code
    locked("put", "-r", "docs")
    locked("rm", "docs/y")
    assert not locked.empty().code
    locked("share", "docs/secret")
    assert not locked.empty().code
    locked("rm", "docs/secret")

    *_, emptied, failure = locked.empty().documents

    assert emptied["blocks"]
    assert failure["error"]["kind"] == "locked" and "--passphrase-file" in failure["error"]["hint"]
    locked("compact", "--all")
    locked("bin", "empty", "--yes")
    assert not locked.empty().code


@pytest.mark.full
@pytest.mark.parametrize("shared", [None, "docs/secret", "docs"])
def test_with_locked_keys_and_no_note_emptying_succeeds_only_after_a_command_has_found_no_share(locked, shared):
    locked("put", "-r", "docs")
    if shared:
        locked("share", shared)
    locked.lose_notes()
    assert locked.empty().code == Exit.LOCKED
    locked("rm", "docs/secret")
    assert locked.empty().code == (Exit.LOCKED if shared else Exit.DONE)


@pytest.mark.full
def test_with_locked_keys_emptying_fails_once_another_computer_has_changed_the_catalog(locked, monkeypatch):
    locked("put", "-r", "docs")
    ask = share_notes._ask_own_heads

    async def with_another(connection):
        [head] = await ask(connection)
        return [head, dataclasses.replace(head, device=bytes(32), digest=bytes(32))]

    monkeypatch.setattr(share_notes, "_ask_own_heads", with_another)
    assert locked.empty().code == Exit.LOCKED


@pytest.mark.full
def test_the_passphrase_is_asked_for_only_after_the_bin_is_emptied(locked, monkeypatch):
    async def forgotten(prompt, workers):
        return ""

    locked("put", "docs/secret")
    locked("share", "secret")
    locked("rm", "secret")
    # The tests' empty variable means that there is no passphrase to ask for.
    monkeypatch.setattr(passphrases, "VARIABLE", "UNSET_PASSPHRASE")
    monkeypatch.setattr(prompts, "can_prompt", lambda: True)
    monkeypatch.setattr(prompts, "ask_hidden", forgotten)

    *_, emptied, failure = locked.empty().documents

    assert emptied["blocks"] and "No passphrase was typed" in failure["error"]["message"]


@pytest.mark.full
def test_a_cap_that_reads_from_the_bin_of_a_target_is_named_with_that_target(ann, tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: "usb" in path.parts)
    (usb := tmp_path / "usb").mkdir()
    ann.backup("--to", usb)
    cap = share(ann, "docs/secret")
    ann("rm", "--from-snapshots", "docs/secret")
    follow(ann, refusal(ann)[1])
    assert reads(ann, cap)

    message, hint = refusal(ann)

    assert "docs/secret, because a target still has it" in message and "bin empty --target usb" in hint
    ann("bin", "empty", "--target=usb", "--yes")
    ann("bin", "empty", "--yes")
    assert not reads(ann, cap)


@pytest.mark.full
def test_without_a_local_copy_the_cap_is_named_until_the_target_has_deleted_the_pack(ann, tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: "usb" in path.parts)
    (usb := tmp_path / "usb").mkdir()
    write(ann.docs, {"large": random.Random(0).randbytes(300_000).hex()})
    ann.backup("--to", usb, "--local-copy", "no")
    cap = share(ann, "docs/secret")
    ann("rm", "--from-snapshots", "docs/secret")

    follow(ann, refusal(ann)[1])
    assert reads(ann, cap)
    assert "--target" in refusal(ann)[1]
    ann("target", "sync", code=Exit.DONE)
    ann("bin", "empty", "--target", "usb", "--yes")
    ann("bin", "empty", "--yes")
    assert not reads(ann, cap)
