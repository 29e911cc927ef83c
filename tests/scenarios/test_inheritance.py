"""The files of a revoked computer: the owner's others count, repair and offload them as their own."""

from __future__ import annotations

import asyncio
from collections import Counter
from unittest import mock

import pytest
from msgspec.structs import replace

from capsa.api.copies.verification import verify_copies
from capsa.client.claim.signer import Signer
from capsa.client.copies.counts import ask_copies, wait_for_inheritance
from capsa.client.files.blocks import blocks_of
from capsa.client.members import publish, read_roster
from capsa.client.needs.offload import FileOffloader
from capsa.client.scan.jobs import PutOptions
from capsa.client.snapshots.renewal import Renewal
from capsa.core.claims import ClaimItem, is_page_claim
from capsa.core.control import status as q
from capsa.core.control.copies import Evict, StopCountingCopies
from capsa.core.copies.departure import Leave, LeaveStep, Readiness, judge_readiness
from capsa.core.members.statements import revoke
from capsa.node.copies.copy_sender import CopySender
from capsa.node.copies.inheritance import Inheritance
from capsa.stores.segments import SegmentStore
from capsa.testing.world.inspection import holdings, lose_store
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import lying
from capsa.testing.world.members import PAGE_SIZE, SHAPE, TIMING, Grid
from capsa.testing.world.sources import START
from capsa.testing.world.world import simulate
from tests.scenarios.devices import settle_again
from tests.scenarios.gaps import restart, snapshots_of
from tests.scenarios.offloading import Witness
from tests.scenarios.removals import claim_of, remove, view_of

QUICK = replace(TIMING, repair_after=120.0, confirm=15.0, collect=15.0, mend=10.0, confirm_returned=10.0)
SETTLED = 40.0
"""Seconds in which audits, orphan repair and offloading have had several turns."""
FILM = 20_000


class Estate:
    """Ann's first computer has stored a film and a note at her friends'; a laptop of hers is to inherit them."""

    def __init__(self, world, friends, *, copies=1):
        self.world, self.friends = world, friends.split()
        self.grid = Grid(world, ["ann", *self.friends], copies=copies)
        self.files = {"film": world.rng.randbytes(FILM), "note": b"note"}
        for name in self.grid.members:
            self.grid.change(name, timing=QUICK)

    async def begin(self):
        await self.grid.gather()
        await self.grid.put("ann", self.files)
        return self

    async def add(self, name="laptop", **settings):
        await settle_again(self.grid, name, of="ann", via=self.friends[0], timing=QUICK, **settings)
        await self.grid.wait_connected(*self.running)

    @property
    def running(self):
        return [name for name in self.grid.members if self.grid.host(name).running]

    async def revoke(self, name="ann", *, at="laptop"):
        await self.grid.cut_power(name)
        subject, key = self.grid.members[name].device.node, self.grid.members[at].keys.signing
        roster = await self.grid.run(at, lambda client: read_roster(client.link, self.grid.network))
        statement = revoke(
            key, roster.network, subject=subject, created=int(START), keeps=roster.statements_to_keep(subject)
        )
        await self.grid.run(at, lambda client: publish(client.link, [statement]))
        await self.grid.run(at, lambda client: wait_for_inheritance(client.link))

    async def start(self, *names):
        self.grid.start(*names)
        await self.grid.wait_connected(*self.running)

    async def ask(self, message, at="laptop"):
        return await self.grid.run(at, lambda client: client.link.ask(message))

    async def status(self, at="laptop"):
        return await self.ask(q.Status(), at)

    async def copies(self, path="film", at="laptop"):
        versions, home = (await view_of(self.grid, at, path)).versions, self.grid.members[at].device.node
        [found] = await self.grid.run(at, lambda client: ask_copies(client.link, versions, home=home))
        return found

    async def counts(self, path="film", at="laptop"):
        found = await self.copies(path, at)
        return found.durable, found.wanted, "elsewhere" if found.offloaded else "here" if found.counted else "unknown"

    async def offload(self, path="film", at="laptop", *, undo=False):
        async def work(client):
            contents, home = await client.files.catalog.contents(), self.grid.members[at].device.node
            offloader = FileOffloader(client.link, contents, home=home, undo=undo, small=PAGE_SIZE)
            return [one async for one in offloader.offload([path])]

        [outcome] = await self.grid.run(at, work)
        return outcome

    async def verify(self, at="laptop", **how):
        if how.get("repair"):
            await self.grid.run(at, lambda client: wait_for_inheritance(client.link))
            await self.grid.run(at, lambda client: Renewal(client.files, snapshots_of(client)).run())
        return await self.grid.run(at, lambda client: verify_copies(client.files.recorder, shape=SHAPE, **how))

    async def taken(self, sender=None):
        """The bytes of blocks that all running nodes were sent, by one node or by any."""
        node = sender and self.grid.members[sender].device.node
        replies = [await self.ask(q.Transfers(), name) for name in self.running]
        return sum(line.taken_size for reply in replies for line in reply.nodes if node in (None, line.node))

    async def is_quiet(self):
        """Whether no block is sent for a while, and no node is accused of losing some."""
        before = await self.taken()
        await asyncio.sleep(SETTLED)
        return await self.taken() == before and not any([(await self.status(name)).missed for name in self.running])

    async def on_disks(self, claim):
        """Stop all nodes; return on how many disks the blocks of a claim are, as the set of these numbers."""
        counts = Counter()
        for name in self.running:
            await self.grid.host(name).stop()
            counts.update(block for one, block in await holdings(self.grid, name) if one == claim)
        return set(counts.values())


