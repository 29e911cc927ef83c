"""Imported snapshots beside compaction and reconciliation, and restores of backups that cannot be read in full."""

from __future__ import annotations

import pytest

from capsa.api.backup.command import backup
from capsa.api.copies.compaction import compact
from capsa.api.copies.reconciliation import repair_copies
from capsa.api.restore.run import restore_folder
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import find_snapshots
from capsa.client.listings.pages import ListingPages
from capsa.client.scan.walk import walk
from tests.scenarios.backups import among, read_tree

__all__ = ["among"]
pytestmark = pytest.mark.gate


async def import_as(net, time):
    done = await net.at("ann", backup, net.docs, "docs", {"time": time})
    net.shown[done.snapshot.id] = read_tree(net.docs)
    return done


@pytest.mark.parametrize("asleep", [False, True])
def test_imported_snapshots_outlive_compaction_and_reconciliation_and_free_their_space(among, asleep):
    @among()
    async def story(net):
        net.write(stays=30_000, **{f"old {number}": 50_000 for number in range(8)})
        if asleep:
            await net.switch_off("ben")
        first = await import_as(net, "2001-01-01")
        assert first.exit_code == 4 * asleep
        for path in net.docs.glob("old *"):
            path.unlink()
        await import_as(net, "2002-01-01")
        if asleep:
            await net.switch_on("ben")
        (net.docs / "stays").unlink()
        net.write(new=100)
        await net.back_up()
        before = await net.held_by_ben()
        await net.check_restores()
        await net.at("ann", forget_snapshots, SnapshotChoice([first.snapshot.id]))
        await net.at("ann", repair_copies, release_unneeded=True)
        await net.at("ann", compact)
        assert await net.held_by_ben() < before - 100_000
        await net.check_restores()
        assert (await net.health()).safety == "safe"


@pytest.mark.full
@pytest.mark.parametrize("lost", ["file", "leaf", "listing"])
def test_a_damaged_backup_gives_what_it_has_fails_and_names_the_newest_readable_one(among, lost):
    @among()
    async def story(net):
        net.write(first=100)
        readable = (await net.back_up()).snapshot
        net.write(second=30_000)
        between = (await net.back_up()).snapshot
        net.write(**{f"file {number}": 10 for number in range(150)})
        newest = (await net.back_up()).snapshot
        root = (await net.at("ann", find_snapshots))[-1].record.listing
        pages = await net.at("ann", lambda home: ListingPages.read(home.link, [root]))
        await net.rot(
            {"file": (await net.version("second")).root, "leaf": [*pages.users][-1].id, "listing": root.id}[lost]
        )
        done = await net.at("ann", restore_folder, "docs", net.folder / "back", {})
        back = read_tree(net.folder / "back" / "docs")
        assert not done.complete and back.items() < read_tree(net.docs).items()
        if lost == "listing":
            assert (done.snapshot, done.newer.id) == (between, newest.id)
        else:
            assert (done.snapshot, done.readable) == (newest, readable if lost == "file" else between)
            assert len(back) > 50


def test_folders_with_very_long_paths_are_not_counted_as_restored_files(among):
    @among()
    async def story(net):
        net.write(note=100)
        (deep := net.docs.joinpath(*["d" * 200] * 6)).mkdir(parents=True)
        (deep / "file").write_text("deep")
        await net.at("ann", backup, net.docs, "docs", {})
        for options, restored in (({"dry_run": True}, 0), ({}, 2), ({}, 0)):
            done = await net.at("ann", restore_folder, "docs", net.folder / "back", options)
            assert (done.files, done.restored) == (2, restored)


def test_a_put_stores_the_new_permissions_of_a_packed_folder(among):
    @among()
    async def story(net):
        net.write(**{f"note {number}": 30_000 for number in range(8)})

        async def put(home):
            assert not [one async for one in home.files().put(walk(str(net.docs), "docs")) if one.error]
            [folder] = (await (await home.contents()).look_up("docs")).metadata
            assert folder.packing
            return (await home.reader(listed=True).open(folder.cap)).mode

        for mode in (0o755, 0o700):
            net.docs.chmod(mode)
            (net.docs / f"more {mode}").write_bytes(net.world.rng.randbytes(60_000))
            assert await net.at("ann", put) == mode
