"""Nothing that is needed is released, known damage is reported and repaired, and unneeded data goes."""

from __future__ import annotations

import asyncio
import io
import os
from contextlib import suppress
from functools import partial
from unittest import mock

import pytest

from capsa.api.backup.command import backup
from capsa.api.backup.request import BackupRequest
from capsa.api.backup.run import run_with_hooks
from capsa.api.copies.compaction import compact
from capsa.api.copies.reconciliation import reconcile_if_due, repair_copies, verify_and_count
from capsa.api.copies.verification import verify_copies
from capsa.api.copies.wait import wait_for_copies
from capsa.api.copies.what_if import predict
from capsa.api.files.put import NewFile, put_folder, write_several
from capsa.api.files.remove import Removal
from capsa.api.files.run_snapshot import RunSnapshot
from capsa.api.files.shares import share, view_shared
from capsa.api.health import assessment
from capsa.api.home.node_status import ask_status
from capsa.api.members.choices import set_copies
from capsa.api.members.revoke import revoke
from capsa.api.restore.run import restore_folder
from capsa.api.search.usage import measure
from capsa.api.snapshots.create import make_snapshot, snapshot_service
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots, remove_from_snapshots
from capsa.api.snapshots.listing import find_snapshots
from capsa.api.snapshots.notes import StateFiles
from capsa.client.changes.detector import ChangeDetector
from capsa.client.claim.signer import Block, store_small_blocks
from capsa.client.copies.replication import ask_replication, ask_summary
from capsa.client.listings.patch import THUMBNAILS, claim_prefix_for, new_claim_in
from capsa.client.listings.snapshots import open_snapshot
from capsa.client.needs.count import grade_snapshots
from capsa.client.needs.walk import NeededData
from capsa.client.publications.publisher import Publisher
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.client.scan.walk import walk
from capsa.client.snapshots.maker import SnapshotService
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.client.snapshots.settings import read_settings_records, write_settings_record
from capsa.core.backup.records import VERSION, SettingsRecord
from capsa.core.backup.settings import BackupSettings
from capsa.core.catalog.chains import TellChain
from capsa.core.catalog.pages import NewPage
from capsa.core.catalog.scan import PathRange
from capsa.core.control.catalog import DescribeDevice
from capsa.core.control.commands import EmptyBin
from capsa.core.files.caps import parse_cap
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import block_id, format_id
from capsa.core.snapshots.listing import pages_of
from capsa.core.snapshots.record import SnapshotState
from capsa.core.snapshots.rules import COMPLETE, KeepRules
from capsa.core.snapshots.runs import PINNED
from capsa.errors import IntegrityError, NotFoundError, RefusedError, UnreachableError
from capsa.node.blocks.pause import Pause
from capsa.node.copies.inventories import fetch_parts
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.copies.releases import PendingReleases
from capsa.node.store.refill import Refiller
from capsa.runtime import loop_time
from capsa.testing.world.inspection import copy_disk, lose_store
from tests.scenarios.backups import DAY, INTERIM, LAST, among, read_tree

__all__ = ["among"]
pytestmark = pytest.mark.gate
full = partial(pytest.param, marks=pytest.mark.full)


# --- one definition of needed data


@pytest.mark.safety
@pytest.mark.parametrize("checker", ["ann", "laptop"])
def test_the_loss_of_a_file_that_is_only_in_a_snapshot_is_detected_and_reported(among, monkeypatch, checker):
    monkeypatch.setattr(assessment, "_QUICK_ENTRIES_MAX", 1)

    @among()
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        net.write(film=100_000)
        showing, film = (await net.back_up()).snapshot.id, await net.version("film")
        (net.docs / "film").unlink()
        await net.back_up()
        if checker != "ann":
            await net.add(checker, of="ann", capacity=0)
        assert "safe at" in (await net.health(checker)).sentence
        await net.rot(film.root)
        for path in ("", "docs/film"):
            found = (await net.at(checker, verify_copies, path, deep=True)).verification
            assert (found.lacking, found.damaged_snapshots, found.lost) == (("docs/film",), (showing,), 1)
        assert not (await net.at(checker, verify_copies, "docs/note")).damaged_snapshots
        assert await net.damaged(checker) == [showing]
        await asyncio.sleep(20)
        status = (await net.at(checker, assessment.assess)).health_status
        assert status.safety == "lost" and f"Snapshot {showing[:8]} is damaged" in status.sentence
        await net.at("ann", verify_and_count)
        assert (await net.at("ann", lambda home: ask_summary(home.link))).count.damaged == (showing,)
        await net.at("ann", forget_snapshots, SnapshotChoice(ids=[showing]))
        assert not (await net.at("ann", lambda home: ask_summary(home.link))).count.damaged  # as locked keys see it
        assert (await net.health(checker)).safety == "safe"


@pytest.mark.parametrize("part", ["listing", full("file")])
def test_an_unreadable_snapshot_is_named_blocks_nothing_and_can_be_forgotten(among, part):
    @among()
    async def story(net):
        net.write(note=3000, film=300_000)
        await net.back_up()
        [stored] = await net.at("ann", find_snapshots)
        await net.rot(stored.record.listing.id if part == "listing" else stored.entry.root)
        [damaged] = (await net.at("ann", verify_copies)).verification.damaged_snapshots
        assert damaged[:8] == stored.id[:8] and await net.damaged() == [damaged]
        restored = await net.at("ann", restore_folder, "docs", net.folder / "back", {})
        assert (restored.newer.id, restored.files) == (damaged, 2)
        if part == "file":
            with pytest.raises(NotFoundError, match=f"Snapshot {stored.id[:8]} is damaged"):
                await net.at("ann", restore_folder, "docs", net.folder / "then", {"at": stored.id})
        (net.docs / "film").unlink()
        assert (await net.back_up()).exit_code == 0
        await net.at("ann", measure)
        await net.at("ann", compact)
        await net.at("ann", predict, ["ben"])
        await net.at("ann", remove_from_snapshots, [PathRange.only("docs/film")])
        await net.at("ann", repair_copies)
        assert (await net.health()).safety == "lost"

        await net.at("ann", forget_snapshots, SnapshotChoice(names=[damaged[:8]]))
        await net.back_up(forget=LAST)
        await net.at("ann", compact)
        assert (await net.at("ann", repair_copies, release_unneeded=True)).released
        assert (await net.health()).safety == "safe" and await net.held_by_ben() < 100_000
        await net.check_restores()


@pytest.mark.parametrize("friend", ["full", full("asleep")])
def test_files_that_wait_for_a_friend_are_not_compared_again_and_still_lack_copies(among, friend):
    @among("ann ben", copies=1, capacity=300_000)
    async def story(net):
        net.write(thesis=800_000)
        if friend == "asleep":
            await net.switch_off("ben")
        assert (await net.back_up()).exit_code == 4
        with mock.patch.object(ChangeDetector, "detect", side_effect=AssertionError("A file was compared.")):
            assert (await net.back_up()).exit_code == 4


