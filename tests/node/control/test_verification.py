"""All copies are asked for now, those of damaged and lost blocks counted, and the missing ones made at once."""

from __future__ import annotations

import shutil
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from capsa.client.catalog.current import Owner, read_contents
from capsa.client.copies.verification import CopyVerifier, VerifiedVersion
from capsa.client.files.blocks import block_ids
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import ClaimPart
from capsa.core.control.copies import Repairs
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import ClaimId
from capsa.core.messages import HaveWhole
from capsa.errors import BusyError
from capsa.node.copies.replicator import Replicator
from capsa.node.peer_handlers import PeerHandlers
from capsa.node.state.copies import HeldBlocks
from tests.homes import owner_keys
from tests.node.liar import lying
from tests.node.network import SMALL, Client, Network, live, noise, until, write

WHOLE = CopyStatus(3, 3)


async def verify(
    client: Client, network: Network, *, deep: bool = False, repair: bool = False
) -> tuple[list[VerifiedVersion], CopyVerifier]:
    """What is found of all of Ann's files, and the verifier."""
    home = network.home("ann")
    contents = await read_contents(client.link, Owner(owner_keys(home), home.network, home.node, 0))

    async def versions() -> AsyncIterator[VersionEntry]:
        async for view in contents.scan():
            for version in view.versions:
                yield version

    verifier = CopyVerifier(client.link, deep=deep, repair=repair, shape=SMALL)
    found = [found async for found in verifier.verify(versions())]
    pages, catalog = [(device, page.claim, page.id) async for device, page in contents.pages()], VerifiedVersion()
    await verifier.verify_pages(catalog, pages, contents.copies)
    assert catalog.blocks == 1
    return found, verifier


async def repaired(client: Client) -> None:
    """Wait until the node has made what copies it can."""

    async def ended() -> bool:
        return not (await client.link.ask(Repairs())).under_way

    await until(ended)


async def put_film(client: Client, network: Network, *names: str) -> None:
    """Put a film, and change the last byte of its last block, which all samples have, as these members store it."""
    stored = await client.put(write(network.root / "film", noise(60_000)), "film")
    assert stored.cap is not None
    *_, block = [block async for block in block_ids(client.link, stored.cap, shape=SMALL)]
    data = bytes(await client.link.fetch(block))
    for name in names:
        [segment] = (network.root / name / "store" / "segments").iterdir()
        at = segment.read_bytes().index(data)
        with segment.open("r+b") as file:
            file.seek(at + len(data) - 1)
            file.write(bytes([data[-1] ^ 1]))


