"""`acknowledge` asks a person first, and a record that cannot be read is never taken for the absence of a warning."""

from __future__ import annotations

import errno
import io
import sys
from contextlib import redirect_stdout
from unittest import mock

import pytest

import capsa
from capsa.api.health.warnings import KINDS
from capsa.client.gets import target_file
from capsa.core.health.records import DISCARD_ADVICE
from capsa.frontends.cli import main
from capsa.frontends.cli.commands import acknowledge
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys import prompts
from capsa.stores import health_records
from capsa.stores.health_records import name_for
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann

__all__ = ["ann"]
pytestmark = pytest.mark.full

DISCARD = DISCARD_ADVICE.remedies[0].words
FILES = [records.file.replace("*", name_for("docs")) for kind in KINDS for records in kind.records]


def files_of(ann):
    return ann("status").last["files"]


def change_all(ann, text):
    write(ann.docs, {str(number): text for number in range(30)})


def empty_bin(ann, code=0):
    return ann("bin", "empty", "--target", ann("target", "list").last["name"], "--yes", code=code)


@pytest.fixture
def safe(ann):
    change_all(ann, "good")
    ann.backup("--to", ann.usb)
    assert files_of(ann)["safety"] == "safe"


@pytest.fixture
def garbled(ann, safe):
    change_all(ann, "garbled")
    ann.backup()


@pytest.mark.parametrize("file", [file for file in FILES if file != "backups.json"])
def test_a_damaged_record_is_a_risk_until_its_remedy_is_followed(ann, safe, file):
    (ann.home / file).write_bytes(b"\x93\xa4do")
    for words in (["status"], ["backup", ann.docs], ["drill"], ["acknowledge"]):
        ann(*words)
        files = files_of(ann)
        assert files["safety"] == "risk" and file in files["sentence"] and DISCARD_ADVICE.text in files["advice"]
    assert ann(*DISCARD).last == {"unreadable_records": [file]}
    assert files_of(ann)["safety"] == "safe"


def test_records_that_cannot_be_opened_stop_no_backup(ann, safe):
    for file in FILES:
        (ann.home / file).unlink(missing_ok=True)
        (ann.home / file).mkdir()
    write(ann.docs, {"new": "new"})
    ann.backup()
    assert ann.restored() == read(ann.docs)
    reasons = " ".join(ann("status").last["reasons"])
    assert [file for file in FILES if file in reasons] == FILES
    ann(*DISCARD, "docs", code=Exit.USAGE)
    with capsa.Client(ann.home) as client:
        assert client.acknowledge_unreadable_records() == FILES
    assert files_of(ann)["safety"] == "safe"


def test_the_damaged_list_of_other_backups_is_computed_again(ann, safe):
    (ann.home / "backups.json").write_bytes(b"")
    assert files_of(ann)["safety"] == "safe" and (ann.home / "backups.json").read_bytes()


@pytest.mark.safety
@pytest.mark.parametrize("file", ["changes.json", "snapshots/changed-0"])
def test_bin_empty_is_refused_while_the_record_of_mass_changes_is_damaged(ann, safe, file):
    (ann.home / file).write_bytes(b"")
    for _ in range(2):  # the first attempt writes a new record
        empty_bin(ann, Exit.REFUSED)
    ann(*DISCARD)
    empty_bin(ann)


def test_no_space_is_freed_after_a_mass_change_that_a_full_disk_cannot_record(ann, safe, monkeypatch):
    monkeypatch.setattr(health_records, "write_file", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
    ann("rm", "-r", "docs")
    assert "mass change" in empty_bin(ann, Exit.REFUSED).stderr


def test_discarding_its_records_does_not_acknowledge_a_mass_change(ann, garbled):
    [noted] = ann.home.glob("snapshots/changed-*")
    for path in (noted, ann.home / "changes.json"):
        path.write_bytes(path.read_bytes()[:-1])
    assert len(ann(*DISCARD).last["unreadable_records"]) == 2
    assert "30 of 32 files were removed or changed" in files_of(ann)["sentence"]
    assert ann("snapshots").documents[0]["pinned"]


def test_the_damaged_record_of_a_restore_still_protects_its_snapshot_and_its_files(ann, safe, monkeypatch):
    (ann.docs / "note").unlink()
    with monkeypatch.context() as patch:
        patch.setattr(target_file, "write_at", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
        ann("restore", "docs", "--in-place", code=8)
    [record] = ann.home.glob("snapshots/restore-*")
    record.write_bytes(record.read_bytes()[:-3])
    ann.backup("--keep-last", 1)
    assert len(ann("snapshots").documents) == 2
    restored = ann("restore", "docs", "-o", ann.folder / "back", code=1)  # it reports the file as carried over
    assert read(ann.folder / "back" / "docs")["note"] == "first" and restored.last["restore"]["unread"]
    ann(*DISCARD)
    ann.backup("--keep-last", 1)
    assert len(ann("snapshots").documents) == 1 and "note" not in ann.restored()


@pytest.fixture
def person(monkeypatch):
    """Stands for somebody at the terminal, who answers no unless a test says otherwise."""
    monkeypatch.setattr(prompts, "is_terminal", lambda stream: True)
    monkeypatch.setattr(prompts, "can_prompt", lambda: True)
    monkeypatch.setattr(acknowledge, "ask_whether", answer := mock.AsyncMock(return_value=False))
    return answer


def typed(ann, *words):
    with redirect_stdout(io.StringIO()):
        return main(["--home", str(ann.home), "acknowledge", *words])


def test_a_person_sees_what_is_acknowledged_and_can_refuse(ann, garbled, person):
    pinned = ann("snapshots").documents[0]
    assert typed(ann) == Exit.REFUSED
    question = person.call_args.args[0]
    assert "30 of 32 files" in question and f"{pinned['id'][:8]} of docs was pinned" in question
    assert files_of(ann)["safety"] == "risk" and ann("snapshots").documents[0] == pinned
    person.return_value = True
    assert (typed(ann), typed(ann), person.call_count) == (0, 0, 2)
    assert "removed or changed" not in files_of(ann)["sentence"]
    change_all(ann, "garbled again")
    ann.backup()
    assert "removed or changed" in files_of(ann)["sentence"]


def test_a_yes_does_not_cover_a_warning_that_appeared_during_the_question(ann, safe, person):
    def answer(question, *_, **__):
        (ann.home / "kept.json").write_bytes(b"")
        return "kept.json" not in question

    (ann.home / "drill.json").write_bytes(b"")
    person.side_effect = answer
    assert (typed(ann, "--unreadable-records"), person.call_count) == (Exit.REFUSED, 2)
    assert ann(*DISCARD).last == {"unreadable_records": ["drill.json", "kept.json"]}


@pytest.mark.parametrize(
    ("words", "redirected"), [(["--json"], ""), (["--yes"], ""), (["--quiet"], ""), ([], "stdin"), ([], "stdout")]
)
def test_a_script_is_not_asked(ann, garbled, person, monkeypatch, words, redirected):
    monkeypatch.setattr(prompts, "is_terminal", lambda stream: stream is not getattr(sys, redirected, None))
    assert (typed(ann, *words), person.call_count) == (0, 0)
    assert "removed or changed" not in files_of(ann)["sentence"]