# --- one check before every automatic release


@pytest.mark.safety
@pytest.mark.parametrize(("trouble", "copies"), [("full", 1), ("full", 3), ("long gone", 1)])
def test_keep_rules_spare_the_last_snapshot_that_has_remote_copies(among, trouble, copies):
    @among("ann ben", copies=copies, capacity=300_000)
    async def story(net):
        net.write(thesis=20_000)
        copied = (await net.back_up(forget=LAST)).snapshot.id
        if trouble == "long gone":
            await net.add("laptop", of="ann", capacity=0)  # a node is missed only while others answer
            await net.switch_off("ben")
            await asyncio.sleep(600)
        for _ in range(2):
            net.write(thesis=800_000)
            assert (last := await net.back_up(forget=LAST)).exit_code == 4
        assert list(await net.snapshots()) == [copied, last.snapshot.id]
        if trouble == "full":
            advice = (await net.health()).advice
            assert "Ask for more space" in advice and "'capsa du' shows what takes the space" in advice

        await net.check_restores()


@pytest.mark.safety
def test_keep_rules_spare_the_last_intact_snapshot_if_a_newer_one_has_undetected_corruption(among):
    @among()
    async def story(net):
        for size in (3000, 4000, 5000):
            net.write(thesis=size)
            await net.back_up()
        _, whole, rotten = await net.at("ann", find_snapshots)
        await net.rot(rotten.record.listing.id)
        await net.at("ann", forget_snapshots, SnapshotChoice(), LAST)
        assert list(await net.snapshots()) == [whole.id, rotten.id]
        await net.at("ann", restore_folder, "docs", net.folder / "back", {"at": whole.id})
        assert read_tree(net.folder / "back/docs") == net.shown[whole.id]


@pytest.mark.safety
def test_keep_rules_spare_the_last_replicated_version_of_a_file_if_no_snapshot_fits_on_the_holder(among):
    @among(capacity=300_000)
    async def story(net):
        async def sizes(home):
            return [one.size for one in (await (await home.contents()).look_up("docs/thesis")).versions]

        net.write(thesis=20_000)
        await net.at("ann", run_with_hooks, BackupRequest(BackupSettings(str(net.docs), "docs"), INTERIM))
        net.write(film=800_000)
        await net.back_up(forget=LAST)
        net.write(thesis=800_000)
        assert (await net.back_up(forget=LAST)).forgotten == 1
        await net.at("ann", repair_copies)
        assert await net.at("ann", sizes) == [800_000, 20_000]
        await net.switch_off("ben")
        net.grid.change("ben", capacity=10**8)
        await net.switch_on("ben")
        await net.at("ann", repair_copies)
        assert await net.at("ann", sizes) == [800_000]


@pytest.mark.safety
def test_a_renamed_file_keeps_its_copy_at_a_full_holder(among):
    @among(capacity=14_000_000)
    async def story(net):
        net.docs.mkdir()
        (net.docs / "thesis").write_bytes(net.world.rng.randbytes(10_000_000))
        await net.at("ann", run_with_hooks, BackupRequest(BackupSettings(str(net.docs), "docs", movable=True), INTERIM))
        (net.docs / "film").write_bytes(net.world.rng.randbytes(12_000_000))
        await net.back_up(forget=LAST)
        assert await net.held_by_ben() > 10_000_000
        (net.docs / "thesis").rename(net.docs / "final")
        await net.back_up(forget=LAST)
        await asyncio.sleep(100)
        assert await net.held_by_ben() > 10_000_000
        await net.switch_off("ben")
        net.grid.change("ben", capacity=100_000_000)
        await net.switch_on("ben")
        await net.at("ann", repair_copies)
        await net.back_up(forget=LAST)
        assert await net.version("thesis") is None


@pytest.mark.full
def test_a_forgotten_snapshot_does_not_wait_for_an_equal_file_of_another_computer_that_has_its_copies_by_now(among):
    @among(copies=3)
    async def story(net):
        async def is_released(home):
            return (await ask_replication(home.link, [claim]))[claim].released

        await net.add("laptop", of="ann")
        content = await net.put("ann", "docs/thesis", 20_000, copies=3)
        snapshot = await net.at("ann", make_snapshot)
        [claim] = await net.at("ann", claims_of_snapshots)
        await net.remove("ann", "docs/thesis")
        await net.switch_off("ben")
        await net.put("laptop", "final", data=content, copies=3, wait=False)
        assert (await net.health()).safety != "safe"
        await net.switch_on("ben")
        await net.at("ann", forget_snapshots, SnapshotChoice(names=[snapshot.id]))
        assert await net.at("ann", is_released)


async def claims_of_snapshots(home):
    needed = await NeededData.open(home.link, await home.contents())
    return [need.claim async for _, need in needed.versions() if need.snapshots]


def test_a_holder_that_announces_that_it_is_full_is_named_and_not_waited_for(among):
    @among()
    async def story(net):
        net.write(note=30_000)
        await net.back_up()
        await net.switch_off("ben")
        net.grid.change("ben", capacity=1000)
        await net.switch_on("ben")
        assert (await net.health()).safety == "safe"
        net.write(thesis=200_000)
        began = loop_time()
        assert (await net.back_up(by_hand=False)).snapshot.lacking
        assert loop_time() - began < 60  # simulated seconds; the longest wait for copies is 120
        health = await net.health()
        assert "no more space" in health.sentence and "capsa du" in health.advice


@pytest.mark.parametrize("update", ["its copies are counted", full("it is pinned")])
def test_a_snapshot_stays_readable_at_a_full_holder_when_its_record_is_updated(among, update):
    @among()
    async def story(net):
        net.write(thesis=30_000)
        if update == "its copies are counted":
            await net.switch_off("ben")
        copied = (await net.back_up()).snapshot.id
        if update == "its copies are counted":
            await net.switch_on("ben")
        await net.switch_off("ben")
        net.grid.change("ben", capacity=1000)
        net.write(thesis=40_000)

        async def pin(home):
            async with snapshot_service(home) as service:
                await service.rename(await find_snapshots(home), PINNED)

        await (net.at("ann", pin) if update == "it is pinned" else net.back_up())
        await net.switch_on("ben")
        [record] = (one.entry for one in await net.at("ann", find_snapshots) if one.id == copied)
        found = await net.at("ann", lambda home: ask_replication(home.link, [record.claim]))
        assert found[record.claim].remote == 1


