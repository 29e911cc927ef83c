"""The health status covers the files of all computers of an owner, with open keys and with locked ones."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from capsa.api.health.assessment import ask_health
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.client.copies.replication import ask_summary
from capsa.client.encode.upload import Upload
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.members import publish, read_roster
from capsa.client.needs.offload import FileOffloader
from capsa.client.scan.jobs import PutOptions
from capsa.client.snapshots.maker import SnapshotService
from capsa.core.catalog.moves import Route
from capsa.core.control.commands import EmptyBin, Greet, OpenPuts
from capsa.core.copies.grades import Grade, GradeClaims
from capsa.core.members.statements import revoke
from capsa.core.messages import Find, GetPart, Have
from capsa.errors import DiskError, LockedError
from capsa.node.copies.census import Census
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.peer_handlers import PeerHandlers
from capsa.stores.segments import SegmentStore
from capsa.testing.swarm.snapshots.cluster import MemoryNotes
from capsa.testing.world.inspection import forget_block, lose_store
from capsa.testing.world.members import PAGE_SIZE, SHAPE, TIMING, Grid
from capsa.testing.world.sources import START
from capsa.testing.world.world import simulate
from tests.scenarios.gaps import snapshots_of

pytestmark = pytest.mark.gate
NOTICED_SECONDS = 16
QUICK = replace(TIMING, confirm=40.0, confirm_returned=5.0)
UNCOUNTED = "All stored data is safe at ben's. Whether it includes any files has not been checked yet."


class Household:
    """Ann's computers among her friends'."""

    def __init__(self, world, folder, names, copies):
        self.world, self.folder = world, folder
        self.grid = Grid(world, names.split(), copies=copies)
        for name in self.grid.members:
            self.grid.change(name, timing=QUICK)

    async def connect(self, client, name, *, locked=False):
        member, host = self.grid.members[name], self.grid.host(name)
        home = DataDirectory(self.folder, self.grid.network, member.keys.owner, member.device.node, name)
        facts, keys = await client.link.ask(Greet()), None if locked else member.keys
        return CommandContext(home, client.link, facts, host.workers, keys, host.clock, host.entropy)

    async def ask(self, name, *, locked=False):
        async def work(client):
            return await ask_health(await self.connect(client, name, locked=locked))

        return await self.grid.run(name, work)

    async def says(self, name, safety, words=""):
        """Check the health status with open keys, and that it is the same with locked ones."""
        health = await self.ask(name)
        assert (health.safety, words in health.sentence) == (safety, True), health
        assert await self.ask(name, locked=True) == health
        return health

    async def put(self, name, *paths, size=5_000, **options):
        await self.grid.put(name, {path: self.world.rng.randbytes(size) for path in paths}, PutOptions(**options))

    async def add(self, name, **settings):
        self.grid.add(self.grid.new_device(name, of="ann", via="ben"))
        self.grid.change(name, timing=QUICK, **settings)
        self.grid.start(name)
        await self.grid.wait_connected(name, "ben")
        await asyncio.sleep(QUICK.sync)

    async def off(self, *names):
        for name in names:
            await self.grid.cut_power(name)
        await asyncio.sleep(NOTICED_SECONDS)

    async def on(self, name):
        self.grid.start(name)
        await asyncio.sleep(NOTICED_SECONDS)


@pytest.fixture
def story(tmp_path, monkeypatch):
    monkeypatch.setitem(Upload.__init__.__kwdefaults__, "part_blocks", 8)
    # The simulated computers have no keystore, so their keys stay locked unless a test passes them in.
    locked = AsyncMock(side_effect=LockedError("The keys are locked."))
    monkeypatch.setattr("capsa.api.keystore.unattended.open_unattended", locked)

    def tell(main, names="ann ben", copies=1):
        async def whole(world):
            household = Household(world, tmp_path, names, copies)
            await household.grid.gather()
            await main(household)

        simulate(whole, 1)

    return tell


def test_a_file_is_not_safe_while_the_head_that_names_it_is_on_its_way(story, monkeypatch):
    spread, asked = Gossiper.spread, []

    async def main(ann):
        async def ask_first(gossiper, news):
            if news.heads and not asked:
                asked.append(await ann.ask("ann", locked=True))
            return await spread(gossiper, news)

        monkeypatch.setattr(Gossiper, "spread", ask_first)
        await ann.put("ann", "a")
        assert asked[0].sentence == "Files are being stored."
        await ann.says("ann", "safe")

    story(main)


def test_a_night_without_the_partner_is_calm_and_not_green(story):
    async def main(ann):
        await ann.says("ann", "empty", "Nothing is stored yet.")
        await ann.put("ann", "a", "b")
        assert (await ann.ask("ann", locked=True)).sentence == UNCOUNTED
        await ann.says("ann", "safe", "Your 2 files are safe at ben's.")
        await ann.off("ben")
        assert (await ann.ask("ann", locked=True)).safety == "working"
        await ann.says("ann", "working", "ben's computer has been off since")
        await ann.put("ann", "c")
        await ann.says("ann", "working", "One new file waits for it.")
        await ann.on("ben")
        assert (await ann.ask("ann", locked=True)).safety == "safe"

    story(main)


def test_one_friend_of_several_may_sleep_unless_a_file_is_only_there(story):
    async def main(ann):
        await ann.put("ann", "twice", copies=2)
        await ann.off("cleo")
        await ann.says("ann", "safe", "cleo's computer has been off since")
        await ann.put("ann", "once", copies=1)
        await ann.on("cleo")
        await ann.off("ben")
        assert (await ann.ask("ann", locked=True)).safety == "working"
        await ann.says("ann", "working", "One file has copies there.")

    story(main, "ann ben cleo", copies=2)


def test_it_is_not_green_while_a_put_is_under_way(story):
    async def main(ann):
        await ann.put("ann", "a")

        async def begin(client):
            await client.link.ask(OpenPuts((b"n" * 32,), (bytes(16),)))
            return await ann.ask("ann"), await ann.ask("ann", locked=True)

        assert {one.sentence for one in await ann.grid.run("ann", begin)} == {"Files are being stored."}
        await ann.says("ann", "safe")

    story(main)


@pytest.mark.full
def test_the_files_of_a_lost_computer_are_safe_before_it_is_revoked(story):
    async def main(ann):
        await ann.put("ann", "a", "b", "c")
        await ann.put("ann", "large", size=20_000)  # of several claim parts

        async def rearrange(client):
            for route in (Route("a", "moved", True), Route("large", "copied", False)):
                assert [one async for one in client.files.mover.carry(route)]
            await SnapshotService(client.files, MemoryNotes(), shape=SHAPE).make()
            assert [one async for one in client.files.remover.remove(["b"])]

        await ann.grid.run("ann", rearrange)
        await ann.says("ann", "safe", "Your 4 files")
        await ann.off("ann")
        await ann.add("new")
        never = await ann.ask("new", locked=True)
        assert (never.safety, "capsa unlock" in never.advice) == ("working", True)
        await ann.says("new", "safe", "Your 4 files are safe at ben's and cleo's.")

        async def grade(client):
            large = (await (await client.files.catalog.contents()).look_up("large")).current
            return await client.link.ask(GradeClaims((large.claim,) * 2, (large.blocks, large.blocks + 1)))

        assert (await ann.grid.run("new", grade)).grades == (Grade.SAFE, Grade.UNKNOWN)  # as if a part were gone
        await ann.off("new")
        await ann.on("new")
        await ann.put("new", "note")
        assert (await ann.ask("new", locked=True)).safety == "safe"

    story(main, "ann ben cleo", copies=2)


def test_a_claim_that_is_released_while_the_census_catches_up_is_graded_as_released(story, monkeypatch):
    async def remove_while_grading(client):
        waiting, caught_up = asyncio.Event(), asyncio.Event()

        async def catch_up_slowly(census):
            waiting.set()
            await caught_up.wait()
            return True

        file = (await (await client.files.catalog.contents()).look_up("a")).current
        unknown_claim = bytes(len(file.claim))
        with monkeypatch.context() as patch:
            patch.setattr(Census, "must_poll_locally", lambda census: True)
            patch.setattr(Census, "catch_up_locally", catch_up_slowly)
            async with asyncio.TaskGroup() as group:
                question = GradeClaims((file.claim, unknown_claim), (file.blocks, 1))
                grading = group.create_task(client.link.ask(question))
                await waiting.wait()
                assert [one async for one in client.files.remover.remove(["a"])]
                caught_up.set()
        assert grading.result().details[0].released

    async def main(ann):
        await ann.put("ann", "a")
        await ann.grid.run("ann", remove_while_grading)

    story(main, "ann", copies=0)


@pytest.mark.parametrize("seen", [True, False], ids=["after a count", "before any"])
def test_a_file_that_its_last_holder_lost_is_missed(story, seen):
    async def main(ann):
        await ann.put("ann", "thesis")
        await ann.off("ann")
        await ann.add("new")
        await ann.put("new", "note")
        if seen:
            await ann.says("new", "safe", "Your 2 files")
        await ann.off("new", "ben")
        lose_store(ann.grid.host("ben"))
        await ann.on("ben")
        await ann.on("new")
        assert (await ann.ask("new", locked=True)).safety in ("working", "risk")
        await ann.says("new", "risk")
        await ann.put("new", "more")
        assert (await ann.ask("new", locked=True)).safety == "risk"

    story(main)


def test_any_missing_block_of_a_lost_computer_counts_not_only_the_first(story):
    async def main(ann):
        await ann.put("ann", "thesis", size=20_000)
        await ann.off("ann", "ben")
        await forget_block(ann.grid, "ben", index=7)
        await ann.on("ben")
        await ann.add("new")
        assert (await ann.says("new", "risk", "One file could not be found.")).unknown == 1

    story(main)


def test_a_put_that_the_lost_computer_never_ended_is_no_fault(story):
    async def main(ann):
        await ann.put("ann", "thesis")
        await ann.add("new", capacity=0)

        async def claim_only(client):
            client.files.recorder.transact = Mock(side_effect=InterruptedError)
            with suppress(InterruptedError):
                await client.put({"half": ann.world.rng.randbytes(5_000)}, PutOptions(copies=2))

        await ann.grid.run("ann", claim_only)
        await ann.off("ann")
        await ann.says("new", "safe", "Your file is safe")
        await ann.put("new", "note")
        assert (await ann.ask("new", locked=True)).safety == "safe"
        assert (await ann.grid.run("new", lambda client: ask_summary(client.link))).worst

    story(main)


def test_an_unfinished_put_is_excused_only_until_it_is_continued(story):
    async def main(ann):
        await ann.put("ann", "a")
        contents, options = {"half": ann.world.rng.randbytes(5_000)}, PutOptions(copies=0)

        async def claim_only(client):
            client.files.recorder.transact = Mock(side_effect=InterruptedError)
            with suppress(InterruptedError):
                await client.put(contents, options)

        await ann.grid.run("ann", claim_only)
        await ann.says("ann", "safe", "Your file is safe")
        await ann.grid.put("ann", contents, options)
        assert (await ann.ask("ann", locked=True)).safety == "risk"

    story(main)


def test_a_restart_at_night_is_calm_and_leaves_no_alarm_behind(story):
    async def main(ann):
        await ann.add("desktop", capacity=0)
        await ann.put("ann", "a")
        await ann.says("desktop", "safe")
        await ann.off("ben", "ann")
        await ann.grid.host("desktop").stop()
        await ann.on("desktop")
        assert (await ann.ask("desktop", locked=True)).safety == "working"
        await ann.says("desktop", "working", "have been off since")
        await ann.on("ben")
        assert (await ann.ask("desktop", locked=True)).safety == "safe"

    story(main)


def test_a_store_that_cannot_be_read_has_a_health_status(story, monkeypatch):
    async def fail(*_):
        raise DiskError("The index cannot be read.")

    async def main(ann):
        await ann.add("desktop")
        await ann.put("desktop", "a")
        with monkeypatch.context() as patch:
            patch.setattr(SegmentStore, "parts", fail)
            patch.setattr(SegmentStore, "stats", fail)
            await ann.says("ann", "risk", "The index cannot be read.")

    story(main)


def test_open_keys_have_figures_while_no_count_is_due(story):
    async def main(ann):
        await ann.put("ann", "a")
        await ann.says("ann", "safe")
        await ann.put("ann", "b")

        async def begin(client):
            await client.link.ask(OpenPuts((b"n" * 32,), (bytes(16),)))
            return await ann.ask("ann")

        health = await ann.grid.run("ann", begin)
        assert (health.safety, health.files, health.complete) == ("working", 1, 1)

    story(main)


def test_keys_that_are_always_locked_follow_a_computer_that_answers(story):
    async def main(ann):
        await ann.add("desktop")
        await ann.put("ann", "a")
        assert (await ann.ask("desktop", locked=True)).safety == "safe"
        await ann.off("ben")
        await ann.put("ann", "b", copies=2)
        assert (await ann.ask("desktop", locked=True)).safety == "working"
        await ann.on("ben")
        assert (await ann.ask("desktop", locked=True)).safety == "safe"

    story(main)


def test_a_file_that_was_removed_while_this_computer_was_off_is_not_missed(story):
    async def main(ann):
        await ann.add("desktop", capacity=0)
        await ann.put("ann", "stays")
        await ann.put("ann", "goes")
        await ann.says("desktop", "safe")
        await ann.off("desktop")
        await ann.grid.run("ann", lambda client: anext(client.files.remover.remove(["goes"])))
        await asyncio.sleep(NOTICED_SECONDS)
        assert (await ann.grid.run("ben", lambda client: client.link.ask(EmptyBin()))).blocks
        await ann.off("ann")
        await ann.on("desktop")
        assert (await ann.grid.run("desktop", lambda client: ask_summary(client.link))).worst is Grade.SAFE

    story(main)


def test_members_read_nothing_for_a_health_status_and_are_not_asked_twice(story, monkeypatch):
    asked, handle = Counter(), PeerHandlers.handle

    async def count(self, session, message, payload):
        asked[type(message)] += 1
        return await handle(self, session, message, payload)

    async def main(ann):
        await ann.put("ann", "a", "b")
        await ann.put("ben", "not hers")
        await ann.add("new", capacity=0)
        await ann.off("ann")
        await ann.says("new", "safe")
        for _ in range(2):
            asked.clear()
            await ann.says("new", "safe")
            assert not asked.keys() & {Find, GetPart, Have}
            await asyncio.sleep(QUICK.confirm)

    monkeypatch.setattr(PeerHandlers, "handle", count)
    story(main)


async def lose_with_the_computer(ann, *blocks):
    """Have Ben lose some blocks, and Ann her computer, which a new one revokes."""
    await ann.off("ann", "ben")
    for block in blocks:
        await forget_block(ann.grid, "ben", among={block})
    await ann.on("ben")
    await ann.add("new")
    old = ann.grid.members["ann"]
    roster, node = (
        await ann.grid.run("new", lambda client: read_roster(client.link, old.config.network)),
        old.device.node,
    )
    statement = revoke(
        old.keys.signing, roster.network, subject=node, created=int(START), keeps=roster.statements_to_keep(node)
    )
    await ann.grid.run("new", lambda client: publish(client.link, [statement]))
    await asyncio.sleep(NOTICED_SECONDS)


def test_a_snapshot_that_cannot_be_read_is_an_alarm_until_it_is_forgotten(story):
    async def forget(client):
        contents = await client.files.catalog.contents()
        await snapshots_of(client).forget(await read_snapshots(client.link, contents, with_unreadable=True))

    async def main(ann):
        await ann.put("ann", "a", size=100)
        made = await ann.grid.run("ann", lambda client: snapshots_of(client).make())
        await lose_with_the_computer(ann, made.entry.root)
        await ann.says("new", "lost")
        await ann.grid.run("new", forget)
        await ann.says("new", "safe")

    story(main)


def test_files_are_counted_beside_a_snapshot_that_has_lost_its_list(story):
    async def main(ann):
        await ann.put("ann", "a", size=100)
        made = await ann.grid.run("ann", lambda client: snapshots_of(client).make())
        stored = await ann.grid.put("ann", {"b": b"later"})
        await lose_with_the_computer(ann, made.record.listing.id, stored["b"].cap.root)
        health = await ann.ask("new")
        assert (health.safety, health.files, health.lost) == ("lost", 2, 1)

    story(main)


def test_a_lost_file_that_is_removed_is_not_missed_while_the_node_rests(story, monkeypatch):
    async def main(ann):
        stored = await ann.grid.put("ann", {"a": b"stays", "b": b"is lost"})
        await lose_with_the_computer(ann, stored["b"].cap.root)
        monkeypatch.setattr("capsa.node.control.grades.pause_after_count", lambda _: 600.0)
        await ann.says("new", "lost")
        await ann.grid.run("new", lambda client: anext(client.files.remover.remove(["b"])))
        await ann.says("new", "safe", "Your file is safe")

    story(main)


def test_an_offloaded_file_whose_holders_stay_off_is_not_called_lost(story):
    async def main(ann):
        old = ann.grid.members["ann"]

        async def offload(client):
            contents = await client.files.catalog.contents()
            offloader = FileOffloader(client.link, contents, home=old.device.node, small=PAGE_SIZE)
            assert (await anext(offloader.offload(["film"]))).error is None

        ann.grid.change("ann", timing=replace(QUICK, repair_after=30.0))
        await ann.off("ann", "dora")
        await ann.on("ann")
        await ann.put("ann", "film")
        await ann.grid.run("ann", offload)
        await ann.says("ann", "safe")
        await ann.off("ben", "cleo")
        await ann.on("dora")
        await asyncio.sleep(60)
        health = await ann.says("ann", "working", "One file could not be found.")
        assert (health.lost, health.unknown) == (0, 1)
        gone = [ann.grid.members[name].keys.owner for name in ("ben", "cleo")]
        statements = [revoke(old.keys.signing, ann.grid.network, subject=one, created=int(START)) for one in gone]
        await ann.grid.run("ann", lambda client: publish(client.link, statements))
        await ann.says("ann", "lost")

    story(main, "ann ben cleo dora")


def test_snapshots_without_a_current_file_are_something_stored(story):
    async def main(ann):
        await ann.put("ann", "a")
        await ann.grid.run("ann", lambda client: snapshots_of(client).make())
        await ann.grid.run("ann", lambda client: anext(client.files.remover.remove(["a"])))
        await ann.says("ann", "safe", "Your snapshots are safe at ben's.")

    story(main)


def test_copies_at_a_member_who_was_revoked_a_moment_ago_do_not_count_with_locked_keys(story):
    async def main(ann):
        await ann.put("ann", "a")
        ann.grid.change("ann", timing=replace(QUICK, tick=5.0))  # so that it does not look by itself just then
        await ann.off("ann")
        await ann.on("ann")
        key, network = ann.grid.members["ann"].keys.signing, ann.grid.network
        statement = revoke(key, network, subject=ann.grid.members["ben"].keys.owner, created=int(START) + 1)
        await ann.grid.run("ann", lambda client: publish(client.link, [statement]))
        assert (await ann.ask("ann", locked=True)).safety == "working"

    story(main, "ann ben cat", copies=2)


def test_a_snapshot_that_was_made_while_a_file_was_out_of_reach_is_no_loss(story):
    async def main(ann):
        await ann.put("ann", "a")
        await ann.add("new", capacity=0)
        await ann.says("new", "safe")
        await ann.off("ann", "ben")
        assert (await ann.grid.run("new", lambda client: snapshots_of(client).make())).record.lacking
        await ann.on("ben")
        await ann.on("ann")
        await ann.says("ann", "safe")

    story(main)
