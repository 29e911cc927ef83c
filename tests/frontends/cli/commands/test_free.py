"""When space is short, `du` names what takes it, and each command that it suggests makes room for the next backup."""

from __future__ import annotations

import shutil
from contextlib import contextmanager

import pytest

from capsa.advice import Remedy
from capsa.client.commit.removal import Remover
from capsa.errors import LostConnectionError
from capsa.frontends.cli import main
from capsa.frontends.cli.commands import bin as bin_command
from capsa.frontends.cli.commands import free as free_command
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys import prompts
from capsa.platform.space import DiskSpace, SpaceMeter
from tests.frontends.cli.commands.small_target import MB, ann, read
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until, until_alive
from tests.homes import stop_all

__all__ = ["ann"]
pytestmark = pytest.mark.full


class Terminal:
    """A person who reads what commands print, and answers their questions."""

    def __init__(self, home, monkeypatch, capsys):
        self.home, self._monkeypatch, self._capsys = home, monkeypatch, capsys
        self.questions = []

    def __call__(self, *words, code=0, answer=lambda: True):
        async def ask(question, workers, instead):
            self.questions.append(question)
            return answer()

        with self._monkeypatch.context() as patched:
            for module in (prompts, bin_command, free_command):
                patched.setattr(module, "can_prompt", lambda: True)
            for module in (prompts, bin_command):
                patched.setattr(module, "ask_whether", ask)
            ended = main(["--home", str(self.home), *map(str, words)])
        said = "".join(self._capsys.readouterr())
        assert ended == code, said
        return said

    def suggestions(self, place="computer"):
        """Return the remedies of `du` for a place, by the kind of thing that they free."""
        [ranking] = [one for one in run_well(self.home, "du").last["space"] if one["place"] == place]
        return {
            item["use"]: [Remedy(one["action"], tuple(one["arguments"])) for one in item["remedies"]]
            for item in ranking["items"]
        }

    def follow(self, use, place, said):
        """Run the commands that `du` suggests, and that a failed command has `said`, too."""
        for remedy in self.suggestions(place)[use]:
            assert remedy.command in said
            self(*remedy.words)


@pytest.fixture
def terminal(ann, monkeypatch, capsys):
    return Terminal(ann.home, monkeypatch, capsys)


def size_of(folder):
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file() and "reserve" not in path.name)


def fill_computer(ann, monkeypatch):
    """Put the data directory on a disk of 100 MB, on which the store refuses even the smallest block."""
    capacity = size_of(ann.home) + 4 * MB

    def space(path):
        return DiskSpace(max(0, capacity - size_of(ann.home)), 100 * MB, read_only=False)

    monkeypatch.setattr("capsa.platform.space.disk_space", space)
    monkeypatch.setattr(SpaceMeter, "read", lambda meter: (space(ann.home).free, 100 * MB))


def exclude(ann, code=0):
    (ann.docs / ".capsaignore").write_text("large\n")
    ann.backup(code=code)


def delete(ann, code=0):
    (ann.docs / "large").unlink()
    ann.backup(code=code)


def shrink(ann, code=0):
    ann.make("large", 10)
    ann.backup(code=code)


def forget(ann, code=0):
    (ann.docs / "large").unlink()
    ann.backup("--keep-last", 1, code=code)


def thin_out_packs(ann):
    for number in range(60):
        ann.make(f"packed {number}", 200_000)
    ann.backup()
    for number in range(60):
        if number % 6:
            (ann.docs / f"packed {number}").unlink()
    ann.backup("--keep-last", 1, "--acknowledge")


CHANGES = {"excluded": exclude, "deleted": delete, "older": shrink}


def back_up_large(ann, *options):
    ann.make("large", 12 * MB)
    ann.backup("--to", ann.usb, *options)


def check_recovery(ann):
    if (ann.docs / ".capsaignore").exists():
        (ann.docs / "large").unlink()
    ann.check_recovery()


