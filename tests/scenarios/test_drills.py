"""A drill passes only by what the other computers have, leaves nothing behind, and tells "off" from "lost"."""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import replace

import msgspec
import pytest

from capsa.api.drill.record import read_drills
from capsa.api.drill.run import drill, try_and_record
from capsa.api.drill.unattended import UnattendedDrill
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.keystore import kit
from capsa.api.keystore.unlock import lock_node_keys
from capsa.api.members.revoke import revoke
from capsa.api.runtime import ThreadWorkers
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.client.drill.trial import DrillOptions
from capsa.client.files.blocks import block_ids
from capsa.client.gets.reader import FileReader
from capsa.client.scan.jobs import PutOptions
from capsa.core.control.commands import Greet, KeepKeys
from capsa.core.drill import Miss, Outcome
from capsa.core.ids import format_id
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.key_file import KdfCost, SealedKeystore
from capsa.core.messages import Get, Sync
from capsa.errors import CapsaError, IntegrityError, LockedError, UnreachableError
from capsa.node.members.membership import Members
from capsa.node.peer_handlers import PeerHandlers
from capsa.runtime import loop_time
from capsa.testing.world.members import SHAPE, Grid
from capsa.testing.world.sources import START, SeededEntropy
from capsa.testing.world.world import simulate
from tests.fuzz.targets.notes import vectors_of
from tests.node.network import noise
from tests.scenarios.devices import settle_again
from tests.scenarios.gaps import restart, revoke_laptop, snapshots_of
from tests.scenarios.removals import remove

LOST, OFF, WAITING, PASSED = Outcome.LOST, Outcome.UNREACHABLE, Outcome.WAITING, Outcome.PASSED
FILES = {"empty": b"", "note": b"a note", "film": noise(9000), "song": noise(3000, "song")}
HOUR, DAY = 3600, 86400


class Connection(CommandContext):
    def reader(self):
        return FileReader(self.link, workers=self.workers, shape=SHAPE)


class Family:
    """Ann's home, and friends who refuse to give the blocks that have `rotted`, and count those that they `gave`."""

    def __init__(self, root, monkeypatch):
        self.root, self.rotted, self.gave, self.time = root, set(), Counter(), START
        self.on_get = None
        handle = PeerHandlers.handle

        async def refusing(handlers, session, message, payload):
            if isinstance(message, Get):
                if self.on_get:
                    await self.on_get(message.id)
                if message.id in self.rotted:
                    raise IntegrityError("A block has rotted.")
                self.gave[message.id] += 1
            return await handle(handlers, session, message, payload)

        monkeypatch.setattr(PeerHandlers, "handle", refusing)

    def now(self):
        return self.time

    def play(self, story, names="ann ben", files=FILES):
        async def main(world):
            self.world, self.entropy = world, SeededEntropy(0, "drills")
            self.grid = Grid(world, names.split(), bare=["ann"], copies=1)
            await self.grid.gather()
            self.stored = await self.grid.put("ann", files) if files else {}
            await story()

        simulate(main, 0)

    async def connected(self, work, name="ann"):
        member = self.grid.members[name]
        home = DataDirectory(self.root, self.grid.network, member.keys.owner, member.device.node, name)

        async def command(client):
            facts, workers = await client.link.ask(Greet()), client.files.workers
            return await work(Connection(home, client.link, facts, workers, member.keys, self, self.entropy))

        return await self.grid.run(name, command)

    async def drill(self, name="ann", **how):
        return await self.connected(lambda connection: drill(connection, **how), name)

    async def sample(self, size):
        order = DrillOptions(size, self.entropy.take(32))
        return await self.connected(lambda connection: try_and_record(connection, order))

    async def look(self, name="ann", share=1.0, backing_up=lambda: False):
        """Make the node's try if one is due."""
        if not read_drills(self.root).is_due(self.time):
            return None
        return await self.connected(lambda home: UnattendedDrill(home, 10**6, share, backing_up).try_once(), name)

    async def blocks(self, stored):
        async def work(client):
            return [block async for block in block_ids(client.link, stored.cap, shape=SHAPE)]

        return await self.grid.run("ann", work)

    async def pages(self):
        async def work(client):
            return [ref.id async for _, ref in (await client.files.catalog.contents()).pages()]

        return await self.grid.run("ann", work)

    async def change(self, path, content):
        return (await self.grid.put("ann", {path: content}, PutOptions(new_version=True)))[path]

    async def snapshot(self, name):
        return await self.grid.run("ann", lambda client: snapshots_of(client).make(name=name))


