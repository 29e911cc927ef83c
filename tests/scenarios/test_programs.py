"""Programs write many objects at once, while holders sleep or are full, the power fails, and clocks jump."""

from __future__ import annotations

import asyncio
import random
from contextlib import suppress
from itertools import count
from unittest import mock

import pytest

from capsa.api.view.top_folders import change_rules, cors_rules_of
from capsa.client.commit.holders import NoHolderError
from capsa.client.commit.recorder import CatalogTransaction
from capsa.core.access import Right
from capsa.core.catalog.labels import CorsRule, FolderRules, labels_of
from capsa.errors import CapsaError, LostConnectionError
from capsa.testing.world.inspection import holdings, lose_disk
from tests.node.network import noise
from tests.scenarios.programs import DESTROYER, KEEPER, in_street
from tests.variants import few

pytestmark = pytest.mark.gate


def test_writes_that_arrive_together_share_a_head_and_one_that_fails_stops_no_other(tmp_path):
    async def work(program):
        await program.put("b/file", b"")
        names = [f"b/{number}" for number in range(40)]
        with mock.patch.object(
            CatalogTransaction, "publish", autospec=True, side_effect=CatalogTransaction.publish
        ) as spy:
            done = await asyncio.gather(
                *(program.put(name, name.encode()) for name in (*names, "b/file/below", "b/x", "b/x/y")),
                return_exceptions=True,
            )
        assert spy.call_count <= 3
        assert [isinstance(one, CapsaError) for one in done] == [*[False] * 40, True, False, True]
        assert [await program.history(name) for name in names] == [[name.encode()] for name in names]

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.parametrize("trouble", ["asleep", "full"])
def test_a_write_fails_unless_another_node_takes_it(tmp_path, trouble):
    async def main(street):
        async def fail(name):
            await street.grid.host(name).stop()
            if trouble == "full":
                street.grid.change(name, capacity=1)
                street.grid.start(name)
                await street.grid.wait_connected("ann", name)

        async def work(program):
            for data in (b"first", b"second"):  # so that the next one travels with its pages
                await program.put("b/k", data)
            await fail("bob")
            await program.put("b/k", b"one holder is enough")
            await fail("cat")
            for data in (b"small", noise(100_000)):
                with pytest.raises(NoHolderError):
                    await program.put("b/k", data)
            assert await program.history("b/k") == [b"one holder is enough"]

        await street.run("ann", work)

    in_street(tmp_path, main)


def test_a_stream_of_writes_leaves_its_replaced_pages_to_later_heads(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.client.commit.recorder._WAITING_PAGES", 8)

    async def work(program):
        for number in range(30):
            await program.put(f"b/{number}", b"")

    async def main(street):
        await street.run("ann", work)
        await street.grid.host("bob").stop()
        assert 31 < len(await holdings(street.grid, "bob")) <= 31 + 8

    in_street(tmp_path, main)


def test_two_computers_agree_on_what_is_hidden(tmp_path):
    async def main(street):
        await street.add_computer("laptop")
        await street.run("ann", lambda program: program.put("b/k", b"1"), KEEPER)
        await asyncio.sleep(60)
        await street.run("laptop", lambda program: program.delete("b/k"), KEEPER)
        await asyncio.sleep(60)
        assert await street.grid.get_path("ann", "b/k") is None
        await street.run("ann", lambda program: program.put("b/k", b"2"), KEEPER)
        await asyncio.sleep(60)
        assert await street.run("laptop", lambda program: program.history("b/k")) == [b"2", None, b"1"]

    in_street(tmp_path, main)


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(40), 2))
def test_acknowledged_s3_writes_survive_power_failures_and_the_loss_of_the_computer(tmp_path, seed):
    rng, numbers, key = random.Random(seed), count(), (KEEPER, DESTROYER)[seed % 2]
    names = [f"b/{number}" for number in range(6)]
    possible = {name: [None] for name in names}  # what was acknowledged last, and all that was tried since
    kept, progress = {name: [] for name in names}, asyncio.Event()

    async def write(program, name):
        for _ in range(6):
            data = rng.choice([None, *(noise(size, f"{next(numbers)}") for size in (10, 10, 4000, 70_000))])
            possible[name].append(data)
            with suppress(CapsaError):
                await (program.delete(name) if data is None else program.put(name, data))
                if data is not None:  # a deletion needs no holder
                    possible[name] = [data]
                    kept[name].append(data)
                    progress.set()

    async def check(program):
        for name in names:
            history = await program.history(name)
            assert next(iter(history), None) in possible[name]
            assert key is DESTROYER or set(kept[name]) <= set(history)

    async def main(street):
        grid = street.grid
        for last in (False, False, False, True):
            work = street.as_program("ann", lambda one: asyncio.gather(*(write(one, name) for name in names)), key)
            command = grid.command("ann", work, failed=lambda error: None)
            progress.clear()
            await progress.wait()
            await asyncio.sleep(rng.uniform(0, 0.3))
            command.clock.offset = rng.choice([0, 0, -3600, 3600])
            await grid.cut_power(holder := rng.choice(["bob", "cat"]))
            await asyncio.sleep(rng.uniform(0, 0.3))
            await grid.cut_power("ann")
            grid.start(holder)
            if not last:
                grid.start("ann")
                await grid.wait_connected()
                await street.run("ann", check)
        lose_disk(street.world, grid.host("ann"))
        await street.add_computer("new")
        await street.run("new", check)

    in_street(tmp_path, main, seed)


