"""Bringing removed versions back: whole, under a new claim, or not at all."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import pytest
from msgspec import structs
from msgspec.structs import replace

from capsa.client.bin.listing import BinnedVersion, BinState, list_binned
from capsa.client.bin.restorer import RestoreRequest
from capsa.client.catalog.versions import pick_removed
from capsa.client.files.blocks import block_ids
from capsa.client.scan.jobs import PutOptions, Stored
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import PathView
from capsa.core.claims import ClaimItem, make_part
from capsa.core.control import commands as c
from capsa.core.control.claims import BIN_SECONDS
from capsa.core.control.status import Status, StatusReply
from capsa.core.files.caps import Cap
from capsa.core.ids import BlockId, ClaimId, format_block_id
from capsa.errors import IntegrityError, NotFoundError, RefusedError, UnreachableError
from capsa.testing.world.members import SHAPE, TIMING, Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.variants import few

COLLECT_SECONDS = 60.0
SHORT, LONG = b"a line", b"".join(number.to_bytes(4, "big") for number in range(2560))
"""One lies in its root page, the other makes a tree of two floors."""


class Bench:
    """A network of these members, and what the first one's commands do."""

    def __init__(self, world: World, names: str = "ann ben cat", *, copies: int = 2) -> None:
        self.world = world
        self.names = names.split()
        self.grid = Grid(world, self.names, copies=copies)
        self.outcomes: list[Stored] = []
        for name in self.names:
            self.grid.change(name, timing=replace(TIMING, collect=COLLECT_SECONDS))

    async def put(self, path: str, data: bytes, wish: PutOptions | None = None, *, at: str = "ann") -> Stored:
        [stored] = (await self.grid.put(at, {path: data}, wish or PutOptions())).values()
        assert stored.error is None, stored.error
        return stored

    async def remove(self, *paths: str, at: str = "ann") -> None:
        async def work(client: SimulatedClient) -> None:
            async for removed in client.files.remover.remove(paths):
                assert removed.error is None, removed.error

        await self.grid.run(at, work)

    async def trashed(self, prefix: str = "", *, later: float = 0.0) -> list[BinnedVersion]:
        """What the bin has, told so many seconds later."""
        now = self.now() + later

        async def work(client: SimulatedClient) -> list[BinnedVersion]:
            contents = await client.files.catalog.contents()
            return [one async for one in list_binned(client.link, contents, prefix, now=now, shape=SHAPE)]

        return await self.grid.run("ann", work)

    def restoring(self, *paths: str, to: str | None = None) -> Callable[[SimulatedClient], Awaitable[Stored]]:
        """Bring the newest removed versions back; what became of the last."""

        async def work(client: SimulatedClient) -> Stored:
            contents = await client.files.catalog.contents()
            versions = [pick_removed(await contents.look_up(path), None) for path in paths]
            self.outcomes = await client.files.restorer.restore(
                [RestoreRequest(one, to or one.key) for one in versions]
            )
            return self.outcomes[-1]

        return work

    async def restore(self, path: str, *, to: str | None = None, at: str = "ann") -> Stored:
        return await self.grid.run(at, self.restoring(path, to=to))

    async def restore_all(self, paths: Sequence[str]) -> list[Stored]:
        await self.grid.run("ann", self.restoring(*paths))
        return self.outcomes

    async def keep(self, blocks: Sequence[BlockId]) -> None:
        """Claim blocks that are at home once more."""
        member = self.grid.members["ann"]

        async def work(client: SimulatedClient) -> None:
            sizes = tuple([len(await client.link.fetch(block)) for block in blocks])
            item = ClaimItem(ClaimId(bytes(15) + b"!"), 0, 0, tuple(blocks), sizes)
            part = make_part(member.keys.signing, self.grid.network, member.device.node, 0, [item])
            await client.link.ask(c.Commit(part.signed))

        await self.grid.run("ann", work)

    async def status(self) -> StatusReply:
        return await self.grid.run("ann", lambda client: client.link.ask(Status()))

    def now(self) -> float:
        return self.grid.host("ann").clock.now()

    async def empty(self, *names: str) -> None:
        for name in names or self.names:
            await self.grid.run(name, lambda client: client.link.ask(c.EmptyBin()))

    async def view(self, path: str) -> PathView:
        async def work(client: SimulatedClient) -> PathView:
            return await (await client.files.catalog.contents()).look_up(path)

        return await self.grid.run("ann", work)

    async def current(self, path: str) -> VersionEntry | None:
        return (await self.view(path)).current

    async def blocks(self, cap: Cap, *, at: str = "ann") -> list[BlockId]:
        async def work(client: SimulatedClient) -> list[BlockId]:
            return [block async for block in block_ids(client.link, cap, shape=SHAPE)]

        return await self.grid.run(at, work)