@contextmanager
def with_friends(ann, *names, limit):
    """Run Ann's node, and those of friends who keep so much for her."""
    nodes, homes = [start(ann.home)], [ann.folder / name for name in names]
    try:
        for home in homes:
            run_well(home, "join", "--name", home.name, stdin=ann("invite").last["invite"].encode())
            nodes.append(start(home, "--owner-limit", limit))
        for home in (ann.home, *homes):
            until_alive(home, len(nodes))
        ann("copies", 1)
        yield homes
    finally:
        stop_all(nodes)


# --- following the advice


@pytest.mark.parametrize(("use", "change"), [*CHANGES.items(), ("target-bin", forget)])
def test_each_suggestion_makes_room_on_a_full_target(ann, terminal, use, change):
    back_up_large(ann)
    change(ann)
    ann.capacity, before = ann.used + 1000, ann.stored
    ann.make("new", 3 * MB)
    said = terminal("backup", ann.docs, code=Exit.FEWER_COPIES)
    assert "usb has no more space for your files" in terminal("target", "sync", code=Exit.FAILED)
    assert "'capsa du'" in terminal("status")
    terminal.follow(use, "target", said)
    assert terminal.questions
    ann.backup()
    assert ann.stored < before - 3 * MB
    check_recovery(ann)


@pytest.mark.parametrize(("use", "change"), [*CHANGES.items(), ("bin", forget), ("local-copy", lambda ann: None)])
def test_each_suggestion_makes_room_on_a_full_computer(ann, terminal, monkeypatch, use, change):
    back_up_large(ann, "--daily", "03:00", "--keep-last", 9, "--local-copy", "yes")
    change(ann)
    fill_computer(ann, monkeypatch)
    before = size_of(ann.home)
    ann.make("new", 3 * MB)
    terminal.follow(use, "computer", terminal("backup", ann.docs, code=Exit.NO_SPACE))
    assert terminal.questions
    assert size_of(ann.home) < before - 6 * MB
    assert ann.backup().documents[0]["backup"]["local_copy"] == (use != "local-copy")
    check_recovery(ann)


@pytest.mark.parametrize("use", CHANGES)
def test_each_suggestion_makes_room_at_a_full_friend(ann, terminal, use):
    with with_friends(ann, "Ben", limit="8MB") as [ben]:
        ann.make("large", 6 * MB)
        ann.backup()
        CHANGES[use](ann)
        ann.make("new", 4 * MB)
        terminal.follow(use, "holders", terminal("backup", ann.docs, code=Exit.FEWER_COPIES))
        until(lambda: run_well(ben, "du").last["binned"] > 5 * MB)
        run_well(ben, "bin", "empty")
        ann("repair")
        ann.backup()


def test_a_first_backup_that_is_too_large_for_the_target_fits_after_an_exclusion(ann, terminal):
    ann.capacity = 30 * MB
    ann.make("large", 31 * MB)
    said = terminal("backup", ann.docs, "--to", ann.usb, code=Exit.FAILED)
    assert 'Current files of docs (largest file: "large")' in said
    (ann.docs / ".capsaignore").write_text("large\n")
    terminal.follow("excluded", "target", terminal("backup", ann.docs, code=Exit.FEWER_COPIES))
    ann.backup()
    check_recovery(ann)


def test_a_members_data_moves_to_another_member(ann, terminal, monkeypatch):
    with with_friends(ann, "Ben", "Cai", limit="100MB") as homes:
        ann.make("large", 20 * MB)
        ann.backup()
        terminal.home = max(homes, key=size_of)
        monkeypatch.setattr("capsa.api.space.report.available_space", lambda path: DiskSpace(0, MB, read_only=False))
        terminal.follow("member", "computer", terminal("du"))
        until(lambda: "member" not in terminal.suggestions())
        ann.backup()


@pytest.mark.safety
@pytest.mark.steady
def test_free_older_spares_the_last_snapshot_that_a_full_holder_has(ann):
    with with_friends(ann, "Ben", limit="8MB"):
        ann.make("large", 6 * MB)
        copied = ann.backup().last["snapshot"]["id"]
        (ann.docs / "large").write_bytes((ann.docs / "large").read_bytes()[::-1])
        ann.backup(code=Exit.FEWER_COPIES)
        assert ann("free", "older", "docs", "--yes", code=Exit.FAILED).last["removed"] == 0
        assert copied in [one["id"] for one in ann("snapshots").documents]


