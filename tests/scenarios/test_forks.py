"""Two copies of one home add to its list of files: all that either stored is listed, by every device of the owner."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest

from capsa.client.commit.folds import MergeBatch
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.members import publish, read_roster
from capsa.core.catalog.chains import TellChain
from capsa.core.control.commands import Heads
from capsa.core.control.status import Peers, Status
from capsa.core.ids import NodeId
from capsa.core.members.statements import revoke
from capsa.errors import NoSpaceError
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import agree, listed, only, settle_again
from tests.scenarios.removals import remove

NAMES = ["ann", "ben", "cat"]
OTHERS = ["ben", "cat", "desk"]


async def chain_of(grid: Grid, name: str) -> NodeId:
    """The device whose heads a home signs."""
    return NodeId((await grid.run(name, lambda client: client.link.ask(TellChain()))).device)


async def put_by(grid: Grid, name: str, path: str) -> NodeId:
    """The home that stored a file, as its list names it."""

    async def work(client: SimulatedClient) -> NodeId:
        return (await (await client.files.catalog.contents()).look_up(path)).versions[0].dot.device

    return await grid.run(name, work)


async def forks_known(grid: Grid, *names: str) -> list[int]:
    return [(await grid.run(name, lambda client: client.link.ask(Status()))).forks for name in names]


async def begin(world: World) -> tuple[Grid, SimDisk]:
    """Ann, with a second device, and a copy of her home."""
    grid = Grid(world, NAMES, copies=1)
    await grid.gather()
    await grid.put("ann", {"common": b"common", "ended": b"ended"})
    await settle_again(grid, "desk", of="ann", via="ben")
    await grid.wait_connected("ann", "desk")  # a write's dot tells whether its computer knew of a second one
    await grid.host("ann").stop()
    return grid, copy_disk(world, grid.host("ann").disk)


async def signs(grid: Grid, disk: SimDisk) -> NodeId:
    """The device whose heads a copy of Ann's home signs."""
    grid.host("ann").disk = disk
    grid.start("ann")
    chain = await chain_of(grid, "ann")
    await grid.host("ann").stop()
    return chain


async def use(
    grid: Grid, world: World, disk: SimDisk, files: dict[str, bytes], *, alone: bool, removes: str = ""
) -> SimDisk:
    """Store files one by one from a copy of Ann's home, which is stopped then; its disk."""
    if alone:
        world.network.partition(["ann"], OTHERS)
    grid.host("ann").disk = disk
    grid.start("ann")
    if not alone:
        await grid.wait_connected("ann", *OTHERS)
    for path, content in files.items():
        await grid.put("ann", {path: content})
    if removes:
        await grid.run("ann", lambda client: remove(client, removes))
    await grid.host("ann").stop()
    world.network.heal()
    return grid.host("ann").disk


