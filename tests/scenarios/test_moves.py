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
from capsa.core.control.status import Status, StatusReply
from capsa.core.encryption import unseal
from capsa.core.files.pages import parse_root
from capsa.core.files.tree import seal_page
from capsa.core.keys import Label
from capsa.errors import CapsaError, IncompleteError, LostConnectionError, NotFoundError, UnreachableError
from capsa.testing.world.members import PAGE_SIZE, SHAPE, TIMING, Circle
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
    circle = Circle(world, names.split(), copies=copies)
    if laptop:
        circle.add(circle.another("laptop", of="ann", via="ben"))
    for name in circle.members:
        circle.change(name, timing=replace(TIMING, collect=60.0, mend=10.0))
    await circle.gather()
    return circle


async def empty_bins(circle):
    await asyncio.sleep(10)  # releases have arrived
    for name in circle.members:
        await circle.run(name, lambda client: client.link.ask(c.EmptyBin(), c.BinEmptied))


async def look(circle, path, name="ann"):
    """The copies of a file, its root page, and whether it is private."""

    async def work(client):
        version = (await (await client.files.catalog.contents()).look_up(path)).current
        [copies] = await ask_copies(client.link, [version], home=circle.members[name].device.node)
        root = parse_root(unseal(version.root_key, Label.SEAL_PAGE, await client.link.fetch(version.root)), SHAPE)
        return copies, root, seal_page(circle.members[name].keys.convergence, root).id != version.root

    return await circle.run(name, work)


async def sizes(circle):
    told = [await circle.run(name, lambda client: client.link.ask(Status(), StatusReply)) for name in circle.members]
    return [one.size_bytes for one in told]


@pytest.mark.gate
@pytest.mark.parametrize("private", [True, pytest.param(False, marks=pytest.mark.full)])
@pytest.mark.parametrize("move", [True, pytest.param(False, marks=pytest.mark.full)])
def test_privacy_and_copies_stay_and_the_data_outlasts_its_source(move, private):
    async def main(world):
        circle = await gathered(world)
        await circle.put("ann", {"old": DATA}, PutOptions(copies=2, private=private))
        _, before, _ = await look(circle, "old")
        [moved] = await circle.run("ann", carrying("old", "new", move=move))
        assert (moved.stored.durable, moved.stored.wanted) == (3, 3)
        if not move:
            await circle.run("ann", removing("old"))
        await empty_bins(circle)
        copies, root, is_private = await look(circle, "new")
        assert (copies.durable, root.name, root.entries, is_private) == (3, "new", before.entries, private)
        await circle.cut_power("ann")
        await circle.cut_power("ben")
        assert await circle.get("cat", moved.stored.cap) == DATA

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("data", [b"small", DATA], ids=["small", "large"])
def test_caps_outlast_renames_on_two_computers_and_end_with_the_file(data):
    async def main(world):
        circle = await gathered(world, laptop=True)
        caps = [(await circle.put("ann", {"a": data}, PutOptions(private=True)))["a"].cap]
        for home, source, target in (("ann", "a", "b"), ("laptop", "b", "in/b"), ("ann", "in", "out")):
            [moved] = await circle.run(home, carrying(source, target))
            assert moved.stored.durable == 2
            caps.append(moved.stored.cap)
        caps.append((await circle.run("laptop", carrying("out/b", "c")))[0].stored.cap)
        await empty_bins(circle)
        assert [await circle.get("cat", cap) for cap in caps] == [data] * 5
        await circle.run("ann", removing("c"))
        await empty_bins(circle)
        for cap in caps:
            assert isinstance(await circle.attempt("cat", lambda client, cap=cap: client.get(cap)), NotFoundError)

    simulate(main, 0)


