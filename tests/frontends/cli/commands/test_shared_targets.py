"""Two computers that share only a disk: what one of them deletes from the disk must cost the other one nothing."""

from __future__ import annotations

import asyncio
import random
import shutil
from contextlib import contextmanager, nullcontext
from datetime import datetime, timedelta

import pytest

import capsa
from capsa.api.backup.request import SCHEDULED, BackupRequest
from capsa.api.backup.run import run_with_hooks
from capsa.api.catalog.listing import list_files
from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.view.access_keys import AccessKeys
from capsa.core.backup.settings import BackupSettings
from capsa.core.catalog.labels import Labels
from capsa.errors import CapsaError
from capsa.frontends.cli.exits import Exit
from capsa.node.copies.census import Census
from capsa.node.targets import recovery
from tests.frontends.cli.commands.small_target import EMPTY, MB, ann, read
from tests.frontends.cli.inprocess import run
from tests.scenarios.programs import DESTROYER, Program

__all__ = ["ann"]
pytestmark = pytest.mark.full


@contextmanager
def at_the_laptop(ann):
    first, ann.home = ann.home, ann.folder / "laptop"
    yield
    ann.home = first


@contextmanager
def full(ann):
    ann.capacity = ann.used
    yield
    ann.capacity = None


@contextmanager
def unplugged(ann):
    plug_in = ann.unplug(ann.usb)
    yield
    plug_in()


async def start_and_stop_node(home):
    async def stop(client):
        await client.status()
        node.cancel()

    async with asyncio.TaskGroup() as group:
        node = group.create_task(capsa.run_node(home, frontends=[stop], listen=[], lan=False, map_port=False))


@pytest.fixture(params=["only computer", "replacement", "has run a node"])
def copy(ann, request):
    """Back up packed and unpacked files, and set up a laptop from the disk. Return the laptop's copy of the folder."""
    ann.make("large", 3 * MB)
    (ann.docs / "text").write_text(random.Random(0).randbytes(2 * MB).hex())
    for number in range(5):
        ann.make(f"small {number}", 30_000)
    if request.param == "has run a node":  # then the laptop takes it for a member that is offline
        asyncio.run(start_and_stop_node(ann.home))
    ann.backup("--to", ann.usb)
    if request.param == "replacement":
        ann.recover(ann.usb, "--replaces", "Ann")
        ann.backup("--adopt")
    with at_the_laptop(ann):
        ann.recover(ann.usb, "--replaces", "", "--name", "Laptop")
        ann("restore", "docs", "-o", ann.folder / "copy")
    return ann.folder / "copy" / "docs"


def delete_everything_on_the_first_computer(ann):
    shutil.rmtree(ann.docs)
    ann.docs.mkdir()
    ann.backup("--keep-last", 1, "--acknowledge")
    assert ann(*EMPTY, "--yes").last["bytes"] > 5 * MB


@pytest.mark.parametrize(
    ("path", "trouble", "local_copy"), [("docs", full, "no"), ("other", full, "no"), ("other", unplugged, "yes")]
)
def test_a_backup_that_has_not_reached_the_disk_outlives_the_first_computers_copy(ann, copy, path, trouble, local_copy):
    with at_the_laptop(ann), trouble(ann):
        done = ann("backup", copy, "--as", path, "--adopt", "--local-copy", local_copy, code=Exit.FEWER_COPIES)
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        ann("target", "sync")
        ann.recover(ann.usb, "--replaces", "")
        ann("restore", path, "--at", done.last["snapshot"]["id"], "-o", ann.folder / "out")
    assert read(ann.folder / "out" / path) == read(copy)


@pytest.mark.parametrize("trouble", [full, unplugged])
def test_so_does_a_put(ann, copy, trouble):
    with at_the_laptop(ann), trouble(ann):
        ann("put", copy / "large", "--as", "mine", "--copies", 0)
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        ann("get", "mine", "-o", ann.folder / "out")
    assert (ann.folder / "out").read_bytes() == (copy / "large").read_bytes()


def test_so_does_the_backup_of_a_renamed_folder(ann, copy):
    with at_the_laptop(ann), full(ann):
        ann("mv", "docs", "papers", code=Exit.FEWER_COPIES)
        ann("backup", copy, "--as", "papers", "--adopt", code=Exit.FEWER_COPIES)
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        ann("restore", "papers", "-o", ann.folder / "out")
    assert read(ann.folder / "out" / "papers") == read(copy)