@pytest.mark.gate
@pytest.mark.parametrize(
    ("there", "alone"), [(1, 1), *(pytest.param(*each, marks=pytest.mark.full) for each in ((4, 1), (1, 4), (5, 5)))]
)
def test_an_old_backup_that_was_used_while_nobody_was_reached_loses_nothing(there: int, alone: int) -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world)
        files = {"common": b"common", "ended": b"ended"}
        first = {f"there/{number}": b"there %d" % number for number in range(there)}
        second = {f"alone/{number}": b"alone %d" % number for number in range(alone)}
        await use(grid, world, grid.host("ann").disk, first, alone=False)
        disk = await use(grid, world, backup, second, alone=True)
        files |= first | second | {"after": b"after"}
        await use(grid, world, disk, {"after": b"after"}, alone=False)
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        assert await agree(grid, "ann", "desk") == only(files)
        await grid.put("ann", {"again": b"again"})
        await asyncio.sleep(10)
        assert await forks_known(grid, "ann", *OTHERS) == [0] * 4
        chain = await chain_of(grid, "ann")
        assert chain != grid.members["ann"].device.node
        peers = (await grid.run("ben", lambda client: client.link.ask(Peers()))).nodes
        assert len(peers) == 4 and chain not in {line.node for line in peers}
        assert await agree(grid, "ann", "desk") == only(files | {"again": b"again"})
        assert await put_by(grid, "ann", "again") == grid.members["ann"].device.node, "it is a file of this home"

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_what_both_copies_stored_under_one_name_stays_and_what_either_removed_is_gone(seed: int) -> None:
    async def main(world: World) -> None:
        grid, second = await begin(world)
        first = await use(grid, world, grid.host("ann").disk, {"same": b"one", "one": b"1"}, alone=False)
        second = await use(grid, world, second, {"same": b"two", "two": b"2"}, alone=True, removes="ended")
        second = await use(grid, world, second, {"two again": b"2"}, alone=False)
        second_chain = await signs(grid, second)
        first = await use(grid, world, first, {"one again": b"1"}, alone=False)
        assert await signs(grid, first) != second_chain
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        listing = await agree(grid, "ann", "desk")
        assert sorted(listing.pop("same")) == [b"one", b"two"]
        single = {"common": b"common", "one": b"1", "two": b"2", "one again": b"1", "two again": b"2"}
        assert listing == only(single)
        # Each of the two is a version of its own, and can be removed alone.
        await grid.run("ann", lambda client: remove(client, "same"))
        assert (await agree(grid, "ann", "desk")).keys() == single.keys()

    simulate(main, seed)


@pytest.mark.full
def test_the_new_chain_may_fork_again() -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world)
        await use(grid, world, grid.host("ann").disk, {"a": b"a"}, alone=False)
        disk = await use(grid, world, backup, {"b": b"b"}, alone=True)
        disk = await use(grid, world, disk, {"c": b"c", "d": b"d"}, alone=False)
        backup, chain = copy_disk(world, disk), await signs(grid, disk)
        await use(grid, world, disk, {"e": b"e", "f": b"f"}, alone=False)
        disk = await use(grid, world, backup, {"g": b"g"}, alone=True)
        disk = await use(grid, world, disk, {"h": b"h", "i": b"i"}, alone=False)
        assert await signs(grid, disk) not in (chain, grid.members["ann"].device.node)
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        files = {"common": b"common", "ended": b"ended"} | {path: path.encode() for path in "abcdefghi"}
        assert await agree(grid, "ann", "desk") == only(files)
        assert await forks_known(grid, "ann", *OTHERS) == [0] * 4

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(8))
def test_a_power_cut_at_any_moment_leaves_the_rest_to_the_next_command(seed: int) -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world)
        files = {"common": b"common", "ended": b"ended", "a": b"a", "b": b"b"}
        await use(grid, world, grid.host("ann").disk, {"a": b"a"}, alone=False)
        grid.host("ann").disk = await use(grid, world, backup, {"b": b"b"}, alone=True)
        for number in range(4):
            grid.start("ann")
            await grid.wait_connected("ann", "ben")

            async def put(client: SimulatedClient, path: str = f"try {number}") -> None:
                await client.put({path: b"try"})

            grid.command("ann", put, failed=lambda error: None)
            await asyncio.sleep(world.rng.random() * 0.3)
            await grid.cut_power("ann")
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        files |= {f"try {number}": b"try" for number in range(4)}
        await grid.put("ann", {path: content for path, content in files.items() if path.startswith("try")})
        assert await agree(grid, "ann", "desk") == only(files)
        await grid.put("ann", {"last": b"last"})
        assert await forks_known(grid, "ann", *OTHERS) == [0] * 4

    simulate(main, seed)


