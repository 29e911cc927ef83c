"""What a put and a restore of many files do together, and what they begin ahead."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from capsa.client.changes import backlog
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.encode.pack_writer import STREAMS_AT_ONCE
from capsa.client.encode.sender import Sender
from capsa.client.gets.order import RestoreOptions, selected
from capsa.client.gets.restore import Restorer
from capsa.client.scan import jobs
from capsa.client.scan.jobs import PutOptions
from capsa.core.control.commands import Commit, StoreBlocks
from capsa.core.encryption import is_pack
from capsa.core.files.restore_paths import Selection
from capsa.node.blocks.sender import BlockSender
from capsa.testing.swarm.contents import content
from capsa.testing.world.members import SHAPE, Grid
from capsa.testing.world.world import simulate
from tests.node.network import noise

pytestmark = pytest.mark.gate

BACKUP = PutOptions(new_version=True, movable=True)


def among(names, work):
    """Run a command at the first of these homes."""

    async def main(world):
        grid = Grid(world, names, copies=len(names) - 1)
        grid.packs = True
        await grid.gather()
        await grid.run(names[0], work)

    simulate(main, 0)


def files(count, size, seed=""):
    return {f"{number:03}": noise(size, f"{seed}{number}") for number in range(count)}


@pytest.mark.parametrize(
    ("changed", "heads"),
    [([1, 12, 25, 38], 1), ([1, 2, 3, *range(10, 19), 25], 3), (range(40), 4)],
    ids=["few", "too many for one", "all"],
)
def test_few_changes_among_many_batches_share_a_head(changed, heads, monkeypatch):
    for module in (jobs, backlog):
        monkeypatch.setattr(module, "BATCH_FILES", 10)

    async def work(client):
        await client.put(now := files(40, 50), BACKUP)
        now |= {f"{number:03}": content(number, 60) for number in changed}
        with mock.patch.object(
            CatalogTransaction, "publish", autospec=True, side_effect=CatalogTransaction.publish
        ) as spy:
            stored = await client.put(now, BACKUP)
        assert spy.call_count == heads
        assert sorted(one.path for one in stored) == sorted(now)
        assert sorted(int(one.path) for one in stored if not one.unchanged) == list(changed)
        assert {path: await client.get_path(path) for path in now} == now

    among(["ann"], work)


def test_a_changed_file_does_not_wait_for_the_end_of_a_long_run(monkeypatch):
    for module in (jobs, backlog):
        monkeypatch.setattr(module, "BATCH_FILES", 10)

    async def work(client):
        await client.put(now := files(100, 50), BACKUP)
        told = []
        async for stored in client.put_each(now | {"002": b"changed"}, BACKUP):
            told.append(stored.path)
            await asyncio.sleep(backlog.WAIT_SECONDS / 15)
        assert 10 < told.index("002") < 40

    among(["ann"], work)


def test_files_that_do_not_shrink_are_streamed_side_by_side(monkeypatch):
    stream, under_way, most = Sender.stream, set(), [0]

    async def slowly(sender, task, *arguments, **keywords):
        under_way.add(task.path)
        most[0] = max(most[0], len(under_way))
        await asyncio.sleep(1)
        try:
            return await stream(sender, task, *arguments, **keywords)
        finally:
            under_way.remove(task.path)

    async def work(client):
        stored = await client.put(photos := files(8, 3 * SHAPE.chunk_size), BACKUP)
        assert {one.path: await client.get(one.cap) for one in stored} == photos

    monkeypatch.setattr(Sender, "stream", slowly)
    among(["ann"], work)
    assert most == [STREAMS_AT_ONCE]


def test_a_put_goes_on_while_a_few_packs_travel_and_their_claims_wait(monkeypatch):
    spread, travelling, counts = BlockSender.spread, set(), []

    async def slowly(sender, claim, copies, blocks):
        travelling.update(packs := [block for block, data in blocks if is_pack(data)])
        await asyncio.sleep(len(packs))
        await spread(sender, claim, copies, blocks)
        travelling.difference_update(packs)

    async def work(client):
        ask = client.link.ask

        async def watched(message, *arguments):
            answer = await ask(message, *arguments)
            counts.append((type(message), len(travelling)))
            return answer

        client.link.ask = watched
        assert {one.durable for one in await client.put(files(100, 400), BACKUP)} == {2}

    monkeypatch.setattr(BlockSender, "spread", slowly)
    among(["ann", "bob"], work)
    assert 4 <= max(count for kind, count in counts if kind is StoreBlocks) <= 6
    assert {count for kind, count in counts if kind is Commit} == {0}


def test_a_restore_fetches_the_next_pack_ahead_unless_all_is_there(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.client.gets.restore.BUDGET", 256 * 1024)  # one file at a time

    async def work(client):
        stored = await client.put(files(40, 400), BACKUP)
        packs, events = list(dict.fromkeys(one.cap.root for one in stored)), []
        contents, fetch = await client.files.catalog.contents(), client.link.fetch

        async def watched(block, *arguments, **keywords):
            events.append(block)
            return await fetch(block, *arguments, **keywords)

        async def restore():
            events.clear()
            order = RestoreOptions(
                Selection(""), tmp_path, False, lambda one: events.append(one.error or one.version.key)
            )
            restorer = Restorer(client.link, order, workers=client.files.workers, shape=SHAPE)
            await restorer.restore(lambda: selected(contents, order.selection))

        client.link.fetch = watched
        await restore()
        assert events.index(packs[1]) < events.index("000")
        await restore()
        assert set(events).isdisjoint(packs)

    among(["ann"], work)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == files(40, 400)