def test_the_unused_parts_of_packs_are_freed(ann, terminal):
    ann.backup("--to", ann.usb)
    thin_out_packs(ann)
    terminal.follow("packs", "computer", terminal("du"))
    assert ann("du").last["here"] < 5 * MB


def test_earlier_versions_without_snapshots_are_freed(ann, terminal):
    for size in (MB, 10):
        ann.make("large", size)
        ann("put", ann.docs / "large", "--as", "my films/one", "--new-version", code=Exit.FEWER_COPIES)
    terminal.follow("older", "computer", terminal("du"))
    assert [one["size"] for one in ann("history", "my films/one").documents] == [10]


# --- what is shown


@pytest.mark.parametrize("options", [("--exclude", "large"), ("--exclude-larger-than", "1MB")])
def test_a_backup_says_that_newly_excluded_files_are_still_stored(ann, terminal, options):
    back_up_large(ann)
    said = terminal("backup", ann.docs, "--keep-last", 1, *options)
    assert "Excluded files are still stored, and take up to 12.0 MB" in said
    terminal.follow("excluded", "computer", said)
    assert "12.0 MB  docs/large" in terminal.questions[0]
    assert [one["key"] for one in ann("ls").documents] == ["docs/note", "docs/sub/film"]
    assert (ann.docs / "large").stat().st_size == 12 * MB


def test_free_says_that_snapshots_get_new_ids(ann, terminal):
    back_up_large(ann)
    delete(ann)
    before = ann("snapshots").documents
    terminal("free", "deleted", "docs", "--keep-bin")
    after = ann("snapshots").documents
    assert "snapshots get new ids, but keep their times" in terminal.questions[0]
    assert [one["time"] for one in after] == [one["time"] for one in before]
    assert {one["id"] for one in after}.isdisjoint(one["id"] for one in before)


def test_a_target_that_has_space_for_the_files_but_not_for_its_reserve_says_so(ann, terminal):
    ann.capacity = 15 * MB
    ann.backup("--to", ann.usb)
    ann.make("large", 12 * MB)
    ann.backup()
    ann.make("note", 100_000)
    ann.backup(code=Exit.FEWER_COPIES)
    said = terminal("bin", "empty", "--target", "usb", code=Exit.FAILED)
    assert "Besides your backups, it must hold a reserve of about 6.9 MB" in said


def store_many_files(ann, folder, count):
    (ann.docs / folder).mkdir()
    for number in range(count):
        ann.make(f"{folder}/{number}", 20_000)
    ann.backup("--to", ann.usb)


def test_freeing_most_files_of_a_folder_is_no_mass_change(ann, terminal):
    store_many_files(ann, "cache", 30)
    ann.backup("--exclude", "cache", "--acknowledge")
    assert "Deleted" in terminal("free", "excluded", "docs", "--target", "usb")
    assert "removed or changed" not in terminal("status")


@pytest.mark.safety
def test_freeing_a_few_excluded_files_does_not_acknowledge_other_changes(ann, terminal):
    store_many_files(ann, "letters", 30)
    back_up_large(ann)
    for number in range(15):
        ann.make(f"letters/{number}", 10)
    exclude(ann)
    terminal("free", "excluded", "docs", "--keep-bin")
    for number in range(15, 30):
        ann.make(f"letters/{number}", 10)
    ann.backup()
    assert "removed or changed" in terminal("status")


@pytest.mark.safety
def test_freeing_enough_files_for_a_mass_change_does_not_acknowledge_other_changes(ann, terminal):
    store_many_files(ann, "letters", 40)
    store_many_files(ann, "cache", 10)
    for number in range(20):
        ann.make(f"letters/{number}", 10)
    ann.backup()
    ann.backup("--exclude", "cache", "--daily", "03:00")
    terminal("free", "excluded", "docs", "--keep-bin")
    assert "removed or changed" not in str(ann("status").last["reasons"])
    for number in range(20, 40):
        ann.make(f"letters/{number}", 10)
    ann.backup()
    assert "40 of 42 files were removed or changed" in str(ann("status").last["reasons"])
    ann("free", "older", "docs", "--yes", code=Exit.REFUSED)