def scenario(friends, *, copies=1, seed=0):
    def run(story):
        async def main(world):
            await story(await Estate(world, friends, copies=copies).begin())

        simulate(main, seed)

    return run


@pytest.mark.gate
@pytest.mark.parametrize("capacity", [0, pytest.param(10**9, marks=pytest.mark.full)])
def test_a_remaining_computer_makes_the_missing_copy_on_its_own_disk_and_uploads_nothing(capacity):
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=capacity)
        await estate.revoke()
        await estate.grid.wait_replicated("laptop", within=10)
        assert [await estate.counts(path) for path in estate.files] == [(2, 2, "here")] * 2
        report = await estate.verify()
        assert (report.files, report.missing, report.wanted) == (2, 0, 2)
        stored = await estate.grid.put("laptop", estate.files)
        assert [(one.unchanged, one.durable, one.wanted) for one in stored.values()] == [(True, 2, 2)] * 2
        [ben] = (await estate.ask(q.Balance())).owners
        assert ben.kept_by > FILM
        assert await estate.taken("laptop") == 0

        await estate.grid.host("ben").stop()
        await estate.grid.host("laptop").restart()
        assert await estate.grid.get_path("laptop", "film") == estate.files["film"]
        assert not (await estate.ask(q.Unfinished())).unasked


@pytest.mark.full
def test_what_holders_have_made_up_for_stays_with_them_until_it_is_asked_for():
    @scenario("ben cat")
    async def _(estate):
        await estate.grid.cut_power("ann")
        await asyncio.sleep(QUICK.repair_after + 30)
        await estate.add(capacity=0)
        await estate.revoke()
        assert [await estate.counts(path) for path in estate.files] == [(2, 2, "elsewhere")] * 2
        assert (await estate.status()).size_bytes < FILM / 4
        for path in estate.files:
            assert (await estate.offload(path, undo=True)).size == len(estate.files[path])
            assert await estate.counts(path) == (2, 2, "here")


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("remaining", [{"laptop": 0}, {"laptop": 10**9}, {"laptop": 10**9, "server": 10**9}], ids=str)
def test_remaining_computers_and_holders_come_to_rest_with_all_copies(remaining, seed):
    @scenario("ben cat dan", seed=seed)
    async def _(estate):
        for name, capacity in remaining.items():
            await estate.add(name, capacity=capacity)
        await estate.revoke()
        await asyncio.sleep(SETTLED)
        assert await estate.is_quiet()
        for name in remaining:
            assert (await estate.offload(at=name)).error is None
        await asyncio.sleep(SETTLED)
        assert await estate.is_quiet()
        assert [(await estate.status(name)).underreplicated for name in remaining] == [0] * len(remaining)
        assert min(await estate.on_disks(await claim_of(estate.grid, "laptop", "film"))) == 2


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("copies", [0, 1])
def test_two_remaining_computers_that_offload_at_once_lose_nothing(copies, seed, monkeypatch):
    Witness(monkeypatch, copies + 1)

    @scenario("ben", copies=1, seed=seed)
    async def _(estate):
        grid, remaining = estate.grid, ("laptop", "server")
        film = estate.world.rng.randbytes(FILM)
        await grid.put("ann", {"rare": film}, PutOptions(copies=copies))
        if not copies:
            assert (await estate.offload("rare", "ann")).error is None
        for name in remaining:
            await estate.add(name)
        await estate.revoke()
        await asyncio.sleep(10)
        for name in remaining:
            assert (await estate.offload("rare", name, undo=True)).error is None
        await asyncio.sleep(SETTLED)
        await asyncio.gather(*(estate.offload("rare", name) for name in remaining))
        await asyncio.sleep(SETTLED)
        assert await estate.is_quiet()
        assert await grid.get_path("laptop", "rare") == film