@pytest.fixture
def family(tmp_path, monkeypatch):
    return Family(tmp_path, monkeypatch)


@pytest.mark.gate
@pytest.mark.parametrize("everything", [False, True])
def test_every_block_comes_from_the_others_once_and_the_pass_is_recorded(family, everything):
    async def story():
        done = await family.drill(everything=everything)
        assert (done.outcome, done.stored, done.files, done.size, done.missed) == (PASSED, 4, 4, 12006, ())
        blocks = [block for stored in family.stored.values() for block in await family.blocks(stored)]
        assert family.gave == Counter([*blocks, *await family.pages()])
        assert read_drills(family.root).passed == START

    family.play(story)


@pytest.mark.gate
@pytest.mark.parametrize("place", [0, 1, -1], ids=["root", "page", "chunk"])
def test_a_block_that_only_this_computer_has_is_lost(family, place):
    async def story():
        family.rotted = {(await family.blocks(family.stored[path]))[place] for path in ("film", "song")}
        done = await family.drill()
        assert (done.outcome, done.files) == (LOST, 2)
        assert set(done.missed) == {Miss("film", LOST), Miss("song", LOST)}
        assert read_drills(family.root).problem == "2 files could not be recovered"
        assert "film" not in (family.root / "drill.json").read_text()
        assert await family.grid.get_path("ann", "film") == FILES["film"]

    family.play(story)


@pytest.mark.gate
def test_a_page_of_the_catalog_that_only_this_computer_has_is_lost_with_the_files_on_it(family):
    async def story():
        await family.grid.put("ann", {"late": b"late"})
        family.rotted = set(await family.pages())
        done = await family.drill()
        assert done.outcome is LOST
        assert {Miss("", LOST), Miss("late", LOST)} <= set(done.missed)
        assert read_drills(family.root).problem == "a catalog could not be recovered"

    family.play(story)


@pytest.mark.gate
def test_a_head_that_only_this_computer_has_does_not_pass(family, monkeypatch):
    async def story():
        absorb = Members.absorb
        monkeypatch.setattr(Members, "absorb", lambda self, sync: absorb(self, msgspec.structs.replace(sync, heads=())))
        await family.grid.put("ann", {"late": b"late"})
        done = await family.drill()
        assert (done.outcome, done.files, done.missed) == (WAITING, 4, (Miss("", WAITING), Miss("late", WAITING)))
        assert not read_drills(family.root).passed

    family.play(story)


@pytest.mark.full
@pytest.mark.parametrize("reply", [Sync(heads=(b"rubbish",)), Sync()])
def test_a_member_that_withholds_heads_does_no_harm_beside_an_honest_one(family, monkeypatch, reply):
    async def story():
        handle = PeerHandlers.handle

        async def lying(handlers, session, message, payload):
            if isinstance(message, Sync) and handlers._config.name == "ben":
                return reply, ()
            return await handle(handlers, session, message, payload)

        monkeypatch.setattr(PeerHandlers, "handle", lying)
        await restart(family.grid, "ben")
        assert (await family.drill()).outcome is PASSED

    family.play(story, "ann ben cat")


@pytest.mark.gate
@pytest.mark.parametrize("names", ["ann ben", pytest.param("ann ben cat", marks=pytest.mark.full)])
def test_a_holder_that_is_off_is_no_loss_and_is_not_waited_for_by_each_block(family, names):
    async def story():
        family.world.network.partition(["ben"], [name for name in names.split() if name != "ben"])
        await asyncio.sleep(60)
        began = loop_time()
        done = await family.drill()
        assert (done.outcome, done.silent) == (OFF, ("ben",))
        assert loop_time() - began < 30
        assert not read_drills(family.root).problem

    family.play(story, names, {f"file {n}": noise(2000, str(n)) for n in range(40 if "cat" in names else 1)})


@pytest.mark.gate
@pytest.mark.parametrize(("full", "paths"), [({"owner_limit": 1}, ["new"]), ({"capacity": 0}, ["", "new"])])
def test_a_file_or_a_list_that_waits_for_its_copies_is_named_and_no_failure(family, full, paths):
    async def story():
        await restart(family.grid, "ben", **full)
        await family.grid.put("ann", {"new": noise(3000, "new")})
        done = await family.drill()
        assert (done.outcome, done.missed) == (WAITING, tuple(Miss(path, WAITING) for path in paths))
        assert not read_drills(family.root).problem

    family.play(story)