@pytest.mark.full
def test_an_offloaded_file_stays_offloaded_and_is_not_moved_while_its_holders_are_off():
    async def main(world):
        circle = await gathered(world)
        await circle.put("ann", {"film": DATA * 3})

        def offloading(path, undo):
            async def work(client):
                contents, home = await client.files.catalog.contents(), circle.members["ann"].device.node
                offloader = FileOffloader(client.link, contents, home=home, undo=undo, small=PAGE_SIZE)
                assert [one.error async for one in offloader.offload([path])] == [None]

            return work

        await circle.run("ann", offloading("film", undo=False))
        before = await sizes(circle)
        await circle.run("ann", carrying("film", "movie"))
        await empty_bins(circle)
        copies, _, _ = await look(circle, "movie")
        assert (copies.offloaded, copies.durable, copies.wanted) == (True, 2, 2)
        assert max(now - then for now, then in zip(await sizes(circle), before, strict=True)) < 2_000
        for name in ("ben", "cat"):
            await circle.cut_power(name)
        assert isinstance(await circle.attempt("ann", carrying("movie", "other")), UnreachableError)
        circle.start("ben", "cat")
        await circle.met()
        await empty_bins(circle)
        await circle.run("ann", offloading("movie", undo=True))
        assert not (await look(circle, "movie"))[0].offloaded
        assert (await circle.get_path("ann", "movie"), await circle.get_path("ann", "other")) == (DATA * 3, None)

    simulate(main, 0)


@pytest.mark.full
def test_a_holder_that_is_off_keeps_its_copy_until_the_new_claim_has_all():
    async def main(world):
        circle = await gathered(world, copies=1)
        await circle.put("ann", {"a": DATA}, PutOptions(copies=2))
        claim = (await look(circle, "a"))[0].version.claim
        await circle.cut_power("cat")
        [moved] = await circle.run("ann", carrying("a", "b"))
        assert (moved.stored.durable, moved.stored.wanted) == (2, 3)
        kept = await circle.run("ann", lambda client: client.link.ask(c.Copies((claim,)), c.CopiesReply))
        assert kept.durable == (3,)
        circle.start("cat")
        await circle.completed("ann", within=120)
        assert (await look(circle, "b"))[0].durable == 3

    simulate(main, 0)


@pytest.mark.full
def test_a_file_that_one_computer_moves_while_the_other_removes_it_stays_whole():
    async def main(world):
        circle = await gathered(world, "ann ben", laptop=True)
        await circle.put("ann", {"a": DATA})
        assert await circle.get_path("laptop", "a") == DATA
        await circle.cut_power("laptop")
        await circle.run("ann", carrying("a", "b"))
        for name in ("ann", "ben"):
            await circle.cut_power(name)
        circle.start("laptop")
        await circle.run("laptop", removing("a"))
        circle.start("ann", "ben")
        await circle.met()
        await empty_bins(circle)
        assert await circle.get_path("laptop", "b") == DATA

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_of_two_moves_at_once_one_wins_and_a_version_that_comes_meanwhile_is_not_lost(seed):
    async def main(world):
        circle = await gathered(world, "ann ben")
        await circle.put("ann", {"a": DATA})
        outcomes = await asyncio.gather(
            circle.attempt("ann", carrying("a", "b")),
            circle.attempt("ann", carrying("a", "c")),
            circle.put("ann", {"a": b"later"}, PutOptions(new_version=True)),
        )
        assert any(isinstance(one, list) for one in outcomes[:2])
        await empty_bins(circle)

        async def read_all(client):
            contents = await client.files.catalog.contents()
            return [await client.get(one.cap) async for view in contents.scan() for one in view.versions]

        assert sorted(await circle.run("ann", read_all)) == [DATA, b"later"]

    simulate(main, seed)


@pytest.mark.full
def test_a_move_that_loses_the_race_does_not_say_that_it_is_done():
    async def main(world):
        circle = await gathered(world, "ann ben")
        await circle.put("ann", {"a": DATA})
        outcomes = await asyncio.gather(*(circle.attempt("ann", carrying("a", path)) for path in "bc"))
        assert sorted(isinstance(one, CapsaError) for one in outcomes) == [False, True]

    simulate(main, 0)


@pytest.mark.full
def test_nothing_is_moved_while_a_computer_hides_a_part_of_the_catalog():
    async def main(world):
        circle = await household(world)
        await leave_with_note(circle)
        assert isinstance(await circle.attempt("ann", carrying("thesis", "book")), IncompleteError)
        await circle.run("ann", carrying("thesis", "copy", move=False))
        assert await seen(circle) == ({"thesis", "copy", "early"}, ["laptop"])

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
        circle = await gathered(world, "ann ben")
        await circle.put("ann", {"a": DATA})
        circle.observer = LostAnswer()
        [moved] = await circle.run("ann", carrying("a", "b"))
        await empty_bins(circle)
        assert await circle.get("ben", moved.stored.cap) == DATA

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