@pytest.mark.full
def test_two_remaining_computers_that_leave_at_once_do_not_count_on_each_other():
    @scenario("ben")
    async def _(estate):
        remaining = ("laptop", "server")
        for name in remaining:
            await estate.add(name)
        await estate.revoke()
        await asyncio.sleep(10)
        for name in remaining:
            assert (await estate.offload(at=name, undo=True)).error is None
        await estate.grid.cut_power("ben")
        await asyncio.sleep(QUICK.repair_after + 20)
        assert [await estate.counts(at=name) for name in remaining] == [(2, 2, "here")] * 2
        await asyncio.gather(*(estate.ask(Leave(LeaveStep.BEGIN), name) for name in remaining))
        await asyncio.sleep(SETTLED)
        readiness = [judge_readiness(await estate.ask(Leave(LeaveStep.ASK), name)) for name in remaining]
        assert readiness != [Readiness.READY] * 2


@pytest.mark.full
def test_a_holder_that_evicts_the_owner_is_not_accused_or_sent_it_again():
    @scenario("ben cat dan")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.revoke()
        await asyncio.sleep(SETTLED)
        assert (await estate.offload(undo=True)).error is None
        evicted = await estate.ask(Evict((estate.grid.members["ann"].keys.owner,)), "ben")
        assert evicted.owners[0].size_bytes
        await asyncio.sleep(SETTLED)
        assert await estate.is_quiet()
        assert not (await estate.ask(Evict(()), "ben")).owners[0].size_bytes
        assert (await estate.verify()).missing == 0


@pytest.mark.full
def test_a_member_that_was_off_is_named_and_asked_when_it_is_back():
    @scenario("ben cat")
    async def _(estate):
        await estate.grid.host("cat").stop()
        await estate.grid.put("ann", {"late": b"late" * 1000})
        await estate.start("cat")
        await estate.add(capacity=0)
        late = await view_of(estate.grid, "laptop", "late")
        await estate.grid.host("ben").stop()
        await estate.revoke()
        await estate.grid.host("laptop").restart()
        await asyncio.sleep(5)
        work = await estate.ask(q.Unfinished())
        assert (work.inheriting, [line.name for line in work.unasked]) == (False, ["ben"])
        home = estate.grid.members["laptop"].device.node
        [found] = await estate.grid.run("laptop", lambda client: ask_copies(client.link, late.versions, home=home))
        assert (found.durable, found.wanted, found.counted) == (0, 2, False)
        assert "not known" in (await estate.offload("late", undo=True)).error.message

        await estate.start("ben")
        await asyncio.sleep(10)
        assert not (await estate.ask(q.Unfinished())).unasked
        assert [(await estate.counts(path))[:2] for path in ("film", "late")] == [(2, 2)] * 2
        assert (await estate.copies("late")).counted


@pytest.mark.gate
def test_the_copies_of_a_member_that_was_off_count_though_it_takes_no_more():
    @scenario("ben cat", copies=2)
    async def _(estate):
        await restart(estate.grid, "cat", capacity=0)
        await estate.add(capacity=0)
        await estate.grid.host("cat").stop()
        await estate.revoke()
        await asyncio.sleep(10)
        assert await estate.counts() == (2, 3, "here")
        await estate.start("cat")
        await asyncio.sleep(10)
        assert await estate.counts() == (3, 3, "here")