@pytest.mark.full
def test_a_file_without_copies_is_named_and_fails_nothing(family):
    async def story():
        await family.grid.put("ann", {"scratch": b"scratch"}, PutOptions(copies=0))
        done = await family.drill()
        assert (done.outcome, done.missed) == (PASSED, (Miss("scratch", Outcome.NO_COPIES),))

    family.play(story)


@pytest.mark.gate
def test_a_file_that_is_removed_during_the_drill_is_no_failure(family):
    async def story():
        root = family.stored["film"].cap.root

        async def remove_it(block):
            if block == root and not family.rotted:
                family.rotted.add(root)
                await family.grid.run("ann", lambda client: remove(client, "film"))

        family.on_get = remove_it
        done = await family.drill()
        assert (done.outcome, done.files, done.missed) == (PASSED, 3, ())

    family.play(story)


@pytest.mark.gate
def test_older_versions_and_what_only_snapshots_show_are_fetched_once(family):
    async def story():
        for name in ("monday", "tuesday"):
            await family.snapshot(name)
            await family.change("note", name.encode())
        await family.grid.run("ann", lambda client: remove(client, "song"))
        done = await family.drill(everything=True)
        assert (done.outcome, done.files, done.snapshots, max(family.gave.values())) == (PASSED, 6, 2, 1)
        family.rotted = {family.stored[path].cap.root for path in ("song", "note")}
        assert set((await family.drill(everything=True)).missed) == {Miss("note", LOST), Miss("song", LOST, "monday")}

    family.play(story)


@pytest.mark.gate
@pytest.mark.parametrize("part", ["record", "listing"])
def test_a_snapshot_that_only_this_computer_can_read_is_lost(family, part):
    async def story():
        made = await family.snapshot("monday")
        family.rotted = {made.entry.root if part == "record" else made.record.listing.id}
        done = await family.drill()
        [miss] = done.missed
        assert (done.outcome, done.snapshots, miss.key, bool(miss.snapshot)) == (LOST, 0, "", True)

    family.play(story)


@pytest.mark.gate
def test_another_computer_of_the_owner_drills_and_keeps_nothing(family):
    async def story():
        grid = family.grid
        await family.snapshot("monday")
        await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
        await grid.wait_connected()
        await grid.host("ann").stop()
        await asyncio.sleep(30)

        def disks():
            return [{n: d for n, d in grid.host(name).disk.contents().items() if "store/" in n} for name in names]

        names = ("laptop", "ben")
        before = disks()
        done = await family.drill("laptop")
        assert (done.outcome, done.files, done.snapshots) == (PASSED, 4, 1)
        assert disks() == before
        assert {file.name for file in family.root.iterdir()} == {"checksums", "drill.json"}

    family.play(story)


@pytest.mark.full
def test_a_recovered_computer_drills_the_files_of_the_revoked_one(family, monkeypatch):
    async def story():
        grid, ann = family.grid, family.grid.members["ann"]
        await family.snapshot("monday")
        await grid.cut_power("ann")
        await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
        await grid.wait_connected("laptop", "ben")
        monkeypatch.setattr(DataDirectory, "device", lambda home: grid.members[home.name].device)
        await family.connected(lambda connection: revoke(connection, format_id(ann.device.node)), "laptop")
        done = await family.drill("laptop")
        assert (done.outcome, done.files, done.snapshots, done.silent) == (PASSED, 4, 1, ())
        family.rotted = {family.stored["film"].cap.root}
        assert (await family.drill("laptop")).missed == (Miss("film", LOST),)

    family.play(story)


@pytest.mark.full
def test_the_last_list_of_a_revoked_computer_on_a_holder_that_is_off_does_not_pass(family):
    async def story():
        grid = family.grid
        await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
        await grid.wait_connected()
        await grid.host("ann").stop()
        await grid.host("cat").stop()
        await grid.put("laptop", {"thesis": b"thesis"})
        await grid.cut_power("laptop")
        grid.start("cat")
        await grid.wait_connected("ben", "cat")
        await asyncio.sleep(5)
        await grid.host("ben").stop()
        grid.start("ann")
        await grid.wait_connected("ann", "cat")
        await revoke_laptop(grid)
        assert (await family.drill()).missed == (Miss("", OFF),)

    family.play(story, "ann ben cat", {})


