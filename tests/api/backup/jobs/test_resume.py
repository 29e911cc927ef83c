"""A computer with kept folders is lost, and another takes its place. Ben, who has the copies, runs in this process."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from unittest import mock

import pytest
from msgspec.structs import replace

import capsa
from capsa.api.backup.jobs.listing import store_settings
from capsa.api.backup.jobs.status import KeptRecords, known_backups, noted_settings, write_records
from capsa.api.health.warnings import check_warnings
from capsa.api.home.settings import read_settings
from capsa.api.runtime import SystemClock
from capsa.api.schedule import run, supervisor
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.file_warnings import note_file_warnings
from capsa.api.snapshots.listing import find_snapshots
from capsa.client.catalog.contents import CatalogView
from capsa.client.copies.verification import CopyVerifier
from capsa.client.link import ControlClient
from capsa.client.listings import snapshots as lookup
from capsa.client.snapshots.checkpoints import write_checkpoint
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.client.snapshots.series import newest_first
from capsa.core.backup.history import FolderHistory
from capsa.core.backup.settings import DAY
from capsa.core.catalog.scan import PathRange
from capsa.core.control.copies import Finding, Verified, Verify
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import format_id
from capsa.core.snapshots.runs import RunRecord
from capsa.errors import IncompleteError, NotFoundError, PartialResultError, RefusedError, UnreachableError, UsageError
from capsa.frontends.cli.demo import processes
from capsa.node.blocks.fetcher import Fetcher
from tests.api.backup.jobs.lost_computer import NIGHTLY, house, running, tree
from tests.frontends.cli.commands.backing import deny, on_opening
from tests.frontends.cli.commands.changing import keep_changing

__all__ = ["house"]
pytestmark = pytest.mark.full

OFTEN = "[[keep]]\nfolder = '~/Documents'\nkey = 'documents'\nevery = '1m'\nmirror = true\n"


async def until(holds):
    async with asyncio.timeout(60):
        while not await holds():  # noqa: ASYNC110 - another process makes it true
            await asyncio.sleep(0.05)


async def keys(client):
    return [file.key.removeprefix("documents/") async for file in client.ls()]


async def test_a_folder_comes_back_paused_then_whole_and_its_next_backup_follows_it(house):
    laptop = await house.first()
    laptop.write(letter=b"Dear Ben", film=os.urandom(1_200_000), draft=b"x", nothing=b"")
    (laptop.documents / "empty").mkdir(0o750)
    (laptop.documents / "closed").mkdir()
    (laptop.documents / "closed" / os.fsdecode(b"caf\xe9")).write_text("in a folder that cannot be written")
    (laptop.documents / "closed").chmod(0o555)
    (laptop.documents / "outside").symlink_to("/nowhere/at/all")
    (laptop.documents / "letter").chmod(0o600)
    laptop.documents.chmod(0o710)
    await laptop.night()

    new = await house.next("new", "laptop")
    [paused] = new.recovered.backups.folders
    assert (paused.state, paused.computer, paused.target, paused.files) == ("paused", "laptop", str(new.documents), 7)
    assert paused.sentence.startswith(
        "documents was backed up every night at 03:00 from ~/Documents on laptop; restore"
    )
    assert new.recovered.backups.on_problem == {"laptop": ("/bin/tell-me", "backup")}
    assert known_backups(new.root).folders == (paused,)
    new.set("# mine\nzone = 'attic'  # upstairs")
    new.documents.mkdir()  # as a new system has it
    async with new.client() as client:
        status = await client.status()
        assert status.backups == (paused,) and "The backup of documents from laptop is paused." in status.sentence
        with pytest.raises(RefusedError, match="is missing 7 files"):
            await client.resume_backup("documents")
        assert read_settings(new.root).keep is None
        steps = []
        done = await client.restore_backup("documents", progress=steps.append)
        assert tree(new.documents) == tree(laptop.documents)
        assert (steps[0].files, steps[0].files_total, steps[-1]) == (0, 7, done)
        assert (done.files, done.size, done.failed, done.notes) == (7, done.size_total, 0, ())
        (new.documents / "closed").chmod(0o700)
        next((new.documents / "closed").iterdir()).unlink()  # as if it had been out of reach
        (new.documents / "closed").chmod(0o500)
        assert await client.restore_backup("documents") == done
        assert tree(new.documents) == tree(laptop.documents)
        await client.resume_backup("documents")
        assert [one.state for one in (await client.backups()).folders] == ["here"]
    assert not known_backups(new.root).folders
    assert (new.root / "capsa.toml").read_text().startswith("# mine\nzone = 'attic'  # upstairs\n")
    now = read_settings(new.root)
    before = read_settings(laptop.root)  # in which ~ is the new home directory
    assert (now.keep, now.forget, now.on_problem) == (before.keep, before.forget, None)

    (new.documents / "draft").unlink()
    new.write(letter=b"Dear Cleo")
    assert not (await new.night()).kept_back
    async with new.client() as client:
        assert "draft" not in await keys(client)
        assert [len(await client.history(f"documents/{name}")) for name in ("film", "letter")] == [1, 2]


@pytest.mark.parametrize("is_acknowledged", [False, True])
async def test_a_backup_after_a_mass_change_is_offered_with_the_commands_for_the_pinned_snapshot(
    house, is_acknowledged
):
    laptop = await house.first()
    laptop.write(**{f"letter{number}": b"Dear Ben" for number in range(25)})
    await laptop.night()
    intact = tree(laptop.documents)
    laptop.write(**{f"letter{number}": b"encrypted" for number in range(25)}, ransom=b"Pay")
    await laptop.night()
    if is_acknowledged:
        async with laptop.client() as client:
            await client.acknowledge("documents")

    new = await house.next("new", "laptop")
    [paused] = new.recovered.backups.folders
    assert paused.sentence.endswith("capsa resume documents --restore")
    assert ("pinned" in paused.sentence) is not is_acknowledged
    if is_acknowledged:
        return
    async with new.client() as client:
        with pytest.raises(RefusedError, match="is missing") as refused:
            await client.resume_backup("documents")
        assert paused.warning in refused.value.hint
        note = (await client.restore_backup("documents", new.user / "newest")).advice[0]
        assert "ransomware" in note.web and [one.words[-2:] for one in note.remedies] == [("-o", "DIR")]
    for remedy in refused.value.advice.remedies[:2]:
        assert remedy.command in paused.sentence
        words = [sys.executable, "-m", "capsa", "--home", str(new.root), *remedy.words]
        await asyncio.to_thread(subprocess.run, words, check=True, stdin=subprocess.DEVNULL)
    assert tree(new.documents) == intact
    assert [rule.key for rule in read_settings(new.root).keep] == ["documents"]


@pytest.mark.safety
@pytest.mark.parametrize("watch", ["", "watch = true"])
async def test_resume_restores_the_last_complete_backup_and_keeps_the_files_of_an_interrupted_one(house, watch):
    laptop = await house.first(NIGHTLY + watch)
    laptop.write(letter=b"Monday", plan=b"Monday", note=b"Monday")
    await laptop.night()
    monday = tree(laptop.documents)
    async with laptop.client() as client:
        await client.write("documents/letter", b"Tuesday", new_version=True)
        await client.write("documents/new", b"Tuesday")
        await client.write("documents/plan", b"never copied", new_version=True, copies=0)
        await client.write("documents/sub/only here", os.urandom(200_000), copies=0)

    new = await house.next("new", "laptop")
    async with new.client() as client:
        [newer] = (await client.restore_backup("documents")).notes
        assert "Not restored: 2 files" in newer and "documents/letter, documents/new" in newer
        assert tree(new.documents) == monday
        lost, kept, _ = (await client.resume_backup("documents")).notes
        assert lost.startswith("Lost") and "documents/plan, documents/sub/only here" in lost
        assert "keeps 2 files" in kept
    (new.documents / "note").unlink()
    assert not (await new.night()).kept_back
    async with new.client() as client:
        assert await keys(client) == ["letter", "new", "plan"]
        assert await client.read("documents/letter") == b"Monday"
        assert [await client.read(f"documents/{name}", at="outside-backup") for name in ("letter", "new")] == [
            b"Tuesday"
        ] * 2


@pytest.mark.parametrize("by_hand", [False, True])
async def test_the_last_run_is_restored_however_soon_it_came_and_whoever_stored_its_changes(house, by_hand):
    laptop = await house.first(OFTEN)
    laptop.write(letter=b"Monday", draft=b"Monday")
    await laptop.next_run()
    laptop.write(letter=b"a minute later", plan=b"new")
    (laptop.documents / "draft").unlink()
    if by_hand:
        async with laptop.client() as client:
            assert [one async for one in client.put_folder(laptop.documents, "documents", mirror=True)]
    assert (await laptop.next_run()).snapshot
    assert not (await laptop.next_run()).snapshot
    new = await house.next("new", "laptop")
    async with new.client() as client:
        assert not (await client.restore_backup("documents")).notes
    assert tree(new.documents) == tree(laptop.documents)


async def test_a_run_is_restored_though_copies_were_missing_and_waiting_for_them_piles_up_no_snapshots(
    house, monkeypatch
):
    monkeypatch.setattr("capsa.api.backup.pipeline._COPIES_S", 0.0)
    laptop = await house.first(OFTEN + "copies = 2")  # there is only one other computer
    laptop.write(letter=b"Monday", draft=b"Monday")
    await laptop.next_run()
    laptop.write(plan=b"new")
    (laptop.documents / "draft").unlink()
    first = await laptop.next_run()
    second = await laptop.next_run()
    assert (first.snapshot, second.snapshot, second.kept_back) == (True, False, "")
    new = await house.next("new", "laptop")
    async with new.client() as client:
        await client.restore_backup("documents")
    assert (new.documents / "plan").read_bytes() == b"new"


@pytest.mark.parametrize("how", ["watched", "no record"])
async def test_where_runs_end_without_a_snapshot_the_folder_is_restored_as_it_was_last_stored(house, monkeypatch, how):
    laptop = await house.first(OFTEN + "watch = true")
    if how == "no record":  # as capsa 0.2.0
        monkeypatch.setattr(run, "store_settings", lambda connection: asyncio.sleep(0))
    laptop.write(letter=b"Monday")
    await laptop.next_run()
    laptop.write(letter=b"a minute later", plan=b"new")
    assert not (await laptop.next_run()).snapshot
    async with laptop.client() as client:
        await client.wait()
    new = await house.next("new", "laptop")
    async with new.client() as client:
        done = await client.restore_backup("documents", new.documents)
        assert tree(new.documents) == tree(laptop.documents)
        assert done.made is None and "as it was last stored" in done.notes[0]
        assert not (await client.resume_backup("documents", new.documents)).notes


@pytest.mark.parametrize("is_regular", [False, True])
async def test_nothing_of_an_interrupted_run_over_a_watched_folder_is_restored(house, monkeypatch, is_regular):
    laptop = await house.first(OFTEN + "watch = true")
    laptop.write(database=b"Monday")
    await laptop.next_run()
    laptop.write(database=b"finished", journal=b"finished")
    await laptop.next_run()
    finished = tree(laptop.documents)
    laptop.write(database=b"interrupted")
    (laptop.documents / "journal").unlink()
    with monkeypatch.context() as patch, pytest.raises(InterruptedError):
        patch.setattr("capsa.api.files.run_snapshot.RunSnapshot.make", mock.Mock(side_effect=InterruptedError))
        await (laptop.night() if is_regular else laptop.next_run())
    async with laptop.client() as client:
        await client.wait()
        await client.restore_folder("documents", laptop.user / "out")
    new = await house.next("new", "laptop")
    async with new.client() as client:
        assert "documents/database" in (await client.restore_backup("documents")).notes[-1]
        await client.resume_backup("documents")
        assert await client.read("documents/database", at="outside-backup") == b"interrupted"
    assert tree(new.documents) == tree(laptop.user / "out/documents") == finished


async def test_a_restore_that_passes_over_a_finished_run_of_a_watched_folder_is_no_success(house):
    laptop = await house.first(OFTEN + "watch = true")
    laptop.write(letter=b"Monday")
    await laptop.next_run()
    monday = tree(laptop.documents)
    async with laptop.client() as client:
        await client.write("documents/letter", b"Tuesday", new_version=True)
        await client.write("documents/film", os.urandom(200_000), copies=0)
    async with laptop.connected() as connection:
        await write_checkpoint(connection.files().recorder, "documents")
    new = await house.next("new", "laptop")
    words = ("resume", "documents", "--restore")
    outcome = await asyncio.to_thread(processes.run, new.root, *words, environment={"HOME": str(new.user)})
    assert (outcome.code, outcome.documents[0]["outdated"], tree(new.documents)) == (1, True, monday)
    assert "cannot all be read" in outcome.stderr and read_settings(new.root).keep


async def test_a_schedule_that_would_find_the_keys_locked_is_taken_over_but_is_no_success(house):
    laptop = await house.first()
    laptop.write(letter=b"Monday")
    await laptop.night()
    new = await house.next("new", "laptop", passphrase="correct horse battery")
    environment = {"HOME": str(new.user), "CAPSA_PASSPHRASE": "correct horse battery"}
    words = ("resume", "documents", "--restore")
    outcome = await asyncio.to_thread(processes.run, new.root, *words, environment=environment)
    assert (outcome.code, outcome.documents[1]["locked"], tree(new.documents)) == (9, True, tree(laptop.documents))
    assert "capsa unlock --unattended" in outcome.stderr and read_settings(new.root).keep
    listed = await asyncio.to_thread(processes.run, new.root, "resume", environment=environment)
    assert (listed.code, "will not run" in listed.stderr) == (0, True)


async def test_a_restore_that_passes_over_a_snapshot_without_a_record_is_no_success(house, monkeypatch):
    laptop = await house.first(OFTEN)
    for day in (b"Monday", b"Tuesday"):
        laptop.write(letter=day)
        await laptop.night()
    async with laptop.connected() as connection:
        lost = newest_first(await find_snapshots(connection))[0]
    real = lookup.fetch_small

    async def fetch_small(*arguments):
        return {block: data for block, data in (await real(*arguments)).items() if block != lost.entry.root}

    monkeypatch.setattr(lookup, "fetch_small", fetch_small)
    new = await house.next("new", "laptop")
    async with new.client(on_incomplete=lambda error: None) as client:
        done = await client.restore_backup("documents")
    assert (done.outdated, (new.documents / "letter").read_bytes()) == (True, b"Monday")
    assert f"{lost.id[:8]} cannot be read" in done.notes[-1]
    async with new.client() as client:
        with pytest.raises(capsa.errors.IncompleteError, match="restore of documents is incomplete"):
            await client.restore_backup("documents")


async def test_a_watched_folder_whose_newest_listing_is_lost_comes_back_from_the_snapshot_before(house, monkeypatch):
    laptop = await house.first(OFTEN + "watch = true")
    laptop.write(letter=b"Monday")
    await laptop.next_run()
    async with laptop.client() as client:
        await client.write("documents/note", b"Tuesday", copies=2)  # there is only one other computer
    async with laptop.connected() as connection, snapshot_service(connection) as service:
        run = RunRecord(b"~/Documents", (await connection.contents()).lamport, owns=True)
        lost = (await service.make("documents", run=run)).record.listing
    laptop.write(letter=b"Wednesday", note=b"Tuesday")
    assert not (await laptop.next_run()).snapshot
    new, real = await house.next("new", "laptop"), CatalogView.drive

    async def drive(contents, steps):
        if lost in contents.roots.values():
            raise NotFoundError("The page is lost.")
        return await real(contents, steps)

    monkeypatch.setattr(CatalogView, "drive", drive)
    async with new.client(on_incomplete=lambda error: None) as client:
        assert (await client.restore_backup("documents")).outdated
        await client.resume_backup("documents")
    assert (new.documents / "letter").read_bytes() == b"Monday"


@pytest.mark.parametrize("twin", ["is forgotten", "stays"])
async def test_resume_restores_the_snapshot_that_came_back_after_a_theft(house, twin):
    laptop = await house.first(OFTEN)
    laptop.write(letter=b"Monday", plan=b"Monday")
    await laptop.night()
    async with laptop.connected() as connection:
        [whole] = await find_snapshots(connection)
        for _ in range(2):  # so that what is left has a higher number than what comes back
            async with snapshot_service(connection) as service:
                await service.remove_paths([PathRange.only("documents/plan")], await find_snapshots(connection))
    new = await house.next("new", "laptop")
    async with new.connected() as connection, snapshot_service(connection) as service:
        cut = await find_snapshots(connection)
        await service.revive(whole, None)
        await service.forget(cut if twin == "is forgotten" else [])
    async with new.client() as client:
        assert (await client.restore_backup("documents")).complete
        await client.restore_folder("documents", new.user / "out")
    assert tree(new.documents) == tree(new.user / "out/documents") == tree(laptop.documents)


async def test_a_version_that_can_be_fetched_is_not_removed_although_no_holder_has_its_claim(house, monkeypatch):
    laptop = await house.first(OFTEN)
    laptop.write(letter=b"Monday")
    await laptop.night()
    async with laptop.client() as client:
        await client.write("documents/letter", b"Tuesday", new_version=True)
    new, real = await house.next("new", "laptop"), CopyVerifier.verify_versions

    async def without_copies(verifier, batch):
        return [replace(one, copies=CopyStatus(0, 2)) for one in await real(verifier, batch)]

    monkeypatch.setattr(CopyVerifier, "verify_versions", without_copies)
    async with new.client() as client:
        await client.restore_backup("documents")
        await client.resume_backup("documents")
        assert await client.read("documents/letter", at="outside-backup") == b"Tuesday"


async def test_files_that_failed_on_another_computer_are_named_beside_this_computers_own(house, monkeypatch):
    laptop = await house.first("")
    laptop.write(letter=b"Monday", diary=b"Monday")
    with monkeypatch.context() as patch:
        on_opening(patch, "diary", deny)
        async with laptop.client() as client:
            with pytest.raises(IncompleteError):
                await client.backup(laptop.documents, "documents")
    desktop = await house.next("desktop")
    note_file_warnings(desktop.root, "documents", (), ["documents/own"])

    async def named():
        async with desktop.client() as client:
            await client.backups()
        return sorted(one.message.split()[0] for one in check_warnings(desktop.root))

    assert await named() == ["documents/diary", "documents/own"]
    async with desktop.client() as client:
        await client.acknowledge("documents")
    assert await named() == []


async def test_a_replacement_knows_the_marked_files_and_its_restore_is_no_success(house, monkeypatch):
    laptop = await house.first(OFTEN)
    laptop.write(database=b"Monday")
    with monkeypatch.context() as patch:
        keep_changing(patch, laptop.documents / "database")
        await laptop.night()
    new = await house.next("new", "laptop")
    assert "documents/database changed" in check_warnings(new.root)[0].message
    words = ("resume", "documents", "--restore")
    outcome = await asyncio.to_thread(processes.run, new.root, *words, environment={"HOME": str(new.user)})
    assert (outcome.code, outcome.documents[0]["changing"]) == (1, ["documents/database"])
    await new.night()
    assert not check_warnings(new.root)


async def test_files_are_not_given_up_while_a_member_may_have_them(house):
    laptop = await house.first()
    laptop.write(letter=b"Monday")
    await laptop.night()
    await asyncio.to_thread(capsa.join, await house.invite(), house.folder / "cleo", name="Cleo")  # and is off since
    async with laptop.client() as client:
        await client.write("documents/new", b"Tuesday", copies=0)
    new = await house.next("new", "laptop")
    async with new.client() as client:
        await client.restore_backup("documents")
        assert "No computer that answers has" in (await client.resume_backup("documents")).notes[0]
        assert await keys(client) == ["letter", "new"]


async def test_no_schedule_is_guessed_while_its_record_is_on_a_computer_that_is_off(house, monkeypatch):
    laptop = await house.first()
    laptop.write(letter=b"Monday")
    await laptop.night()
    async with laptop.connected() as connection:
        view = await (await connection.contents()).look_up(f".capsa-settings/{format_id(connection.home.node)}")
    new, away = await house.next("new", "laptop"), view.snapshots[0].root
    fetch, fetch_several = ControlClient.fetch, ControlClient.fetch_several

    async def fetch_unless_away(link, block, **options):
        if block == away:
            raise UnreachableError("Its holder is off.")
        return await fetch(link, block, **options)

    async with new.client() as client:
        with monkeypatch.context() as patch:
            patch.setattr(ControlClient, "fetch", fetch_unless_away)
            patch.setattr(ControlClient, "fetch_several", lambda link, ids: fetch_several(link, [*{*ids} - {away}]))
            with pytest.raises(IncompleteError):
                await client.restore_backup("documents", new.documents)
            with pytest.raises(IncompleteError, match="not resumed"):
                await client.resume_backup("documents", new.documents)
            assert known_backups(new.root).folders == new.recovered.backups.folders
        await client.resume_backup("documents")
    assert read_settings(new.root).keep[0].exclude


async def test_no_older_day_is_resumed_while_a_member_that_is_off_may_have_the_last(house, monkeypatch):
    laptop = await house.first()
    for day in (b"Monday", b"Tuesday"):
        laptop.write(letter=day)
        await laptop.night()
    async with laptop.connected() as connection:
        away = (await connection.contents()).roots[connection.home.node].id
    gather = Fetcher.gather

    async def gather_unless_away(fetcher, blocks, *claims):
        missing, lost = await gather(fetcher, blocks, *claims)
        return ([*missing, away], False) if away in blocks else (missing, lost)

    with monkeypatch.context() as patch:
        patch.setattr(Fetcher, "gather", gather_unless_away)
        new = await house.next("new", "laptop", on_incomplete=lambda error: None)
        async with new.client(on_incomplete=lambda error: None) as client:
            await client.restore_backup("documents", new.documents)
            with pytest.raises(IncompleteError, match=r"not resumed.*laptop"):
                await client.resume_backup("documents", new.documents)


async def test_a_restored_file_that_is_deleted_before_the_first_backup_goes_with_its_interrupted_version(house):
    laptop = await house.first()
    laptop.write(letter=b"Monday", draft=b"Monday")
    await laptop.night()
    async with laptop.client() as client:
        await client.write("documents/draft", b"Tuesday", new_version=True)
    new = await house.next("new", "laptop")
    async with new.client() as client:
        await client.restore_backup("documents")
        await client.resume_backup("documents")
    (new.documents / "draft").unlink()
    assert not (await new.night()).kept_back
    async with new.client() as client:
        assert await keys(client) == ["letter"]
        assert await client.read("documents/draft", at="outside-backup") == b"Tuesday"


async def test_a_snapshot_whose_files_were_still_being_copied_is_not_the_last_whole_one(house):
    laptop = await house.first()
    laptop.write(letter=b"Monday")
    await laptop.night()
    monday = tree(laptop.documents)
    async with laptop.client() as client:
        await client.write("documents/film", os.urandom(200_000), copies=0)
        await client.write("documents/note", b"Tuesday", copies=2)  # there is only one other computer
    async with laptop.connected() as connection, snapshot_service(connection) as service:
        run = RunRecord(b"~/Documents", (await connection.contents()).lamport, owns=True)
        assert (await service.make("documents", run=run)).record.lacking
    new = await house.next("new", "laptop")
    async with new.client(on_incomplete=lambda error: None) as client:
        newest = await client.restore_folder("documents", new.user / "newest")
        assert (newest.restored, newest.failed, newest.readable) == (2, 1, (await client.snapshots())[0])
        done = await client.restore_backup("documents")
    assert tree(new.documents) == monday
    assert not done.failed and not done.complete and "is used" in done.notes[0]


async def test_a_computer_that_is_lost_in_its_first_night_is_covered(house, monkeypatch):
    laptop = await house.first()
    laptop.write(letter=b"Monday")

    async def lost(connection, *_):
        raise OSError("lost")

    with monkeypatch.context() as patch, pytest.raises(OSError, match="lost"):
        patch.setattr("capsa.api.backup.pipeline._FinalSteps.compare", lost)
        await laptop.night()
    async with laptop.client() as client:
        await client.wait()
    new = await house.next("new", "laptop")
    async with new.client(on_incomplete=lambda error: None) as client:
        done = await client.restore_backup("documents")
        assert (done.files, done.made, done.complete) == (1, None, False) and "never finished" in done.notes[0]
        await client.resume_backup("documents")


@pytest.mark.safety
async def test_resume_does_not_overwrite_local_files_that_differ_from_the_backup(house):
    laptop = await house.first()
    laptop.write(edited=b"stored", older=b"stored", emptied=b"stored")
    await laptop.night()
    new = await house.next("new", "laptop")
    new.write(edited=b"written here since", older=b"from an old disk", emptied=b"")
    os.utime(new.documents / "older", (1e9, 1e9))
    async with new.client(on_incomplete=lambda error: None) as client:
        assert (await client.restore_backup("documents")).failed == 3
        assert (new.documents / "older").read_bytes() == b"from an old disk"
        with pytest.raises(RefusedError, match="is missing 2 files"):
            await client.resume_backup("documents")
        await client.resume_backup("documents", anyway=True)
        with pytest.raises(RefusedError, match="already"):
            await client.restore_backup("documents")


async def test_a_table_that_is_written_by_hand_waits_for_the_restore(house):
    laptop = await house.first()
    laptop.write(letter=b"Monday", plan=b"Monday")
    await laptop.night()
    new = await house.next("new", "laptop")
    new.set("[[keep]]\nfolder = '~/documents'\nmirror = true\n")
    (new.user / "documents").mkdir()
    with pytest.raises(RefusedError, match="is paused"):
        await new.night()
    async with new.client() as client:
        assert (await client.restore_backup("documents")).folder == str(new.user / "documents")
        await client.resume_backup("documents")
    assert (await new.night()).files == 2
    assert not known_backups(new.root).folders and read_settings(new.root).forget is None


async def test_a_table_that_ran_before_the_replacement_does_not_hide_the_paused_backup(house):
    laptop = await house.first()
    laptop.write(letter=b"Monday")
    await laptop.night()
    new = await house.next("new")
    new.set(OFTEN)
    new.write(plan=b"written here")
    await new.next_run()
    write_records(new.root, KeptRecords({"documents": replace(new.history, folder=str(new.documents))}))
    async with new.client() as client:
        await client.replace("laptop")
        assert sorted(one.state for one in (await client.backups()).folders) == ["here", "paused"]
        assert not (await client.restore_backup("documents")).notes
        await client.resume_backup("documents")
        assert [one.state for one in (await client.backups()).folders] == ["here"]
    assert sorted(path.name for path in new.documents.iterdir()) == ["letter", "plan"]


async def test_the_third_computer_is_offered_what_the_second_left_paused(house):
    names = ("dismissed", "left", "resumed", "stopped")
    laptop = await house.first("".join(f"[[keep]]\nfolder = '~/{name}'\n" for name in names))
    async with laptop.connected() as connection:
        await store_settings(connection)
    second = await house.next("second", "laptop")
    async with second.client() as client:
        await client.dismiss_backup("dismissed")
        await client.resume_backup("stopped")
        second.set("")
        await client.resume_backup("resumed", second.user / "moved")
    third = await house.next("third", "second")
    offered = [(one.key, one.computer, one.folder, one.state) for one in third.recovered.backups.folders]
    assert offered == [("left", "laptop", "~/left", "paused"), ("resumed", "second", "~/moved", "paused")]


async def test_another_computer_sees_the_folders_and_takes_none(house):
    laptop = await house.first()
    async with laptop.connected() as connection:
        await store_settings(connection)
    desktop = await house.next("desktop")
    assert [one.state for one in desktop.recovered.backups.folders] == ["elsewhere"]
    async with desktop.client() as client:
        assert not await keys(client) and not (await client.usage()).total.files and not await client.snapshots()
        record = f".capsa-settings/{desktop.recovered.backups.folders[0].device}"
        for touch in (client.remove(record), client.move(record, "mine"), client.copy(record, "mine")):
            with pytest.raises(NotFoundError):
                await touch
        await client.write(record, b"a file of the same name")
        await client.remove(".", recursive=True)
        for take in (client.restore_backup, client.resume_backup, client.dismiss_backup):
            with pytest.raises(RefusedError, match="has not replaced"):
                await take("documents")
        await client.revoke("laptop")
        assert [one.state for one in (await client.status()).backups] == ["stopped"]
        await client.dismiss_backup("documents")
        assert not (await client.backups()).folders


async def test_status_tells_of_a_failure_elsewhere_also_once_the_keys_are_locked(house):
    laptop = await house.first()
    failed = FolderHistory(folder=str(laptop.documents), problem="its disk is gone")
    write_records(laptop.root, KeptRecords({"documents": failed}))
    async with laptop.connected() as connection:
        await store_settings(connection)
    desktop = await house.next("desktop", passphrase="correct horse battery")
    async with desktop.client() as client:
        assert (await client.keys()).passphrase
        assert "The backup of documents failed on laptop." in (await client.status()).sentence


async def test_a_schedule_whose_claim_was_released_is_stored_again_at_once(house):
    laptop = await house.first()
    async with laptop.connected() as connection:

        async def stored_claim():
            await store_settings(connection)
            view = await (await connection.contents()).look_up(f".capsa-settings/{format_id(connection.home.node)}")
            return view.snapshots[0].claim

        first = await stored_claim()
        assert await stored_claim() == first
        await connection.files().recorder.release([first])
        assert await stored_claim() != first


async def test_a_replacement_names_what_it_cannot_restore_or_take_over(house):
    laptop = await house.first(OFTEN + "exclude_file = ['~/list', '~/.secret']\nexclude_larger_than = '1kB'\n")
    laptop.write(program=b"", large=bytes(1001))
    (laptop.documents / "Mu\u0308ller").touch()
    (laptop.documents / "program").chmod(0o4755)
    for name in ("list", ".secret"):
        (laptop.user / name).touch()
    await laptop.night()
    async with laptop.client() as client:
        await client.backup(laptop.user / "dump", stdin_from="echo dump", daily="03:00")
    new = await house.next("new", "laptop")
    async with new.client() as client:
        assert (await client.restore_backup("documents")).notes == (
            "The content of documents/program is restored, but not this attribute: "
            "setuid or setgid (needs --privileged).",
        )
        hidden, missing = (await client.resume_backup("documents")).notes
        with pytest.raises(RefusedError, match="--stdin-from"):
            await client.resume_backup("dump", anyway=True)
    assert "~/.secret is not used" in hidden and "list is missing" in missing
    assert {path.name for path in new.documents.iterdir()} == {"Mu\u0308ller", "program"}
    [rule] = read_settings(new.root).keep
    assert (rule.exclude_file, rule.exclude_larger_than) == (("~/list",), 1000)


async def test_locked_keys_notice_that_the_backups_elsewhere_have_ceased(house, monkeypatch):
    laptop = await house.first()
    laptop.write(letter=b"Monday")
    await laptop.night()
    desktop = await house.next("desktop", passphrase="correct horse battery")
    async with desktop.client() as client:
        assert (await client.status()).safety == "safe"
        monkeypatch.setattr(SystemClock, "now", lambda clock: time.time() + 3.5 * DAY)
        status = await client.status()
    assert (status.safety, "capsa unlock" in status.advice) == ("working", True)
    assert status.sentence.startswith("laptop has not backed up documents for 3 days.")


@pytest.mark.parametrize("path", ["~/.ssh", "~/link", "~/no/../.capsa/keys", "/no such disk/photos"])
async def test_a_record_alone_does_not_choose_a_delicate_place(house, path):
    laptop = await house.first(f"[[keep]]\nfolder = '{path}'\nkey = 'documents'\n")
    async with laptop.connected() as connection:
        await store_settings(connection)
    async with laptop.client() as client:
        await client.write("documents/planted", b"x")
    new = await house.next("new", "laptop")
    (new.user / "link").symlink_to(new.user / ".config")
    async with new.client() as client:
        for take in (client.restore_backup, client.resume_backup):
            with pytest.raises(RefusedError, match=r"automatically|not be mounted") as refused:
                await take("documents")
            assert refused.value.hint.endswith("--folder PATH")
        with pytest.raises(UsageError):
            await client.restore_backup("documents", "")
        with pytest.raises(PartialResultError, match="not finished"):  # the folder has no snapshot
            await client.restore_backup("documents", new.user / ".chosen")
    assert (new.user / ".chosen" / "planted").exists()


async def test_without_a_readable_record_the_snapshots_name_the_folders(house):
    laptop = await house.first("")
    laptop.write(letter=b"Monday")
    async with laptop.client() as client:
        assert [one async for one in client.put_folder(laptop.documents, "work/documents", snapshot=True)]
    async with laptop.connected() as connection:
        files, path = connection.files(), f".capsa-settings/{format_id(connection.home.node)}"
        await SnapshotFiles(files.recorder, files.journal).write_files({path: (1, b"\x92\x02no record")}, {})
    new = await house.next("new", "laptop")
    [paused] = new.recovered.backups.folders
    assert (paused.key, paused.schedule, paused.target) == ("work/documents", "unknown", str(new.user / "documents"))
    async with new.client() as client:
        await client.restore_backup("work/documents", new.documents)
        await client.resume_backup("work/documents", new.documents)
    assert tree(new.documents) == tree(laptop.documents)
    assert read_settings(new.root).keep[0].mirror is None


async def test_a_folder_whose_name_is_not_utf_8_is_offered(house):
    laptop = await house.first("")
    laptop.write(letter=b"Monday")
    folder = laptop.documents.rename(laptop.user / os.fsdecode(b"caf\xe9"))
    async with laptop.client() as client:
        assert [one async for one in client.put_folder(folder, snapshot=True)]
    new = await house.next("new", "laptop")
    async with new.client() as client:
        [paused] = (await client.status()).backups
        await client.restore_backup(paused.key)
        assert await client.resume_backup(paused.key)
    assert tree(Path(paused.target)) == tree(folder)


async def test_a_running_node_follows_its_settings_and_stores_them(house, monkeypatch):
    monkeypatch.setattr(supervisor, "LOOK_S", 0.05)
    laptop = await house.first("")
    laptop.write(letter=b"Monday")
    async with laptop.client() as client:
        node = (await client.status()).node
    laptop.sit_down()
    async with running(laptop.root, listen=[], capacity=0), laptop.client() as client:

        async def is_stored():
            return (await client.status()).kept[0].last

        async def is_taken_out():
            return not noted_settings(laptop.root, b"").folders

        laptop.set("[[keep]]\nfolder = '~/Documents'\n")
        await until(is_stored)
        assert format_id(noted_settings(laptop.root, b"").device) == node
        laptop.set("")
        await until(is_taken_out)
    shutil.rmtree(laptop.root)
    [offered] = (await house.next("new", "laptop")).recovered.backups.folders
    assert (offered.key, offered.schedule) == ("Documents", "")


async def test_a_file_that_the_last_backup_left_out_is_not_said_to_be_newer(house):
    laptop = await house.first(NIGHTLY)
    laptop.write(letter=b"Monday", scrap=b"Monday")
    await laptop.night()
    (laptop.documents / ".capsaignore").write_text("scrap")
    await laptop.night()

    new = await house.next("new", "laptop")
    async with new.client() as client:
        [note] = (await client.restore_backup("documents")).notes
        assert "(documents/scrap)" in note and "or left out of it, for example by a new exclude pattern" in note


async def test_a_file_whose_holders_the_new_computer_does_not_know_yet_is_not_removed_as_lost(house, monkeypatch):
    laptop = await house.first(NIGHTLY)
    laptop.write(letter=b"Monday")
    await laptop.night()
    async with laptop.client() as client:
        await client.write("documents/letter", b"Tuesday", new_version=True)
    new, ask = await house.next("new", "laptop"), ControlClient.ask

    async def just_inherited(link, message, *more, **named):
        if isinstance(message, Verify):  # the node has the claims, and no receipts yet
            return Verified(tuple(Finding(place, 9, missing=9, wanted=2) for place in range(len(message.claims))))
        return await ask(link, message, *more, **named)

    monkeypatch.setattr(ControlClient, "ask", just_inherited)
    async with new.client() as client:
        await client.restore_backup("documents")
        assert "keeps 1 file" in (await client.resume_backup("documents")).notes[0]
        assert await client.read("documents/letter") == b"Tuesday"


@pytest.mark.parametrize("scheme", ["https", "http"])
async def test_a_replacement_takes_over_the_https_alert_urls_and_says_so(house, scheme):
    topic, check = "https://ntfy.invalid/secret", f"{scheme}://checks.invalid/secret"
    laptop = await house.first(f'ntfy_url = "{topic}"\nhealthcheck_url = "{check}"\n')
    async with laptop.connected() as connection:
        await store_settings(connection)
    new = await house.next("new", "laptop")
    settings, (of_topic, of_check) = read_settings(new.root), new.recovered.notes
    assert (settings.ntfy_url, settings.healthcheck_url) == (topic, check if scheme == "https" else None)
    assert "is restored, with a URL at ntfy.invalid" in of_topic and ("Set it again" in of_check) == (scheme == "http")
    assert "secret" not in repr(new.recovered)
    new.set('ntfy_url = "https://own.invalid/topic"')
    async with new.client() as client:
        await client.replace("laptop")
    assert read_settings(new.root).ntfy_url == "https://own.invalid/topic"


async def test_a_replacement_that_finds_no_settings_reminds_of_the_alert_urls(house):
    laptop = await house.first("")
    laptop.write(letter=b"Dear Ben")
    async with laptop.client() as client:
        await client.put(laptop.documents / "letter")
    [note] = (await house.next("new", "laptop")).recovered.notes
    assert "set them again" in note
