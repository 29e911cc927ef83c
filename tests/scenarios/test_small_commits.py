"""A program writes one small object at a time: what each write costs, and what is durable when it returns."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial, reduce
from itertools import count
from operator import and_
from unittest import mock

import pytest
from msgspec import structs

from capsa.client.commit.holders import NoHolderError
from capsa.core import signatures
from capsa.core.catalog.heads import forked
from capsa.core.claims import ClaimPart, is_page_claim, make_release
from capsa.core.control.commands import BlocksCommitted
from capsa.core.keys import Ed25519Key
from capsa.core.messages import Claim, Release
from capsa.node.app import Node
from capsa.node.control.server import CommandHandlers
from capsa.node.disk_watch import WatchedWorkers
from capsa.node.peer_handlers import PeerHandlers
from capsa.node.state.database import Database
from capsa.node.state.tables import State
from capsa.stores.log import SegmentLog
from capsa.stores.wrappers.quota import QuotaStore
from capsa.testing.world.bucket import SimBucket
from capsa.testing.world.crashes import lost
from capsa.testing.world.inspection import holdings
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import simulate
from tests.node.network import noise
from tests.scenarios.programs import Street, in_street
from tests.variants import few

pytestmark = pytest.mark.gate


async def warm_up(program, writes=2):
    """Write until the next object travels with its catalog pages. After 17 writes, holders stop forwarding heads."""
    for _ in range(writes):
        await program.put("b/warm", b"")


@contextmanager
def counting():
    """Count the requests that all nodes get, by their names, and their syncs, signatures and verifications."""
    counts = Counter()

    def spy(owner, attribute, name_of):
        original = getattr(owner, attribute)

        def counted(*args, **kwargs):
            counts[name_of(*args)] += 1
            return original(*args, **kwargs)

        return mock.patch.object(owner, attribute, counted)

    def name_of_request(handlers, session, message, payload):
        return type(message).__name__ + (" with blocks" if isinstance(message, Claim) and payload else "")

    with ExitStack() as stack:
        stack.enter_context(spy(PeerHandlers, "handle", name_of_request))
        stack.enter_context(spy(CommandHandlers, "handle", name_of_request))
        stack.enter_context(spy(SegmentLog, "append", lambda *_: "syncs of segments"))
        stack.enter_context(spy(Database, "_once", lambda *_: "transactions of state.db"))
        stack.enter_context(spy(WatchedWorkers, "run", lambda *_: "jobs in threads"))
        stack.enter_context(spy(signatures, "verify", lambda *_: "verifications"))
        stack.enter_context(spy(Ed25519Key, "sign", lambda *_: "signatures"))
        yield counts


def passes_of_one_write(folder):
    """Return the lowest counts among several writes, which leaves out the nodes' periodic work."""
    writes = []

    async def work(program):
        await warm_up(program, 18)
        for name in ("b/1", "b/2", "b/3", "b/4", "b/5"):
            counts.clear()
            await program.put(name, noise(300, name))
            writes.append(counts.copy())
            assert await program.history(name) == [noise(300, name)]

    with counting() as counts:
        in_street(folder, lambda street: street.run("ann", work))
    return dict(reduce(and_, writes))


def test_a_small_write_to_two_holders_makes_no_further_passes(tmp_path):
    passes = passes_of_one_write(tmp_path)
    questions = {"Heads": 2, "TellChain": 1, "CheckFormats": 1}
    control = {"TakeHeadLock": 1, "OpenPuts": 1, "CommitBlocks": 1, "PublishHead": 1, "FreeHeadLock": 1}
    peers = {"Claim with blocks": 2, "Sync": 2}
    work = {"syncs of segments": 4, "transactions of state.db": 8, "signatures": 4, "verifications": 8}
    assert passes == questions | control | peers | work | {"jobs in threads": 13}


def test_small_writes_alone_reveal_a_slow_uplink_and_are_then_forwarded_by_holders(tmp_path):
    async def main(world):
        street = Street(world, tmp_path)
        street.grid.change("ann", uplink_period=16 * 1024)
        world.network.narrow("ann", ["bob", "cat"], 4_000)
        await street.grid.gather()

        async def work(program):
            for number in range(8):
                await program.put(f"b/{number}", noise(900, f"{number}"))

        await street.run("ann", work)

    with counting() as counts:
        simulate(main, 0)
    assert counts["Claim with blocks"] and counts["PassOn"]