@pytest.mark.gate
async def test_whole_copies_are_proven(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid") as network, network.client("ann") as ann:
        for name, size in (("small", 10), ("film", 60_000)):
            await ann.put(write(tmp_path / name, noise(size, name)), name)
        for deep in (False, True):
            [film, small], verifier = await verify(ann, network, deep=deep)
            assert (film.copies, film.missing, film.damaged) == (WHOLE, 0, 0)
            assert film.blocks > 15
            assert (small.copies, small.blocks, small.missing) == (WHOLE, 1, 0)
            assert not verifier.away


@pytest.mark.gate
async def test_a_damaged_copy_is_found_and_made_again(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid") as network, network.client("ann") as ann:
        await put_film(ann, network, "bob")
        [film], _ = await verify(ann, network, deep=True, repair=True)
        assert (film.damaged, film.missing, film.lost) == (1, 1, 0)
        assert film.copies == CopyStatus(2, 3)
        await repaired(ann)
        [film], _ = await verify(ann, network, deep=True)
        assert (film.damaged, film.missing, film.copies) == (0, 0, WHOLE)


@pytest.mark.gate
async def test_a_copy_whose_sample_is_wrong_is_read_whole_and_made_again(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid") as network, network.client("ann") as ann:
        await put_film(ann, network, "bob")
        [film], _ = await verify(ann, network)
        assert (film.missing, film.copies) == (1, CopyStatus(2, 3))

        async def is_whole() -> bool:
            [film], _ = await verify(ann, network)
            return film.copies == WHOLE

        await until(is_whole)


@pytest.mark.gate
@pytest.mark.parametrize("cannot_read_whole", [False, True])
async def test_damage_at_home_is_not_held_against_the_holders(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cannot_read_whole: bool
) -> None:
    async def refuse(*_: object) -> None:
        raise BusyError("This node is busy.")

    if cannot_read_whole:
        monkeypatch.setattr(PeerHandlers, "_have_whole", refuse)
    async with live(tmp_path, "ann bob cid") as network, network.client("ann") as ann:
        await put_film(ann, network, "ann")
        [film], _ = await verify(ann, network)
        assert (film.damaged, film.copies) == (1, CopyStatus(2, 3))


@pytest.mark.gate
async def test_what_this_home_lacks_comes_from_others(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid") as network, network.client("ann") as ann:
        await put_film(ann, network, "ann")
        [film], _ = await verify(ann, network, deep=True, repair=True)
        assert (film.damaged, film.missing, film.lost) == (1, 1, 0)
        [film], _ = await verify(ann, network, deep=True)
        assert (film.damaged, film.missing, film.copies) == (0, 0, WHOLE)


@pytest.mark.gate
async def test_blocks_that_nobody_has_are_lost(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob", copies=1) as network, network.client("ann") as ann:
        await put_film(ann, network, "ann", "bob")
        [film], _ = await verify(ann, network, deep=True)
        assert (film.damaged, film.missing, film.lost) == (2, 1, 1)
        assert film.copies == CopyStatus(0, 2)


@pytest.mark.gate
async def test_copies_on_nodes_that_are_offline_count(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid") as network, network.client("ann") as ann:
        await put_film(ann, network)
        await network.down("bob")
        [film], verifier = await verify(ann, network)
        assert (film.missing, film.copies) == (0, CopyStatus(3, 3, 1))
        assert [line.name for line in verifier.away.values()] == ["bob"]


@pytest.mark.gate
async def test_a_node_that_came_back_empty_gets_its_copies_again(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob", copies=1) as network, network.client("ann") as ann:
        await put_film(ann, network)
        await network.down("bob")
        shutil.rmtree(tmp_path / "bob" / "store")
        await network.up("bob")
        await network.acquainted("ann", "bob")
        await verify(ann, network, repair=True)
        await repaired(ann)
        [film], _ = await verify(ann, network, deep=True)
        assert (film.missing, film.copies) == (0, CopyStatus(2, 2))


@pytest.mark.gate
async def test_what_is_found_lost_while_a_repair_begins_is_made_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The repair has read who holds what already, so another one has to follow."""
    replicate, late = Replicator._replicate, [HeldBlocks(1, 0)]

    async def find_more_lost(self: Replicator, part: ClaimPart, *args: Any) -> dict[ClaimId, CopyStatus]:
        if late:
            self._copies.note(part.digest, {network.node("bob"): late.pop()}, self._liveness.holders(), 0.0)
            self.repair_urgently([part.digest])
        return await replicate(self, part, *args)

    async with live(tmp_path, "ann bob", copies=1) as network, network.client("ann") as ann:
        await put_film(ann, network, "bob")
        monkeypatch.setattr(Replicator, "_replicate", find_more_lost)
        await verify(ann, network, deep=True, repair=True)
        await repaired(ann)
        [film], _ = await verify(ann, network, deep=True)
        assert not late and (film.missing, film.copies) == (0, CopyStatus(2, 2))


@pytest.mark.gate
async def test_strangers_blocks_are_not_read(tmp_path: Path) -> None:
    """Only blocks that a claim keeps are, and few at a time."""
    async with live(tmp_path, "ann", copies=0) as network, lying(network, "eye", capacity=0) as eye:
        assert (await eye.ask("ann", HaveWhole((bytes(32),), bytes(16)))).proofs == (b"",)


@pytest.mark.gate
async def test_more_than_one_request_takes_is_read_all_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsa.node.control.verification._DEEP_SIZE_MAX", 3 * SMALL.chunk_size)
    monkeypatch.setattr("capsa.node.peer_handlers.WHOLE_SIZE_MAX", SMALL.chunk_size)
    async with live(tmp_path, "ann bob", copies=1) as network, network.client("ann") as ann:
        await put_film(ann, network, "bob")
        [film], _ = await verify(ann, network, deep=True)
        [shallow], _ = await verify(ann, network)
        assert (film.blocks, film.damaged, film.missing) == (shallow.blocks, 1, 1)