@pytest.mark.full
@pytest.mark.parametrize("dies", ["command", "node"])
def test_after_a_crash_at_any_step_the_file_has_one_name_and_a_repeat_finishes(dies):
    async def main(world):
        circle = await gathered(world, "ann ben")
        caps = [
            (await circle.put("ann", {"0": data}, PutOptions(new_version=True)))["0"].cap for data in (b"old", b"new")
        ]
        for at in range(1, 200):
            source, target, failures = str(at - 1), str(at), []
            command = circle.command("ann", carrying(source, target), failed=failures.append)
            circle.observer = cut = Cut(command if dies == "command" else circle.host("ann"), at)
            await asyncio.sleep(2)
            if not circle.host("ann").running:
                await circle.host("ann").ended()
                circle.start("ann")
            await command.ended()
            circle.observer = None
            found = [await circle.get_path("ann", path) for path in (source, target)]
            assert failures == []
            assert found == [None, b"new"] or (dies == "command" and found == [b"new", None])
            if found[0]:
                await circle.run("ann", carrying(source, target))
            if cut.left > 0:
                break
        assert 12 < at < 199
        await empty_bins(circle)
        assert [await circle.get("ben", cap) for cap in caps] == [b"old", b"new"]

    simulate(main, 0)


@pytest.mark.gate
@pytest.mark.parametrize(
    ("options", "kept"),
    [(PutOptions(new_version=True), (3, True)), (PutOptions(1, private=False, new_version=True), (2, False))],
)
def test_a_new_version_is_protected_as_the_one_before_unless_told_otherwise(options, kept):
    async def main(world):
        circle = await gathered(world)
        await circle.put("ann", {"diary": b"first"}, PutOptions(copies=2, private=True))
        await circle.put("ann", {"diary": b"second", "list": b"milk"}, options)
        found = [await look(circle, path) for path in ("diary", "list")]
        assert [(copies.durable, private) for copies, _, private in found] == [kept, (2, False)]

    simulate(main, 0)


async def versions_of(circle, path):
    async def work(client):
        return (await (await client.files.catalog.contents()).look_up(path)).versions

    return await circle.run("ann", work)


@pytest.mark.parametrize("data", [b"small", pytest.param(DATA, marks=pytest.mark.full)], ids=["small", "large"])
def test_a_private_put_of_bytes_that_are_stored_adds_a_private_version_once(data):
    async def main(world):
        circle = await gathered(world)
        plain = (await circle.put("ann", {"diary": data}, PutOptions(copies=2)))["diary"]
        puts = [(await circle.put("ann", {"diary": data}, PutOptions(private=True)))["diary"] for _ in range(3)]
        assert [one.unchanged for one in puts] == [False, True, True]
        copies, _, private = await look(circle, "diary")
        assert (copies.durable, private) == (3, True)
        assert [one.cap for one in await versions_of(circle, "diary")] == [puts[0].cap, plain.cap]

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("off", ["ben", "cat"])
def test_a_new_version_from_another_computer_is_private_while_a_holder_is_off(off):
    async def main(world):
        circle = await gathered(world, laptop=True)
        paths = [f"diary/{number}" for number in range(12)]
        await circle.put("ann", {path: path.encode() for path in paths}, PutOptions(private=True))
        await asyncio.sleep(10)
        await circle.cut_power(off)
        await circle.put("laptop", dict.fromkeys(paths, b"second"), PutOptions(new_version=True, wait=False))
        assert [path for path in paths if not (await look(circle, path, "laptop"))[2]] == []

    simulate(main, 0)


@pytest.mark.full
def test_a_copy_of_a_private_file_onto_the_same_bytes_adds_a_private_version_once():
    async def main(world):
        circle = await gathered(world, "ann ben")
        await circle.put("ann", {"plain": DATA})
        await circle.put("ann", {"diary": DATA}, PutOptions(private=True))
        copied = [(await circle.run("ann", carrying("diary", "plain", move=False)))[0] for _ in range(2)]
        assert [one.stored.unchanged for one in copied] == [False, True]
        assert (await look(circle, "plain"))[2]

    simulate(main, 0)