@pytest.mark.parametrize("unchanged_runs", [0, full(1)])
def test_the_last_copied_backup_outlives_its_computer_at_a_holder_that_refuses_the_catalog(among, unchanged_runs):
    @among(page_allowance=0)
    async def story(net):
        net.write(thesis=30_000)
        await net.switch_off("ben")
        copied = (await net.back_up()).snapshot.id
        await net.switch_on("ben")
        await net.switch_off("ben")
        net.grid.change("ben", capacity=1000)
        await net.switch_on("ben")
        for _ in range(unchanged_runs):  # the first run records that the snapshot has its copies now
            await net.back_up(forget=LAST)
        for size in (40_000, 50_000):
            net.write(thesis=size)
            last = (await net.back_up(forget=LAST)).snapshot.id
            net.pass_days(10)
        assert list(await net.snapshots()) == [copied, last]
        await net.held_by_ben()
        await net.switch_off("ann")
        await net.add("laptop", of="ann")
        await net.at("laptop", restore_folder, "docs", net.folder / "back", {"at": copied})
        assert read_tree(net.folder / "back/docs") == net.shown[copied]


def test_a_full_holder_that_looks_for_surplus_copies_never_denies_the_only_ones(among, monkeypatch):
    find_elsewhere, denied = Rebalancer._find_elsewhere, []

    async def watch(self, part, among, *, surplus):
        denied.append(any(map(self.is_leaving, part.ids)))  # what an audit at this moment would be told
        return await find_elsewhere(self, part, among, surplus=surplus)

    monkeypatch.setattr(Rebalancer, "_find_elsewhere", watch)

    @among()
    async def story(net):
        net.write(thesis=30_000)
        await net.back_up()
        await net.switch_off("ben")
        net.grid.change("ben", capacity=1000)
        await net.switch_on("ben")
        assert denied and not any(denied)


@pytest.mark.safety
@pytest.mark.parametrize("holder", ["full", "asleep"])
def test_removing_a_file_from_snapshots_never_leaves_a_replicated_snapshot_without_copies(among, holder):
    @among(capacity=3_000_000)
    async def story(net):
        net.write(thesis=30_000, secret=3000)
        copied = (await net.back_up()).snapshot.id
        if holder == "asleep":
            await net.switch_off("ben")
        net.write(film=8_000_000)
        await net.back_up(forget=LAST)
        with pytest.raises(UnreachableError, match=rf"still in 1 snapshot \({copied[:8]}\)"):
            await net.at("ann", remove_from_snapshots, [PathRange.only("docs/secret")])
        await net.at(
            "ann", remove_from_snapshots, [PathRange.only("docs/film")]
        )  # only a snapshot without copies shows it
        first, second = (await net.snapshots()).values()
        assert (first.id, first.files, second.files) == (copied, 2, 1)
        await net.back_up(forget=LAST)
        if holder == "asleep":
            await net.switch_on("ben")
        await net.held_by_ben()
        await net.switch_off("ann")
        await net.add("laptop", of="ann")
        await net.at("laptop", restore_folder, "docs", net.folder / "back", {"at": copied})
        assert read_tree(net.folder / "back/docs") == net.shown[copied]


@pytest.mark.full
def test_taking_a_file_out_fails_while_a_damaged_snapshot_shows_it(among):
    @among()
    async def story(net):
        net.write(**{f"{number:0100}": 20 for number in range(700)}, secret=3000)
        await net.back_up()
        [stored] = await net.at("ann", find_snapshots)
        leaves, _ = await net.at(
            "ann", lambda home: open_snapshot(home.link, stored).drive(pages_of(stored.record.listing))
        )
        await net.rot(leaves[0].child.page.id)
        secret, on_the_lost_page = PathRange.only("docs/secret"), PathRange.only(f"docs/{0:0100}")
        for ranges in ([secret], [on_the_lost_page, secret], [PathRange.under("docs/")]):
            with pytest.raises(IntegrityError, match=rf"still in 1 damaged snapshot \({stored.id[:8]}\)"):
                await net.at("ann", remove_from_snapshots, ranges)
        assert not (await net.at("ann", remove_from_snapshots, [on_the_lost_page])).own


@pytest.mark.full
def test_taking_a_file_out_fails_while_the_record_of_a_snapshot_is_out_of_reach(among):
    @among()
    async def story(net):
        async def remove_secret(home):
            removal = Removal(["docs/secret"], version=None, recursive=False, from_snapshots=True)
            return [one async for one in removal.run(home)]

        net.write(letter=3000, secret=3000)
        await net.back_up()
        [stored] = await net.at("ann", find_snapshots)
        await net.switch_off("ben")
        await net.rot(stored.entry.root, "ann")
        with pytest.raises(UnreachableError, match=f"may still be in the snapshot {stored.id[:8]}"):
            await net.at("ann", remove_secret)
        await net.switch_on("ben")
        await net.at("ann", remove_secret)
        assert not (await net.at("ann", remove_from_snapshots, [PathRange.only("docs/secret")])).own


def test_taking_a_file_out_leaves_a_shared_folder_alone_that_never_showed_it(among):
    @among()
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        shared = await net.at("ann", share, ("docs",), folders=True)
        net.write(secret=3000)
        await net.back_up()
        await net.at("ann", remove_from_snapshots, [PathRange.only("docs/secret")])
        await net.held_by_ben()

        async def read(home):
            return [view.path async for view in (await view_shared(home, parse_cap(shared.cap))).view.scan("")]

        assert [path.rpartition("/")[2] for path in await net.at("ben", read)] == ["note"]


@pytest.mark.full
def test_taking_a_file_out_while_the_holder_sleeps_does_not_make_a_pause_count_for_keep_within(among):
    @among()
    async def story(net):
        for day in range(5):
            net.write(note=3000 + 2 * day)
            await net.back_up()
            net.pass_days(1)
        await net.switch_off("ben")
        net.pass_days(20)
        net.write(secret=3000)
        await net.back_up()
        with mock.patch.object(SnapshotService, "_write", autospec=True, side_effect=SnapshotService._write) as write:
            await net.at("ann", remove_from_snapshots, [PathRange.only("docs/secret")])
        assert write.call_count == 2  # the first of the copied snapshots, and the one that has the file
        assert not (await net.at("ann", forget_snapshots, SnapshotChoice(), KeepRules(within=7 * DAY))).forgotten


