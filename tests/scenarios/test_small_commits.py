"""A program writes one small object at a time: what each write costs, and what is durable when it returns."""

from __future__ import annotations

from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from functools import reduce
from itertools import count
from operator import and_
from unittest import mock

import pytest

from capsa.client.commit.holders import NoHolderError
from capsa.core import signatures
from capsa.core.claims import ClaimPart
from capsa.core.control.commands import BlocksCommitted
from capsa.core.keys import Ed25519Key
from capsa.core.members.features import ABILITIES, CLAIM_BLOCKS
from capsa.core.messages import Claim
from capsa.errors import UnknownKindError
from capsa.node.control.server import CommandHandlers
from capsa.node.disk_watch import WatchedWorkers
from capsa.node.peer_handlers import PeerHandlers
from capsa.node.state.database import Database
from capsa.node.state.tables import State
from capsa.stores.log import SegmentLog
from capsa.testing.world.crashes import lost
from capsa.testing.world.inspection import holdings
from capsa.testing.world.members import Grid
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


def test_a_holder_of_an_older_release_gets_the_blocks_once_and_before_their_claim(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.node.peer_stack.ABILITIES", tuple(set(ABILITIES) - {CLAIM_BLOCKS}))
    passes = passes_of_one_write(tmp_path)
    assert (passes["Put"], passes["Claim"], passes.get("Claim with blocks")) == (2, 2, None)


def test_a_node_of_an_older_release_gets_the_blocks_and_their_claim_in_two_requests(tmp_path, monkeypatch):
    async def refuse(*args):
        raise UnknownKindError("This node does not know that command.")

    monkeypatch.setattr("capsa.node.control.puts.PutHandlers._commit_blocks", refuse)
    passes = passes_of_one_write(tmp_path)
    assert (passes["StoreBlocks"], passes["Commit"], passes["Put"], passes["Claim"]) == (1, 1, 2, 2)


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
    honest = PeerHandlers._claim

    async def claim(handlers, session, message, payload):
        return await honest(handlers, session, message, memoryview(damage(payload)))

    async def work(program):
        await warm_up(program, 1)
        with pytest.raises(NoHolderError):
            await program.put("b/k", b"damaged on its way")
        assert await program.history("b/k") == []

    monkeypatch.setattr(PeerHandlers, "_claim", claim)
    in_street(tmp_path, lambda street: street.run("ann", work))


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
