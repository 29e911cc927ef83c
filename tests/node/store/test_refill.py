"""When a node asks others for claims: the refiller by itself, with a member that has one claim part."""

from __future__ import annotations

import asyncio
from collections.abc import Container, Sequence
from contextlib import nullcontext
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from capsa.core.ids import BlockId, Buffer, ClaimId, NodeId, OwnerId
from capsa.core.messages import GetPart, Inventory, Message, Parts
from capsa.errors import NoSpaceError, OverstrainedError, ProtocolError
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.state.tables import REFILLING
from capsa.node.store.refill import Refiller
from capsa.runtime import wait_uncancelled
from capsa.stores.base import StoreStats
from capsa.testing.store_cast import BOB, NETWORK, START, claim_id, claim_part, ids_of, make_blocks
from capsa.testing.world.loop import run
from tests.node.caring import Stage
from tests.node.stubs import stub_context
from tests.stores.memory_store import MemoryStore

BLOCKS = make_blocks(100, 200)
PART = claim_part(claim_id(1), BLOCKS)
OTHER, LIAR = NodeId(b"\x02" * 32), NodeId(b"\x03" * 32)
HOUR = 3600.0


class Forgetful(MemoryStore):
    """Says that it lost claim parts, until they are claimed again, and when it was recovered."""

    def __init__(self, stage: Stage, *lost: bytes, recovered: int = 0) -> None:
        super().__init__(clock=stage.clock)
        self.lost = lost
        self.recovered = recovered

    async def lost_parts(self) -> list[bytes]:
        here = await self.parts()
        return sorted(digest for digest in self.lost if digest not in here)

    async def stats(self, without: object = None) -> StoreStats:
        return replace(await super().stats(), recovered=self.recovered)


class Scene:
    """A node that is a pick for nothing unless told, and another that has one claim part."""

    def __init__(self) -> None:
        self.stage = Stage()
        self.stage.config.network = NETWORK
        self.others: list[NodeId] = [OTHER]
        self.asked = 0
        self.fetched = 0
        self.parts = [PART]
        self.picks: list[BlockId] = []
        self.liars: list[NodeId] = []
        self.away: list[NodeId] = []
        self.members: Container[OwnerId] = {PART.owner}
        self.has_room = True
        self.foreign: set[str] = set()
        self.uncounted: set[bytes] = set()
        self.tracking_errors: list[Exception] = []

    async def call(self, message: Message, *, timeout: float) -> Any:
        if isinstance(message, Inventory):
            assert self.stage.state.value(REFILLING)
            self.asked += 1
            return SimpleNamespace(body=Parts(tuple(sorted(part.digest for part in self.parts))), payload=b"")
        assert isinstance(message, GetPart)
        [part] = [part for part in self.parts if part.digest == message.digest]
        return SimpleNamespace(body=None, payload=part.signed)

    async def session(self, node: NodeId) -> Any:
        if node in self.liars:
            raise ProtocolError("A node answered with garbage.")
        return self

    async def fetch(self, block: BlockId, *, among: Container[NodeId] | None) -> Buffer:
        self.fetched += 1
        return dict(BLOCKS)[block]

    def taking(self, part):
        if self.tracking_errors:
            raise self.tracking_errors.pop()
        self.uncounted.discard(part.digest)
        return nullcontext()

    def there(self) -> list[NodeId]:
        return [node for node in self.others if node not in self.away]

    async def put(self, store: MemoryStore) -> None:
        await store.put(claim_id(1), BLOCKS)

    async def live(self, store: MemoryStore, seconds: float) -> None:
        """Run a node's refiller for a while."""
        peers: Any = SimpleNamespace(
            members=SimpleNamespace(
                others=lambda: self.others,
                roster=SimpleNamespace(is_member=lambda owner: owner in self.members),
                chain=SimpleNamespace(foreign=self.foreign),
                is_inherited=lambda part: False,
                is_own=lambda part: part.home == self.stage.config.node,
            ),
            links=SimpleNamespace(session=self.session, within_reach=self.there, reachable=lambda: set(self.there())),
            gossiper=SimpleNamespace(sync_with=lambda node: asyncio.sleep(0, result=True)),
        )
        replication: Any = SimpleNamespace(
            placement=SimpleNamespace(should_hold=lambda node, block, copies, home: block in self.picks),
            fetcher=SimpleNamespace(fetch_into=partial(Fetcher.fetch_into, SimpleNamespace(fetch_remote=self.fetch))),
            rebalancer=SimpleNamespace(evicted=()),
            inheritance=None,
            releases=SimpleNamespace(
                catch_up=lambda part: asyncio.sleep(0, set()), review_after_refill=lambda node: asyncio.sleep(0)
            ),
            pause=SimpleNamespace(wait_until_resumed=lambda: asyncio.sleep(0)),
            claim_recovery=SimpleNamespace(
                taking=self.taking,
                review=lambda: asyncio.sleep(0),
                uncounted=lambda: asyncio.sleep(0, set(self.uncounted)),
                under_replicated=lambda: asyncio.sleep(0, set()),
                count_copies_at=lambda node, part: asyncio.sleep(0),
            ),
        )
        stage = self.stage
        segments = SimpleNamespace(released=lambda owner, claims: asyncio.sleep(0, set()))
        stores = {"store": store, "guests": store, "segments": segments}
        context = stub_context(stage.config, state=stage.state, workers=stage.workers, clock=stage.clock, **stores)
        limits: Any = SimpleNamespace(fetching=lambda owner, size: nullcontext(enter_result=self.has_room))
        refiller = Refiller(context, peers, replication, limits)
        running = asyncio.ensure_future(refiller.run())
        await asyncio.sleep(seconds)
        running.cancel()
        await asyncio.wait([running])


