"""A head whose pages cannot be had hides only what it added, and nothing is decided without it."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.members.revoke import revoke as revoke_device
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.scan.jobs import PutOptions
from capsa.core.catalog.heads import Head
from capsa.core.catalog.pages import fetch_root
from capsa.core.control.commands import EmptyBin
from capsa.core.ids import format_id
from capsa.errors import IncompleteError, UnreachableError
from capsa.node.gossip.gossiper import Gossiper
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.homes import connect, create_data_directory
from capsa.testing.world.inspection import forget_block
from capsa.testing.world.members import Grid
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.world import simulate
from tests.scenarios.devices import recovered, settle_again
from tests.scenarios.gaps import household, leave_with_note, revoke_laptop, seen, snapshots_of
from tests.scenarios.removals import claims_at, remove

pytestmark = pytest.mark.full


def test_a_laptop_that_is_off_hides_its_last_put_until_it_returns():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)
        assert await seen(grid) == ({"thesis", "early"}, ["laptop"])
        assert await grid.get_path("ann", "thesis") == b"thesis" * 500
        assert (await grid.put("ann", {"letter": b"letter"}))["letter"].error is None
        grid.start("laptop")
        await grid.wait_connected()
        await asyncio.sleep(10)
        for name in ("ann", "laptop"):
            assert await seen(grid, name) == ({"thesis", "early", "note", "letter"}, [])

    simulate(main, 0)


def test_a_silent_computer_is_waited_for_once_and_not_by_every_read():
    async def main(world):
        grid = await household(world)
        await grid.put("laptop", {"note": b"note"})
        world.network.partition(["laptop"], ["ann", "ben"])
        await seen(grid)
        for _ in range(3):
            await asyncio.sleep(100)
            async with asyncio.timeout(2):
                assert await seen(grid) == ({"thesis", "early"}, ["laptop"])
        world.network.heal()
        await grid.wait_connected()
        assert await seen(grid) == ({"thesis", "early", "note"}, [])

    simulate(main, 0)


@pytest.mark.parametrize("is_reachable", [True, False])
def test_a_catalog_that_is_just_being_written_is_no_gap(is_reachable):
    async def main(world):
        grid = Grid(world, ["ann", "ben"], bare=["ann"], copies=1)
        await grid.gather()
        await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
        await grid.wait_connected()
        if not is_reachable:
            world.network.partition(["laptop"], ["ann"])
            await asyncio.sleep(60)
        writing = asyncio.create_task(grid.put("laptop", {"note": b"note"}))
        while (view := await seen(grid)) != ({"note"}, []):
            assert view == (set(), [])
            await asyncio.sleep(0.02)
        await writing

    simulate(main, 0)


def test_a_head_that_was_overtaken_by_one_that_has_seen_it_is_no_gap(monkeypatch):
    async def main(world):
        grid = Grid(world, ["ann", "ben"], bare=["ann"], copies=1)
        await grid.gather()
        for name in ("laptop", "attic"):
            await settle_again(grid, name, of="ann", via="ben", capacity=0)
        await grid.wait_connected()
        world.network.partition(["laptop"], ["ann"])
        await asyncio.sleep(60)
        ann, laptop = (grid.members[name].device.node for name in ("ann", "laptop"))
        tell = Gossiper._tell

        async def delay_heads_of_laptop(self, news, node):
            is_delayed = node == ann and any(Head.parse(one, grid.network).device == laptop for one in news.heads)
            return is_delayed or await tell(self, news, node)

        monkeypatch.setattr(Gossiper, "_tell", delay_heads_of_laptop)
        for number in range(3):
            for name in ("laptop", "attic"):
                await grid.put(name, {f"{name} {number}": b"note"})
            paths, gaps = await seen(grid)
            assert (f"laptop {number}" in paths, gaps) == (True, [])

    simulate(main, 0)


def test_the_newest_head_that_can_be_read_is_taken_though_it_is_not_complete():
    async def main(world):
        grid = await household(world)
        await grid.put("laptop", {"draft": b"draft"})
        await seen(grid)
        for number in range(3):
            await grid.put("laptop", {f"note {number}": b"note"})
        await grid.cut_power("laptop")
        assert await seen(grid) == ({"thesis", "early", "draft"}, ["laptop"])

    simulate(main, 0)


def test_a_missing_leaf_hides_only_what_was_added_to_it():
    async def main(world):
        earlier = {f"m{number:03}/" + "/".join(["x" * 200] * 4): b"little" for number in range(150)}
        grid = await household(world, earlier)
        await grid.put("laptop", {"a": b"first leaf", "z": b"last leaf"})

        async def root_of(client):
            return (await client.files.catalog.contents()).roots[grid.members["laptop"].device.node]

        async def all_but_first_leaf(client):
            contents = await client.files.catalog.contents()
            return [root.id, *(child.page.id for child in (await contents.drive(fetch_root(root))).items[1:])]

        async def keep(client):
            for block in blocks:
                await client.link.fetch(block, keep=True)

        async def page_count(client):
            return len(
                [await client.link.fetch(ref.id) async for _, ref in (await client.files.catalog.contents()).pages()]
            )

        root = await grid.run("laptop", root_of)
        blocks = await grid.run("laptop", all_but_first_leaf)
        assert len(blocks) > 2
        await grid.run("ann", keep)
        await grid.cut_power("laptop")
        assert await seen(grid) == ({"thesis", "z", *earlier}, ["laptop"])
        assert await grid.run("ann", page_count) > len(blocks)  # as `verify` asks for them: all exist

        await revoke_laptop(grid)  # what is left must not be merged as if it were all
        for number in range(3):
            await grid.put("ann", {f"letter {number}": b"letter"})
        contents = await grid.run("ann", lambda client: client.files.catalog.contents())
        assert grid.members["laptop"].device.node in contents.newest
        assert contents.newest[grid.members["ann"].device.node].entries == 4 + len(["z", *earlier])

    simulate(main, 0)


@pytest.mark.parametrize("revoked", [False, True])
def test_a_file_whose_removal_is_hidden_is_stored_anew(revoked):
    async def main(world):
        grid, content = await household(world), b"thesis" * 500
        await grid.run("laptop", lambda client: remove(client, "thesis"))
        await asyncio.sleep(10)
        await grid.cut_power("laptop")
        if revoked:
            await revoke_laptop(grid)
        assert "thesis" in (await seen(grid))[0]
        assert not (await grid.put("ann", {"thesis": content}))["thesis"].unchanged
        assert (await grid.put("ann", {"thesis": content}))["thesis"].unchanged
        for name in ("ann", "ben"):
            await grid.run(name, lambda client: client.link.ask(EmptyBin()))
        assert await grid.get_path("ann", "thesis") == content

    simulate(main, 0)


def test_nothing_is_removed_released_or_written_on_a_condition():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)

        async def conditional(client):
            client.files.catalog.expect("note", lambda held: held is None)
            [stored] = await client.put({"note": b"mine"})
            return stored.error

        async def versions(client):
            return (await (await client.files.catalog.contents()).look_up("thesis")).versions

        [before] = await grid.run("ann", versions)
        assert isinstance(await grid.attempt("ann", lambda client: remove(client, "thesis")), IncompleteError)
        assert isinstance(await grid.attempt("ann", conditional), IncompleteError)
        more = await grid.put("ann", {"thesis": b"thesis" * 500}, PutOptions(copies=2))
        assert more["thesis"].error is None
        assert (await grid.run("ann", versions))[1:] == (before,)
        assert await seen(grid) == ({"thesis", "early"}, ["laptop"])
        await grid.cut_power("ben")
        assert before.claim in await claims_at(grid, "ben")

    simulate(main, 0)


def test_snapshots_are_made_but_not_forgotten():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)
        made = [await grid.run("ann", lambda client: snapshots_of(client).make()) for _ in range(2)]
        assert isinstance(await grid.attempt("ann", lambda client: snapshots_of(client).forget(made)), IncompleteError)
        await revoke_laptop(grid)
        await grid.run("ann", lambda client: snapshots_of(client).forget(made[:1]))

    simulate(main, 0)


def test_a_snapshot_that_only_the_laptop_has_hides_no_others():
    async def main(world):
        grid = await household(world)
        await grid.run("laptop", lambda client: snapshots_of(client).make(name="there"))
        assert (await seen(grid))[1] == []
        await grid.cut_power("laptop")
        made = await grid.run("ann", lambda client: snapshots_of(client).make(name="here"))

        async def look(client):
            found = await read_snapshots(client.link, await client.files.catalog.contents())
            return [one.name for one in found], [gap.name for gap in client.link.gaps.since()]

        assert await grid.run("ann", look) == (["here"], ["laptop"])
        assert isinstance(
            await grid.attempt("ann", lambda client: snapshots_of(client).forget([made])), IncompleteError
        )

    simulate(main, 0)


def test_what_a_revoked_laptop_added_is_skipped_without_a_word_and_counts_when_it_is_found():
    async def main(world):
        grid = await household(world)
        await settle_again(grid, "cellar", of="ann", via="ben", capacity=0)
        await grid.wait_connected()
        await grid.put("laptop", {"note": b"note"})
        await seen(grid, "cellar")
        await grid.cut_power("cellar")
        await grid.cut_power("laptop")
        await revoke_laptop(grid)
        assert await seen(grid) == ({"thesis", "early"}, [])
        assert (await grid.run("ann", lambda client: remove(client, "thesis"))).error is None
        grid.start("cellar")
        await grid.wait_connected("ann", "ben", "cellar")
        assert await seen(grid) == ({"early", "note"}, [])

    simulate(main, 0)


@pytest.mark.parametrize("leaves_at_once", [1, 128])
def test_the_list_before_a_destroyed_one_is_saved_from_the_bin(leaves_at_once, monkeypatch, tmp_path):
    monkeypatch.setattr("capsa.client.commit.salvage.LEAVES_AT_ONCE", leaves_at_once)
    earlier = {f"m{number:03}/" + "/".join(["x" * 200] * 4): b"little" for number in range(150)}

    async def main(world):
        grid = Grid(world, ["ann", "ben"], bare=["ann"], copies=1)
        await grid.gather()
        await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
        laptop = grid.members["laptop"].device.node
        await grid.wait_connected()
        await grid.put("laptop", earlier)
        await grid.put("laptop", {"note": b"note"})
        await asyncio.sleep(10)
        contents = await grid.run("laptop", lambda client: client.files.catalog.contents())
        await grid.cut_power("laptop")
        await grid.host("ben").stop()
        await forget_block(grid, "ben", among={contents.roots[laptop].id})
        grid.start("ben")
        await grid.wait_connected("ann", "ben")
        home = create_data_directory(grid, "ann", tmp_path / "ann")

        async def revoke_it(client):
            connection = await connect(client, home, grid.members["ann"].keys, grid.host("ann").clock)
            await revoke_device(connection, format_id(laptop), now=True)
            return (await client.files.catalog.contents()).newest[grid.members["ann"].device.node]

        head = await grid.run("ann", revoke_it)
        assert await grid.run("ann", revoke_it) == head  # it is done once
        contents = await grid.run("ann", lambda client: client.files.catalog.contents())
        assert contents.remains == {laptop: {}}  # the released pages are needed no more
        await grid.run("ben", lambda client: client.link.ask(EmptyBin()))
        await grid.cut_power("ann")
        await settle_again(grid, "third", of="ann", via="ben")
        await recovered(grid, "third")
        assert (await seen(grid, "third"))[0] == set(earlier)
        assert await grid.get_path("third", min(earlier)) == b"little"

    simulate(main, 0)


def test_a_list_that_no_member_had_is_not_awaited_when_one_is_off_later():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)
        await revoke_laptop(grid)
        await grid.put("ann", {"letter": b"letter"})
        await grid.cut_power("ben")
        contents = await grid.run("ann", lambda client: client.files.catalog.contents())
        assert contents.partial and not contents.awaited
        assert await seen(grid) == ({"thesis", "early", "letter"}, [])

    simulate(main, 0)


def test_a_list_that_was_saved_in_part_is_read_when_the_rest_is_found():
    async def main(world):
        earlier = {f"m{number:03}/" + "/".join(["x" * 200] * 4): b"little" for number in range(150)}
        grid = await household(world, earlier)
        await settle_again(grid, "cellar", of="ann", via="ben", capacity=0)
        await grid.wait_connected()
        await grid.put("laptop", {"a": b"first leaf"})
        await seen(grid, "cellar")
        contents = await grid.run("laptop", lambda client: client.files.catalog.contents())
        root = contents.roots[grid.members["laptop"].device.node]
        await grid.run("ann", lambda client: client.link.fetch(root.id, keep=True))
        await grid.cut_power("cellar")
        await leave_with_note(grid)
        await revoke_laptop(grid)
        await grid.put("ann", {"letter": b"letter"})
        assert (await seen(grid))[0] - set(earlier) == {"thesis", "letter"}
        grid.start("cellar")
        await grid.wait_connected("ann", "ben", "cellar")
        assert (await seen(grid))[0] - set(earlier) == {"thesis", "letter", "a"}

    simulate(main, 0)


def test_a_revoked_laptop_is_named_while_the_holders_of_its_complete_list_are_off():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)
        await revoke_laptop(grid)
        await grid.cut_power("ben")
        paths, named = await seen(grid)
        assert (paths, len(named)) == ({"thesis"}, 1)

    simulate(main, 0)


def test_a_home_never_falls_back_on_its_own_chain():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)
        await grid.cut_power("ann")
        grid.host("laptop").disk = SimDisk(SeededEntropy(0, "new disk"))
        grid.start("laptop")
        await grid.wait_connected("laptop", "ben")
        await asyncio.sleep(10)
        for work in (lambda client: client.get_path("early"), lambda client: client.put({"more": b"more"})):
            outcome = await grid.attempt("laptop", work)
            error = outcome[0].error if isinstance(outcome, list) else outcome
            assert isinstance(error, UnreachableError)
            assert not isinstance(error, IncompleteError)

    simulate(main, 0)


def test_a_recovered_home_reads_the_newest_head_as_soon_as_it_can():
    async def main(world):
        grid = await household(world)
        await leave_with_note(grid)
        await settle_again(grid, "anew", of="ann", via="ben", capacity=0)
        found = await recovered(grid, "anew")
        assert (found.paths, found.fallen_back) == (2, (grid.members["laptop"].device.node,))
        assert await seen(grid, "anew") == ({"thesis", "early"}, ["laptop"])
        grid.start("laptop")
        await grid.wait_connected()
        assert await seen(grid, "anew") == ({"thesis", "early", "note"}, [])

    simulate(main, 0)