def walk(story: Callable[[Bench], Awaitable[None]], names: str = "ann ben cat", *, copies: int = 2) -> None:
    async def main(world: World) -> None:
        bench = Bench(world, names, copies=copies)
        await bench.grid.gather()
        await story(bench)

    simulate(main, 7)


@pytest.mark.gate
@pytest.mark.parametrize("data", few([SHORT, LONG]))
def test_what_was_removed_comes_back_with_the_same_bytes_under_a_new_claim(data: bytes) -> None:
    async def story(bench: Bench) -> None:
        stored = await bench.put("album/sea", data)
        before = await bench.current("album/sea")
        await bench.remove("album/sea")
        assert await bench.current("album/sea") is None
        back = await bench.restore("album/sea")
        assert back.error is None
        assert (back.cap, back.size, back.blocks, back.unchanged) == (stored.cap, len(data), stored.blocks, False)
        assert (back.durable, back.wanted, back.new_bytes) == (3, 3, 0)
        after = await bench.current("album/sea")
        assert before is not None and after is not None
        assert after.claim != before.claim
        assert structs.replace(after, dot=before.dot, lamport=before.lamport, claim=before.claim) == before
        assert await bench.grid.get_path("ann", "album/sea") == data
        assert stored.cap is not None
        assert await bench.grid.get("ben", stored.cap) == data
        await bench.empty()
        assert await bench.grid.get_path("ann", "album/sea") == data

    walk(story)


@pytest.mark.full
def test_a_repeat_changes_nothing_and_two_at_once_make_one_version() -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.remove("sea")
        async with asyncio.TaskGroup() as group:
            both = [group.create_task(bench.restore("sea")) for _ in range(2)]
        assert {task.result().error for task in both} == {None}
        again = await bench.restore("sea")
        assert (again.unchanged, again.durable, again.wanted) == (True, 3, 3)
        view = await bench.view("sea")
        assert (len(view.versions), len(view.removed)) == (1, 1)

    walk(story)


@pytest.mark.full
def test_what_is_missing_at_home_comes_from_others_bins() -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.remove("sea")
        await bench.empty("ann")
        [trashed] = await bench.trashed()
        assert (trashed.state, trashed.blocks.here, trashed.until) == (BinState.WHOLE, 0, None)
        assert trashed.blocks.elsewhere == trashed.blocks.asked == trashed.removed.version.blocks
        back = await bench.restore("sea")
        assert (back.error, back.durable) == (None, 3)
        assert back.new_bytes > len(LONG)
        assert await bench.grid.get_path("ann", "sea") == LONG

    walk(story)


@pytest.mark.full
def test_what_nobody_has_is_not_found_and_leaves_no_entry() -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.put("song", SHORT)
        await bench.remove("sea")
        await bench.empty()
        assert [trashed.state for trashed in await bench.trashed()] == [BinState.GONE]
        back = await bench.restore("sea")
        assert isinstance(back.error, NotFoundError)
        assert await bench.current("sea") is None
        assert await bench.trashed(later=BIN_SECONDS) == []  # it was removed too long ago to be told of
        assert await bench.grid.get_path("ann", "song") == SHORT

    walk(story)