@pytest.fixture
def little_room(copy, monkeypatch):
    async def room_to_spare(*arguments):
        return 4 * MB

    monkeypatch.setattr("capsa.stores.wrappers.quota.SpaceGuard.room_to_spare", room_to_spare)


CLAIMING_AGAIN = [("cp", "docs", "papers"), ("mv", "docs", "papers"), ("snapshot", "docs")]


@pytest.mark.parametrize("copy", ["only computer", "has run a node"], indirect=True)
@pytest.mark.parametrize("trouble", [nullcontext, full])
@pytest.mark.parametrize("command", CLAIMING_AGAIN, ids=lambda words: words[0])
def test_so_do_a_copy_a_move_and_a_snapshot(ann, copy, command, trouble):
    with at_the_laptop(ann), trouble(ann):
        done = run(ann.home, *command)
        assert done.code in (0, Exit.FEWER_COPIES), done.stderr
        when = ["--at", done.documents[-1]["id"]] if command[0] == "snapshot" else []
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        ann("get", "-r", command[-1], *when, "-o", ann.folder / "out")
    assert read(ann.folder / "out" / command[-1]) == read(copy)


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
@pytest.mark.parametrize("command", [*CLAIMING_AGAIN, ("share", "docs")], ids=lambda words: words[0])
def test_they_fail_if_a_separate_copy_fits_nowhere(ann, copy, command, little_room):
    with at_the_laptop(ann):
        with full(ann):
            refused = ann(*command, code=1)
            assert "that computer can delete it" in f"{refused.stderr} {refused.documents}"
        ann("target", "sync")
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        ann("target", "sync")
        ann("verify", "--deep")


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
def test_a_repeated_copy_fails_again(ann, copy, little_room):
    with at_the_laptop(ann), full(ann):
        for _ in range(2):
            ann("cp", "docs/large", "mine", code=1)


@pytest.mark.parametrize("copy", ["only computer", "has run a node"], indirect=True)
@pytest.mark.parametrize("command", [("cp", "docs/large", "mine"), ("snapshot", "docs")], ids=lambda words: words[0])
def test_they_fail_if_the_first_computer_has_deleted_the_data_already(ann, copy, command):
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        assert "capsa verify" in ann(*command, code=Exit.FAILED if command[0] == "cp" else Exit.INTEGRITY).stderr


@pytest.mark.parametrize("trouble", [full, unplugged])
def test_a_backup_fails_if_it_can_make_no_separate_copy_of_the_adopted_files(ann, copy, trouble, little_room):
    (copy / "text").write_text("Its old version could not even be listed without the disk.")
    (letters := ann.folder / "letters").mkdir()
    (letters / "one").write_text("Dear Ben")
    with at_the_laptop(ann):
        with trouble(ann):
            assert "that computer can delete it" in ann("backup", copy, "--adopt", code=1).stderr
            ann("backup", letters, code=Exit.FEWER_COPIES)
        ann("target", "sync")
        with trouble(ann):
            ann("backup", copy, code=Exit.FEWER_COPIES)


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
def test_neither_a_run_without_changes_nor_a_revocation_ends_that_failure(ann, copy):
    async def run_as_scheduled():
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:
            settings = BackupSettings(str(copy), "docs", caches=False)
            return await run_with_hooks(connection, BackupRequest(settings, SCHEDULED))

    (copy / "text").write_text("Its old version could not even be listed without the disk.")
    first = ann("status").last["node"]
    with at_the_laptop(ann), unplugged(ann):
        ann("backup", copy, "--adopt", code=1)
        done = asyncio.run(run_as_scheduled())
        assert done.snapshot is None and "that computer can delete it" in done.failure
        run(ann.home, "revoke", first, "--yes")
        assert "that computer can delete it" in ann("backup", copy, code=1).stderr


def test_adopting_an_unchanged_folder_does_not_undo_the_first_computers_later_changes(ann, copy):
    (ann.docs / "note").write_text("a later one")
    (ann.docs / "large").unlink()
    ann.backup()
    with at_the_laptop(ann):
        assert run(ann.home, "backup", str(copy), "--adopt").documents[0]["backup"]["stored"] == 0
        ann("get", "-r", "docs", "-o", ann.folder / "out")
    assert read(ann.folder / "out" / "docs") == read(ann.docs)


# --- following the first computer

without_nodes = pytest.mark.parametrize("copy", ["only computer", "replacement"], indirect=True)