@pytest.mark.full
def test_a_drill_that_began_before_a_loss_was_found_does_not_clear_it(family):
    async def story():
        song = family.stored["song"].cap.root

        async def drill_meanwhile(block):
            if block == song:
                family.on_get = None
                await asyncio.sleep(1)
                family.rotted = {family.stored["note"].cap.root}
                assert (await family.drill()).outcome is LOST

        family.on_get = drill_meanwhile
        assert (await family.drill()).outcome is PASSED
        assert read_drills(family.root).problem == "1 file could not be recovered"

    family.play(story)


@pytest.mark.full
def test_lost_files_that_are_more_than_a_sample_are_all_tried_again(family):
    async def story():
        roots = [stored.cap.root for stored in family.stored.values()]
        family.rotted = set(roots)
        assert (await family.drill()).missing == len(roots)
        for root in roots:
            family.rotted = {root}
            assert (await family.sample(2500)).outcome is LOST

    family.play(story, files={f"file {n}": noise(500, str(n)) for n in range(8)})


@pytest.mark.gate
def test_a_lost_record_of_a_revoked_computer_fails_the_drill_until_it_is_forgotten(family, monkeypatch):
    async def story():
        grid, ann = family.grid, family.grid.members["ann"]
        family.rotted = {(await family.snapshot("monday")).entry.root}
        await grid.cut_power("ann")
        await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
        await grid.wait_connected("laptop", "ben")
        monkeypatch.setattr(DataDirectory, "device", lambda home: grid.members[home.name].device)
        await family.connected(lambda connection: revoke(connection, format_id(ann.device.node)), "laptop")
        assert (await family.drill("laptop")).outcome is Outcome.LOST
        [lost] = await family.connected(list_snapshots, "laptop")
        await family.connected(lambda connection: forget_snapshots(connection, SnapshotChoice([lost.id])), "laptop")
        done = await family.drill("laptop")
        assert (done.outcome, done.files, done.snapshots) == (PASSED, 4, 0)

    family.play(story)


@pytest.mark.gate
def test_a_small_sample_does_not_hide_what_an_earlier_drill_found_lost(family):
    async def story():
        assert [(await family.sample(2500)).size <= 2500 for _ in range(3)] == [True] * 3
        family.rotted = {(await family.blocks(family.stored["film"]))[-1]}
        assert (await family.drill(everything=True)).outcome is LOST
        assert [(await family.sample(2500)).outcome for _ in range(5)] == [LOST] * 5
        family.rotted.clear()
        assert (await family.sample(2500)).outcome is PASSED
        assert not read_drills(family.root).problem

    family.play(story)


@pytest.mark.full
@pytest.mark.parametrize(
    ("names", "files", "outcome"),
    [("ann", {}, Outcome.EMPTY), ("ann ben", {}, Outcome.EMPTY), ("ann", FILES, Outcome.ALONE)],
)
def test_nothing_to_try_is_no_pass(family, names, files, outcome):
    async def story():
        assert (await family.drill()).outcome is outcome
        assert not list(family.root.iterdir())

    family.play(story, names, files)


@pytest.mark.full
def test_a_node_that_ends_during_the_drill_proves_no_loss(family):
    async def story():
        async def end(block):
            if block == family.stored["film"].cap.root:
                family.grid.host("ann").power_off()

        async def work(connection):
            with pytest.raises(UnreachableError):
                await drill(connection)

        family.on_get = end
        await family.connected(work)
        assert not list(family.root.iterdir())

    family.play(story)


@pytest.mark.full
def test_the_card_of_the_last_kit_is_frozen_and_a_damaged_one_is_unknown(family, monkeypatch):
    monkeypatch.setattr(kit, "newest_secret", lambda connection: asyncio.sleep(0, b"another secret"))
    cards = vectors_of("cards")
    damaged = [b"", b"\xff", *(one["text"].encode() for one in cards["must_fail"] if one["what"] == "card")]

    async def work(connection):
        for noted in (cards["card"].encode(), *damaged):
            (family.root / "kit.card").write_bytes(noted)
            assert await kit.try_printed_card(connection) == ("unknown" if noted in damaged else "outdated")

    family.play(lambda: family.connected(work), files={})


# --- the node's own drills