@pytest.mark.gate
def test_a_lost_part_is_asked_for_at_once_and_then_no_more() -> None:
    async def main() -> None:
        scene = Scene()
        store = Forgetful(scene.stage, PART.digest)
        await scene.put(store)
        await store.claim(claim_part(claim_id(2), BLOCKS))  # so that nothing here is unclaimed
        await scene.live(store, 20 * HOUR)
        assert PART.digest in await store.parts()
        assert scene.asked == 1
        assert not scene.stage.state.value(REFILLING)

    run(main())


@pytest.mark.gate
def test_a_part_that_nobody_has_is_asked_for_again_when_others_may_be_back() -> None:
    async def main() -> None:
        scene = Scene()
        store = Forgetful(scene.stage, bytes(32))
        await scene.put(store)
        await scene.live(store, 5 * HOUR)
        assert scene.asked == 1
        await scene.live(store, 13 * HOUR)
        assert scene.asked == 4

    run(main())


def test_a_part_that_is_found_damaged_while_the_node_runs_is_asked_for() -> None:
    async def main() -> None:
        scene = Scene()
        store = Forgetful(scene.stage)
        await scene.put(store)
        async with asyncio.TaskGroup() as group:
            group.create_task(scene.live(store, 2 * HOUR))
            await asyncio.sleep(HOUR)
            assert scene.asked == 0
            store.lost = (PART.digest,)
        assert scene.asked == 1
        assert PART.digest in await store.parts()

    run(main())


def test_what_somebody_claimed_who_is_put_out_holds_up_nothing() -> None:
    """A holder still lists it, before and after what members claim."""

    async def main() -> None:
        scene = Scene()
        strangers = [claim_part(claim_id(number), BLOCKS, key=BOB) for number in range(5, 15)]
        scene.parts += strangers
        store = Forgetful(scene.stage, PART.digest, recovered=int(START))
        await scene.put(store)
        await scene.live(store, HOUR)
        assert await store.parts() == [PART.digest]
        assert not scene.stage.state.value(REFILLING)
        assert scene.asked == 1

    run(main())


@pytest.mark.gate
def test_a_member_that_gives_nothing_is_left_out_and_asked_again_later() -> None:
    async def main() -> None:
        scene = Scene()
        scene.others.append(LIAR)
        scene.liars = [LIAR]
        store = Forgetful(scene.stage, recovered=int(START))
        await scene.put(store)
        async with asyncio.TaskGroup() as group:
            group.create_task(scene.live(store, 8 * HOUR))
            await asyncio.sleep(60)
            assert scene.stage.state.value(REFILLING)
            assert scene.asked == 1
            await asyncio.sleep(HOUR)
            assert not scene.stage.state.value(REFILLING), "one member keeps this one from collecting"
            scene.liars.clear()
        assert scene.asked == 3  # both once more
        await scene.live(store, 20 * HOUR)
        assert scene.asked == 3

    run(main())