def replace_large_files(ann):
    (ann.docs / "text").unlink()
    (ann.docs / "large").write_bytes(random.Random(1).randbytes(3 * MB))
    ann.backup("--keep-last", 1, "--acknowledge")


@without_nodes
@pytest.mark.parametrize("knows_the_catalog", [False, True])
def test_the_laptop_takes_no_deletion_for_a_loss_and_gets_the_later_backups(ann, copy, knows_the_catalog):
    with at_the_laptop(ann):
        ann("target", "add", second := ann.disk("second"))
    replace_large_files(ann)
    if knows_the_catalog:
        with at_the_laptop(ann):
            ann("target", "sync")
    assert ann(*EMPTY, "--yes").last["bytes"] > 3 * MB
    with at_the_laptop(ann):
        ann("get", "docs/small 0", "-o", ann.folder / "small")
        assert not ann("target", "sync", "--check").stderr
    ann.make("later", MB)
    ann.backup()
    with at_the_laptop(ann):
        assert not ann("target", "sync").stderr
        assert ann("status").last["health"] == "ok"
        ann("verify", "--deep")
    ann.recover(second)
    assert ann.restored() == read(ann.docs)


@without_nodes
@pytest.mark.parametrize("has_followed", [False, True])
def test_the_laptop_can_replace_the_first_computer_after_that_has_freed_space(ann, copy, has_followed):
    replace_large_files(ann)
    ann(*EMPTY, "--yes")
    if has_followed:
        with at_the_laptop(ann):
            assert not ann("target", "sync").stderr
    ann.make("later", MB)
    ann.backup()
    first = ann("status").last["node"]
    with at_the_laptop(ann):
        ann("recover", "--replaces", first)
        assert not ann("target", "sync").stderr
        ann("verify", "--deep")
    ann.check_recovery()


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
def test_a_read_of_data_that_the_first_computer_has_freed_blames_no_disk(ann, copy):
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        assert run(ann.home, "get", "docs/large", "-o", str(ann.folder / "out")).code
        assert not ann("target", "sync").stderr


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
def test_a_read_of_its_needed_data_that_is_gone_does(ann, copy):
    max(
        (path for path in ann.usb.rglob("*") if path.is_file() and "reserve" not in str(path)),
        key=lambda path: path.stat().st_size,
    ).unlink()
    with at_the_laptop(ann):
        assert run(ann.home, "get", "-r", "docs", "-o", str(ann.folder / "out")).code
        assert "may be failing" in run(ann.home, "target", "sync").stderr


@pytest.fixture(params=["quick", "resting", "slow"])
def census(request, monkeypatch):
    """Make the census behave as it does in a small store ("quick"), or in a large one.

    A "resting" census pauses for long after each poll. The poll of a "slow" one takes 300 more turns on the disk, which
    is longer than a status waits for members.
    """
    watch_parts = Census._watch_parts

    async def watch_a_large_store(census):
        for _ in range(300):
            await census._on_disk(lambda: None)
        return await watch_parts(census)

    if request.param == "resting":
        monkeypatch.setattr("capsa.node.copies.census.pause_after_count", lambda seconds: 600.0)
    if request.param == "slow":
        monkeypatch.setattr(Census, "_watch_parts", watch_a_large_store)
        monkeypatch.setattr("capsa.node.copies.census.wait_at_most", lambda seconds, event: asyncio.sleep(0))


@without_nodes
def test_a_status_with_locked_keys_knows_the_files_that_an_update_has_brought(ann, copy, census):
    (secret := ann.folder / "secret").write_text("twelve boxers hunt")
    secret.chmod(0o600)
    ann.make("later", MB)
    ann.backup()
    with at_the_laptop(ann):
        ann("passphrase", "--new-passphrase-file", secret)
        ann("target", "sync", "--passphrase-file", secret)
        assert ann("status").last["health"] == "ok"


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
def test_an_incremental_backup_does_not_index_the_other_computers_claims(ann, copy, monkeypatch):
    watch_parts, polls = Census._watch_parts, []

    async def count_polls(census):
        polls.append(census)
        return await watch_parts(census)

    with at_the_laptop(ann):
        (work := ann.folder / "work").mkdir()
        (work / "thesis").write_text("Chapter 1")
        ann("backup", work, "--copies", "0")
        monkeypatch.setattr(Census, "_watch_parts", count_polls)
        for chapter in (2, 3):
            (work / "thesis").write_bytes(random.Random(chapter).randbytes(MB))
            ann("backup", work, "--copies", "0")
        assert not polls
        ann("status")
        assert polls