@pytest.mark.safety
def test_keep_rules_spare_a_snapshot_from_which_a_file_was_removed_until_that_change_has_remote_copies(
    among, monkeypatch
):
    @among()
    async def story(net):
        net.write(thesis=30_000, note=3000)
        await net.back_up()
        write_all = SnapshotFiles.write_all

        async def lose_ben_first(self, records, *together):
            if any(record.state is SnapshotState.WHOLE for record, _ in records):
                await net.switch_off("ben")  # he has the listing, and the record that says it was begun
            return await write_all(self, records, *together)

        async def copies(home):
            grading = await grade_snapshots(home.link, await home.contents(), await find_snapshots(home))
            return list(grading.copies().values())

        with monkeypatch.context() as patch:
            patch.setattr(SnapshotFiles, "write_all", lose_ben_first)
            await net.at("ann", remove_from_snapshots, [PathRange.only("docs/note")])
        assert await net.at("ann", copies) == [0]

        [rewritten] = await net.snapshots()
        net.write(film=8_000_000)
        await net.back_up(forget=LAST)
        net.grid.change("ben", capacity=1000)
        await net.switch_on("ben")
        await net.back_up(forget=LAST)
        assert rewritten in await net.snapshots()
        assert (await net.at("ann", copies))[0] == COMPLETE


@pytest.mark.parametrize("name", ["thesis", full("film.mov")])
def test_no_rule_ends_a_shared_cap(among, name):
    @among()
    async def story(net):
        net.write(note=3000)
        (net.docs / name).write_bytes(net.world.rng.randbytes(200_000 if name == "thesis" else 10_000_000))
        await net.back_up(forget=LAST)
        await net.at("ann", share, (f"docs/{name}",))
        shared = await net.version(name)
        assert bool(shared.packing) == (name == "thesis")
        net.write(**{name: 3000})
        assert (await net.back_up(forget=LAST)).forgotten == 1
        await net.at("ann", compact)
        await net.held_by_ben()

        async def read(home):
            await home.reader().read(await home.reader().open(shared.cap), content := io.BytesIO())
            return len(content.getvalue())

        assert await net.at("ben", read) == shared.size


@pytest.mark.safety
def test_keep_rules_spare_a_damaged_snapshot_with_copies_if_the_newer_one_has_none(among):
    @among(capacity=300_000)
    async def story(net):
        net.write(thesis=20_000)
        await net.back_up(forget=LAST)
        net.write(junk=20_000)
        copied = (await net.back_up(forget=LAST)).snapshot.id
        await net.rot((await net.version("junk")).root)
        await net.at("ann", verify_copies, deep=True)
        (net.docs / "junk").unlink()
        net.write(thesis=800_000)
        await net.back_up(forget=LAST)
        assert await net.damaged() == [copied]


@pytest.mark.safety
def test_keep_rules_spare_the_snapshot_of_an_unfinished_restore(among):
    @among()
    async def story(net):
        net.write(note=3000, film=200_000)
        first = (await net.back_up(local_copy="no")).snapshot.id
        await net.switch_off("ben")
        (net.docs / "film").unlink()
        with pytest.raises(UnreachableError, match="waiting for"):
            await net.at("ann", restore_folder, "docs", None, {})
        await net.switch_on("ben")
        assert not (await net.back_up(local_copy="no", forget=LAST)).forgotten
        done = await net.at("ann", restore_folder, "docs", None, {})
        assert done.continued and done.newer.id != first == done.snapshot.id
        assert read_tree(net.docs) == net.shown[first]
        assert (await net.back_up(local_copy="no", forget=LAST)).forgotten == 2


def test_the_last_run_is_kept_though_its_clock_was_behind(among):
    @among()
    async def story(net):
        net.write(thesis=5000)
        await net.back_up()
        net.pass_days(-3)
        net.write(thesis=6000)
        last = (await net.back_up()).snapshot.id
        net.pass_days(3)
        await net.at("ann", forget_snapshots, SnapshotChoice(), LAST)
        assert last in await net.snapshots()


@pytest.mark.safety
def test_backup_keeps_a_deleted_file_in_the_catalog_until_its_snapshot_has_as_many_copies(among):
    @among()
    async def story(net):
        net.write(note=3000, photo=50_000)
        await net.at("ann", run_with_hooks, BackupRequest(BackupSettings(str(net.docs), "docs"), INTERIM))
        await net.switch_off("ben")
        (net.docs / "photo").unlink()
        assert "1 deleted file stays" in (await net.back_up()).left_undone and await net.version("photo")
        await net.switch_on("ben")
        assert not (await net.back_up()).left_undone and not await net.version("photo")


@pytest.mark.safety
@pytest.mark.parametrize("forgotten", ["after the merge", "before the image returned"])
def test_every_snapshot_still_restores_after_the_computer_starts_from_an_old_disk_image(among, forgotten):
    @among()
    async def story(net):
        ann = net.grid.host("ann")
        net.write(note=5000)
        await net.back_up()
        net.write(photo=100_000)
        await net.back_up()
        await net.switch_off("ann")
        image = copy_disk(net.world, ann.disk)
        await net.switch_on("ann")
        await net.back_up()
        if forgotten == "before the image returned":
            await net.at("ann", forget_snapshots, SnapshotChoice(ids=list(await net.snapshots())))
            await asyncio.sleep(20)
        await net.switch_off("ann")
        await net.switch_off("ben")
        ann.disk = image
        net.grid.start("ann")
        net.write(letter=5000)
        await net.back_up()
        await net.switch_on("ben")
        await net.at("ann", forget_snapshots, SnapshotChoice(), LAST)
        assert (await net.back_up()).exit_code == 0
        (net.docs / "photo").unlink()
        assert (await net.back_up()).exit_code == 0
        await net.held_by_ben()
        await net.check_restores()
        assert (await net.health()).safety == "safe"


@pytest.mark.full
def test_an_old_disk_image_that_was_used_offline_goes_on_while_a_holder_is_away(among):
    @among("ann ben cat", copies=2)
    async def story(net):
        net.write(thesis=30_000)
        await net.back_up()
        await net.switch_off("ann")
        image = copy_disk(net.world, net.grid.host("ann").disk)
        await net.switch_on("ann")
        for name in ("one", "two"):
            await net.grid.put("ann", {name: b"1"})
        await net.held_by_ben()  # the pages of all but the newest head leave the bins
        await net.at("cat", lambda home: home.link.ask(EmptyBin()))
        await net.switch_off("ann")
        await net.switch_off("cat")
        net.grid.host("ann").disk = image
        net.world.network.partition(["ann"], ["ben"])
        net.grid.start("ann")
        await net.grid.put("ann", {"alone": b"1"})
        net.world.network.heal()
        await asyncio.sleep(120)
        for _ in range(2):
            net.write(thesis=40_000)
            assert not (await net.back_up()).failed
        await net.check_restores()


