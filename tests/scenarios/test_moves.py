"""Copies and moves among other nodes and computers: protection stays, and whatever fails, no file is lost."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.copies.counts import ask_copies
from capsa.client.needs.offload import FileOffloader
from capsa.client.scan.jobs import PutOptions
from capsa.core.catalog.moves import Route
from capsa.core.control import commands as c
from capsa.core.control.status import Status
from capsa.core.encryption import unseal
from capsa.core.files.pages import parse_root
from capsa.core.files.tree import seal_page
from capsa.core.keys import Label
from capsa.errors import CapsaError, IncompleteError, LostConnectionError, NotFoundError, UnreachableError
from capsa.testing.world.members import PAGE_SIZE, SHAPE, TIMING, Grid
from capsa.testing.world.world import simulate
from tests.scenarios.gaps import household, leave_with_note, seen

DATA = b"".join(number.to_bytes(2, "big") for number in range(3_500))
"""Seven chunks, in a tree of two levels."""


def carrying(source, target, *, move=True, **options):
    async def work(client):
        return [one async for one in client.files.mover.carry(Route(source, target, move, **options))]

    return work


def removing(path):
    async def work(client):
        assert [one.error async for one in client.files.remover.remove([path])] == [None]

    return work


async def gathered(world, names="ann ben cat", *, copies=1, laptop=False):
    grid = Grid(world, names.split(), copies=copies)
    if laptop:
        grid.add(grid.new_device("laptop", of="ann", via="ben"))
    for name in grid.members:
        grid.change(name, timing=replace(TIMING, collect=60.0, mend=10.0))
    grid.start(*names.split())
    await grid.wait_connected(*names.split())
    if laptop:
        # It recovers through Ben, who must have been admitted by then.
        grid.start("laptop")
        await grid.wait_connected()
    return grid


async def empty_bins(grid):
    await asyncio.sleep(10)  # releases have arrived
    for name in grid.members:
        await grid.run(name, lambda client: client.link.ask(c.EmptyBin()))


async def look(grid, path, name="ann"):
    """The copies of a file, its root page, and whether it is private."""

    async def work(client):
        version = (await (await client.files.catalog.contents()).look_up(path)).current
        [copies] = await ask_copies(client.link, [version], home=grid.members[name].device.node)
        root = parse_root(unseal(version.root_key, Label.SEAL_PAGE, await client.link.fetch(version.root)), SHAPE)
        return copies, root, seal_page(grid.members[name].keys.convergence, root).id != version.root

    return await grid.run(name, work)


async def sizes(grid):
    told = [await grid.run(name, lambda client: client.link.ask(Status())) for name in grid.members]
    return [one.size_bytes for one in told]


@pytest.mark.gate
@pytest.mark.parametrize("private", [True, pytest.param(False, marks=pytest.mark.full)])
@pytest.mark.parametrize("move", [True, pytest.param(False, marks=pytest.mark.full)])
def test_privacy_and_copies_stay_and_the_data_outlasts_its_source(move, private):
    async def main(world):
        grid = await gathered(world)
        await grid.put("ann", {"old": DATA}, PutOptions(copies=2, private=private))
        _, before, _ = await look(grid, "old")
        [moved] = await grid.run("ann", carrying("old", "new", move=move))
        assert (moved.stored.durable, moved.stored.wanted) == (3, 3)
        if not move:
            await grid.run("ann", removing("old"))
        await empty_bins(grid)
        copies, root, is_private = await look(grid, "new")
        assert (copies.durable, root.name, root.entries, is_private) == (3, "new", before.entries, private)
        await grid.cut_power("ann")
        await grid.cut_power("ben")
        assert await grid.get("cat", moved.stored.cap) == DATA

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("data", [b"small", DATA], ids=["small", "large"])
def test_caps_outlast_renames_on_two_computers_and_end_with_the_file(data):
    async def main(world):
        grid = await gathered(world, laptop=True)
        caps = [(await grid.put("ann", {"a": data}, PutOptions(private=True)))["a"].cap]
        for home, source, target in (("ann", "a", "b"), ("laptop", "b", "in/b"), ("ann", "in", "out")):
            [moved] = await grid.run(home, carrying(source, target))
            assert moved.stored.durable == 2
            caps.append(moved.stored.cap)
        caps.append((await grid.run("laptop", carrying("out/b", "c")))[0].stored.cap)
        await empty_bins(grid)
        assert [await grid.get("cat", cap) for cap in caps] == [data] * 5
        await grid.run("ann", removing("c"))
        await empty_bins(grid)
        for cap in caps:
            assert isinstance(await grid.attempt("cat", lambda client, cap=cap: client.get(cap)), NotFoundError)

    simulate(main, 0)


@pytest.mark.full
def test_an_offloaded_file_stays_offloaded_and_is_not_moved_while_its_holders_are_off():
    async def main(world):
        grid = await gathered(world)
        await grid.put("ann", {"film": DATA * 3})

        def offloading(path, undo):
            async def work(client):
                contents, home = await client.files.catalog.contents(), grid.members["ann"].device.node
                offloader = FileOffloader(client.link, contents, home=home, undo=undo, small=PAGE_SIZE)
                assert [one.error async for one in offloader.offload([path])] == [None]

            return work

        await grid.run("ann", offloading("film", undo=False))
        before = await sizes(grid)
        await grid.run("ann", carrying("film", "movie"))
        await empty_bins(grid)
        copies, _, _ = await look(grid, "movie")
        assert (copies.offloaded, copies.durable, copies.wanted) == (True, 2, 2)
        assert max(now - then for now, then in zip(await sizes(grid), before, strict=True)) < 2_000
        for name in ("ben", "cat"):
            await grid.cut_power(name)
        assert isinstance(await grid.attempt("ann", carrying("movie", "other")), UnreachableError)
        grid.start("ben", "cat")
        await grid.wait_connected()
        await empty_bins(grid)
        await grid.run("ann", offloading("movie", undo=True))
        assert not (await look(grid, "movie"))[0].offloaded
        assert (await grid.get_path("ann", "movie"), await grid.get_path("ann", "other")) == (DATA * 3, None)

    simulate(main, 0)


@pytest.mark.full
def test_a_holder_that_is_off_keeps_its_copy_until_the_new_claim_has_all():
    async def main(world):
        grid = await gathered(world, copies=1)
        await grid.put("ann", {"a": DATA}, PutOptions(copies=2))
        claim = (await look(grid, "a"))[0].version.claim
        await grid.cut_power("cat")
        [moved] = await grid.run("ann", carrying("a", "b"))
        assert (moved.stored.durable, moved.stored.wanted) == (2, 3)
        kept = await grid.run("ann", lambda client: client.link.ask(c.Copies((claim,))))
        assert kept.durable == (3,)
        grid.start("cat")
        await grid.wait_replicated("ann", within=120)
        assert (await look(grid, "b"))[0].durable == 3

    simulate(main, 0)


@pytest.mark.full
def test_a_file_that_one_computer_moves_while_the_other_removes_it_stays_whole():
    async def main(world):
        grid = await gathered(world, "ann ben", laptop=True)
        await grid.put("ann", {"a": DATA})
        assert await grid.get_path("laptop", "a") == DATA
        await grid.cut_power("laptop")
        await grid.run("ann", carrying("a", "b"))
        for name in ("ann", "ben"):
            await grid.cut_power(name)
        grid.start("laptop")
        await grid.run("laptop", removing("a"))
        grid.start("ann", "ben")
        await grid.wait_connected()
        await empty_bins(grid)
        assert await grid.get_path("laptop", "b") == DATA

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_of_two_moves_at_once_one_wins_and_a_version_that_comes_meanwhile_is_not_lost(seed):
    async def main(world):
        grid = await gathered(world, "ann ben")
        await grid.put("ann", {"a": DATA})
        outcomes = await asyncio.gather(
            grid.attempt("ann", carrying("a", "b")),
            grid.attempt("ann", carrying("a", "c")),
            grid.put("ann", {"a": b"later"}, PutOptions(new_version=True)),
        )
        assert any(isinstance(one, list) for one in outcomes[:2])
        await empty_bins(grid)

        async def read_all(client):
            contents = await client.files.catalog.contents()
            return [await client.get(one.cap) async for view in contents.scan() for one in view.versions]

        assert sorted(await grid.run("ann", read_all)) == [DATA, b"later"]

    simulate(main, seed)


@pytest.mark.full
def test_a_move_that_loses_the_race_does_not_say_that_it_is_done():
    async def main(world):
        grid = await gathered(world, "ann ben")
        await grid.put("ann", {"a": DATA})
        outcomes = await asyncio.gather(*(grid.attempt("ann", carrying("a", path)) for path in "bc"))
        assert sorted(isinstance(one, CapsaError) for one in outcomes) == [False, True]

    simulate(main, 0)


@pytest.mark.full
def test_nothing_is_moved_while_a_computer_hides_a_part_of_the_catalog():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)
        assert isinstance(await grid.attempt("ann", carrying("thesis", "book")), IncompleteError)
        await grid.run("ann", carrying("thesis", "copy", move=False))
        assert await seen(grid) == ({"thesis", "copy", "early"}, ["laptop"])

    simulate(main, 0)


class LostAnswer:
    """The node publishes the first head, and the command does not learn of it."""

    lost = False

    def asked(self, home, message):
        pass

    def answered(self, home, message, answer):
        if isinstance(message, c.PublishHead) and not self.lost:
            self.lost = True
            raise LostConnectionError("The node went away.")


@pytest.mark.full
def test_a_move_whose_last_answer_is_lost_is_reported_as_done():
    async def main(world):
        grid = await gathered(world, "ann ben")
        await grid.put("ann", {"a": DATA})
        grid.observer = LostAnswer()
        [moved] = await grid.run("ann", carrying("a", "b"))
        await empty_bins(grid)
        assert await grid.get("ben", moved.stored.cap) == DATA

    simulate(main, 0)


class Cut:
    """Cuts the power of a machine before a command's request with some number."""

    def __init__(self, host, at):
        self.left = at
        self._host = host

    def asked(self, home, message):
        self.left -= 1
        if not self.left:
            self._host.power_off()

    def answered(self, home, message, answer):
        pass