# --- going back in time


def day_number(number):
    return f"{datetime.now().astimezone() + timedelta(days=number):%Y-%m-%d %H:%M}"


def set_up_laptop(ann):
    with at_the_laptop(ann):
        ann.recover(ann.usb, "--replaces", "", "--name", "Laptop")
    (work := ann.folder / "work").mkdir()
    (work / "thesis").write_text("Chapter 1")
    return work


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
def test_going_back_fails_once_the_first_computers_catalog_of_that_time_has_expired(ann, copy):
    with at_the_laptop(ann):
        ann("target", "add", ann.disk("second"))
    ann.day = 3
    ann("rm", "-r", "docs", "--from-snapshots")
    ann("target", "sync")
    with at_the_laptop(ann):
        for day in (4, 6, 40, 80):
            ann.on(day, "target", "sync")
        for folder in ([], ["docs"]):
            failed = ann("bin", "restore", *folder, "--at", day_number(1), code=Exit.NOT_FOUND)
            assert "computer Ann" in f"{failed.stderr} {failed.documents}"


@pytest.mark.parametrize("is_reversed", [False, True])
def test_the_past_is_the_same_whichever_store_a_recovery_reads_first(ann, is_reversed, monkeypatch):
    async def list_in_order(*arguments, **options):
        listing = await list_states(*arguments, **options)
        stores = sorted(listing.authentic.items(), key=lambda one: one[1].newest.name.time, reverse=is_reversed)
        listing.authentic.clear()
        listing.authentic.update(stores)
        return listing

    ann.backup("--to", ann.usb)
    work = set_up_laptop(ann)
    with at_the_laptop(ann):
        ann.on(1, "backup", work)
    ann.make("late", 100)
    ann.on(2, "backup", ann.docs)
    ann.on(4, "rm", "-r", "docs", "--from-snapshots")
    ann("target", "sync")
    with at_the_laptop(ann):
        ann.on(5, "backup", work)
    list_states = recovery.list_states
    monkeypatch.setattr(recovery, "list_states", list_in_order)
    ann.recover(ann.usb, "--replaces", "Ann")
    ann("bin", "restore", "--at", day_number(3), code=Exit.FEWER_COPIES)
    assert ann.restored() == read(ann.docs)


def test_going_back_fails_if_a_catalog_has_expired_between_two_updates_of_the_laptop(ann, monkeypatch):
    (note := ann.folder / "note").write_text("Its data outlives its first path.")
    ann("put", note, "--as", "notes/old", "--copies", 0)
    ann.backup("--to", ann.usb)
    work = set_up_laptop(ann)
    with at_the_laptop(ann):
        ann("target", "sync")
    ann.on(2, "backup", work)
    ann.on(5, "rm", "-r", "work", "--from-snapshots")
    ann("mv", "notes/old", "notes/new")
    for day in (5, 6, 8, 40, 45, 50):
        ann.make(f"day {day}", 9)
        ann.on(day, "backup", ann.docs)
    with at_the_laptop(ann):
        ann("target", "sync")
        assert "Nothing was restored" in ann("bin", "restore", "--at", day_number(3), code=Exit.NOT_FOUND).stderr
        # A history that release 0.6.0 has imported has no record of the missed heads.
        monkeypatch.setattr("capsa.node.control.bin.find_missed", lambda *histories: [])
        assert "may have expired" in ann("bin", "restore", "--at", day_number(3), code=Exit.FAILED).stderr
        for folder in ([], ["work"]):  # now nothing is left to restore
            failed = ann("bin", "restore", *folder, "--at", day_number(3), code=Exit.NOT_FOUND)
            assert "may have expired" in f"{failed.stderr} {failed.documents}"
        refused = ann("bin", "restore", "notes", "--at", day_number(3), "--remove-added", "--yes", code=Exit.REFUSED)
        assert "No file was removed" in refused.stderr
        assert [file["key"] for file in ann("ls", "notes").documents] == ["notes/new", "notes/old"]
        ann("bin", "restore", "--at", day_number(0.03), code=Exit.NOT_FOUND)  # soon after the last known catalog
        ann("recover", "--replaces", "Ann")
        ann("put", note, "--as", "takes over the catalog", "--copies", 0)
        assert "may have expired" in ann("bin", "restore", "--at", day_number(3), code=Exit.NOT_FOUND).stderr


