"""New claims on what is stored already, as snapshots make them: no data is read or sent again, and nothing is lost."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path

import pytest

from capsa.core.claims import ClaimItem, ClaimPart, make_part
from capsa.core.control.claims import (
    Adopt,
    BatchClaims,
    ListClaimBlocks,
    LocateBlocks,
)
from capsa.core.control.commands import Copies
from capsa.core.control.status import Transfers
from capsa.core.ids import BlockId, ClaimId
from tests.homes import owner_keys
from tests.node.control.releasing import release
from tests.node.copies.offloading import offload, restart, timed
from tests.node.liar import lying
from tests.node.network import Client, Network, job_of, live, noise, until, write

BATCH = b"snapshot"
Covered = dict[ClaimId, list[tuple[BlockId, int]]]


async def tell(client: Client, claims: Sequence[ClaimId]) -> Covered:
    """Ask for the blocks of claims until all are told."""
    found: Covered = {}
    part = first = 0
    while True:
        reply = await client.link.ask(ListClaimBlocks(tuple(claims), part, first))
        assert len(reply.ids) <= 1024 and not reply.damaged
        blocks = iter(zip(map(BlockId, reply.ids), reply.sizes, strict=True))
        for place, count in zip(reply.claims, reply.blocks, strict=True):
            found.setdefault(claims[place], []).extend(next(blocks) for _ in range(count))
        assert next(blocks, None) is None
        part, first = reply.part, reply.first
        if not part:
            return found


def claim_again(network: Network, name: str, covered: Iterable[list[tuple[BlockId, int]]], *, copies: int) -> ClaimPart:
    """Sign new claims of one batch over these blocks."""
    home = network.home(name)
    items = [
        ClaimItem(
            ClaimId(BATCH + number.to_bytes(8, "big")),
            copies,
            0,
            tuple(block for block, _ in blocks),
            tuple(size for _, size in blocks),
        )
        for number, blocks in enumerate(covered)
    ]
    return make_part(owner_keys(home).signing, home.network, home.node, 0, items)


async def claims_of(client: Client, *paths: str) -> list[ClaimId]:
    contents = await client.files.catalog.contents()
    versions = [(await contents.look_up(path)).current for path in paths]
    return [version.claim for version in versions if version is not None]


async def sent(client: Client) -> int:
    """Return how many bytes of blocks other nodes got from this home."""
    return sum(line.copies_size for line in (await client.link.ask(Transfers())).nodes)


@pytest.mark.gate
async def test_blocks_are_claimed_again_without_their_data_and_survive_the_first_claims(tmp_path: Path) -> None:
    sizes = {"film": 60_000, "note": 100}
    paths = {name: write(tmp_path / name, noise(size, name)) for name, size in sizes.items()}
    async with live(tmp_path, "ann bob cid", copies=1) as network, network.client("ann") as ann:
        stored = {
            done.path: done
            async for done in ann.files.put([job_of(path, stored_path) for stored_path, path in paths.items()])
        }
        claims = await claims_of(ann, *sizes)
        covered = await tell(ann, [*claims, ClaimId(bytes(16))])
        assert set(covered) == set(claims)
        assert [len(covered[claim]) for claim in claims] == [stored[name].blocks for name in sizes]

        before = await sent(ann)
        film, note = (covered[claim] for claim in claims)
        part = claim_again(network, "ann", [film, note], copies=1)
        assert (await ann.link.ask(Adopt(part.signed))).durable == (2, 2)
        assert await sent(ann) == before

        ids = tuple(block for block, _ in film + note)
        await release(network, ann, "ann", claims)
        assert await tell(ann, claims) == {}
        assert not (await ann.link.ask(LocateBlocks(ids))).binned
        found = await ann.link.ask(BatchClaims(BATCH))
        assert found.claims == tuple(item.claim for item in part.items)
        assert (await ann.link.ask(BatchClaims(BATCH, found.claims[0]))).claims == found.claims[1:]
        assert (await ann.link.ask(BatchClaims(b"snapshos"))).claims == ()
        await release(network, ann, "ann", [item.claim for item in part.items])
        assert (await ann.link.ask(BatchClaims(BATCH))).claims == ()


@pytest.mark.full
async def test_the_blocks_of_a_large_file_are_told_in_several_answers(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        film = await ann.put(write(tmp_path / "film", noise(4096 * 1100)), "film")
        await ann.put(write(tmp_path / "note", noise(100)), "note")
        claims = await claims_of(ann, "note", "film")
        covered = await tell(ann, claims)
        assert [len(set(covered[claim])) for claim in claims] == [1, film.blocks]


@pytest.mark.gate
async def test_a_new_claim_takes_blocks_out_of_the_bin_here_and_elsewhere(tmp_path: Path) -> None:
    timing = timed(collect=0.05)
    async with live(tmp_path, "", copies=1) as network:
        for name in ("ann", "bob"):
            await network.up(name, timing=timing)
        await network.acquainted("ann", "bob")
        async with network.client("ann") as ann, network.client("bob") as bob:
            stored = await ann.put(write(tmp_path / "film", noise(60_000)), "film")
            claims = await claims_of(ann, "film")
            [film] = (await tell(ann, claims)).values()
            ids = tuple(block for block, _ in film)
            await release(network, ann, "ann", claims)

            async def binned(client: Client) -> int:
                return len((await client.link.ask(LocateBlocks(ids))).binned)

            for client in (ann, bob):

                async def is_binned(client: Client = client) -> bool:
                    return await binned(client) == len(ids)

                await until(is_binned)
            before = await sent(ann)
            part = claim_again(network, "ann", [film], copies=1)
            assert (await ann.link.ask(Adopt(part.signed))).durable == (2,)
            assert [await binned(client) for client in (ann, bob)] == [0, 0]
            assert await sent(ann) == before
            assert await ann.get(stored, tmp_path / "back") == noise(60_000)


@pytest.mark.gate
async def test_what_another_device_stored_is_kept_elsewhere_and_never_comes_home(tmp_path: Path) -> None:
    timing = timed(repair_after=0.5, mend=0.1, collect=0.1)
    async with live(tmp_path, "", copies=1) as network:
        await network.up("ann", timing=timing, capacity=0)
        for name in ("bob", "cid"):
            await network.up(name, timing=timing)
        await network.acquainted("ann", "bob", "cid")
        async with lying(network, "eye", capacity=0) as eye, network.client("ann") as ann, network.client("bob") as bob:
            await bob.put(write(tmp_path / "film", noise(60_000)), "film")
            [film] = (await tell(bob, await claims_of(bob, "film"))).values()
            ids = [block for block, _ in film]
            lost = [(BlockId(noise(32, "lost")), 4096)]
            part = claim_again(network, "ann", [film, film + lost], copies=1)
            before = await sent(ann)
            assert (await ann.link.ask(Adopt(part.signed, (0, 1)))).durable == (2, 0)
            assert await sent(ann) == before and not await eye.held("ann", ids)

            await network.up("dan", timing=timing)
            await network.acquainted("ann", "bob", "cid", "dan")
            await network.down("cid")

            async def is_made_up_for() -> bool:
                return await eye.held("dan", ids) == set(ids)

            await until(is_made_up_for)

            async def is_counted() -> bool:
                claims = (part.items[0].claim, part.items[1].claim)
                reply = await ann.link.ask(Copies(claims))
                return reply.durable == (2, 0) and reply.offloaded == (0, 1)

            await until(is_counted)
            assert not await eye.held("ann", ids)


@pytest.mark.full
async def test_offloading_frees_what_a_snapshot_shows_too(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid", copies=1) as network:
        await restart(network, "ann")
        async with network.client("ann") as ann:
            stored = await ann.put(write(tmp_path / "film", noise(60_000)), "film")
            await ann.put(write(tmp_path / "twin", noise(60_000)), "twin")
            [film, twin] = (await tell(ann, await claims_of(ann, "film", "twin"))).values()
            part = claim_again(network, "ann", [film, twin], copies=1)
            assert (await ann.link.ask(Adopt(part.signed))).durable == (2, 2)
            before = (await ann.status()).size_bytes
            [done] = await offload(ann, network.node("ann"), "film")
            assert done.error is None and (await ann.status()).size_bytes == before
            [done] = await offload(ann, network.node("ann"), "twin")
            assert done.error is None and (await ann.status()).size_bytes < before - 50_000
            copies = await ann.link.ask(Copies(tuple(item.claim for item in part.items)))
            assert (copies.durable, copies.offloaded) == ((2, 2), (0, 1))
            [done] = await offload(ann, network.node("ann"), "film", undo=True)
            copies = await ann.link.ask(Copies(tuple(item.claim for item in part.items)))
            assert (copies.durable, copies.offloaded) == ((2, 2), (1,))
            assert await ann.get(stored, tmp_path / "back") == noise(60_000)
