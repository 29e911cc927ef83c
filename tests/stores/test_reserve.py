"""The reserve: what goes on when somebody else has filled the disk to the brim."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import pytest

from capsa.errors import NoSpaceError
from capsa.stores.base import BlockStore
from capsa.stores.reserve import Reserve
from capsa.stores.segments import SegmentStore
from capsa.testing.store_cast import START, TestClock, claim_id, claim_part, ids_of, make_blocks, release_of, running
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.sources import SeededEntropy
from tests.stores.contents import remove_index
from tests.stores.rigs import InlineWorkers, sim_disk

KIB = 1024
RESERVE = "store/reserve"
BLOCKS = make_blocks(*[1000] * 100)
LATER = START + 1e9


def make(disk: SimDisk) -> SegmentStore:
    return SegmentStore(
        disk,
        workers=InlineWorkers(),
        clock=TestClock(),
        entropy=SeededEntropy(0, "store"),
        segment_size=256 * KIB,
        preallocation=16 * KIB,
    )


def fill(disk: SimDisk) -> None:
    """Somebody else takes all that is free."""
    disk.capacity -= disk.space()[0]


async def empty_out(store: BlockStore) -> None:
    await store.release(release_of(claim_id(1)))
    await store.discard(ids_of(BLOCKS), LATER)


GO_ON: list[Callable[[BlockStore], Awaitable[object]]] = [
    lambda store: store.claim(claim_part(claim_id(2), BLOCKS)),
    lambda store: store.release(release_of(claim_id(1))),
    lambda store: store.discard(ids_of(BLOCKS[:50]), LATER),
    lambda store: store.quarantine(ids_of(BLOCKS[:50])),
    empty_out,
]


@pytest.mark.parametrize("act", GO_ON, ids=["claim", "release", "discard", "quarantine", "empty out"])
async def test_what_goes_on_at_a_brim_full_disk(act: Callable[[BlockStore], Awaitable[object]]) -> None:
    disk = sim_disk()
    async with running(make(disk)) as store:
        await store.put(claim_id(1), BLOCKS)
        fill(disk)
        for _ in range(2):
            with pytest.raises(NoSpaceError):
                await store.put(claim_id(1), make_blocks(*[20_000] * 10))
        assert disk.content(RESERVE), "a put does not get it"
        fill(disk)
        await act(store)
        assert disk.content(RESERVE) == b""
        assert await store.missing(ids_of(BLOCKS[50:])) in ([], ids_of(BLOCKS[50:]))


async def test_what_lies_in_the_bin_never_takes_the_room_in_which_it_is_discarded() -> None:
    disk = sim_disk()
    async with running(make(disk)) as store:
        await store.put(claim_id(1), BLOCKS)
        fill(disk)
        with pytest.raises(NoSpaceError):
            await store.bin(ids_of(BLOCKS), LATER)
        assert disk.content(RESERVE)
        await store.discard(ids_of(BLOCKS), LATER)
        assert (await store.stats()).blocks == 0


async def test_compaction_gets_it_and_it_is_made_again() -> None:
    disk = sim_disk()
    async with running(make(disk)) as store:
        await store.put(claim_id(1), BLOCKS)
        await store.discard(ids_of(BLOCKS[10:]), LATER)
        fill(disk)
        while await store.compact():
            pass
        assert disk.space()[0] > 60 * KIB
        assert [await store.get(block) for block, _ in BLOCKS[:10]] == [data for _, data in BLOCKS[:10]]
        disk.capacity = 2**40
        await store.put(claim_id(1), make_blocks(5, seed=2))
        assert disk.content(RESERVE)
    async with running(make(disk.crash())) as store:
        assert await store.missing(ids_of(BLOCKS[:10])) == []


async def test_what_is_rotten_is_found_and_taken_out_at_a_brim_full_disk() -> None:
    disk = sim_disk()
    async with running(make(disk)) as store:
        await store.put(claim_id(1), BLOCKS)
        name = "store/segments/0000000001.segment"
        for _, data in BLOCKS[:30]:
            disk.rot(name, disk.content(name).index(data))
        fill(disk)
        assert sorted((await store.scrub(0, 2**30)).damaged) == sorted(ids_of(BLOCKS[:30]))
        assert await store.missing(ids_of(BLOCKS)) == ids_of(BLOCKS[:30])


@pytest.mark.parametrize(
    ("free_percent", "held"), [(100, True), (7, True), (6, True), (5, False), (1, False)], ids=lambda value: f"{value}"
)
def test_it_is_made_where_the_disk_is_less_than_95_percent_full_with_it(free_percent: int, held: bool) -> None:
    disk = sim_disk()
    disk.capacity = 1000 * KIB
    disk.open("others", create=True).allocate((100 - free_percent) * 10 * KIB)
    reserve = Reserve(disk, "reserve")
    for _ in range(2):
        reserve.make()
        assert disk.space()[0] == free_percent * 10 * KIB - (10 * KIB if held else 0), "a hundredth of the disk"
    assert reserve.release() is held
    assert disk.space()[0] == free_percent * 10 * KIB
    assert reserve.release() is False


@pytest.mark.full
def test_it_is_let_go_in_time() -> None:
    disk = sim_disk()
    disk.capacity = 200 * 1024 * KIB
    reserve = Reserve(disk, "reserve")
    reserve.make()
    others = disk.open("others", create=True)
    others.allocate(disk.space()[0] - 1024 * KIB)
    reserve.release_held_if_low()
    assert len(disk.content("reserve")) == 2048 * KIB
    others.allocate(len(disk.content("others")) + 1)
    reserve.release_held_if_low()
    assert disk.content("reserve") == b""


def test_whoever_finds_no_room_tries_once_more_with_it() -> None:
    disk = sim_disk()
    disk.capacity = 1000 * KIB
    reserve = Reserve(disk, "reserve")
    reserve.make()
    tried: list[int] = []

    def write(needed: int) -> str:
        tried.append(disk.space()[0])
        if disk.space()[0] < needed:
            raise NoSpaceError("There is no room.")
        return "written"

    assert reserve.retrying(write, 995 * KIB) == "written"
    with pytest.raises(NoSpaceError):
        reserve.retrying(write, 1001 * KIB)
    assert tried == [990 * KIB, 1000 * KIB, 1000 * KIB]


@pytest.mark.parametrize("left", [0, 100, 10 * KIB, 100 * KIB, 2048 * KIB])
async def test_a_store_opens_on_a_disk_that_was_filled_to_the_brim_while_it_was_off(left: int) -> None:
    """Its index has more to take in than `left` bytes hold."""
    disk = sim_disk()
    async with running(make(disk)) as store:
        await store.put(claim_id(1), BLOCKS)
        await store.claim(claim_part(claim_id(1), BLOCKS))
        found = disk.crash()
    remove_index(found)
    found.capacity -= found.space()[0] - left
    async with running(make(found)) as store:
        assert await store.claimed(ids_of(BLOCKS)) == ids_of(BLOCKS)
        await empty_out(store)