@pytest.mark.safety
@pytest.mark.parametrize("dies", ["command", "node"])
def test_after_a_crash_at_any_step_of_mv_the_file_has_exactly_one_name_and_all_its_versions(dies):
    async def main(world):
        grid = await gathered(world, "ann ben")
        caps = [
            (await grid.put("ann", {"0": data}, PutOptions(new_version=True)))["0"].cap for data in (b"old", b"new")
        ]
        for at in range(1, 200):
            source, target, failures = str(at - 1), str(at), []
            command = grid.command("ann", carrying(source, target), failed=failures.append)
            grid.observer = cut = Cut(command if dies == "command" else grid.host("ann"), at)
            await asyncio.sleep(2)
            if not grid.host("ann").running:
                await grid.host("ann").ended()
                grid.start("ann")
            await command.ended()
            grid.observer = None
            found = [await grid.get_path("ann", path) for path in (source, target)]
            assert failures == []
            assert found == [None, b"new"] or (dies == "command" and found == [b"new", None])
            if found[0]:
                await grid.run("ann", carrying(source, target))
            if cut.left > 0:
                break
        assert 12 < at < 199
        await empty_bins(grid)
        assert [await grid.get("ben", cap) for cap in caps] == [b"old", b"new"]

    simulate(main, 0)