@pytest.mark.safety
@pytest.mark.parametrize(("key", "left"), [(DESTROYER, []), (KEEPER, [b"ann"])], ids=["replaceable", "kept"])
def test_concurrent_versions_are_listed_and_deleted_as_one_only_if_they_are_replaceable(tmp_path, key, left):
    async def delete_null(program):
        await (await program.view()).delete("b/k", "null", None)

    async def main(street):
        await street.add_computer("laptop")
        await asyncio.gather(
            street.run("ann", lambda program: program.put("b/k", b"ann"), key),
            street.run("laptop", lambda program: program.put("b/k", b"laptop")),
        )
        await asyncio.sleep(60)
        assert len(await street.run("ann", lambda program: program.history("b/k"))) == 1 + len(left)
        await street.run("ann", delete_null)
        await asyncio.sleep(60)
        assert await street.run("laptop", lambda program: program.history("b/k")) == left

    in_street(tmp_path, main)


def test_tags_and_cors_rules_are_seen_and_changed_on_every_computer(tmp_path):
    rule = CorsRule(("https://example.net",), ("GET",))

    def setting(tags, cors):
        async def work(program):
            view = await program.view()
            await view.set_tags((await view.layers("b/k"))[0], tags, Right.ADD)
            await change_rules(view, "b", lambda rules: FolderRules(cors=cors))

        return work

    async def seen(program):
        view = await program.view()
        return [labels_of(one).tags for one in await view.layers("b/k")], await cors_rules_of(view.sight, "b")

    async def main(street):
        await street.add_computer("laptop")
        await street.run("ann", lambda program: program.put("b/k", b"data"))
        for writer, reader, tags, cors in [("laptop", "ann", (("a", "b"),), (rule,)), ("ann", "laptop", (), ())]:
            await street.run(writer, setting(tags, cors))
            assert await street.run(reader, seen) == ([tags], cors)

    in_street(tmp_path, main)


def test_tags_are_committed_again_if_the_connection_to_the_node_broke_before_the_commit(tmp_path):
    publish, attempts = CatalogTransaction.publish, count()

    async def break_once(transaction, **options):
        if not next(attempts):
            raise LostConnectionError("The node has restarted.")
        return await publish(transaction, **options)

    async def work(program):
        version = await program.put("b/k", b"data")
        with mock.patch.object(CatalogTransaction, "publish", break_once):
            await (await program.view()).set_tags(version, (("a", "b"),), Right.ADD)
        assert labels_of((await (await program.view()).layers("b/k"))[0]).tags == (("a", "b"),)

    in_street(tmp_path, lambda street: street.run("ann", work))