@pytest.mark.full
def test_another_device_keeps_what_both_stored_though_neither_copy_runs_again() -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world)
        await use(grid, world, grid.host("ann").disk, {"one": b"1"}, alone=False)
        disk = await use(grid, world, backup, {"two": b"2"}, alone=True)
        grid.host("ann").disk = disk
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        await grid.wait_replicated("ann", within=60)
        await grid.host("ann").stop()
        files = only({"common": b"common", "ended": b"ended", "one": b"1", "two": b"2"})
        assert await forks_known(grid, *OTHERS) == [1] * 3
        assert await listed(grid, "desk") == files
        await grid.put("desk", {"three": b"3"})
        heads = (await grid.run("desk", lambda client: client.link.ask(Heads()))).heads
        assert len(heads) == 2, "its own catalog has what the newest of the two lacks"
        assert await listed(grid, "desk") == files | only({"three": b"3"})

    simulate(main, 0)


@pytest.mark.gate
def test_a_whole_branch_is_continued_when_the_pages_of_a_higher_one_are_lost() -> None:
    async def root(client: SimulatedClient) -> bytes:
        return bytes(await client.link.fetch((await client.files.catalog.contents()).roots[client.files.device].id))

    async def main(world: World) -> None:
        grid, backup = await begin(world)
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        for name in ("one", "two"):
            await grid.put("ann", {name: b"1"})
        page = await grid.run("ann", root)
        await grid.host("ann").stop()
        for disk in (grid.host(name).disk for name in OTHERS):
            for file, content in disk.contents().items():
                if "segments" in file and (start := content.find(page)) >= 0:
                    disk.rot(file, start + len(page) // 2)
            disk.drop_caches()
        await use(grid, world, backup, {"alone": b"2"}, alone=True)
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        await asyncio.sleep(60)
        await grid.put("ann", {"later": b"3"})
        assert (await agree(grid, "ann", "desk")).keys() == {"common", "ended", "one", "alone", "later"}

    simulate(main, 0)


@pytest.mark.gate
@pytest.mark.parametrize("offline", [0, pytest.param(1, marks=pytest.mark.full), 5])
def test_an_old_disk_image_gets_the_last_complete_catalog_when_full_holders_refused_the_newest(offline) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        await grid.put("ann", {"common": b"common"})
        await grid.host("ann").stop()
        image = copy_disk(world, grid.host("ann").disk)
        grid.start("ann")
        await grid.wait_connected()
        for name in ("one", "two"):
            await grid.put("ann", {name: b"1"})
        await grid.host("ben").stop()
        grid.change("ben", capacity=1, page_allowance=0)
        grid.start("ben")
        await grid.wait_connected()
        await grid.put("ann", {"refused": b"2"})
        await grid.host("ann").stop()
        grid.host("ann").disk = image
        alone = {f"alone {number}": b"3" for number in range(offline)}
        if alone:  # after five puts, the image has the highest head
            await use(grid, world, image, alone, alone=True)
        grid.start("ann")
        await grid.wait_connected()
        await asyncio.sleep(60)
        await grid.put("ann", {"later": b"4"})
        assert (await listed(grid, "ann")).keys() == {"common", "one", "two", "later", *alone}

    simulate(main, 0)


@pytest.mark.full
def test_a_branch_that_is_out_of_reach_blocks_no_command_while_the_others_are_joined() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.put("ann", {"common": b"common"})
        await grid.host("ann").stop()
        image = copy_disk(world, grid.host("ann").disk)
        grid.start("ann")
        await grid.wait_connected()
        await grid.put("ann", {"both": b"of the later life"})
        await grid.put("ann", {"one": b"1"})
        for name in ("ben", "cat"):
            await grid.host(name).stop()
            grid.change(name, capacity=1, page_allowance=0)
            grid.start(name)
        await grid.wait_connected()
        await grid.put("ann", {"refused": b"2"})
        await grid.host("ann").stop()
        alone = {f"alone {number}": b"3" for number in range(5)}
        await use(grid, world, image, {"both": b"of the image, under the same dot"} | alone, alone=True)
        await grid.host("cat").stop()
        grid.start("ann")
        await asyncio.sleep(120)
        await grid.put("ann", {"meanwhile": b"4"})
        await grid.run("ann", lambda client: remove(client, "both"))
        grid.start("cat")
        await grid.wait_connected()
        await asyncio.sleep(60)
        await grid.put("ann", {"later": b"5"})
        assert (await listed(grid, "ann")).keys() == {"common", "one", "meanwhile", "later", *alone}

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("offline", [2, 5])  # after five puts, the image has the highest head
def test_another_device_reads_the_last_complete_catalog_of_a_branch_whose_pages_were_refused(offline) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        await grid.put("ann", {"common": b"common"})
        await grid.host("ann").stop()
        image = copy_disk(world, grid.host("ann").disk)

        async def restart_ben(capacity: int) -> None:
            await grid.host("ben").stop()
            grid.change("ben", capacity=capacity, page_allowance=0)
            grid.start("ben")

        grid.start("ann")
        await grid.wait_connected()
        await grid.put("ann", {"one": b"1"})
        await restart_ben(1)
        await grid.wait_connected()
        await grid.put("ann", {"refused": b"2"})
        await grid.host("ann").stop()
        alone = {f"alone {number}": b"3" for number in range(offline)}
        await use(grid, world, image, alone, alone=True)
        await restart_ben(10**8)
        grid.start("ann")
        await asyncio.sleep(120)
        await settle_again(grid, "desk", of="ann", via="ben")
        assert (await listed(grid, "desk")).keys() == {"common", "one", *alone}
        await grid.put("desk", {"later": b"4"})
        await grid.host("ann").stop()
        assert (await listed(grid, "desk")).keys() == {"common", "one", "later", *alone}

    simulate(main, 0)


@pytest.mark.full
def test_another_device_gives_versions_that_share_a_dot_new_ones_and_a_revocation_ends_the_warning() -> None:
    async def dots(client: SimulatedClient) -> set[object]:
        return {one.dot for one in (await (await client.files.catalog.contents()).look_up("same")).versions}

    async def main(world: World) -> None:
        grid, backup = await begin(world)
        await use(grid, world, grid.host("ann").disk, {"same": b"1"}, alone=False)
        grid.host("ann").disk = await use(grid, world, backup, {"same": b"2"}, alone=True)
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        await grid.wait_replicated("ann", within=60)
        await grid.host("ann").stop()
        assert len(await grid.run("desk", dots)) == 1
        await grid.put("desk", {"three": b"3"})
        assert len(await grid.run("desk", dots)) == 2
        assert await forks_known(grid, *OTHERS) == [1] * 3
        ann = grid.members["ann"]
        keeps = (await grid.run("desk", lambda client: read_roster(client.link, grid.network))).statements_to_keep(
            ann.device.node
        )
        statement = revoke(ann.keys.signing, grid.network, subject=ann.device.node, created=int(START), keeps=keeps)
        await grid.run("desk", lambda client: publish(client.link, [statement]))
        await asyncio.sleep(10)
        assert await forks_known(grid, *OTHERS) == [0] * 3
        await grid.run("desk", lambda client: remove(client, "same"))
        assert not await grid.run("desk", dots)

    simulate(main, 0)


@pytest.mark.full
def test_where_the_disk_is_too_full_to_join_both_copies_files_can_be_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    async def merge(transaction: CatalogTransaction, shares: Sequence[MergeBatch]) -> None:
        raise NoSpaceError("The disk is full.")

    async def main(world: World) -> None:
        grid, backup = await begin(world)
        await use(grid, world, grid.host("ann").disk, {"there": b"there"}, alone=False)
        disk = await use(grid, world, backup, {"alone": b"alone"}, alone=True)
        with monkeypatch.context() as patch:
            patch.setattr(CatalogTransaction, "merge", merge)
            await use(grid, world, disk, {}, alone=False, removes="ended")
        grid.start("ann")
        await grid.wait_connected("ann", *OTHERS)
        files = {"common": b"common", "there": b"there", "alone": b"alone"}
        assert await agree(grid, "ann", "desk") == only(files)
        await grid.put("ann", {"after": b"after"})
        assert await agree(grid, "ann", "desk") == only(files | {"after": b"after"})

    simulate(main, 0)