@pytest.mark.full
def test_the_chain_of_a_forked_computer_is_revoked_with_it(among):
    @among()
    async def story(net):
        async def fork(number):
            await net.switch_off("ann")
            image = copy_disk(net.world, net.grid.host("ann").disk)
            await net.switch_on("ann")
            await net.put("ann", f"later {number}", 3000)
            await net.switch_off("ann")
            net.grid.host("ann").disk = image
            net.world.network.partition(["ann"], ["ben"])
            net.grid.start("ann")
            await net.grid.put("ann", {f"alone {number}": b"1"})
            net.world.network.heal()
            await asyncio.sleep(120)

        await net.put("ann", "first", 3000)
        await fork(1)
        await net.put("ann", "joined", 3000)
        await fork(2)
        chain = (await net.at("ann", lambda home: home.link.ask(TellChain()))).device
        assert format_id(chain) != net.node("ann")
        await net.add("laptop", of="ann")

        async def is_revoked(home):
            return (await home.link.ask(DescribeDevice(chain))).revoked

        assert not await net.at("laptop", is_revoked)
        await net.switch_off("ann")
        await net.at("laptop", revoke, net.node("ann"), now=True)
        assert await net.at("laptop", is_revoked)
        assert not (await net.at("ben", lambda home: ask_status(home.link))).forks


@pytest.mark.full
@pytest.mark.parametrize("holder", ["is online", "returns later"])
def test_an_old_disk_image_counts_the_later_copies_at_a_full_holder(among, holder):
    @among("ann ben cat", copies=2)
    async def story(net):
        ann = net.grid.host("ann")
        net.write(note=3000)
        await net.back_up()
        await net.switch_off("ann")
        image = copy_disk(net.world, ann.disk)
        await net.switch_on("ann")
        net.write(thesis=200_000)
        copied = (await net.back_up(forget=LAST)).snapshot.id
        for name in ("ann", "ben"):
            await net.switch_off(name)
        net.grid.change("ben", capacity=1000)
        ann.disk = image
        for name in ("ann", "ben") if holder == "is online" else ("ann",):
            net.grid.start(name)
        await asyncio.sleep(60)
        net.write(thesis=100_000)
        assert (await net.back_up(forget=LAST)).snapshot.lacking
        assert copied in await net.snapshots()
        if holder == "returns later":
            await net.switch_on("ben")
        await net.at("ann", forget_snapshots, SnapshotChoice(), LAST)
        assert copied in await net.snapshots()


# --- known damage


@pytest.mark.safety
@pytest.mark.parametrize(
    ("local_copy", "change", "by_hand"),
    [("yes", "none", True), ("no", "renamed", True), ("no", "none", False), ("yes", "touched", True)],
)
def test_the_next_backup_stores_a_lost_pack_again_and_repairs_earlier_snapshots(among, local_copy, change, by_hand):
    @among()
    async def story(net):
        net.write(mailbox=200_000, note=3000)
        first = (await net.back_up(local_copy=local_copy)).snapshot.id
        before = await net.held_by_ben()
        await net.rot((await net.version("mailbox")).root)
        assert not await net.can_read("ann", "docs/mailbox")
        assert await net.damaged() == [first]
        if change == "renamed":
            (net.docs / "mailbox").rename(net.docs / "archive")
        if change == "touched":
            os.utime(net.docs / "mailbox", (10**9, 10**9))
            (net.docs / "mailbox").chmod(0o600)
        await net.back_up(local_copy=local_copy, by_hand=by_hand)
        assert first in await net.snapshots() and not await net.damaged()
        assert await net.held_by_ben() < before + 50_000
        await net.check_restores()
        assert (await net.health()).safety == "safe"
        assert not (await net.at("ben", lambda home: ask_status(home.link))).damaged


@pytest.mark.full
@pytest.mark.parametrize("delay", [30, 1000], ids=["the search ends soon", "a member holds the search up"])
def test_a_backup_just_after_a_revocation_waits_a_while_to_learn_which_files_are_lost(among, monkeypatch, delay):
    is_searching = asyncio.Event()

    async def fetch_late(*arguments, **options):
        is_searching.set()
        await asyncio.sleep(delay)
        async for part in fetch_parts(*arguments, **options):
            yield part

    monkeypatch.setattr("capsa.node.copies.inheritance_search.fetch_parts", fetch_late)

    @among()
    async def story(net):
        net.write(mailbox=200_000, note=3000)
        await net.back_up()
        await net.add("laptop", of="ann", capacity=0)
        await net.switch_off("laptop")
        await net.rot((await net.version("mailbox")).root)
        await net.at("ann", verify_copies, deep=True)
        await net.at("ann", revoke, net.node("laptop"), now=True)
        await is_searching.wait()  # until then, the file still counts as lost
        assert ((await net.back_up()).exit_code == 0) == (delay == 30)
        assert await net.can_read("ann", "docs/mailbox") == (delay == 30)


@pytest.mark.full
def test_a_folder_whose_permissions_are_lost_is_restored_as_private_and_can_be_stored_again(among, monkeypatch):
    monkeypatch.setattr("capsa.client.gets.restore.read_attributes", lambda version: None)  # as capsa 0.2.0 stored it

    @among()
    async def story(net):
        async def metadata(home):
            return (await (await home.contents()).look_up("docs")).metadata[0]

        net.write(note=3000)
        await net.at("ann", put_folder, net.docs, None, {}, exclude=(), progress=ignore_progress)
        await net.rot((await net.at("ann", metadata)).root)
        assert (await net.at("ann", restore_folder, "docs", net.folder / "first", {})).failed == 1
        restored = net.folder / "first" / "docs"
        assert (restored.stat().st_mode & 0o777, read_tree(restored)) == (0o700, read_tree(net.docs))
        await net.back_up()
        assert (await net.health()).safety == "safe"


def test_a_put_stores_a_file_again_that_a_read_found_to_be_lost(among):
    @among()
    async def story(net):
        net.write(mailbox=200_000)
        put = partial(net.at, "ann", put_folder, net.docs, None, {}, exclude=(), progress=ignore_progress)
        await put()
        await net.rot((await net.version("mailbox")).root)
        assert not await net.can_read("ann", "docs/mailbox")
        await put()
        assert await net.can_read("ann", "docs/mailbox")


def test_a_backup_that_finds_a_loss_by_itself_repairs_earlier_snapshots_and_the_status(among):
    @among()
    async def story(net):
        net.write(mailbox=200_000)
        await net.back_up(local_copy="no")
        await net.rot(pack := (await net.version("mailbox")).root)
        with pytest.raises(NotFoundError):  # only Ben's node knows of the damage
            await net.at("ben", lambda home: home.link.fetch(pack))
        await net.at("ann", lambda home: home.files().journal.forget(["docs/mailbox"]))  # as for a recent file
        await net.at("ann", lambda home: home.files().journal.remember_folder("docs", b"no scan"))
        net.write(note=3000)
        assert (await net.back_up(local_copy="no")).repaired
        await net.check_restores()
        assert not (await net.at("ann", lambda home: ask_summary(home.link))).suspects_loss