@pytest.mark.gate
@pytest.mark.parametrize("away_s", [20 * HOUR, 60])
def test_a_member_that_was_away_is_asked_when_it_is_back(away_s) -> None:
    async def main() -> None:
        scene = Scene()
        scene.others.append(LIAR)
        scene.away = [LIAR]
        store = Forgetful(scene.stage, recovered=int(START))
        await scene.put(store)
        async with asyncio.TaskGroup() as group:
            group.create_task(scene.live(store, 40 * HOUR))
            await asyncio.sleep(away_s)
            assert scene.asked == 1
            scene.away.clear()
            await asyncio.sleep(HOUR)
            assert scene.asked == 3  # both once more
        assert scene.asked == 3

    run(main())


class Brimful(Forgetful):
    """Has no room for the first of the blocks, and is a while at the second, which goes on when it is cancelled."""

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        if blocks[0][0] == BLOCKS[0][0]:
            raise NoSpaceError("No room is left.")
        await wait_uncancelled(asyncio.ensure_future(asyncio.sleep(10)))


def test_a_refill_that_is_cancelled_ends_though_the_disk_is_full_at_that_moment() -> None:
    async def main() -> None:
        scene = Scene()
        scene.picks = ids_of(BLOCKS)
        async with asyncio.timeout(HOUR):
            await scene.live(Brimful(scene.stage, recovered=int(START)), 5)

    run(main())


class Full(Forgetful):
    """Has no room for any block."""

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        raise NoSpaceError("No room is left.")


@pytest.mark.parametrize(("node", "damaged"), [(OTHER, []), (PART.home, ids_of(BLOCKS[1:]))])
def test_what_is_here_of_a_part_is_claimed_though_there_is_no_room_for_the_rest(
    node: NodeId, damaged: list[BlockId]
) -> None:
    """A home counts its own copies, and fetches the rest once there is room."""

    async def main() -> None:
        scene = Scene()
        scene.stage.config.node, scene.picks = node, ids_of(BLOCKS)
        store = Full(scene.stage, recovered=int(START))
        await MemoryStore.put(store, claim_id(1), BLOCKS[:1])
        await scene.live(store, HOUR)
        assert await store.claimed(ids_of(BLOCKS)) == ids_of(BLOCKS[:1])
        assert await store.damaged() == damaged

    run(main())


def test_nothing_more_is_fetched_for_a_store_that_has_no_room() -> None:
    async def main() -> None:
        scene = Scene()
        scene.picks = ids_of(BLOCKS)
        scene.parts = [claim_part(claim_id(number), BLOCKS) for number in range(1, 50)]
        await scene.live(Full(scene.stage, recovered=int(START)), HOUR)
        assert scene.asked == 1
        assert 0 < scene.fetched <= len(BLOCKS)

    run(main())


@pytest.mark.full
def test_after_a_recovery_that_may_have_lost_claims_others_are_asked_once() -> None:
    async def main() -> None:
        scene = Scene()
        for recovered, asked in ((START, 1), (START, 1), (START + 5, 2), (START + 5, 2)):
            store = Forgetful(scene.stage, recovered=int(recovered))
            await scene.put(store)
            await scene.live(store, 20 * HOUR)
            assert scene.asked == asked

    run(main())


def test_others_are_asked_once_after_each_head_of_another_copy_of_the_home() -> None:
    async def main() -> None:
        scene = Scene()
        store = Forgetful(scene.stage)
        await scene.put(store)
        for head, asked in (("01", 1), ("01", 1), ("02", 2)):
            scene.foreign.add(head)
            await scene.live(store, HOUR)
            assert scene.asked == asked

    run(main())


def test_a_stored_part_of_another_copy_of_the_home_is_counted_though_no_member_has_it() -> None:
    async def main() -> None:
        scene = Scene()
        store = Forgetful(scene.stage)
        await scene.put(store)
        await store.claim(PART)
        scene.parts, scene.uncounted = [], {PART.digest}
        scene.foreign.add("01")
        await scene.live(store, HOUR)
        assert not scene.uncounted

    run(main())