@pytest.mark.safety
@pytest.mark.parametrize("damage", [lambda data: bytes(len(data)), lambda data: data[1:]], ids=["changed", "short"])
def test_a_holder_confirms_nothing_if_the_blocks_in_a_claim_are_wrong(tmp_path, monkeypatch, damage):
    honest, is_damaging = PeerHandlers._put, asyncio.Event()

    async def put(handlers, session, message, payload):
        return await honest(
            handlers, session, message, memoryview(damage(payload)) if is_damaging.is_set() else payload
        )

    async def work(program):
        await warm_up(program, 1)
        is_damaging.set()
        with pytest.raises(NoHolderError):
            await program.put("b/k", b"damaged on its way")
        assert await program.history("b/k") == []

    monkeypatch.setattr(PeerHandlers, "_put", put)
    with counting() as counts:
        in_street(tmp_path, lambda street: street.run("ann", work))
    assert counts["Claim with blocks"] == 2


def test_a_write_succeeds_if_its_first_request_finds_the_connections_broken(tmp_path, monkeypatch):
    honest, broken = PeerHandlers._claim, []

    async def claim(handlers, session, message, payload):
        if payload and handlers not in broken:
            broken.append(handlers)
            session.abort()
            await asyncio.Event().wait()
        return await honest(handlers, session, message, payload)

    async def work(program):
        await warm_up(program, 1)
        await program.put("b/k", b"sent twice")
        assert (len(broken), await program.history("b/k")) == (2, [b"sent twice"])

    monkeypatch.setattr(PeerHandlers, "_claim", claim)
    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.safety
def test_a_holder_confirms_no_blocks_whose_release_came_first(tmp_path, monkeypatch):
    honest, confirmed = PeerHandlers._claim, []

    async def main(street):
        async def claim(handlers, session, message, payload):
            if not payload:
                return await honest(handlers, session, message, payload)
            claims = [item.claim for item in ClaimPart.parse(message.part, street.grid.network).items]
            note = make_release(street.grid.members["ann"].keys.signing, street.grid.network, claims)
            await handlers.handle(session, Release(note.signed), memoryview(b""))
            reply, _ = await honest(handlers, session, message, payload)
            confirmed.append(set(message.indexes) - set(reply.missing))
            return reply, ()

        async def work(program):
            await warm_up(program, 1)
            with suppress(NoHolderError):
                await program.put("b/k", b"released too early")

        monkeypatch.setattr(PeerHandlers, "_claim", claim)
        await street.grid.gather()
        await street.run("ann", work)

    simulate(lambda world: main(Street(world, tmp_path)), 0)
    assert confirmed == [set(), set()]


@pytest.mark.safety
def test_a_bucket_has_the_blocks_that_came_with_their_claim_once_they_are_confirmed(tmp_path, monkeypatch):
    honest = QuotaStore.put

    async def put_late(store, claim, blocks):
        await asyncio.sleep(1)
        await honest(store, claim, blocks)

    monkeypatch.setattr(QuotaStore, "put", put_late)

    async def main(world):
        street = Street(world, tmp_path)
        grid = street.grid = Grid(world, ["bob", "ann"], copies=1)
        grid.add(replace(grid.members["bob"], make_node=partial(Node, bucket=SimBucket(latency_s=0.05))))
        await grid.gather()

        async def work(program):
            await warm_up(program, 1)
            counts.clear()
            await program.put("b/k", b"in the bucket")
            assert (counts["Claim with blocks"], counts["Claim"], counts["Put"]) == (1, 0, 0)
            return (await (await program.connection.contents()).look_up("b/k")).current.cap

        cap = await street.run("ann", work)
        await grid.cut_power("bob")
        await grid.cut_power("ann")
        grid.host("bob").disk.replace("store")
        grid.start("bob")
        assert await grid.get("bob", cap) == b"in the bucket"

    with counting() as counts:
        simulate(main, 0)


class PowerCutAtReceipt:
    """Cuts Bob's power as soon as Ann's node counts his copy, and lets none of his unsynced changes survive."""

    def __init__(self, grid):
        self._grid = grid
        self.promised = set()
        self.is_armed = False

    def asked(self, home, message):
        pass

    def answered(self, home, message, answer):
        if self.is_armed and isinstance(answer, BlocksCommitted) and min(answer.durable) == 2:
            part, bob = ClaimPart.parse(message.part, self._grid.network), self._grid.host("bob")
            self.promised |= {(item.claim, block) for block, _, item in part.blocks}
            disk, state = bob.disk, bob.disk.disk_state
            synced = state.found([lost(change) for change in state.pending])
            bob.power_off()
            bob.disk = disk.after(synced)


