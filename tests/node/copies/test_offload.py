"""`offload` on real nodes: what a home deletes, what it refuses others, and what stays."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from capsa.client.copies.counts import ask_copies
from capsa.client.copies.verification import find_holdings
from capsa.core.messages import GivenUp
from capsa.errors import RefusedError, UnreachableError
from capsa.node.copies.survey import Survey
from tests.node.copies.offloading import PAGE_SIZE, offload, restart, timed
from tests.node.liar import lying
from tests.node.network import PATIENCE_SECONDS, SMALL, live, noise, until, write

FILM = noise(60_000)


@pytest.mark.gate
async def test_blocks_that_another_file_shares_stay_until_that_is_offloaded_too(tmp_path: Path) -> None:
    film, longer = write(tmp_path / "film", FILM), write(tmp_path / "longer", FILM + noise(40_000, "more"))
    async with live(tmp_path, "ann bob cid", copies=1) as network:
        await restart(network, "ann")
        async with network.client("ann") as ann:
            stored = await ann.put(film, "film")
            await ann.put(longer, "longer")
            before = (await ann.status()).size_bytes
            [done] = await offload(ann, network.node("ann"), "film")
            assert done.error is None
            shared = 14 * 4096  # the last chunk is the film's alone
            assert before - len(FILM) < (await ann.status()).size_bytes < before - (len(FILM) - shared)
            [done] = await offload(ann, network.node("ann"), "longer")
            assert done.error is None and (await ann.status()).size_bytes < before - 100_000
            assert await ann.get(stored, tmp_path / "back") == FILM

            await network.down("bob")
            await network.down("cid")
            assert stored.cap is not None
            holdings = await find_holdings(ann.link, stored.cap, shape=SMALL)
            assert (holdings.blocks, holdings.least) == (stored.blocks, 0)  # its pages are at home


@pytest.mark.gate
async def test_a_holder_may_not_delete_what_is_needed_of_an_offloaded_file(tmp_path: Path) -> None:
    film = write(tmp_path / "film", FILM)
    async with live(tmp_path, "ann bob cid", copies=1) as network, lying(network, "eye", capacity=0) as eye:
        await restart(network, "ann")
        async with network.client("ann") as ann:
            await ann.put(film, "film")
            [part] = [part for part in await eye.parts("ann") if len(part.blocks) > 10]
            await eye.ask("ann", GivenUp(part.digest, (0,)))
            [done] = await offload(ann, network.node("ann"), "film")
            assert done.error is None
            await network.down("cid")
            with pytest.raises(RefusedError):
                await eye.ask("ann", GivenUp(part.digest, (0,)))


@pytest.mark.gate
async def test_a_home_that_lost_its_store_lets_no_holder_delete_a_copy(tmp_path: Path) -> None:
    """The holder counts on the home's."""
    async with live(tmp_path, "ann bob", copies=1) as network, lying(network, "eye", capacity=0) as eye:
        async with network.client("ann") as ann:
            await ann.put(write(tmp_path / "film", FILM), "film")
        [part] = [part for part in await eye.parts("ann") if len(part.blocks) > 10]
        await network.down("bob")
        await network.down("ann")
        shutil.rmtree(tmp_path / "ann" / "store")
        # It refills until somebody has given it their claims, and the eye does not.
        await network.up("ann", timing=timed(dial_retry=PATIENCE_SECONDS, dial_retry_max=PATIENCE_SECONDS))
        with pytest.raises(RefusedError):
            await eye.ask("ann", GivenUp(part.digest, (0,)))


@pytest.mark.full
async def test_a_file_comes_home_when_no_other_node_makes_up_for_a_lost_one(tmp_path: Path) -> None:
    timing = timed(repair_after=1.0, mend=0.2, collect=0.2)
    async with live(tmp_path, "ann bob cid", copies=1) as network:
        await network.down("ann")
        await network.up("ann", page_size=PAGE_SIZE, timing=timing)
        await network.acquainted("ann", "bob", "cid")
        async with network.client("ann") as ann:
            await ann.put(write(tmp_path / "film", FILM), "film")
            before = (await ann.status()).size_bytes
            [done] = await offload(ann, network.node("ann"), "film")
            assert done.error is None and (await ann.status()).size_bytes < before
            await network.down("cid")

            async def is_back() -> bool:
                return (await ann.status()).size_bytes == before

            await until(is_back)
            [version] = (await (await ann.files.catalog.contents()).look_up("film")).versions
            [found] = await ask_copies(ann.link, [version], home=network.node("ann"))
            assert (found.durable, found.wanted, found.offloaded) == (2, 2, False)


@pytest.mark.gate
async def test_a_read_that_fails_at_home_spares_no_further_holder_its_proof(tmp_path, monkeypatch):
    held_by = Survey.held_by

    async def unreadable_for_bob(survey, node, blocks, here, **options):
        if node == network.node("bob"):
            here.clear()
        return await held_by(survey, node, blocks, here, **options)

    async with live(tmp_path, "ann bob cid", copies=1) as network:
        await restart(network, "ann")
        async with network.client("ann") as ann:
            await ann.put(write(tmp_path / "film", FILM), "film")
            monkeypatch.setattr(Survey, "held_by", unreadable_for_bob)
            monkeypatch.setattr("capsa.node.copies.survey.proves", lambda *_: False)
            [refused] = await offload(ann, network.node("ann"), "film")
            assert isinstance(refused.error, UnreachableError) and "is on 1" in refused.error.message


@pytest.mark.gate
async def test_a_file_stays_while_too_few_others_are_there(tmp_path: Path) -> None:
    film = write(tmp_path / "film", FILM)
    async with live(tmp_path, "ann bob", copies=1) as network:
        await restart(network, "ann")
        async with network.client("ann") as ann:
            await ann.put(film, "film")
            before = (await ann.status()).size_bytes
            [refused] = await offload(ann, network.node("ann"), "film")
            assert isinstance(refused.error, UnreachableError) and "is on 1" in refused.error.message
            assert (await ann.status()).size_bytes == before
            [version] = (await (await ann.files.catalog.contents()).look_up("film")).versions

            async def complete() -> bool:
                [found] = await ask_copies(ann.link, [version], home=network.node("ann"))
                return (found.durable, found.wanted, found.offloaded) == (2, 2, False)

            await until(complete)