@pytest.mark.full
def test_a_claim_that_was_disregarded_counts_again_when_a_member_is_back():
    @scenario("ben cat", copies=2)
    async def _(estate):
        await estate.add(capacity=0)
        await estate.grid.host("cat").stop()
        await estate.revoke()
        await estate.ask(StopCountingCopies((await claim_of(estate.grid, "laptop", "film"),)))
        await estate.start("cat")
        await asyncio.sleep(10)
        assert (await estate.copies()).counted


@pytest.mark.full
def test_nothing_is_uploaded_in_place_of_a_member_that_is_off_for_the_night():
    @scenario("ben cat dan", copies=2)
    async def _(estate):
        await estate.add(capacity=0)
        await estate.grid.host("dan").stop()
        await asyncio.sleep(20)
        for name in ("ben", "cat"):  # they would make the missing copies before the laptop does
            estate.world.network.narrow(name, {"ben", "cat"} - {name}, 500)
        await estate.revoke()
        await asyncio.sleep(20)
        await estate.start("dan")
        await estate.grid.wait_replicated("laptop", within=SETTLED)
        assert await estate.taken("laptop") == 0


@pytest.mark.full
def test_a_remaining_computer_that_starts_with_members_still_to_ask_does_not_say_that_it_is_done():
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.grid.host("ben").stop()
        await estate.revoke()
        await estate.grid.host("laptop").stop()
        await estate.start("ben")
        estate.world.network.narrow("ben", ["laptop"], 5000)
        estate.grid.start("laptop")
        await estate.grid.run("laptop", lambda client: wait_for_inheritance(client.link))
        assert not (await estate.ask(q.Unfinished())).unasked


@pytest.mark.full
def test_a_remaining_computer_is_inherited_from_in_turn():
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.revoke()
        await estate.grid.put("laptop", {"letter": b"letter" * 1000})
        await estate.add("server", capacity=0)
        await estate.revoke("laptop", at="server")
        await estate.grid.wait_replicated("server", within=10)
        assert [await estate.counts(path, "server") for path in ("film", "letter")] == [(2, 2, "here")] * 2


@pytest.mark.full
@pytest.mark.parametrize("when", ["before", "after"])
def test_a_release_that_a_remaining_computer_missed_brings_nothing_back(when):
    @scenario("ben")
    async def _(estate):
        claim = await claim_of(estate.grid, "ann", "film")
        if when == "after":
            await estate.add(capacity=0)
            await estate.add("server", capacity=0)
            await estate.revoke()
            await estate.grid.wait_replicated("laptop", within=10)
            await estate.grid.host("laptop").stop()
            await estate.grid.run("server", lambda client: remove(client, "film"))
            await asyncio.sleep(1)
            await estate.grid.cut_power("server")
            await estate.start("laptop")
        else:
            await estate.grid.run("ann", lambda client: remove(client, "film"))
            await estate.add(capacity=0)
            await estate.revoke()
        await asyncio.sleep(SETTLED)
        assert await estate.is_quiet()
        assert (await estate.status()).underreplicated == 0
        assert await estate.on_disks(claim) == set()


@pytest.mark.full
def test_what_fits_nowhere_is_short_and_the_disk_keeps_room_for_new_files():
    @scenario("ben")
    async def _(estate):
        grid, large = estate.grid, estate.world.rng.randbytes(400_000)
        await grid.put("ann", {"large": large})
        await estate.add(capacity=0)
        disk = grid.host("laptop").disk
        free, total = disk.space()
        disk.capacity = (total - free + 300_000) * 10 // 9
        await estate.revoke()
        await asyncio.sleep(SETTLED)
        assert (await estate.counts("film"), await estate.counts("large")) == ((2, 2, "here"), (1, 2, "elsewhere"))
        assert (await estate.status()).underreplicated == 1
        assert (await estate.verify(repair=True)).left
        assert (await grid.put("laptop", {"letter": b"letter"}))["letter"].error is None

        disk.capacity = total
        await grid.wait_replicated("laptop", within=SETTLED)


