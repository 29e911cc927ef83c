"""Several devices of one owner: nothing that any of them adds is lost, wherever the others are meanwhile."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest

from capsa.client.scan.jobs import Job, PutOptions, Stored
from capsa.core.catalog.heads import Head
from capsa.core.control.commands import OpenPuts, TakeHeadLock
from capsa.core.control.status import Status
from capsa.core.ids import BlockId, Buffer
from capsa.core.messages import Message
from capsa.errors import CapsaError, NotFoundError
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.copies.replicator import Replicator
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copy_disk, holdings
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import lying
from capsa.testing.world.members import Content, Grid, SimulatedClient
from capsa.testing.world.wires import Link
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import agree, listed, only, recovered, settle_again

NAMES = ["ann", "ben", "cat", "dan"]


async def copied_while_putting(
    grid: Grid, world: World, monkeypatch: pytest.MonkeyPatch, contents: dict[str, bytes]
) -> SimDisk:
    """Put at Ann's; her disk as it was when the put had been noted, and nothing of it stored."""
    copies: list[SimDisk] = []

    async def put(client: SimulatedClient) -> None:
        ask = client.link.ask

        async def noting(message: Message, payload: Sequence[Buffer] = ()) -> Any:
            reply = await ask(message, payload)
            if isinstance(message, OpenPuts):
                copies.append(copy_disk(world, grid.host("ann").disk))
            return reply

        monkeypatch.setattr(client.link, "ask", noting)
        await client.put(contents)

    await grid.run("ann", put)
    [copy] = copies
    return copy


