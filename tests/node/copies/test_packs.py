"""A pack on real nodes: however many claims name it, it travels, is read, is proven and counts once."""

from __future__ import annotations

import asyncio
from collections import Counter
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from capsa.core.control.claims import Adopt, RestoreBlocks
from capsa.core.control.commands import Copies
from capsa.core.control.copies import Verify
from capsa.core.control.status import Transfers
from capsa.core.copies.offload import Offload, OffloadStep
from capsa.core.ids import block_id
from capsa.core.messages import (
    Claim,
    Have,
    HaveWhole,
    Held,
    Inventory,
    Missed,
    Parts,
    Put,
)
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.copies.inheritance import Inheritance
from capsa.stores.segments import SegmentStore
from capsa.stores.wrappers.verify import VerifyingStore
from tests.node.control.releasing import release
from tests.node.copies.false_holder import KeepsNothing, gone
from tests.node.copies.offloading import timed
from tests.node.liar import lying
from tests.node.network import PATIENCE_SECONDS, live, noise, until
from tests.node.packs import claim_of, claims_of, commit, part_on
from tests.node.stubs import stub_context
from tests.stores.rigs import InlineWorkers

pytestmark = pytest.mark.gate

PACK = noise(2**21, "pack")
ID = block_id(PACK)
NONCE = bytes(16)


@pytest.fixture
def calls(monkeypatch) -> Counter[str]:
    """Count how often all nodes together read, sample, check and fetch the pack."""
    counted = Counter[str]()

    def count(kind, name):
        method = getattr(kind, name)

        def counting(self, *args, **more):
            counted[name] += args[0] == ID or (name == "put" and ID in dict(args[1]))
            return method(self, *args, **more)

        monkeypatch.setattr(kind, name, counting)

    for kind, name in (SegmentStore, "get"), (SegmentStore, "sample"), (VerifyingStore, "put"), (Fetcher, "fetch"):
        count(kind, name)
    return counted


async def test_a_pack_travels_once_and_is_promised_once(tmp_path):
    async with live(tmp_path, "bob cid") as network:
        await network.up("ann", timing=timed(transfer=PATIENCE_SECONDS))
        await network.acquainted("ann", "bob", "cid")
        await network.refilled()
        first, second = (part_on(network, "ann", [PACK], range(at, at + 1024), 2) for at in (0, 1024))
        async with network.client("ann") as ann:
            await commit(ann, first, PACK, wait=False)

            async def copied() -> bool:
                return set((await ann.link.ask(Copies(claims_of(first)))).durable) == {3}

            async def is_idle() -> bool:
                return not any(one.under_way for one in (await ann.link.ask(Transfers())).nodes)

            await until(copied)
            assert await commit(ann, second) == {3}
            await until(is_idle)  # a receipt can arrive before the reply to the upload, which is counted only then
            lines = (await ann.link.ask(Transfers())).nodes
        others = [(one.copies_size, one.promised_size) for one in lines if one.node != network.node("ann")]
        assert others == [(len(PACK), len(PACK))] * 2


@pytest.mark.parametrize(("deep", "expected"), [(True, {"get": 3}), (False, {"sample": 2})])
async def test_all_claims_of_a_pack_are_verified_by_one_proof(tmp_path, calls, deep, expected):
    async with live(tmp_path, "") as network:
        for name in ("ann", "bob"):  # repeated audits and rebalancing would add their proofs to the count
            await network.up(name, timing=timed(confirm_returned=3600))
        await network.acquainted("ann", "bob")
        await network.refilled()
        async with network.client("ann") as ann:
            part = part_on(network, "ann", [PACK], range(1024))
            await commit(ann, part, PACK)
            calls.clear()
            reply = await ann.link.ask(Verify(claims_of(part), deep))
        assert (len(reply.findings), reply.part, reply.size) == (1024, 0, len(PACK))
        assert {one.durable for one in reply.findings} == {2}
        assert +calls == expected


async def test_a_lost_pack_is_looked_for_once(tmp_path, calls):
    async with live(tmp_path, "ann") as network, network.client("ann") as ann:
        part = part_on(network, "ann", [PACK], range(100), 0)
        await commit(ann, part, PACK)
        for segment in (tmp_path / "ann" / "store").rglob("*"):
            if segment.is_file() and (at := (data := segment.read_bytes()).find(PACK[:64])) >= 0:
                with segment.open("r+b") as file:
                    file.seek(at)
                    file.write(bytes([data[at] ^ 1]))
        reply = await ann.link.ask(Verify(claims_of(part), deep=True))
        assert [one.lost for one in reply.findings] == [1] * 100
        assert calls["fetch"] < 5


async def test_a_holder_that_is_asked_for_a_pack_many_times_reads_it_once(tmp_path, calls):
    async with live(tmp_path, "ann") as network, lying(network, "eye", capacity=0) as eye:
        async with network.client("ann") as ann:
            await commit(ann, part_on(network, "ann", [PACK], range(2), 0), PACK)
        asked = (ID, bytes(32)) * 500
        for message in (Have, HaveWhole):
            proofs = (await eye.ask("ann", message(asked, NONCE))).proofs
            assert [bool(proof) for proof in proofs] == [True, False] * 500
        assert (calls["get"], calls["sample"]) == (1, 1)


async def test_a_pack_is_taken_back_once_for_the_requests_of_a_moment(tmp_path, calls, monkeypatch):
    monkeypatch.setattr("capsa.node.control.bin._RECENT_SECONDS", 600)
    async with live(tmp_path, "ann") as network, network.client("ann") as ann:
        await commit(ann, part_on(network, "ann", [PACK], [0], 0), PACK)
        calls.clear()
        replies = await asyncio.gather(*(ann.link.ask(RestoreBlocks(claim_of(n), (ID, ID))) for n in range(1, 9)))
        assert {reply.sizes for reply in replies} == {(len(PACK), len(PACK))}
        assert +calls == {"get": 1}