@pytest.mark.parametrize(("bin_days", "day"), [(30, 60), (365, 300)])
def test_going_back_on_a_disk_that_lay_in_a_drawer_raises_no_alarm(ann, bin_days, day):
    ann("target", "add", ann.usb, "--bin-days", bin_days)
    (note := ann.folder / "note").write_text("It is renamed later.")
    ann("put", note, "--as", "notes/old", "--copies", 0)
    ann.backup("--to", ann.usb)
    ann.on(3, "mv", "notes/old", "notes/new")
    ann("target", "sync")
    ann.day = day
    ann.recover(ann.usb, "--replaces", "Ann")
    ann("bin", "restore", "--at", day_number(2))
    assert [file["key"] for file in ann("ls", "notes").documents] == ["notes/new", "notes/old"]


def test_going_back_finds_a_catalog_that_came_and_went_between_two_updates_of_the_laptop(ann):
    ann.backup("--to", ann.usb)
    work = set_up_laptop(ann)
    ann.on(2, "backup", work)
    ann.on(5, "rm", "-r", "work", "--from-snapshots")
    ann("target", "sync")
    with at_the_laptop(ann):
        ann.on(10, "target", "sync")
        ann("bin", "restore", "--at", day_number(3), code=Exit.FEWER_COPIES)
        assert [file["key"] for file in ann("ls", "work").documents] == ["work/thesis"]


def test_going_back_fails_beyond_the_short_period_of_a_target(ann):
    ann("target", "add", ann.usb, "--bin-days", 7)
    ann.backup()
    work = set_up_laptop(ann)
    with at_the_laptop(ann):
        ann.on(1, "backup", work)
        ann.on(3, "rm", "-r", "work", "--from-snapshots")
        for day in (3, 4, 6, 14, 16, 22):
            ann.on(day, "target", "sync")
    ann.recover(ann.usb, "--replaces", "Laptop")
    ann("bin", "restore", "--at", day_number(2), code=Exit.NOT_FOUND)


def test_a_computer_that_had_stored_nothing_is_no_failure_within_the_long_period_of_a_target(ann):
    ann("target", "add", ann.usb, "--bin-days", 365)
    ann.backup()
    set_up_laptop(ann)
    ann.on(10, "rm", "-r", "docs", "--from-snapshots")
    ann("target", "sync")
    with at_the_laptop(ann):
        ann.on(45, "target", "sync")
        ann("bin", "restore", "--at", day_number(5), code=Exit.FEWER_COPIES)
        assert ann.restored() == read(ann.docs)


def test_an_older_disk_adds_its_past_to_that_of_an_emptied_one(ann):
    ann.make("large", 6 * MB)
    ann.backup("--to", ann.usb)
    ann("target", "add", older := ann.disk("older"))
    before, plug_in, ann.day = read(ann.docs), ann.unplug(older), 2
    delete_everything_on_the_first_computer(ann)
    plug_in()
    ann.recover(ann.usb, "--replaces", "Ann")
    ann("recover", "--from", older, "--phrase-file", ann.folder / "words")
    ann("bin", "restore", "--at", day_number(1), code=Exit.FEWER_COPIES)
    ann("get", "-r", "docs", "-o", ann.folder / "out")
    assert read(ann.folder / "out" / "docs") == before


def test_a_running_node_lists_the_first_computers_files_as_safe_on_the_disk(ann):
    async def look(client):
        await client.status()
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:
            listed.extend([one async for one in list_files(connection, ("",))])
        raise InterruptedError

    listed = []
    ann.make("large", MB)
    ann.backup("--to", ann.usb)
    set_up_laptop(ann)
    with at_the_laptop(ann), pytest.raises(InterruptedError):
        asyncio.run(capsa.run_node(ann.home, frontends=[look], listen=[], lan=False, map_port=False))
    assert {one.is_safe_on_targets for one in listed} == {True}


@pytest.mark.parametrize("copy", ["only computer"], indirect=True)
def test_a_copy_over_s3_fails_if_its_data_fits_nowhere(ann, copy, little_room):
    async def copy_object():
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:
            source = (await (await connection.contents()).look_up("docs/large")).current
            view = await Program(connection, DESTROYER).view()
            await view.copy(source, "b/mine", Labels(), retain_until=0, condition=None)

    with at_the_laptop(ann), full(ann):
        AccessKeys(ann.home).add(DESTROYER)
        with pytest.raises(CapsaError, match="b/mine was not stored"):
            asyncio.run(copy_object())