async def rot_until_the_backup_ends(net, monkeypatch, name, then=lambda: None):
    """Let a file's pack rot, and have the next backup find that where it would compact."""

    async def read_the_pack(home):
        with suppress(NotFoundError):
            await home.link.fetch(pack)
        then()

    await net.rot(pack := (await net.version(name)).root)
    monkeypatch.setattr("capsa.api.backup.stages.upkeep.compact_if_due", read_the_pack)


@pytest.mark.full
@pytest.mark.parametrize("by_hand", [True, False])
def test_a_backup_repairs_the_loss_that_is_found_after_its_snapshot_was_made(among, monkeypatch, by_hand):
    @among()
    async def story(net):
        net.write(thesis=30_000)
        before = (await net.back_up()).snapshot.id
        await rot_until_the_backup_ends(net, monkeypatch, "thesis")
        net.write(note=3000)
        done = await net.back_up(by_hand=by_hand, forget=KeepRules(last=2))
        assert (done.failed, done.new) == (0, 1) and not await net.damaged()
        assert list(await net.snapshots()) == [before, done.snapshot.id]
        await net.check_restores()


@pytest.mark.full
def test_a_file_that_is_deleted_before_a_backup_repairs_itself_stays_in_a_snapshot(among, monkeypatch):
    @among()
    async def story(net):
        net.write(thesis=30_000)
        await net.back_up()
        await rot_until_the_backup_ends(net, monkeypatch, "thesis", partial((net.docs / "note").unlink, True))
        net.write(note=3000)
        assert (await net.back_up()).gone == 1
        assert [one.files for one in (await net.snapshots()).values()] == [1, 2, 1]


@pytest.mark.full
def test_a_backup_that_loses_its_own_listing_counts_each_new_file_once(among, monkeypatch):
    @among()
    async def story(net):
        async def rot_once(home):
            monkeypatch.setattr("capsa.api.backup.stages.upkeep.compact_if_due", mock.AsyncMock())
            page = (await find_snapshots(home))[-1].record.listing.id
            net.flip_bit(bytes(await home.link.fetch(page)))
            with suppress(NotFoundError):
                await home.link.fetch(page)

        net.write(thesis=3000, letter=3000)
        await net.back_up()
        net.write(note=3000)
        monkeypatch.setattr("capsa.api.backup.stages.upkeep.compact_if_due", rot_once)
        done = await net.back_up()
        assert (done.new, done.files, done.failed) == (1, 3, 0)


@pytest.mark.full
def test_the_hook_learns_that_a_backup_could_not_repair_its_snapshot(among, monkeypatch):
    hook = mock.AsyncMock()
    monkeypatch.setattr("capsa.api.backup.run.run_hook", hook)

    @among()
    async def story(net):
        net.write(thesis=30_000)
        await net.back_up()
        await rot_until_the_backup_ends(net, monkeypatch, "thesis", lambda: net.docs.rename(net.folder / "unplugged"))
        net.write(note=3000)
        with pytest.raises(NotFoundError):
            await net.back_up()
        assert hook.call_args.args[2]["CAPSA_EXIT"] == "1"


@pytest.mark.full
def test_the_status_follows_a_verification_of_a_large_catalog(among, monkeypatch):
    monkeypatch.setattr(assessment, "_QUICK_ENTRIES_MAX", 1)

    @among()
    async def story(net):
        async def release(home):
            needed = await NeededData.open(home.link, await home.contents())
            claims = [need.claim async for _, need in needed.versions([PathRange.only("docs/photo")])]
            await home.files().recorder.release(claims)

        net.write(note=3000, photo=100_000)
        await net.back_up()
        await net.health()
        await net.at("ann", release)
        await net.put("ann", "other", 100)
        assert (await net.at("ann", verify_and_count)).verification.lacking == ("docs/photo",)
        assert (await net.at("ann", assessment.assess)).health_status.safety != "safe"
        await net.back_up()
        assert not (await net.at("ann", verify_and_count)).missing
        assert (await net.at("ann", assessment.assess)).health_status.safety == "safe"


def test_what_if_counts_the_metadata_that_opens_a_snapshot(among, monkeypatch):
    @among()
    async def story(net):
        net.write(thesis=20_000)
        await net.back_up()
        assert (await net.at("ann", predict, ["ann"])).safe
        monkeypatch.setattr(Pause, "seconds_left", lambda self: 3600)  # no more copies are sent
        await net.at("ann", make_snapshot)
        loss = await net.at("ann", predict, ["ann"])
        assert loss.metadata and not loss.endangered and not loss.safe


def test_a_catalog_that_is_lost_everywhere_is_named_with_the_way_to_recover(among):
    @among()
    async def story(net):
        async def root(home):
            return (await home.contents()).roots[home.home.node].id

        net.write(thesis=20_000)
        await net.back_up()
        await net.rot(await net.at("ann", root))
        with pytest.raises(NotFoundError, match="part of your catalog") as raised:
            await net.back_up()
        health = await net.health()
        assert health.sentence.startswith(raised.value.message) and "recover --home NEW --replaces" in health.advice


def test_a_snapshot_of_another_computers_backup_without_a_local_copy_wants_no_further_one(among):
    @among()
    async def story(net):
        net.write(thesis=200_000)
        await net.back_up(local_copy="no")
        await net.switch_off("ann")
        net.grid.change("ann", capacity=0)
        await net.switch_on("ann")
        await net.add("laptop", of="ann", capacity=0)
        assert not (await net.at("laptop", make_snapshot)).lacking
        assert (await net.health("laptop")).safety == "safe"


@pytest.mark.full
def test_the_backup_of_a_revoked_computer_is_named_though_its_schedule_is_lost(among):
    @among()
    async def story(net):
        async def record(home):
            return (await anext((await home.contents()).scan_all(".capsa-settings"))).snapshots[0].root

        net.write(thesis=3000)
        await net.back_up()
        await net.at("ann", lambda home: write_settings_record(home.files(), SettingsRecord(VERSION, home.home.node)))
        await net.rot(await net.at("ann", record))
        await net.switch_off("ann")
        await net.add("laptop", of="ann")
        await net.at("laptop", revoke, net.node("ann"), now=True)
        assert "The backup of docs from ann is stopped" in (await net.health("laptop")).sentence