@pytest.mark.full
def test_a_small_remaining_computer_leaves_a_large_inheritance_to_the_members():
    @scenario("ben cat")
    async def _(estate):
        grid = estate.grid
        await grid.host("cat").stop()
        await grid.put("ann", {"large": estate.world.rng.randbytes(200_000)})
        await grid.cut_power("ann")
        await estate.start("cat")
        await estate.add(capacity=0)
        disk = grid.host("laptop").disk
        free, total = disk.space()
        disk.capacity = (total - free) * 10 // 9 + 360_000
        await estate.status()  # has the node measure its free space again
        estate.world.network.narrow("ben", ["cat"], 20_000)
        await estate.revoke()
        await grid.wait_replicated("laptop", within=SETTLED)
        assert await estate.counts("large") == (2, 2, "elsewhere")
        assert (await estate.status()).size_bytes < 100_000


@pytest.mark.full
def test_holders_are_not_asked_for_everything_again_and_again_where_members_are_too_few(monkeypatch):
    recounts, recount = [], Inheritance.recount

    async def counting(self, part):
        recounts.append(part)
        return await recount(self, part)

    monkeypatch.setattr(Inheritance, "recount", counting)

    @scenario("ben", copies=3)
    async def _(estate):
        await estate.add(capacity=0)
        await estate.revoke()
        await asyncio.sleep(10)
        assert await estate.counts() == (2, 4, "here")
        recounts.clear()
        await estate.grid.host("laptop").restart()
        await asyncio.sleep(SETTLED)
        assert not recounts


@pytest.mark.full
def test_a_remaining_computer_that_lost_its_store_fetches_its_copies_again():
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.revoke()
        await estate.grid.wait_replicated("laptop", within=10)
        await estate.grid.host("laptop").stop()
        lose_store(estate.grid.host("laptop"))
        await estate.start("laptop")
        await asyncio.sleep(SETTLED)
        assert await estate.on_disks(await claim_of(estate.grid, "laptop", "film")) == {2}


@pytest.mark.full
@pytest.mark.parametrize("steps", range(5, 200, 15))
def test_a_remaining_computer_that_dies_on_the_way_goes_on(steps):
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.add("server", capacity=0)
        estate.grid.host("laptop").fail_power_after(steps)
        await estate.revoke(at="server")
        await asyncio.sleep(10)
        await estate.grid.cut_power("laptop")
        await estate.grid.host("server").stop()
        await estate.start("laptop")
        await asyncio.sleep(10)
        assert (await estate.copies()).counted
        assert (await estate.status()).underreplicated == 0
        assert (await estate.verify()).missing == 0


@pytest.mark.full
@pytest.mark.parametrize("lie", [Lie.FALSE_HAVE, Lie.GARBAGE, Lie.WRONG_BLOCK, Lie.FORGOTTEN_CLAIMS, Lie.OVERSIZED])
def test_a_member_that_lies_keeps_no_file_from_its_copies(lie):
    @scenario("ben")
    async def _(estate):
        grid = estate.grid
        await estate.add(capacity=0)
        grid.add(lying(grid.newcomer("mal", grid.invite(), via="ben"), {lie}, estate.world.rng))
        grid.change("mal", timing=QUICK)
        grid.start("mal")
        await asyncio.sleep(10)
        await estate.revoke()
        await asyncio.sleep(2 * SETTLED)
        assert (await estate.counts())[:2] == (2, 2)
        assert min(await estate.on_disks(await claim_of(grid, "laptop", "film"))) >= 2