@pytest.mark.gate
def test_a_lost_block_is_told_and_nothing_is_claimed() -> None:
    async def story(bench: Bench) -> None:
        stored = await bench.put("sea", LONG)
        assert stored.cap is not None
        *kept, lost = await bench.blocks(stored.cap)
        await bench.keep(kept)
        await bench.remove("sea")
        await bench.empty()
        [trashed] = await bench.trashed()
        assert (trashed.state, trashed.blocks.here, trashed.blocks.asked) == (BinState.PARTLY, len(kept), len(kept) + 1)
        claims = (await bench.status()).blocks
        back = await bench.restore("sea")
        assert isinstance(back.error, IntegrityError)
        assert format_block_id(lost) in back.error.message
        assert "bytes 9,216 to 10,239" in back.error.message
        assert await bench.current("sea") is None
        assert (await bench.status()).blocks == claims

    walk(story)


@pytest.mark.full
def test_who_does_not_answer_may_have_what_is_missing() -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.remove("sea")
        await bench.empty("ann")
        for name in ("ben", "cat"):
            await bench.grid.host(name).stop()
        [trashed] = await bench.trashed()
        assert (trashed.state, trashed.blocks.silent) == (BinState.UNKNOWN, 2)
        back = await bench.restore("sea")
        assert isinstance(back.error, UnreachableError)
        bench.grid.start("ben", "cat")
        await bench.grid.wait_connected()
        assert (await bench.restore("sea")).error is None

    walk(story)


@pytest.mark.full
def test_a_path_that_holds_other_bytes_is_refused_and_another_path_is_not() -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.remove("sea")
        await bench.put("sea", SHORT)
        await bench.put("folder/song", SHORT)
        for to in ("sea", "sea/wave", "folder"):
            back = await bench.restore("sea", to=to)
            assert isinstance(back.error, RefusedError)
            assert "--as" in back.error.hint
        assert (await bench.restore("sea", to="old/sea")).error is None
        assert await bench.grid.get_path("ann", "old/sea") == LONG
        assert await bench.grid.get_path("ann", "sea") == SHORT

    walk(story)


@pytest.mark.full
def test_many_come_back_with_one_head_and_what_fails_stops_nothing() -> None:
    async def story(bench: Bench) -> None:
        contents = {f"k{number:02}": bytes([number]) * (number * 40) for number in range(40)}
        await bench.grid.put("ann", contents)
        await bench.remove(*contents)
        await bench.put("k07", b"other")
        stored = await bench.restore_all(list(contents))
        assert [one.path for one in stored] == list(contents)
        assert {one.path for one in stored if one.error} == {"k07"}
        dots = {one.dot.sequence for path in contents if path != "k07" and (one := await bench.current(path))}
        assert len(dots) == 1
        for path in ("k00", "k01", "k20", "k39"):
            assert await bench.grid.get_path("ann", path) == contents[path]

    walk(story)


@pytest.mark.full
def test_another_device_brings_back_what_it_never_had() -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.put("song", SHORT)
        bench.grid.add(bench.grid.new_device("desk", of="ann", via="ben"))
        bench.grid.start("desk")
        await bench.grid.wait_connected()
        await bench.remove("sea", at="desk")
        await bench.remove("song")
        for path, data in (("sea", LONG), ("song", SHORT)):
            back = await bench.restore(path, at="desk")
            assert (back.error, back.durable) == (None, 3)
            assert back.new_bytes >= len(data)
            assert await bench.grid.get_path("ann", path) == data
        await bench.grid.host("ann").stop()
        assert await bench.grid.get_path("desk", "sea") == LONG

    walk(story, "ann ben cat dan")


@pytest.mark.full
@pytest.mark.parametrize("path", ["private", "linked"])
def test_a_version_of_its_own_paths_comes_back_as_well(path: str) -> None:
    async def story(bench: Bench) -> None:
        await bench.put(path, LONG, PutOptions(private=path == "private", copies=1))
        await bench.remove(path)
        back = await bench.restore(path)
        assert (back.error, back.durable, back.wanted) == (None, 2, 2)
        assert await bench.grid.get_path("ann", path) == LONG

    walk(story)