def test_outdated_metadata_is_not_called_removed_files(ann, terminal):
    ann.backup("--to", ann.usb)
    ann.backup()
    assert ann("du").last["binned"]
    assert "removed" not in terminal("du").lower()


# --- what stays


@pytest.mark.safety
def test_free_deletes_nothing_without_confirmation(ann, terminal):
    back_up_large(ann)
    delete(ann)
    assert "docs/large" in ann("free", "deleted", "docs", code=Exit.REFUSED).stderr
    assert "docs/large" in terminal("free", "deleted", ann.docs, "--dry-run")
    ann("free", "deleted", "docs", "--yes", "--target", "mistyped", code=Exit.NOT_FOUND)
    for what in ("deleted", "local-copy"):
        terminal("free", what, "docs", answer=lambda: False, code=Exit.REFUSED)
    assert "no copy remains" in terminal.questions[0]
    assert terminal.suggestions().keys() == {"deleted", "local-copy"}


@pytest.mark.safety
def test_free_excluded_spares_a_file_whose_exclusion_ends_during_the_confirmation_prompt(ann, terminal):
    back_up_large(ann)
    exclude(ann)
    said = terminal("free", "excluded", "docs", answer=lambda: not (ann.docs / ".capsaignore").unlink(), code=1)
    assert "changed meanwhile" in said
    ann("info", "docs/large")


def exclude_from_one_scheduled_run(ann):
    ann.backup("--daily", "03:00", "--keep-last", 9)
    ann.backup("--exclude", "large")


def bring_back_after_deleting(ann):
    delete(ann)
    ann.make("large", 12 * MB)


def rename(ann):
    (ann.docs / "large").rename(ann.docs / "renamed")
    ann.backup()


def delete_after_naming_a_snapshot(ann):
    run(ann.home, "snapshot", "docs", "--name", "for good")
    delete(ann)


def exclude_while_retained(ann):
    ann.backup("--retain", "30d")
    exclude(ann)


def delete_and_damage_the_record_of_a_restore(ann):
    delete(ann)
    (ann.home / "snapshots" / "restore-0123").write_bytes(b"\x93")


def recover_without_restoring(ann):
    ann.recover(ann.usb, "--replaces", "Ann")
    (ann.docs / "large").unlink()
    ann.backup("--adopt")


@pytest.mark.safety
@pytest.mark.parametrize(
    "change",
    [
        exclude_from_one_scheduled_run,
        bring_back_after_deleting,
        rename,
        delete_after_naming_a_snapshot,
        exclude_while_retained,
        delete_and_damage_the_record_of_a_restore,
        recover_without_restoring,
        lambda ann: shutil.rmtree(ann.docs),
    ],
)
def test_free_neither_suggests_nor_removes_a_file_that_is_still_needed(ann, terminal, change):
    back_up_large(ann)
    change(ann)
    assert terminal.suggestions().keys().isdisjoint(CHANGES)
    for what in CHANGES:
        assert ann("free", what, "docs", "--yes").last["removed"] == 0


@pytest.mark.safety
def test_free_older_names_the_deleted_files_that_it_removes_and_refuses_if_one_is_back_on_disk(ann):
    back_up_large(ann)
    ann.make("note", 10)
    delete(ann)
    assert ann("free", "older", "docs", "--dry-run").last["keys"] == ["docs/large", "docs/note"]
    ann.make("large", 12 * MB)
    assert "Back up the folder first" in ann("free", "older", "docs", "--yes", code=Exit.REFUSED).stderr


@pytest.mark.safety
def test_free_is_refused_after_a_mass_change_until_the_change_is_acknowledged(ann, terminal):
    for size in (20_000, 10):
        for number in range(30):
            ann.make(str(number), size)
        ann.backup("--to", ann.usb)
    assert terminal.suggestions().keys() == {"pinned", "local-copy"}
    ann("free", "older", "docs", "--yes", code=Exit.REFUSED)
    ann("acknowledge", "docs")
    assert "older" in terminal.suggestions()