async def test_a_pack_leaves_its_home_with_the_last_claim_that_is_offloaded(tmp_path):
    async with live(tmp_path, "ann bob cid") as network, network.client("ann") as ann:
        part = part_on(network, "ann", [PACK], range(100))
        await commit(ann, part, PACK)
        *most, last, removed = claims_of(part)
        await release(network, ann, "ann", [removed])
        for claims, freed in (most, 0), ([last], len(PACK)):
            for step in OffloadStep.SPREAD, OffloadStep.FREE:
                reply = await ann.link.ask(Offload(tuple(claims), step))
            assert (reply.freed, reply.short) == (freed, ())


async def test_a_node_with_room_for_a_pack_takes_it_for_many_claims(tmp_path):
    async with live(tmp_path, "ann") as network:
        await network.up("bob", owner_limit=150_000)
        await network.acquainted("ann", "bob")
        async with lying(network, "eye", capacity=0) as eye:
            part = part_on(network, "ann", [PACK[:100_000], PACK[:90_000]], range(100))
            indexes = tuple(range(0, 100, 2))
            assert (await eye.ask("bob", Claim(part.signed, indexes, NONCE))).missing == indexes


async def test_holders_that_repair_a_pack_hand_on_all_its_parts(tmp_path):
    async with live(tmp_path, "") as network:
        for name in "bob", "ann":
            await network.up(name, timing=timed(repair_after=0.5))
        await network.acquainted("ann", "bob")
        parts = [part_on(network, "ann", [PACK], range(at, at + 100)) for at in (0, 100)]
        async with network.client("ann") as ann:
            await commit(ann, parts[0], PACK)
            await commit(ann, parts[1])
        await network.up("cid")
        await network.acquainted("ann", "bob", "cid")
        async with lying(network, "eye", capacity=0) as eye:
            await network.down("ann")

            async def has_both() -> bool:
                return len(await eye.parts("cid")) == 2

            await until(has_both)
            assert await eye.proven("cid", [ID]) == 1


async def test_a_holder_that_has_a_pack_under_one_part_gets_the_others(tmp_path):
    async with live(tmp_path, "") as network:
        for name in "bob", "cid":
            await network.up(name, timing=timed(confirm=0.2))
        parts = [part_on(network, "ann", [PACK], range(at, at + 100), 2) for at in (0, 100)]
        async with lying(network, "eye", capacity=0) as eye:
            await network.up("ann")
            await network.acquainted("ann", "bob", "cid")
            await network.down("ann")
            for name, some in ("cid", parts[:1]), ("bob", parts):
                await (await eye.session(name)).call(Put(claim_of(0), (ID,), (len(PACK),)), (PACK,), timeout=10)
                for part in some:
                    await eye.ask(name, Claim(part.signed, (0,), NONCE))
            await network.down("bob")
            await network.up("bob", timing=timed(repair_after=0.2, confirm=0.2))

            async def has_both() -> bool:
                return len(await eye.parts("cid")) == 2

            await until(has_both)


@pytest.mark.parametrize("at_home", [True, False])
async def test_a_holder_that_loses_a_pack_misses_one_block_and_is_asked_for_all_its_claims(tmp_path, at_home):
    async with live(tmp_path, "") as network:
        await network.up("ann", timing=timed(confirm=0.2))
        part, confirming = part_on(network, "ann", [PACK], range(100), int(at_home)), KeepsNothing(network, gone)

        def lie(session, message, payload):
            if isinstance(message, Have):  # without the pack, the home cannot check a proof
                return Held((b"" if at_home else bytes(32),) * len(message.ids)), ()
            if isinstance(message, Inventory):
                return Parts((part.digest,)), ()
            return confirming(session, message, payload)

        async with lying(network, "eve", lie) as eve, network.client("ann") as ann:
            await network.acquainted("ann", "eve")
            if at_home:
                await commit(ann, part, PACK)
            else:
                await ann.link.ask(Adopt(part.signed, tuple(range(100))))

            def asked(kind):
                return [message for message in eve.asked if isinstance(message, kind)]

            async def is_found() -> bool:
                return bool(asked(Missed)) and (at_home or len(asked(Claim)) > 1)

            await until(is_found)
            assert asked(Missed)[0].blocks <= 2  # in the sample, and among the rest
            assert at_home or len(asked(Claim)[1].indexes) == 100


async def test_a_remaining_computer_needs_room_for_a_pack_once(tmp_path):
    async with live(tmp_path, "") as network:
        part = part_on(network, "ann", [PACK], range(100))
    claims, fetcher = set(claims_of(part)), AsyncMock()
    store, segments = AsyncMock(), AsyncMock()
    store.missing.return_value, store.room_to_spare.return_value = [ID], len(PACK)
    state = SimpleNamespace(
        copies=SimpleNamespace(under_replicated_claims=lambda digest: claims),
        offloaded=SimpleNamespace(adopted=lambda digest: claims),
    )
    config = SimpleNamespace(timing=None, page_size=1000)
    context = stub_context(config, workers=InlineWorkers(), store=store, segments=segments, state=state)
    peers = SimpleNamespace(liveness=None, links=None, members=None, servers=None)
    inheritance = Inheritance(context, peers, survey=None, fetcher=fetcher, sender=None, releases=None)
    inheritance.record_local_copies, segments.parts_sharing.return_value = AsyncMock(), []
    assert await inheritance.fetch_local_copies(part, claims) == len(PACK)
    assert {claim for _, claim in fetcher.fetch_into.call_args.args[1]} == claims