@pytest.mark.gate
def test_the_node_drills_once_a_month(family):
    async def story():
        outcomes = []
        for day in (0, 1, 29, 30, 31):
            family.time = START + day * DAY
            outcomes.append((done := await family.look()) and done.outcome)
        assert outcomes == [PASSED, None, None, PASSED, None]
        assert set(family.gave.values()) == {2}
        assert {file.name for file in family.root.iterdir()} == {"checksums", "drill.json"}

    family.play(story)


@pytest.mark.gate
@pytest.mark.parametrize("name", ["ann", pytest.param("laptop", marks=pytest.mark.full)])
def test_holders_that_are_never_on_together_pass_in_several_tries(family, name):
    async def story():
        if name == "laptop":  # it has no chunks of its own, only the pages that it has read
            await settle_again(family.grid, name, of="ann", via="ben", capacity=0)
            await family.grid.wait_connected()

            async def read(client):
                for page in await family.pages():
                    await client.link.fetch(page, keep=True)
                for stored in family.stored.values():
                    blocks = await family.blocks(stored)
                    for block in blocks:
                        if len(await client.link.fetch(block)) < 900:
                            await client.link.fetch(block, keep=True)

            await family.grid.run(name, read)
            await family.grid.host("ann").stop()
        outcomes = []
        for hour in range(8):
            family.time = START + hour * HOUR
            on, off = ("ben", "cat") if hour % 2 else ("cat", "ben")
            await family.grid.host(off).stop()
            if not family.grid.host(on).running:
                family.grid.start(on)
            await family.grid.wait_connected(name, on)
            done = await family.look(name)
            outcomes += [done.outcome] if done else []
        assert outcomes[0] is OFF
        assert outcomes[-1] is PASSED
        assert LOST not in outcomes

    family.play(story, "ann ben cat")


@pytest.mark.full
def test_the_node_leaves_the_line_to_others_and_waits_for_a_backup(family):
    async def story():
        async def timed(**how):
            family.time += 30 * DAY
            began = loop_time()
            assert (await family.look(**how)).outcome is PASSED
            return loop_time() - began

        assert await timed(share=0.2) > 3 * await timed()
        until, asked = loop_time() + 100, []

        async def note(block):
            asked.append(loop_time())

        family.on_get = note
        await timed(backing_up=lambda: loop_time() < until)
        assert min(asked) >= until

    family.play(story)


@pytest.mark.full
def test_the_node_ends_its_try_when_the_keys_are_locked(family, monkeypatch):
    monkeypatch.delenv("CAPSA_PASSPHRASE", raising=False)
    monkeypatch.setattr("capsa.api.keystore.unattended.recall_keys", lambda home: None)
    # Simulated time would race ahead of real threads.
    monkeypatch.setattr(ThreadWorkers, "run", lambda workers, lane, work: asyncio.sleep(0, work()))
    monkeypatch.setattr(asyncio, "to_thread", lambda work, home: asyncio.sleep(0, work(home)))
    entropies, derive = [], OwnerKeys.from_entropy
    monkeypatch.setattr(OwnerKeys, "from_entropy", lambda entropy: entropies.append(entropy) or derive(entropy))

    async def work(connection):
        entropy = entropies[0]
        light = KdfCost(memory_kib=8, passes=1, lanes=1)
        sealed = SealedKeystore.seal(entropy, "secret", owner=connection.home.owner, salt=bytes(16), hardness=light)
        monkeypatch.setattr(DataDirectory, "keystore", lambda home: sealed)
        await connection.link.ask(KeepKeys(entropy, HOUR))
        unattended = UnattendedDrill(replace(connection, opened=None), 10**6, 1.0, lambda: True)
        trying = asyncio.create_task(unattended.try_once())
        await asyncio.sleep(100)
        assert not trying.done()
        await lock_node_keys(connection.link)
        with pytest.raises(LockedError):
            await asyncio.wait_for(trying, 10)
        assert not read_drills(family.root).problem

    family.play(lambda: family.connected(work))


@pytest.mark.full
def test_the_node_fetches_nothing_if_it_cannot_note_that_it_did(family):
    async def story():
        (family.root / "drill.json.new").mkdir()

        async def work(connection):
            with pytest.raises(CapsaError, match="json cannot be written: Is a directory"):
                await UnattendedDrill(connection, 10**6, 1.0, lambda: False).try_once()

        await family.connected(work)
        assert not family.gave
        assert (await family.drill()).outcome is PASSED

    family.play(story)