def test_a_part_that_claims_what_is_here_unclaimed_is_taken() -> None:
    async def main() -> None:
        scene = Scene()
        store = Forgetful(scene.stage, recovered=int(START))
        await scene.put(store)
        await scene.live(store, HOUR)
        assert await store.parts() == [PART.digest]

    run(main())


def test_what_is_here_is_claimed_though_its_owner_has_reached_a_limit() -> None:
    """Nothing is deleted because of a limit."""

    async def main() -> None:
        scene = Scene()
        scene.has_room, scene.picks = False, ids_of(BLOCKS)
        store = Forgetful(scene.stage, recovered=int(START))
        await store.put(claim_id(1), BLOCKS[:1])
        await scene.live(store, HOUR)
        assert scene.fetched == 0
        assert await store.claimed(ids_of(BLOCKS)) == ids_of(BLOCKS[:1])

    run(main())


def test_a_home_that_is_alone_waits_for_nobody() -> None:
    async def main() -> None:
        scene = Scene()
        scene.others = []
        store = Forgetful(scene.stage, PART.digest, recovered=int(START))
        await scene.put(store)
        async with asyncio.TaskGroup() as group:
            group.create_task(scene.live(store, 2 * HOUR))
            await asyncio.sleep(HOUR)
            assert not scene.stage.state.value(REFILLING)
            scene.others = [OTHER]
        assert scene.asked == 1
        assert await store.parts() == [PART.digest]

    run(main())


@pytest.mark.gate
def test_what_a_recovery_forgot_of_what_belongs_here_is_damaged_though_nobody_else_is_there() -> None:
    async def main() -> None:
        scene = Scene()
        scene.others = []
        for node, picks, recovered, told in (
            (OTHER, [], START, []),
            (PART.home, [], START, []),  # it was looked for once
            (PART.home, [], START + 5, ids_of(BLOCKS[1:])),
            (OTHER, ids_of(BLOCKS), START + 10, ids_of(BLOCKS[1:])),
            (OTHER, ids_of(BLOCKS[:1]), START + 15, []),
        ):
            scene.stage.config.node, scene.picks = node, picks
            store = Forgetful(scene.stage, recovered=int(recovered))
            await store.put(claim_id(1), BLOCKS[:1])
            await store.claim(PART)
            await scene.live(store, HOUR)
            assert await store.damaged() == told
        state, claims = scene.stage.state, [item.claim for item in PART.items]
        state.copies.expect(PART, {})
        state.offloaded.add(PART.digest, dict.fromkeys(claims, ()), {})
        scene.stage.config.node = PART.home
        store = Forgetful(scene.stage, recovered=int(START + 20))
        await store.put(claim_id(1), BLOCKS[:1])
        await store.claim(PART)
        await scene.live(store, HOUR)
        assert await store.damaged() == []

    run(main())


def test_a_put_at_the_end_of_a_refill_is_not_taken_for_lost() -> None:
    """Every new home refills, just when it stores its first files."""

    async def main() -> None:
        scene = Scene()
        scene.parts = []
        copies, puts = scene.stage.state.copies, list[bytes]()

        class Busy(MemoryStore):
            """Gets a put each time that its parts were listed."""

            async def parts(self, owner: OwnerId | None = None) -> list[bytes]:
                listed = await super().parts(owner)
                part = claim_part(claim_id(len(puts) + 1), BLOCKS)
                await self.claim(part)
                copies.expect(part, {})
                puts.append(part.digest)
                return listed

        await scene.live(Busy(clock=scene.stage.clock), HOUR)
        assert scene.asked and not scene.stage.state.value(REFILLING)
        assert sorted(copies.known_parts()) == sorted(puts)

    run(main())


def test_a_refill_is_repeated_if_it_fails_to_track_the_copies_of_a_stored_part() -> None:
    async def main() -> None:
        scene = Scene()
        store = Forgetful(scene.stage)
        await scene.put(store)
        await store.claim(PART)
        scene.parts = []
        scene.uncounted = {PART.digest}
        scene.foreign.add("01")
        scene.tracking_errors.append(OverstrainedError("Too many files are open."))
        await scene.live(store, HOUR)
        assert not scene.uncounted
        assert not scene.stage.state.value(REFILLING)

    run(main())