@pytest.mark.safety
def test_an_interrupted_free_is_completed_by_running_it_again(ann, terminal, monkeypatch):
    def die(*arguments):
        raise LostConnectionError("The node has stopped.")

    back_up_large(ann)
    exclude(ann)
    with monkeypatch.context() as patched:
        patched.setattr(Remover, "remove", die)
        assert run(ann.home, "free", "excluded", "docs", "--yes").code
    terminal.follow("excluded", "computer", terminal("du"))
    assert ann("du").last["here"] < MB


@pytest.mark.safety
def test_free_local_copy_is_refused_if_there_is_no_other_copy(ann, terminal):
    ann.backup(code=Exit.FEWER_COPIES)
    assert not terminal.suggestions()
    ann("free", "local-copy", "docs", "--yes", code=Exit.REFUSED)


# --- the local copy


def test_the_first_backup_to_a_destination_names_its_local_copy(ann, terminal):
    ann.make("large", 2 * MB)
    assert "local copy" not in terminal("backup", ann.docs, code=Exit.FEWER_COPIES)
    said = terminal("backup", ann.docs, "--to", ann.usb)
    assert f"MB in {ann.home}. To do without it, add --local-copy no." in said
    assert "local copy" not in terminal("backup", ann.docs, "--to", ann.usb)
    assert "--local-copy no" in terminal("offload", "-r", "docs", code=Exit.FAILED)


@pytest.mark.parametrize("schedule", [(), ("--daily", "03:00", "--local-copy", "yes")])
def test_a_local_copy_that_cannot_go_yet_is_reported_and_goes_with_a_later_backup(ann, terminal, schedule):
    back_up_large(ann, *schedule)
    plug_in = ann.unplug(ann.usb)
    for options in (("--local-copy", "no"), ()):
        assert "Files keep their local copy" in terminal("backup", ann.docs, *options, code=Exit.FEWER_COPIES)
    plug_in()
    ann.make("new", 2 * MB)
    assert "Files keep their local copy" not in terminal("backup", ann.docs)
    assert ann("du").last["here"] < MB


def test_a_backup_without_a_local_copy_frees_a_full_disk_before_it_stores_anything(ann, monkeypatch):
    back_up_large(ann)
    fill_computer(ann, monkeypatch)
    ann.make("a new note", 100)
    ann.backup("--local-copy", "no")
    ann.check_recovery()


def test_the_local_copy_comes_back_as_soon_as_the_target_is_there(ann):
    back_up_large(ann, "--local-copy", "no")
    plug_in = ann.unplug(ann.usb)
    assert "local copy of docs is not complete" in ann.backup("--local-copy", "yes", code=Exit.FEWER_COPIES).stderr
    plug_in()
    ann.backup()
    ann.unplug(ann.usb)
    assert ann.restored() == read(ann.docs)


def test_undoing_an_offload_counts_what_it_fetches_from_a_target_and_lasts(ann, terminal):
    back_up_large(ann, "--local-copy", "no")
    assert "docs/large: would be fetched back, 12.0 MB" in terminal("offload", "-r", "--undo", "docs", "--dry-run")
    assert "docs/large: fetched back, 12.0 MB" in terminal("offload", "-r", "--undo", "docs")
    ann.backup()
    assert "docs/large: already here" in terminal("offload", "-r", "--undo", "docs")


def test_without_a_bin_and_a_node_a_removal_frees_the_disk_and_the_status_says_so(ann, terminal):
    (ann.home / "capsa.toml").write_text("bin_days = 0\n")
    ann.make("large", 12 * MB)
    ann("put", ann.docs / "large", "--as", "large", "--copies", 0)
    before = ann("status").last["bytes"]
    assert "bin_days is 0" in terminal("rm", "large")
    assert before - 12 * MB > ann("status").last["bytes"]
    assert not [
        path for path in (ann.home / "store" / "segments").iterdir() if len(path.read_bytes().strip(b"\0")) > MB
    ]
    assert "cannot be restored from this computer" in " ".join(terminal("status").split())