@pytest.mark.safety
@pytest.mark.parametrize("interval", few([25, 1]))
def test_a_holder_has_what_it_confirmed_wherever_its_power_fails(tmp_path, interval):
    """The blocks have no fsync of their own, and rely on that of their claim part."""

    async def main(world):
        street = Street(world, tmp_path)
        grid = street.grid = Grid(world, ["ann", "bob"], copies=1)
        observer = grid.observer = PowerCutAtReceipt(grid)
        await grid.gather()
        for steps in count(1, interval):

            async def work(program, steps=steps):
                await warm_up(program)
                grid.host("bob").fail_power_after(steps)
                observer.is_armed = True
                with suppress(NoHolderError):
                    await program.put(f"b/{steps}", noise(300, f"{steps}"))
                observer.is_armed = False

            await street.run("ann", work)
            await grid.cut_power("bob")
            assert observer.promised <= await holdings(grid, "bob")
            if observer.promised:
                break
            await grid.host("ann").restart()
            grid.start("bob")
            await grid.wait_connected()
        assert steps > 4

    simulate(main, 0)


class ServerInNode:
    """Ann's program, which passes its requests to her node directly, as the node's own S3 server does."""

    def __init__(self, street):
        self._street = street
        self._node = None
        street.grid.add(replace(street.grid.members["ann"], make_node=self._make_node))

    def _make_node(self, config, **world):
        self._node = Node(config, **world)
        return self._node

    async def write_until_power_fails(self, name, steps):
        """Cut the power at a step of the disk during a write, or after it. Return whether it was acknowledged."""
        grid, acknowledged = self._street.grid, []

        async def work(program):
            program.connection.link.shortcut = self._node.answer
            await warm_up(program)
            grid.host("ann").fail_power_after(steps)
            await program.put(name, noise(300, name))
            acknowledged.append(name)

        command = grid.command("ann", self._street.as_program("ann", work), failed=lambda error: None)
        ends = [asyncio.ensure_future(host.ended()) for host in (command, grid.host("ann"))]
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        await grid.cut_power("ann")
        await asyncio.wait(ends)
        return bool(acknowledged)


@pytest.mark.safety
@pytest.mark.parametrize("interval", few([12, 3]))
def test_a_write_is_kept_whole_or_released_wherever_the_power_of_its_own_node_fails(tmp_path, interval):
    """The put's time is not refreshed with its claim, and the head's number has no transaction of its own."""
    timing = structs.replace(TIMING, pending=600.0)

    async def main(world):
        street = Street(world, tmp_path)
        grid = street.grid = Grid(world, ["ann", "bob"], copies=1, timing=timing)
        server, names = ServerInNode(street), []
        await grid.gather()
        for steps in range(1, 1000, interval):
            names.append(f"b/{steps}")
            is_acknowledged = await server.write_until_power_fails(names[-1], steps)
            grid.start("ann")
            await grid.wait_connected()
            if is_acknowledged:
                break

        async def check_catalog(program):
            await warm_up(program, 1)
            histories = {name: await program.history(name) for name in names}
            assert all(history in ([], [noise(300, name)]) for name, history in histories.items())
            assert histories[names[-1]] and not histories[names[0]]
            contents = await program.connection.contents()
            assert not forked(contents.heads) and len(contents.newest) == 1
            return {version.claim async for view in contents.scan_all() for version in view.versions}

        await asyncio.sleep(2 * timing.pending)
        recorded = await street.run("ann", check_catalog)
        await asyncio.sleep(60)
        for name in grid.members:
            await grid.cut_power(name)
        for name in grid.members:
            kept = {claim for claim, _ in await holdings(grid, name) if not is_page_claim(claim)}
            assert kept == recorded

    with counting() as counts:
        simulate(main, 0)
    assert counts["CommitBlocks"]


@pytest.mark.full
def test_superseded_heads_do_not_pile_up_until_the_next_start(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.node.members.membership._OUTDONE_BATCH", 4)
    stored = {}

    async def count_heads(host):
        state = State.open(host.disk)
        stored[host.name] = len(state.known()[2])
        state.close()

    async def main(street):
        await street.add_computer("laptop")
        await street.run("ann", lambda program: warm_up(program, 40))
        for name in ("ann", "laptop"):
            host = street.grid.host(name)
            await host.stop()
            host.start(count_heads)
            await host.ended()
        street.grid.start("laptop")
        assert len(await street.run("laptop", lambda program: program.history("b/warm"))) >= 1

    in_street(tmp_path, main)
    assert all(2 <= heads <= 2 + 2 * 4 for heads in stored.values())