@pytest.mark.full
def test_the_bin_is_listed_with_times_and_without_what_is_there_again() -> None:
    async def story(bench: Bench) -> None:
        for path in ("a", "b/c", "b/d"):
            await bench.put(path, path.encode() * 500)
        assert await bench.trashed() == []
        await asyncio.sleep(100)
        await bench.remove("b/c", "b/d")
        removed = bench.now()
        both = await bench.trashed()
        assert [(one.removed.version.key, one.removed.number, one.state) for one in both] == [
            ("b/c", 1, BinState.WHOLE),
            ("b/d", 1, BinState.WHOLE),
        ]
        for one in both:
            assert one.at is not None and abs(one.at - removed) < 5
            assert one.until is not None and one.until >= one.at + BIN_SECONDS - 5
        await asyncio.sleep(2 * COLLECT_SECONDS)
        await bench.put("e", SHORT)  # a newer head: when the removal was recorded is forgotten, not when it was binned
        for one in await bench.trashed("b/"):
            assert one.removed.recorded is None
            assert one.at is not None and removed <= one.at <= removed + 2 * COLLECT_SECONDS
            assert one.until == one.at + BIN_SECONDS
        await bench.restore("b/c")
        assert [one.removed.version.key for one in await bench.trashed()] == ["b/d"]
        await bench.put("b/d", b"b/d" * 500)
        assert await bench.trashed() == []

    walk(story)


@pytest.mark.full
@pytest.mark.parametrize("delay", [0.005, 0.0, 0.02, 0.1])
def test_emptying_the_bin_meanwhile_loses_nothing_that_comes_back(delay: float) -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.remove("sea")
        async with asyncio.TaskGroup() as group:
            restoring = group.create_task(bench.restore("sea"))
            await asyncio.sleep(delay)
            group.create_task(bench.empty("ann"))
            group.create_task(bench.empty("ben"))
            group.create_task(bench.empty("cat"))
        if restoring.result().error is None:
            for name in ("ann", "ben", "cat"):
                await bench.empty(name)
            assert await bench.grid.get_path("ann", "sea") == LONG
        else:
            assert isinstance(restoring.result().error, NotFoundError | IntegrityError)
            assert await bench.current("sea") is None

    walk(story)


@pytest.mark.full
@pytest.mark.parametrize(
    "step", [*range(5, 60, 9), *few((step for step in range(1, 60) if step % 9 != 5), 0, rest="long")]
)
def test_power_that_fails_on_the_way_leaves_no_half_and_a_repeat_works(step: int) -> None:
    async def story(bench: Bench) -> None:
        stored = await bench.put("sea", LONG)
        await bench.put("song", SHORT)
        await bench.remove("sea")
        host = bench.grid.host("ann")
        host.fail_power_after(step)
        outcome = await bench.grid.attempt("ann", bench.restoring("sea"))
        if host.running:
            assert isinstance(outcome, Stored) and outcome.error is None, "the steps go on beyond the end"
        else:
            await host.ended()
            bench.grid.start("ann")
            await bench.grid.wait_connected()
            assert (await bench.restore("sea")).error is None
        after = await bench.current("sea")
        assert after is not None and after.cap == stored.cap
        await bench.empty()
        assert await bench.grid.get_path("ann", "sea") == LONG
        assert await bench.grid.get_path("ann", "song") == SHORT

    walk(story)


@pytest.mark.full
@pytest.mark.parametrize("moment", [0.01, 0.001, 0.005, 0.02, 0.04])
def test_a_command_that_is_killed_leaves_no_entry_or_a_whole_one(moment: float) -> None:
    async def story(bench: Bench) -> None:
        await bench.put("sea", LONG)
        await bench.remove("sea")
        command = bench.grid.command("ann", bench.restoring("sea"))
        await asyncio.sleep(moment)
        command.power_off()
        await command.ended()
        if await bench.current("sea") is not None:
            assert await bench.grid.get_path("ann", "sea") == LONG
        back = await bench.restore("sea")
        assert back.error is None
        assert await bench.grid.get_path("ann", "sea") == LONG
        assert len((await bench.view("sea")).versions) == 1

    walk(story)