@pytest.mark.gate
@pytest.mark.parametrize(
    ("seed", "owner"), [(0, "ann"), *(pytest.param(seed, "ben", marks=pytest.mark.full) for seed in (1, 2))]
)
def test_all_comes_back_to_a_new_device_after_the_loss_of_the_old_one(seed: int, owner: str) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        files = {f"folder/{number}": world.rng.randbytes(size) for number, size in enumerate([10, 600, 9_000])}
        await grid.put(owner, files)
        await grid.cut_power(owner)
        await settle_again(grid, "anew", of=owner, via="cat")
        found = await recovered(grid, "anew")
        assert (found.answered, found.others, found.paths) == (3, 3, 3)
        assert (found.fallen_back, found.unreadable, found.behind) == ((), (), ())
        assert await listed(grid, "anew") == only(files)
        more = {"later": b"from the new one"}
        await grid.put("anew", more)
        assert await listed(grid, "anew") == only(files | more)

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("repeatable", [True, False], ids=["a file", "a stream"])
def test_what_was_lost_with_its_device_is_stored_by_a_put_of_the_same_bytes(
    seed: int, *, repeatable: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def send_nothing(replicator: Replicator, digest: bytes) -> None:
        """The node of Ann dies before it sends what was not waited for."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        monkeypatch.setattr(Replicator, "_complete_part", send_nothing)
        content = world.rng.randbytes(9_000)
        await grid.put("ann", {"key": content}, PutOptions(wait=False))
        await grid.cut_power("ann")
        monkeypatch.undo()
        await settle_again(grid, "anew", of="ann", via="cat")
        assert isinstance(await grid.attempt("anew", lambda client: client.get_path("key")), CapsaError)

        async def put(client: SimulatedClient) -> list[Stored]:
            job = Job("key", lambda: Content(content), repeatable=repeatable)
            return [stored async for stored in client.files.put([job])]

        [stored] = await grid.run("anew", put)
        assert (stored.error, stored.unchanged, stored.durable, stored.wanted) == (None, False, 3, 3)
        assert await listed(grid, "anew") == only({"key": content})
        [again] = await grid.run("anew", put)
        assert (again.error, again.unchanged, again.durable) == (None, True, 3)

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_what_a_home_lost_before_others_had_it_is_stored_by_a_put_of_the_same_bytes(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def send_nothing(replicator: Replicator, digest: bytes) -> None:
        """Ann's disk dies before her node sends what was not waited for."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.host("ann").stop()
        backup = copy_disk(world, grid.host("ann").disk)
        grid.start("ann")
        files = {"key": world.rng.randbytes(9_000)}
        monkeypatch.setattr(Replicator, "_complete_part", send_nothing)
        await grid.put("ann", files, PutOptions(wait=False))
        await grid.cut_power("ann")
        monkeypatch.undo()
        grid.host("ann").disk = backup
        grid.start("ann")
        await grid.wait_connected()
        [stored] = (await grid.put("ann", files)).values()
        assert (stored.error, stored.unchanged, stored.durable, stored.wanted) == (None, False, 3, 3)
        assert await listed(grid, "ann") == only(files)

    simulate(main, seed)


@pytest.mark.full
def test_what_another_device_left_short_is_told_as_short() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.cut_power("ben")
        await grid.cut_power("cat")
        files = {"key": world.rng.randbytes(9_000)}
        await grid.put("ann", files)
        await settle_again(grid, "anew", of="ann", via="dan", capacity=0)  # else it soon has a copy itself
        [stored] = (await grid.put("anew", files)).values()
        assert stored.unchanged and stored.durable < stored.wanted

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_two_devices_add_at_once_and_list_the_same(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=3)  # so that either side has the catalog pages of both
        await grid.gather()
        await grid.put("ann", {"first": b"first"})
        await settle_again(grid, "desk", of="ann", via="ben")
        world.network.partition(["ann", "ben"], ["desk", "cat", "dan"])
        contents = {name: world.rng.randbytes(2_000) for name in ("ann", "desk")}
        for name, content in contents.items():
            stored = await grid.put(name, {f"by {name}": content, "both": content})
            assert [one.error for one in stored.values()] == [None, None]
        world.network.heal()
        lists = await agree(grid, "ann", "desk")
        assert set(lists) == {"first", "by ann", "by desk", "both"}
        assert sorted(lists["both"]) == sorted(contents.values())

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_device_that_was_away_for_long_adds_its_own_and_takes_in_the_rest(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.put("ann", {"old": b"old"})
        await settle_again(grid, "desk", of="ann", via="ben")
        await grid.host("desk").stop()
        added = {f"meanwhile {number}": world.rng.randbytes(700) for number in range(3)}
        for path, content in added.items():
            await grid.put("ann", {path: content})
        await asyncio.sleep(300)
        grid.start("desk")
        await grid.put("desk", {"back": b"back"})
        assert await agree(grid, "ann", "desk") == only(added | {"old": b"old", "back": b"back"})

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_home_that_was_put_back_from_an_old_copy_goes_on_above_its_newest_head(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        files = {"first": b"first"}
        await grid.put("ann", files)
        await grid.host("ann").stop()
        backup = copy_disk(world, grid.host("ann").disk)
        grid.start("ann")
        for number in range(3):
            added = {f"later {number}": world.rng.randbytes(900)}
            await grid.put("ann", added)
            files |= added
        await grid.host("ann").stop()
        await asyncio.sleep(300)
        grid.host("ann").disk = backup
        for other in NAMES[1:]:  # far away, so that a command asks before anybody has told anything
            world.network.set_link("ann", other, Link(latency_s=0.2))
        grid.start("ann")
        taken = await grid.run("ann", lambda client: client.link.ask(TakeHeadLock()))
        assert taken.sequence > max(Head.parse(head, grid.network).sequence for head in taken.heads) >= 4
        await grid.put("ann", {"after": b"after"})
        assert await listed(grid, "ann") == only(files | {"after": b"after"})
        status = await grid.run("cat", lambda client: client.link.ask(Status()))
        assert status.forks == 0

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_put_that_an_old_copy_of_the_home_takes_for_unfinished_is_not_released(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        backup = await copied_while_putting(grid, world, monkeypatch, {"precious": world.rng.randbytes(3_000)})
        for name in NAMES:
            await grid.host(name).stop()
        before = await holdings(grid, "ben") | await holdings(grid, "cat") | await holdings(grid, "dan")
        await asyncio.sleep(8 * 24 * 3600)
        grid.host("ann").disk = backup
        await grid.gather()
        await grid.put("ann", {"later": b"later"})
        await asyncio.sleep(30)
        assert len((await listed(grid, "ann"))["precious"]) == 1
        for name in NAMES:
            await grid.host(name).stop()
        after = await holdings(grid, "ben") | await holdings(grid, "cat") | await holdings(grid, "dan")
        assert len(before & after) >= len(before) - 1  # the page of the first catalog gave way to the next

    simulate(main, seed)


@pytest.mark.full
def test_two_versions_never_have_one_claim_though_an_old_copy_has_the_first_put_unfinished(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        backup = await copied_while_putting(grid, world, monkeypatch, {"book": b"first"})
        await grid.host("ann").stop()
        grid.host("ann").disk = backup
        grid.start("ann")
        await grid.wait_connected("ann", "ben")

        async def put_again(client: SimulatedClient) -> list[bytes]:
            stored = await client.put({"book": b"second"}, PutOptions(new_version=True))
            assert [each.error for each in stored] == [None]
            view = await (await client.files.catalog.contents()).look_up("book")
            return [version.claim for version in view.versions]

        claims = await grid.run("ann", put_again)
        assert len(set(claims)) == len(claims) == 2
        assert (await listed(grid, "ann"))["book"] == [b"second", b"first"]

    simulate(main, 1)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_an_old_head_is_outdone_and_never_taken_again(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=3)
        grid.members["dan"] = lying(grid.members["dan"], {Lie.OLD_HEAD}, world.rng)
        await grid.gather()
        files: dict[str, bytes] = {}
        for number in range(3):
            added = {f"key {number}": world.rng.randbytes(900)}
            await grid.put("ann", added)
            files |= added
        await grid.cut_power("ann")
        grid.add(grid.new_device("anew", of="ann", via="dan"))
        world.network.partition(["ben", "cat"], ["anew", "dan"])
        grid.start("anew")
        await grid.wait_connected("anew", "dan")
        found = await recovered(grid, "anew")
        assert (found.answered, found.paths) == (1, 1)
        world.network.heal()
        await grid.wait_connected("anew", "ben", "cat", "dan")
        found = await recovered(grid, "anew")
        assert (found.answered, found.paths, found.behind) == (3, 3, ())
        await grid.host("anew").stop()
        world.network.partition(["ben", "cat"], ["anew", "dan"])
        grid.start("anew")
        await grid.wait_connected("anew", "dan")
        assert (await recovered(grid, "anew")).paths == 3
        assert await listed(grid, "anew") == only(files)

    simulate(main, seed)


@pytest.mark.full
def test_the_last_complete_catalog_is_read_where_the_newest_cannot_be_had(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        for number in range(3):
            await grid.put("ann", {f"key {number}": world.rng.randbytes(900)})
        roots: list[BlockId] = []

        async def look(client: SimulatedClient) -> None:
            contents = await client.files.catalog.contents()
            roots.extend(root.id for root in contents.roots.values() if root is not None)

        await grid.run("ann", look)
        await grid.cut_power("ann")
        fetch = Fetcher.fetch

        async def lacking(self: Fetcher, block: BlockId, **options: Any) -> Any:
            if block in roots:
                raise NotFoundError("It is nowhere to be found.")
            return await fetch(self, block, **options)

        monkeypatch.setattr(Fetcher, "fetch", lacking)
        await settle_again(grid, "anew", of="ann", via="ben")
        found = await recovered(grid, "anew")
        assert found.paths == 2
        assert found.fallen_back == (grid.members["ann"].device.node,)
        await grid.cut_power("anew")
        grid.start("anew")
        await grid.wait_connected("anew", "ben")
        assert set(await listed(grid, "anew")) == {"key 0", "key 1"}
        await grid.put("anew", {"more": b"more"})
        monkeypatch.undo()
        grid.start("ann")
        await grid.wait_connected("ann", "anew")
        await grid.put("ann", {"again": b"again"})
        await asyncio.sleep(10)
        assert set(await listed(grid, "anew")) == {"key 0", "key 1", "key 2", "more", "again"}

    simulate(main, 0)


@pytest.mark.full
def test_a_device_that_is_cut_off_goes_on_with_what_it_read_of_the_others() -> None:
    """A laptop on a journey: pages of the other device's catalog lie with nobody whom it can reach."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:2], copies=1)
        await grid.gather()
        await grid.put("ann", {"first": b"1"})
        await settle_again(grid, "anew", of="ann", via="ben")
        await recovered(grid, "anew")
        await grid.put("anew", {"second": b"2"})
        assert await agree(grid, "ann", "anew") == only({"first": b"1", "second": b"2"})
        await grid.cut_power("ben")
        await grid.cut_power("anew")

        async def go_on(client: SimulatedClient) -> tuple[list[str], bytes]:
            await client.put({"third": b"3"})
            views = [view async for view in (await client.files.catalog.contents()).scan()]
            return [view.path for view in views], await client.get(views[0].versions[0].cap)

        assert await grid.run("ann", go_on) == (["first", "second", "third"], b"1")

    simulate(main, 0)
