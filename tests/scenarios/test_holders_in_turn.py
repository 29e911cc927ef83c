"""Ben and Cat hold Ann's copies, and are never online together: restores, repairs and backups without a local copy."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from unittest.mock import AsyncMock

import pytest

from capsa.api.backup.request import BackupRequest
from capsa.api.backup.run import run_with_hooks
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.assessment import ask_health
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.restore.run import restore_folder
from capsa.api.snapshots.listing import find_snapshots
from capsa.client.gets.spool import Spool
from capsa.core.backup.settings import DAY, BackupSettings
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import IncompleteError, UnreachableError
from capsa.testing.world.inspection import lose_store
from capsa.testing.world.world import simulate
from tests.scenarios.friends import QUICK
from tests.scenarios.without_local_copy import FILM, MIB, Family, full

pytestmark = pytest.mark.gate
MIXED = {"film.mov": 8 * MIB, **{f"{number % 3}/note {number}": 200_000 for number in range(40)}}
FILMS = {f"{number}.mov": 4 * MIB for number in range(6)}


def tree(folder):
    return {
        path.relative_to(folder): (path.lstat().st_mode, path.lstat().st_mtime_ns, path.is_file() and path.read_bytes())
        for path in folder.rglob("*")
    }


class Turns(Family):
    def __init__(self, world, folder, names, copies):
        super().__init__(world, folder / "homes", names, copies, "")
        self.files, self.friends = {}, names.split()[1:]
        self.docs, self.back = folder / "docs", folder / "back"
        for name in names.split():
            self.grid.change(name, segment_size=4 * MIB, preallocation=0)

    async def back_up_folder(self, sizes):
        for name, size in sizes.items():
            (self.docs / name).parent.mkdir(parents=True, exist_ok=True)
            (self.docs / name).write_bytes(self.world.rng.randbytes(size))
        await self.at("ann", run_with_hooks, BackupRequest(BackupSettings(str(self.docs), "docs", local_copy="no")))

    async def visit(self, name):
        """Switch all other friends off, and then this one on."""
        for other in self.friends:
            if other != name and self.grid.host(other).running:
                await self.grid.cut_power(other)
        if not self.grid.host(name).running:
            self.grid.start(name)
        await asyncio.sleep(90)

    async def lose_ann(self, via):
        await self.grid.cut_power("ann")
        await self.visit(via)
        self.grid.add(self.grid.new_device("new", of="ann", via=via))
        self.grid.change("new", timing=QUICK, capacity=0)
        self.grid.start("new")
        await asyncio.sleep(30)

    def restore(self, name, on_wait=lambda names: None, progress=lambda size: None, **options):
        return self.at(name, restore_folder, "docs", self.back, options, on_wait=on_wait, progress=progress)

    def check_restored(self):
        assert [path.name for path in self.back.iterdir()] == ["docs"]
        assert tree(self.back / "docs") == tree(self.docs)

    async def lose_store(self, name):
        await self.grid.cut_power(name)
        lose_store(self.grid.host(name))


@pytest.fixture
def among(tmp_path):
    def run(names="ann ben cat", *, copies=1, seed=0):
        def decorate(story):
            async def main(world):
                net = Turns(world, tmp_path, names, copies)
                await net.grid.gather()
                await story(net)

            simulate(main, seed)

        return decorate

    return run


@pytest.mark.full
@pytest.mark.parametrize("seed", [0, full(1)])
@pytest.mark.parametrize("order", ["ben cat", full("cat ben"), full("dan ben cat")])
@pytest.mark.parametrize("computer", ["new", full("ann")])
def test_one_visit_of_each_holder_restores_a_folder_across_restarts(among, computer, order, seed):
    first, *later = order.split()

    @among(" ".join(["ann", *sorted(order.split())]), seed=seed)
    async def story(net):
        (net.docs / "empty").mkdir(parents=True)
        (net.docs / "link").symlink_to("empty")
        await net.back_up_folder(MIXED)
        await (net.lose_ann(first) if computer == "new" else net.visit(first))
        for name in later:
            with pytest.raises(UnreachableError, match=f"waiting for .*{name}") as raised:
                await net.restore(computer)
            assert first not in raised.value.message.partition("waiting for")[2]
            await net.grid.host(computer).restart()
            await net.visit(name)
        assert not (await net.restore(computer)).failed
        net.check_restored()


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("computer", ["new", "ann"])
def test_a_waiting_restore_continues_by_itself_with_the_newest_snapshot(among, computer, seed):
    @among(seed=seed)
    async def story(net):
        await net.back_up_folder({"film.mov": 5000})
        await net.back_up_folder(MIXED)
        await (net.lose_ann("ben") if computer == "new" else net.visit("ben"))
        waits, sizes = asyncio.Queue(), []
        restoring = asyncio.create_task(net.restore(computer, waits.put_nowait, sizes.append, wait=True))
        assert "cat" in await waits.get()
        await net.visit("cat")
        done = restoring.result()
        assert (done.restored, done.failed, sum(sizes)) == (len(MIXED), 0, sum(MIXED.values()))
        net.check_restored()


@pytest.mark.full
@pytest.mark.parametrize(("first", "second"), [("ben", "cat"), ("cat", "ben")])
def test_the_snapshot_is_still_known_when_its_holder_has_left(among, first, second):
    @among()
    async def story(net):
        await net.back_up_folder({"film.mov": 10 * MIB})
        await net.grid.cut_power("ann")
        await net.add("new", of="ann", capacity=0)
        await asyncio.sleep(90)
        snapshot = (await net.restore("new", dry_run=True)).snapshot
        await net.visit(first)
        with pytest.raises(UnreachableError):
            await net.restore("new")
        await net.visit(second)
        assert (await net.restore("new")).snapshot == snapshot


@pytest.mark.full
def test_the_files_of_an_incomplete_catalog_are_no_success_and_their_blocks_are_kept(among):
    @among()
    async def story(net):
        await net.back_up_folder({"film.mov": 10 * MIB})
        await net.grid.cut_power("ann")
        await net.add("new", of="ann", capacity=0)
        await net.restore("new")
        record = (await net.at("new", find_snapshots))[-1].entry.root
        await net.switch_off("cat")

        async def restore_without_record(home):
            fetch = home.link.fetch

            async def fetch_others(block, *size, **how):
                if block == record:
                    raise UnreachableError("It is at Cat's.")
                return await fetch(block, *size, **how)

            home.link.fetch, home.link.fetch_several = fetch_others, AsyncMock(return_value={})
            return await restore_folder(home, "docs", net.back, {})

        with pytest.raises(IncompleteError, match="waiting for ann and cat"):
            await net.at("new", restore_without_record)
        spooled = set(net.back.glob(".*/blocks/*"))
        await net.switch_off("ben")
        with pytest.raises(IncompleteError):
            await net.at("new", restore_without_record)
        assert spooled and set(net.back.glob(".*/blocks/*")) == spooled


@pytest.mark.safety
def test_a_restore_that_waits_for_a_holder_spares_local_edits_and_does_not_block_backups(among):
    @among()
    async def story(net):
        await net.back_up_folder({"film.mov": 10 * MIB})
        await net.visit("ben")
        (net.back / "docs").mkdir(parents=True)
        (film := net.back / "docs/film.mov").write_text("old")
        waits = asyncio.Queue()
        restoring = asyncio.create_task(net.restore("ann", waits.put_nowait, wait=True, overwrite=True, delete=True))
        await waits.get()
        await asyncio.wait_for(net.back_up_folder({"later": 100}), 500)
        for path in (film, net.back / "docs/added"):
            path.write_text("edited")
        await net.visit("cat")
        assert restoring.result().failed == 1
        assert film.read_text() == (net.back / "docs/added").read_text() == "edited"


@pytest.mark.full
def test_a_wait_ends_when_every_holder_was_asked_in_vain(among):
    @among()
    async def story(net):
        await net.back_up_folder({"film.mov": 10 * MIB})
        await net.lose_store("cat")
        waits = asyncio.Queue()
        restoring = asyncio.create_task(net.restore("ann", waits.put_nowait, wait=True))
        await waits.get()
        await net.visit("cat")
        assert "every node was asked" in restoring.exception().message


@pytest.mark.full
def test_damaged_progress_is_fetched_again(among):
    @among()
    async def story(net):
        await net.back_up_folder(FILMS)
        await net.visit("ben")
        with suppress(UnreachableError):
            await net.restore("ann")
        spooled = list(net.back.glob(".*/*/*"))
        assert spooled
        for path in spooled:
            path.write_bytes(bytes(path.stat().st_size))
        await net.visit("cat")
        with pytest.raises(UnreachableError, match="waiting for ben"):
            await net.restore("ann")
        await net.visit("ben")
        await net.restore("ann")
        net.check_restored()


@pytest.mark.full
def test_progress_takes_no_space_in_the_data_directory_and_shrinks_as_files_are_written(among, monkeypatch):
    @among()
    async def story(net):
        await net.back_up_folder(FILMS)
        net.leave_free(4 * MIB)
        await net.visit("ben")
        with pytest.raises(UnreachableError):
            await net.restore("ann")
        assert list(net.back.glob(".*/blocks/*"))
        await net.visit("cat")
        monkeypatch.setattr(Spool, "remove", lambda spool: None)
        await net.restore("ann")
        assert tree(net.back / "docs") == tree(net.docs)
        assert not list(net.back.glob(".*/blocks/*"))


@pytest.mark.full
def test_progress_leaves_space_for_the_files_and_says_if_it_has_none(among, monkeypatch):
    @among()
    async def story(net):
        await net.back_up_folder(FILMS)
        await net.visit("ben")
        monkeypatch.setattr(Spool, "free_size", lambda spool: 4 * MIB)
        with pytest.raises(UnreachableError) as raised:
            await net.restore("ann")
        assert "too full" in raised.value.hint
        assert not list(net.back.glob(".*/blocks/*"))


@pytest.mark.full
def test_a_waiting_restore_takes_the_newest_snapshot_although_it_lacks_copies(among):
    @among(copies=2)
    async def story(net):
        await net.back_up_folder({"thesis": FILM})
        await net.visit("cat")
        await net.back_up_folder({"thesis": FILM})
        await net.lose_ann("cat")
        await net.restore("new", dry_run=True)
        record = (await net.at("new", find_snapshots))[-1].entry.root
        await net.at("new", lambda home: home.link.fetch(record, keep=True))
        await net.visit("ben")
        with pytest.raises(UnreachableError) as waiting:
            await net.restore("new")
        assert f"--at {(await net.at('new', find_snapshots))[0].id[:8]}" in waiting.value.hint
        restoring = asyncio.create_task(net.restore("new", wait=True))
        await asyncio.sleep(60)
        await net.visit("cat")
        assert restoring.result().newer is None
        net.check_restored()


def test_inherited_files_are_fetched_over_one_visit_of_each_holder(among):
    @among()
    async def story(net):
        await net.put("ann", "film.mov", 8 * MIB)
        await net.lose_ann("ben")
        await net.at("new", revoke, net.node("ann"), now=True)
        await asyncio.sleep(60)
        await net.visit("cat")
        await net.switch_off("cat")
        assert await net.can_read("new", "film.mov")


def test_a_lost_copy_is_carried_from_one_holder_to_the_other(among):
    @among(copies=2)
    async def story(net):
        net.write(film=FILM)
        await net.back_up()
        await net.lose_store("cat")
        for name in ("cat", "ben", "cat"):
            await net.visit(name)
        assert await net.is_freed()
        await net.check_content()


@pytest.mark.parametrize(("days", "is_dropped"), [(6, True), (8, False), (-1, False)])
def test_proofs_of_the_last_week_count_for_further_copies(among, days, is_dropped):
    @among(copies=2)
    async def story(net):
        await net.visit("ben")
        net.write(film=FILM)
        assert (await net.back_up())["film"].local
        await net.switch_off("ben")
        for name in ("ann", "cat"):
            net.grid.host(name).clock.offset = days * DAY
        await net.grid.host("ann").restart()
        await net.visit("cat")
        assert await net.is_freed() == is_dropped


@pytest.mark.parametrize("fate", ["revoked", full("emptied")])
def test_the_proof_of_a_holder_that_no_longer_has_the_block_does_not_count(among, fate):
    @among(copies=2)
    async def story(net):
        await net.visit("ben")
        net.write(film=FILM)
        await net.back_up()
        if fate == "revoked":
            await net.at("ann", revoke, "ben", now=True)
        else:
            await net.lose_store("ben")
            net.grid.change("ben", capacity=0)
            await net.visit("ben")
        await net.visit("cat")
        await net.switch_off("cat")
        await net.check_content()


@pytest.mark.full
def test_a_restore_that_failed_does_not_acknowledge_the_late_backup(among):
    @among()
    async def story(net):
        await net.visit("ben")
        await net.back_up_folder({"thesis": 5000})
        await net.visit("cat")
        await net.back_up_folder({"thesis": 6000})
        last = (await net.at("ann", find_snapshots))[-1].id
        await net.lose_ann("ben")
        await net.at("new", replace_computer, "ann")
        await net.restore("new")
        net.grid.start("cat")
        await asyncio.sleep(90)
        assert (await net.restore("new")).failed == 1  # the thesis differs, and is not overwritten
        rule = BackupSettings(str(net.back / "docs"), "docs", forget=KeepRules(last=1), local_copy="no")
        assert (await net.at("new", run_with_hooks, BackupRequest(rule))).late.id == last


@pytest.mark.full
@pytest.mark.parametrize("restores_again", [False, full(True)])
def test_a_last_backup_that_turns_up_after_the_restore_is_kept_and_named(among, restores_again):
    @among()
    async def story(net):
        async def back_up_restored():
            rule = BackupSettings(str(net.back / "docs"), "docs", forget=KeepRules(last=1), local_copy="no")
            return await net.at("new", run_with_hooks, BackupRequest(rule))

        async def status():
            await net.at("new", ask_health)
            await asyncio.sleep(20)
            return (await net.at("new", ask_health)).sentence

        await net.visit("ben")
        await net.back_up_folder({"thesis": 5000})
        await net.visit("cat")
        await net.back_up_folder({"thesis": 6000, "letter": 3000})
        last = (await net.at("ann", find_snapshots))[-1].id
        await net.lose_ann("ben")
        await net.at("new", replace_computer, "ann")
        done = await net.restore("new")
        assert (done.restored, done.unasked) == (1, ("cat",))
        if not restores_again:
            assert (await back_up_restored()).late is None
        net.grid.start("cat")
        await asyncio.sleep(90)
        if restores_again:
            assert not (await net.restore("new", overwrite=True)).unasked
        else:
            assert f"Snapshot {last[:8]} of the computer that this one replaces" in await status()
            assert (await back_up_restored()).late.id == last
            await net.at("new", acknowledge)  # as after a mass change in any folder
            assert (await back_up_restored()).late.id == last
            await net.restore("new", at=last, overwrite=True)
            await net.at("new", acknowledge, "docs")
        net.check_restored()
        assert (await back_up_restored()).late is None
        assert last not in [one.id for one in await net.at("new", find_snapshots)]
        assert "safe at" in await status()