@pytest.mark.gate
def test_a_lost_file_stays_short_and_a_put_that_never_ended_does_not():
    @scenario("ben")
    async def _(estate):
        grid = estate.grid

        async def claim_again(client):
            """Leave what a put does that is not recorded: a claim, here on the film's blocks, that no file has."""
            version = (await (await client.files.catalog.contents()).look_up("film")).current
            infos = [info async for info in blocks_of(version.cap, client.link.fetch, SHAPE)]
            ids, sizes = zip(*((info.block, info.size) for info in infos), strict=True)
            await client.files.recorder.signer.commit(0, [ClaimItem(bytes(16), 1, 0, ids, sizes)])
            return version.claim, infos[1].block

        claim, block = await grid.run("ann", claim_again)
        await grid.cut_power("ann")
        await grid.host("ben").stop()

        async def lose_block(host):
            store = SegmentStore(host.disk, workers=host.workers, clock=host.clock, entropy=host.entropy)
            await store.open()
            await store.give_up([block], grid.members["ann"].keys.owner, [claim, bytes(16)])
            await store.close()

        grid.host("ben").start(lose_block)
        await grid.host("ben").ended()
        await estate.start("ben")
        await estate.add(capacity=0)
        await estate.revoke()
        await asyncio.sleep(10)
        assert (await estate.status()).underreplicated == 2
        assert (await estate.verify(repair=True)).lost == 1
        assert (await estate.status()).underreplicated == 1
        assert await estate.counts() == (0, 2, "elsewhere")
        await grid.run("laptop", lambda client: remove(client, "film"))
        await grid.wait_replicated("laptop", within=10)
        assert await estate.on_disks(bytes(16)) == {1}  # not released


@pytest.mark.full
def test_snapshots_are_inherited_and_offloaded_with_their_files():
    @scenario("ben cat")
    async def _(estate):
        await estate.grid.run("ann", lambda client: snapshots_of(client).make())
        await estate.grid.host("cat").stop()
        await estate.add(capacity=0)
        await estate.revoke()
        await estate.start("cat")
        await asyncio.sleep(SETTLED)
        assert (await estate.offload(undo=True)).error is None
        before = (await estate.status()).size_bytes
        assert (await estate.offload()).error is None
        assert before - (await estate.status()).size_bytes > FILM * 0.9
        assert (await estate.status()).underreplicated == 0


@pytest.mark.full
@pytest.mark.parametrize("counted_by", ["this release", "capsa 0.3.0"])
def test_a_holder_of_a_file_counts_for_its_inherited_snapshot_only_with_the_snapshots_claim(counted_by, monkeypatch):
    @scenario("ben")
    async def _(estate):
        await estate.add()
        await estate.grid.host("ben").stop()
        made = await estate.grid.run("ann", lambda client: snapshots_of(client).make())
        await asyncio.sleep(300)  # the laptop gets the copies in Ben's place
        with monkeypatch.context() as patch:
            if counted_by == "capsa 0.3.0":
                patch.setattr(CopySender, "share_part", lambda *_: asyncio.sleep(0))
            await estate.revoke()
            await estate.start("ben")
            await asyncio.sleep(SETTLED)
        if counted_by == "capsa 0.3.0":
            await estate.grid.host("laptop").stop()
            await estate.start("laptop")
            await asyncio.sleep(SETTLED)
        assert (await estate.status()).underreplicated == 0
        film = (await view_of(estate.grid, "laptop", "film")).current
        await estate.grid.host("ben").stop()
        held = await holdings(estate.grid, "ben")
        assert film.root in {block for claim, block in held if claim.startswith(made.record.batch)}


@pytest.mark.full
def test_a_snapshot_that_is_made_before_its_files_have_come_gets_its_copies_with_them():
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.grid.run("laptop", lambda client: snapshots_of(client).make())
        await estate.revoke()
        await estate.grid.wait_replicated("laptop", within=10)


@pytest.mark.full
def test_a_snapshot_gets_its_last_copy_from_a_computer_without_capacity_that_has_the_file_later():
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.add("desk", capacity=0)
        await estate.revoke()
        await estate.grid.put("laptop", {"letter": estate.world.rng.randbytes(FILM)})
        await estate.grid.host("laptop").stop()
        assert (await estate.grid.run("desk", lambda client: snapshots_of(client).make())).record.lacking
        await asyncio.sleep(SETTLED)
        await estate.start("laptop")
        await estate.grid.wait_replicated("desk", within=SETTLED)


@pytest.mark.gate
def test_a_computer_that_keeps_nothing_for_others_holds_its_own_files_for_the_snapshot_of_another():
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.grid.put("laptop", {"letter": estate.world.rng.randbytes(FILM)})
        made = await estate.grid.run("ann", lambda client: snapshots_of(client).make())
        assert (made.record.files, made.record.lacking) == (3, 0)