@pytest.mark.gate
@pytest.mark.parametrize(
    ("options", "kept"),
    [(PutOptions(new_version=True), (3, True)), (PutOptions(1, private=False, new_version=True), (2, False))],
)
def test_a_new_version_is_protected_as_the_one_before_unless_told_otherwise(options, kept):
    async def main(world):
        grid = await gathered(world)
        await grid.put("ann", {"diary": b"first"}, PutOptions(copies=2, private=True))
        await grid.put("ann", {"diary": b"second", "list": b"milk"}, options)
        found = [await look(grid, path) for path in ("diary", "list")]
        assert [(copies.durable, private) for copies, _, private in found] == [kept, (2, False)]

    simulate(main, 0)


async def versions_of(grid, path):
    async def work(client):
        return (await (await client.files.catalog.contents()).look_up(path)).versions

    return await grid.run("ann", work)


@pytest.mark.parametrize("data", [b"small", pytest.param(DATA, marks=pytest.mark.full)], ids=["small", "large"])
def test_a_private_put_of_bytes_that_are_stored_adds_a_private_version_once(data):
    async def main(world):
        grid = await gathered(world)
        plain = (await grid.put("ann", {"diary": data}, PutOptions(copies=2)))["diary"]
        puts = [(await grid.put("ann", {"diary": data}, PutOptions(private=True)))["diary"] for _ in range(3)]
        assert [one.unchanged for one in puts] == [False, True, True]
        copies, _, private = await look(grid, "diary")
        assert (copies.durable, private) == (3, True)
        assert [one.cap for one in await versions_of(grid, "diary")] == [puts[0].cap, plain.cap]

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("off", ["ben", "cat"])
def test_a_new_version_from_another_computer_is_private_while_a_holder_is_off(off):
    async def main(world):
        grid = await gathered(world, laptop=True)
        paths = [f"diary/{number}" for number in range(12)]
        await grid.put("ann", {path: path.encode() for path in paths}, PutOptions(private=True))
        await asyncio.sleep(10)
        await grid.cut_power(off)
        await grid.put("laptop", dict.fromkeys(paths, b"second"), PutOptions(new_version=True, wait=False))
        assert [path for path in paths if not (await look(grid, path, "laptop"))[2]] == []

    simulate(main, 0)


@pytest.mark.safety
def test_a_new_version_is_private_while_no_holder_of_the_private_version_answers():
    async def main(world):
        grid = await gathered(world, "ann ben", laptop=True)
        await grid.cut_power("laptop")
        await grid.put("ann", {"diary": DATA}, PutOptions(private=True))
        grid.start("laptop")
        await grid.wait_connected()
        await asyncio.sleep(10)
        assert (await seen(grid, "laptop"))[0] == {"diary"}
        for name in ("ann", "ben"):
            await grid.cut_power(name)
        assert isinstance(await grid.attempt("laptop", lambda client: client.get_path("diary")), CapsaError)
        await grid.put("laptop", {"diary": b"second"}, PutOptions(new_version=True, wait=False))
        assert (await look(grid, "diary", "laptop"))[2]

    simulate(main, 0)


@pytest.mark.full
def test_a_copy_of_a_private_file_onto_the_same_bytes_adds_a_private_version_once():
    async def main(world):
        grid = await gathered(world, "ann ben")
        await grid.put("ann", {"plain": DATA})
        await grid.put("ann", {"diary": DATA}, PutOptions(private=True))
        copied = [(await grid.run("ann", carrying("diary", "plain", move=False)))[0] for _ in range(2)]
        assert [one.stored.unchanged for one in copied] == [False, True]
        assert (await look(grid, "plain"))[2]

    simulate(main, 0)