@pytest.mark.parametrize("part", ["record", full("listing")])
def test_a_snapshot_is_damaged_if_only_a_cache_has_its_released_metadata(among, part):
    @among()
    async def story(net):
        net.write(thesis=3000)
        await net.back_up()
        await net.add("laptop", of="ann", capacity=0)
        [stored] = await net.at("laptop", find_snapshots)
        record, listing = stored.entry, stored.record.listing
        block, claim = (record.root, record.claim) if part == "record" else (listing.id, listing.claim)
        await net.at("laptop", lambda home: home.link.fetch(block, keep=True))
        await net.at("ann", lambda home: home.files().recorder.release([claim]))
        await net.health("laptop")
        assert not await net.damaged("laptop")  # the bins have it
        await net.held_by_ben()
        assert await net.damaged("laptop") == [stored.id]


def test_a_backup_stores_the_lost_record_of_the_schedule_again(among):
    @among()
    async def story(net):
        async def readable(home):
            return await read_settings_records(home.link, await home.contents(), frozenset({home.home.node}))

        async def record(home):
            return (await anext((await home.contents()).scan_all(".capsa-settings"))).snapshots[0].root

        net.write(thesis=3000)
        await net.at("ann", lambda home: write_settings_record(home.files(), SettingsRecord(VERSION, home.home.node)))
        await net.rot(await net.at("ann", record))
        assert not await net.at("ann", readable)
        await net.at("ann", backup, net.docs, None, {})
        assert await net.at("ann", readable)


def test_a_snapshot_shows_what_its_run_read_though_another_version_is_stored_meanwhile(among, monkeypatch):
    @among()
    async def story(net):
        async def overtaken(snapshot, **_):
            other = [NewFile("docs/thesis", b"from another computer")]
            await write_several(snapshot._connection, other, PutOptions(new_version=True))
            return await compare(snapshot)

        net.write(thesis=3000, letter=2000)
        compare = RunSnapshot.compare
        with monkeypatch.context() as patch:
            patch.setattr(RunSnapshot, "compare", overtaken)
            await net.back_up()
        assert (await net.back_up()).stored == 1
        await net.check_restores()


def test_removing_a_folder_also_removes_metadata_that_has_no_files(among):
    @among()
    async def story(net):
        async def metadata(home):
            return [view.path async for view in (await home.contents()).scan_all("docs") if view.metadata]

        async def store_without_files(home):
            jobs = [job for job in walk(str(net.docs), "docs") if job.folder_metadata]
            return [one async for one in home.files().put(jobs)]

        async def remove(home):
            return [one async for one in home.files().remover.remove_under(Selection("docs"))]

        net.write(thesis=3000)
        await net.at("ann", store_without_files)
        assert await net.at("ann", metadata) == ["docs"]
        await net.at("ann", remove)
        assert not await net.at("ann", metadata)


def test_a_damaged_block_that_nothing_claims_is_no_alarm(among):
    @among()
    async def story(net):
        data = net.world.rng.randbytes(5000)
        block = Block(block_id(data), memoryview(data))
        await net.at("ann", lambda home: store_small_blocks(home.link, home.files().recorder.new_claim(), 0, [block]))
        await net.rot(block.id)
        with pytest.raises(NotFoundError):
            await net.at("ann", lambda home: home.link.fetch(block.id))
        assert not (await net.at("ann", lambda home: ask_status(home.link))).damaged


@pytest.mark.safety
def test_a_damaged_local_copy_is_not_counted_until_it_is_repaired(among):
    @among()
    async def story(net):
        net.write(mailbox=20_000, note=3000)
        await net.back_up()
        await net.rot((await net.version("mailbox")).root, "ann")
        await net.switch_off("ben")
        assert not await net.can_read("ann", "docs/mailbox")
        done = await net.back_up()
        assert (done.copies.durable, done.stored, await net.damaged()) == (1, 0, [])
        await net.switch_on("ben")
        assert await net.can_read("ann", "docs/mailbox")
        assert (await net.back_up()).copies.durable == 2


def test_a_backup_fails_if_its_snapshot_turns_out_to_be_damaged(among, monkeypatch):
    @among()
    async def story(net):
        net.write(mailbox=20_000)
        await net.back_up()
        pack, compare = (await net.version("mailbox")).root, RunSnapshot.compare
        await net.rot(pack)

        async def notice(snapshot, **_):
            with suppress(NotFoundError):
                await snapshot._connection.link.fetch(pack)
            return await compare(snapshot)

        monkeypatch.setattr(RunSnapshot, "compare", notice)
        net.write(note=3000)
        done = await net.back_up()
        assert (done.exit_code, done.snapshot.damaged) == (1, True)
        assert (await net.back_up()).exit_code == 0
        await net.check_restores()


# --- reconciliation


def test_a_holder_that_is_offline_makes_nothing_count_as_lost(among):
    @among()
    async def story(net):
        net.write(mailbox=100_000)
        await net.back_up(local_copy="no")
        stored = await net.version("mailbox")
        await net.switch_off("ben")
        await net.at("ann", make_snapshot)  # its claims have no receipts
        await net.at("ann", lambda home: home.files().journal.forget(["docs/mailbox"]))
        await net.back_up(local_copy="no")
        assert await net.version("mailbox") == stored and not await net.damaged()
        assert (await net.health()).safety == "working"


@pytest.mark.full
def test_a_deleted_file_that_never_fitted_stops_taking_space(among):
    @among(capacity=3_000_000)
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        net.write(film=8_000_000)
        assert (await net.back_up(forget=LAST)).exit_code == 4
        (net.docs / "film").unlink()
        await net.back_up(forget=LAST)
        assert not await net.version("film")
        net.write(photo=2_000_000)
        assert (await net.back_up(forget=LAST)).full == ("ben",)
        await net.held_by_ben()
        assert not (await net.at("ann", repair_copies)).left


@pytest.mark.safety
@pytest.mark.parametrize("claim", ["of the catalog", "of the snapshot", "of both"])
def test_reconciliation_renews_a_needed_claim_that_was_released(among, claim):
    @among()
    async def story(net):
        net.write(photo=100_000)
        await net.back_up()

        async def release(home):
            needed = await NeededData.open(home.link, await home.contents())
            found = [need.claim async for _, need in needed.versions([PathRange.only("docs/photo")])]
            await home.files().recorder.release(
                {"of the catalog": found[:1], "of the snapshot": found[1:]}.get(claim, found)
            )

        await net.at("ann", release)
        assert (await net.at("ann", verify_copies)).verification.lacking == ("docs/photo",)
        net.pass_days(7)
        await net.at("ann", reconcile_if_due)
        await net.held_by_ben()
        assert not (await net.at("ann", verify_copies)).missing and (await net.health()).safety == "safe"
        await net.check_restores()