@pytest.mark.gate
@pytest.mark.parametrize("seed", [0, 2])  # the claim of the snapshot moves first, or those of the files do
def test_a_holder_that_evicts_an_owner_hands_on_the_claims_of_snapshots_with_those_of_their_files(seed):
    @scenario("ben", seed=seed)
    async def _(estate):
        grid = estate.grid
        await grid.run("ann", lambda client: snapshots_of(client).make())
        grid.add(grid.newcomer("cat", grid.invite(), via="ann"))
        await estate.start("cat")
        await estate.ask(Evict((grid.members["ann"].keys.owner,)), "ben")
        await asyncio.sleep(10)
        await grid.host("ann").stop()
        await grid.host("cat").stop()
        assert await holdings(grid, "cat") >= await holdings(grid, "ann")


@pytest.mark.gate
def test_a_holder_keeps_a_snapshots_blocks_while_the_one_that_has_the_files_refuses_its_claim():
    @scenario("ben")
    async def _(estate):
        grid = estate.grid
        grid.add(grid.newcomer("cat", grid.invite(), via="ann"))
        await estate.start("cat")
        await grid.host("ben").stop()
        await asyncio.sleep(QUICK.repair_after + SETTLED)  # the files are copied to Cat
        await grid.host("cat").stop()
        await estate.start("ben")
        await grid.run("ann", lambda client: snapshots_of(client).make())
        grid.change("cat", capacity=1)
        await estate.start("cat")
        await estate.ask(Evict((grid.members["ann"].keys.owner,)), "ben")
        await asyncio.sleep(10)
        for name in estate.running:
            await grid.host(name).stop()
        assert await holdings(grid, "ben") | await holdings(grid, "cat") >= await holdings(grid, "ann")


@pytest.mark.gate
def test_a_version_of_which_not_all_parts_were_found_is_not_counted():
    @scenario("ben")
    async def _(estate):
        await estate.add(capacity=0)
        await estate.revoke()
        version, home = (await estate.copies()).version, estate.grid.members["laptop"].device.node
        versions = [version, replace(version, blocks=version.blocks + 1)]
        for one, counted in zip(versions, (True, False), strict=True):
            [found] = await estate.grid.run("laptop", lambda client, one=one: ask_copies(client.link, [one], home=home))
            assert found.counted is counted


@pytest.mark.full
def test_offload_with_too_few_members_says_how_many_are_needed():
    @scenario("ben cat dan", copies=3)
    async def _(estate):
        assert (await estate.offload(at="ann")).error.hint == "You need a fifth member, or fewer copies."
        await estate.grid.put("ann", {"rare": estate.files["film"][::-1]}, PutOptions(copies=5))
        assert (await estate.offload("rare", "ann")).error.hint == "You need 3 more members, or fewer copies."


@pytest.mark.gate
def test_repair_claims_a_file_again_whose_blocks_lie_unclaimed_at_a_holder():
    commit = Signer.commit_all

    async def only_pages(signer, claims, **how):
        await commit(signer, [claim for claim in claims if is_page_claim(claim.id)], **how)

    @scenario("ben")
    async def _(estate):
        with mock.patch.object(Signer, "commit_all", only_pages):
            await estate.grid.put("ann", {"stray": (data := estate.world.rng.randbytes(3000))})
        await estate.add()
        await estate.revoke()
        assert not (await estate.verify(repair=True)).lost
        await estate.grid.cut_power("ben")
        assert await estate.grid.get_path("laptop", "stray") == data


@pytest.mark.gate
def test_repair_does_not_claim_a_released_file_again():
    @scenario("ben")
    async def _(estate):
        claim = (await view_of(estate.grid, "ann", "film")).current.claim
        await estate.grid.run("ann", lambda client: client.files.recorder.release([claim]))
        await asyncio.sleep(30)
        await estate.add()
        await estate.revoke()
        await estate.verify(repair=True)
        await asyncio.sleep(SETTLED)
        assert await estate.taken("laptop") < FILM
