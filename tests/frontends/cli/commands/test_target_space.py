"""Space returns on a full target: after one period of its bin, or at once on request."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

import capsa
from capsa.client.commit.writer import Catalog
from capsa.errors import LostConnectionError
from capsa.frontends.cli.commands import bin as bin_command
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys import prompts
from tests.frontends.cli.commands.small_target import EMPTY, MB, ann, read
from tests.frontends.cli.commands.target_owner import files_of, objects_of
from tests.frontends.cli.inprocess import run

__all__ = ["ann"]
pytestmark = pytest.mark.full


# --- one period


def test_a_full_disk_is_updated_one_period_after_it_has_learned_of_a_removal(ann):
    ann.fill_disk()
    ann("target", "sync", "--drop-removed", code=1)
    ann.on(32, "target", "sync", code=1)
    assert ann.on(33, "target", "sync").last["update"]["freed"] > 5 * MB
    ann.check_recovery()


def test_a_file_that_is_removed_soon_after_its_backup_leaves_the_disk_after_one_period(ann):
    ann.make("large", 6 * MB)
    ann.backup("--to", ann.usb)
    (ann.docs / "large").unlink()
    ann.on(1, "backup", ann.docs, "--keep-last", 1, "--acknowledge")
    ann.on(32, "target", "sync")
    assert ann.stored > 6 * MB
    ann.on(33, "target", "sync")
    assert ann.stored < MB


def test_the_period_goes_on_although_each_failed_update_rebuilds_the_index(ann):
    """Two removals share an object, which can be compacted only after the second one's period."""
    ann.make("small", 2 * MB)
    ann.make("middle", 3 * MB)
    ann.make("other", 2 * MB)
    ann.backup("--to", ann.usb)
    ann.capacity = ann.used + 1000
    ann.make("new", 4 * MB)
    for day, name in ((1, "small"), (11, "middle")):
        (ann.docs / name).unlink()
        ann.on(day, "backup", ann.docs, "--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
        ann("target", "sync", "--drop-removed", code=1)
    for day in (32, 33, 34, 35, 42):
        ann.on(day, "target", "sync", code=1)
    ann.on(43, "target", "sync")
    ann.check_recovery()


def test_a_full_disk_that_has_lost_a_claim_part_does_not_delete_its_blocks_at_once(ann):
    ann.make("large", 20 * MB)
    ann.backup("--to", ann.usb)
    first, second = objects_of(ann.usb)[:2]
    second.unlink()  # the part is stored after its blocks
    ann.capacity = ann.used
    (ann.docs / "large").write_bytes(random.Random(1).randbytes(9 * MB))
    ann.on(10, "backup", ann.docs, "--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
    ann("target", "sync", "--drop-removed", code=1)
    assert first.exists()


# --- data that no state has listed


@pytest.mark.parametrize("is_first", [True, False], ids=["the first backup", "a later backup"])
def test_a_removed_file_that_never_fitted_goes_at_once(ann, is_first):
    if not is_first:
        ann.backup("--to", ann.usb)
    ann.capacity = 50 * MB
    ann.make("a video", 55 * MB)
    ann.make("thesis", 20 * MB)
    ann.backup("--to", ann.usb, code=1)
    (ann.docs / "a video").unlink()
    ann.backup("--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
    ann("target", "sync", "--drop-removed")
    ann.check_recovery()


def test_dropping_keeps_what_a_state_has_listed_for_the_period_of_the_bin(ann):
    ann.remove_large("--local-copy", "no")
    ann("target", "sync", "--check")
    for day in (1, 2):  # these thin out the states that list the file
        ann.make(f"note {day}", 10)
        ann.on(day, "backup", ann.docs)
    ann.capacity = ann.used + 1000
    ann.make("new", 4 * MB)
    ann.backup(code=Exit.FEWER_COPIES)
    ann("target", "sync", "--drop-removed", code=1)
    assert ann.stored > 6 * MB


# --- emptying


@pytest.mark.parametrize("local_copy", ["yes", "no"])
def test_emptying_frees_a_full_disk_now(ann, local_copy):
    assert "'capsa du'" in ann.fill_disk("--local-copy", local_copy).stderr
    emptied = ann(*EMPTY, "--yes").last
    assert emptied["bytes"] > 6 * MB and not emptied["full"]
    assert (emptied["names"], emptied["dropped_names"]) == (["docs/large"], ["docs/large"])
    assert emptied["only_there"] == (local_copy == "no")
    assert ann("status").last["health"] == "ok"
    assert ann(*EMPTY, "--yes").last["files"] == 0
    ann.check_recovery()


@pytest.mark.safety
def test_bin_empty_on_a_target_names_the_files_and_deletes_nothing_without_confirmation(ann, monkeypatch):
    ann.remove_large()
    before, questions = files_of(ann.usb), []
    assert "docs/large" in ann(*EMPTY, code=Exit.REFUSED).stderr

    async def answer(question, workers, instead):
        questions.append(question)
        return len(questions) > 1

    for module in (bin_command, prompts):
        monkeypatch.setattr(module, "can_prompt", lambda: True)
    monkeypatch.setattr(prompts, "ask_whether", answer)
    ann(*EMPTY, code=Exit.REFUSED)
    assert "docs/large" in questions[0] and "6.0 MB" in questions[0]
    assert files_of(ann.usb) == before
    ann(*EMPTY)
    assert ann.stored < MB


def test_a_program_previews_and_empties(ann):
    ann.remove_large()
    with capsa.Client(ann.home) as client:
        assert client.empty_target_trash("usb", preview=True).names == ("docs/large",)
        assert ann.stored > 6 * MB
        assert client.empty_target_trash("usb").bytes > 6 * MB
    assert ann.stored < MB


@pytest.mark.safety
def test_bin_empty_on_a_full_target_keeps_the_old_version_of_a_file_whose_new_version_does_not_fit(ann):
    ann.make("large", 3 * MB)
    ann.backup("--to", ann.usb)
    before, ann.capacity = read(ann.docs), ann.used + 1000
    (ann.docs / "large").write_bytes(random.Random(1).randbytes(9 * MB))
    ann.backup("--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
    assert ann(*EMPTY, "--yes", code=1).last["full"]
    ann.recover(ann.usb)
    assert ann.restored() == before


def test_emptying_keeps_a_file_that_was_stored_again_and_is_only_in_the_bin_of_the_disk(ann):
    ann.remove_large("--local-copy", "no")
    ann("target", "sync", "--check")
    ann.capacity = ann.used
    ann.make("a new file", 9 * MB)
    ann.make("large", 6 * MB)
    ann.backup(code=Exit.FEWER_COPIES)
    ann(*EMPTY, "--yes", code=1)
    assert ann.restored() == read(ann.docs)


@pytest.mark.safety
def test_bin_empty_on_a_target_is_refused_and_not_suggested_during_a_mass_change(ann):
    for number in range(60):
        ann.make(f"photo {number}", 50_000)
    ann.backup("--to", ann.usb)
    ann.capacity = ann.used + 1000
    for number in range(60):
        (ann.docs / f"photo {number}").write_bytes(random.Random(number).randbytes(100_000))
    said = [ann.backup(code=Exit.FEWER_COPIES), ann("target", "sync", code=1), ann("status")]
    assert all("bin empty" not in f"{one.stderr} {one.documents}" for one in said)
    assert "mass change" in ann(*EMPTY, "--yes", code=Exit.REFUSED).stderr


@pytest.mark.safety
def test_bin_empty_on_a_target_is_refused_while_this_computer_lacks_data(ann):
    ann.remove_large()
    ann.make("unsaved", 2 * MB)
    plug = ann.unplug(ann.usb)
    ann.backup(code=Exit.FEWER_COPIES)
    segment = max(ann.home.glob("store/segments/*"), key=lambda path: path.stat().st_size)
    with segment.open("r+b") as file:
        file.seek(7 * MB + MB // 2)
        file.write(b"rot" * 10)
    assert run(ann.home, "verify", "--deep").code
    plug()
    assert "lacks some of its data" in ann(*EMPTY, "--yes", code=Exit.REFUSED).stderr
    assert ann.stored > 6 * MB


@pytest.mark.safety
def test_bin_empty_on_a_target_keeps_retained_data_while_no_other_computer_confirms_the_time(ann):
    ann.backup("--to", ann.usb)
    (path := ann.folder / "contract").write_bytes(random.Random(0).randbytes(3 * MB))
    ann("put", path, "--retain", "1d", "--copies", 0)
    ann("target", "sync")
    ann.on(10, "rm", "contract")
    assert ann(*EMPTY, "--yes").last["retained"] > 3 * MB
    assert ann.stored > 3 * MB


@pytest.mark.safety
def test_bin_empty_on_a_target_spares_the_data_of_another_computer(ann):
    ann.remove_large()
    ann.recover(ann.usb)
    ann(*EMPTY, "--yes")
    assert ann.stored > 6 * MB


def test_an_absent_disk_cannot_be_emptied(ann):
    ann.backup("--to", ann.usb)
    ann.unplug(ann.usb)
    assert "usb is not there" in ann(*EMPTY, "--yes", code=Exit.NOT_FOUND).stderr


# --- recovery


def test_a_recovery_from_a_full_disk_that_has_all_files_of_its_last_update_is_healthy(ann):
    ann.fill_disk()
    ann.recover(ann.usb)
    assert ann("status").last["health"] == "ok"


def test_the_replacement_of_a_lost_computer_can_free_its_full_disk(ann):
    ann.fill_disk()
    ann.recover(ann.usb, "--replaces", ann("status").last["node"])
    ann.backup("--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
    ann("rm", "docs/large")
    assert ann(*EMPTY, "--yes").last["bytes"] > 6 * MB
    ann.check_recovery()


def test_verifying_takes_back_what_a_full_disk_had_given_up_but_still_has_in_its_bin(ann):
    ann.fill_disk()
    ann("target", "sync", "--drop-removed", code=1)
    ann.recover(ann.usb, "--replaces", ann("status").last["node"], code=Exit.INTEGRITY)
    ann.capacity = None
    assert "capsa verify" in ann("status").last["files"]["advice"]
    assert ann("verify").last["renewed"]
    assert "capsa verify" not in ann("status").last["files"]["advice"]
    assert Path("large") in ann.restored()


def test_after_verifying_the_status_calls_lost_what_a_full_disk_has_deleted(ann):
    ann.fill_disk()
    ann.make("huge", 12 * MB)
    ann.backup("--acknowledge", code=Exit.FEWER_COPIES)
    ann(*EMPTY, "--yes", code=1)
    ann.recover(ann.usb, "--replaces", ann("status").last["node"], code=Exit.INTEGRITY)
    ann.capacity = None
    ann("verify", code=Exit.INTEGRITY)
    assert ann("status").last["files"]["safety"] == "lost", ann("status").last["files"]


def test_a_file_that_is_deleted_after_its_first_backup_was_killed_does_not_stay_for_ever(ann, monkeypatch):
    add = Catalog.add

    async def commit_and_die(*arguments):
        await add(*arguments)
        raise LostConnectionError("The process ends here.")

    with monkeypatch.context() as patched:
        patched.setattr(Catalog, "add", commit_and_die)
        assert run(ann.home, "backup", str(ann.docs)).code
    assert [one["key"] for one in ann("ls").documents] == ["docs/note", "docs/sub/film"]
    (ann.docs / "note").unlink()
    ann.backup("--to", ann.usb)
    assert [one["key"] for one in ann("ls").documents] == ["docs/sub/film"]