@pytest.mark.safety
def test_repair_releases_an_unexplained_claim_only_after_a_week_and_an_answer_from_every_member(among):
    @among("ann ben cat", copies=2)
    async def story(net):
        async def repair(**options):
            report = await net.at("ann", repair_copies, **options)
            return report.released, report.unexplained

        net.write(note=3000)
        await net.back_up()
        assert await repair() == (0, 0)
        await net.leave_claim()
        await net.switch_off("cat")
        assert await repair() == await repair() == (0, 1)
        with pytest.raises(UnreachableError, match="does not answer"):
            await repair(release_unneeded=True)
        net.pass_days(8)
        assert await repair() == (0, 1)
        await net.switch_on("cat")
        await net.leave_claim()
        await net.switch_off("ben")
        assert await repair() == (1, 1)
        await net.switch_on("ben")
        assert await repair() == (0, 1)
        assert await repair(release_unneeded=True) == (1, 0)
        await net.check_restores()


@pytest.mark.safety
def test_repair_release_unneeded_spares_running_puts_publications_and_thumbnails(among):
    @among()
    async def story(net):
        net.write(note=3000)
        await net.back_up()

        async def begin(home):
            recorder, data = home.files().recorder, b"under way"
            await Publisher(recorder, StateFiles(home.home.root)).publish("docs", "album")
            claims = [
                recorder.new_claim(),
                new_claim_in(recorder, claim_prefix_for(recorder, THUMBNAILS, home.home.node)),
            ]
            await home.files().journal.note_open(claims[:1])
            await recorder.store_pages([NewPage(block_id(data), data, claim) for claim in claims])

        await net.at("ann", begin)
        await net.leave_claim()
        assert (await net.at("ann", repair_copies, release_unneeded=True)).released == 1


def test_a_replaced_claim_goes_at_once_though_the_goal_is_never_reached(among):
    @among(copies=3)
    async def story(net):
        net.write(note=3000, film=400_000)
        await net.back_up()
        (net.docs / "film").unlink()
        await net.back_up(forget=LAST)
        assert (await net.at("ann", compact)).rewritten
        assert await net.held_by_ben() < 120_000
        await net.check_restores()


@pytest.mark.safety
def test_reconciliation_keeps_an_unexplained_claim_while_no_member_answers_and_tries_again_later(among):
    @among()
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        await net.leave_claim(200_000)
        for _ in range(2):
            await net.switch_off("ben")
            net.pass_days(7)
            await net.at("ann", reconcile_if_due)
            await net.switch_on("ben")
            assert await net.held_by_ben() > 200_000
            net.pass_days(2)
            await net.at("ann", reconcile_if_due)
        assert await net.held_by_ben() < 200_000


@pytest.mark.full
def test_an_old_disk_image_releases_the_claims_of_a_later_command_that_died(among):
    @among()
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        before = await net.held_by_ben()
        await net.switch_off("ann")
        image = copy_disk(net.world, net.grid.host("ann").disk)
        await net.switch_on("ann")
        await net.leave_claim()
        await net.switch_off("ann")
        net.grid.host("ann").disk = image
        await net.switch_on("ann")
        assert await net.held_by_ben() >= before + 50_000
        assert (await net.at("ann", repair_copies, release_unneeded=True)).released == 1
        assert await net.held_by_ben() < before + 50_000


def test_waiting_on_an_old_disk_image_asks_for_a_running_node(among):
    @among()
    async def story(net):
        await net.put("ann", "first", 3000)
        await net.switch_off("ann")
        image = copy_disk(net.world, net.grid.host("ann").disk)
        await net.switch_on("ann")
        await net.put("ann", "second", 3000)
        await net.switch_off("ann")
        net.grid.host("ann").disk = image
        net.grid.change("ann", serving=False)
        net.grid.start("ann")
        await asyncio.sleep(30)
        with pytest.raises(RefusedError, match="only a running node"):
            await net.at("ann", wait_for_copies, (), None)
        assert not await net.at("ann", wait_for_copies, [("first",)], None)


@pytest.mark.full
def test_an_old_disk_image_waits_for_the_copies_of_its_later_claims(among, monkeypatch):
    @among()
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        await net.switch_off("ann")
        image = copy_disk(net.world, net.grid.host("ann").disk)
        await net.switch_on("ann")
        net.write(thesis=200_000)
        await net.back_up()
        await net.switch_off("ann")
        net.grid.host("ann").disk = image
        may_refill, run = asyncio.Event(), Refiller.run

        async def run_later(self):
            await may_refill.wait()
            await run(self)

        monkeypatch.setattr(Refiller, "run", run_later)
        net.grid.start("ann")
        await net.grid.wait_connected()
        assert await net.at("ann", wait_for_copies, (), 5)
        may_refill.set()
        assert not await net.at("ann", wait_for_copies, (), 600)
        assert not (await net.at("ann", verify_copies)).missing


@pytest.mark.full
def test_an_old_disk_image_counts_the_later_claims_that_reconciliation_fetched_first(among, monkeypatch):
    @among("ann ben cat")
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        await net.switch_off("ann")
        image = copy_disk(net.world, net.grid.host("ann").disk)
        await net.switch_on("ann")
        net.write(thesis=200_000)
        await net.back_up()
        await net.switch_off("ann")
        net.grid.host("ann").disk = image
        with monkeypatch.context() as patch:
            patch.setattr(Refiller, "run", lambda self: asyncio.Event().wait())
            await net.switch_on("ann")
            await net.at("ann", repair_copies)
            await net.switch_off("ann")
        await net.switch_on("ann")
        await net.at("ann", set_copies, 2)
        await asyncio.sleep(120)
        await net.switch_off("ben")
        sizes = [(await net.at(name, lambda home: ask_status(home.link))).size_bytes for name in ("ann", "cat")]
        assert min(sizes) > 100_000


@pytest.mark.full
def test_a_holder_fetches_the_releases_that_it_missed(among, monkeypatch):
    @among()
    async def story(net):
        await net.put("ann", "film", 200_000)
        monkeypatch.setattr(PendingReleases, "_deliver_to", lambda *_: asyncio.sleep(0))
        await net.remove("ann", "film")
        assert await net.held_by_ben() > 200_000
        await net.at("ann", repair_copies)
        assert await net.held_by_ben() < 200_000


@pytest.mark.full
def test_a_repair_ends_the_warning_that_another_node_missed_blocks_here(among, monkeypatch):
    @among()
    async def story(net):
        net.write(note=3000)
        await net.back_up()
        await net.put("ben", "photo", 5000)
        await net.switch_off("ann")
        lose_store(net.grid.host("ann"))
        monkeypatch.setattr(Refiller, "run", lambda self: asyncio.Event().wait())  # Ben's audit comes first
        await net.switch_on("ann")
        assert (await net.at("ann", lambda home: ask_status(home.link))).missed
        await net.at("ann", repair_copies)
        assert not (await net.at("ann", lambda home: ask_status(home.link))).missed
