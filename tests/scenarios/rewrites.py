"""Compact packs, and read what the versions and snapshots show."""

from __future__ import annotations

import asyncio

from capsa.client.compaction.compactor import Compactor
from capsa.client.compaction.survey import CompactionRules, Survey
from capsa.client.listings.snapshots import open_snapshot, read_snapshots
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.client.snapshots.maker import SnapshotService
from capsa.core.control.commands import EmptyBin
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.snapshots.cluster import MemoryNotes
from capsa.testing.world.members import SHAPE

BACKUP = PutOptions(new_version=True, movable=True)
DATA = content(0, 200)
OTHERS = {f"other {number}": content(number, 400) for number in range(1, 5)}


def snapshots(client):
    return SnapshotService(client.files, MemoryNotes(), shape=SHAPE)


async def view(client, path="file"):
    return await (await client.files.catalog.contents()).look_up(path)


async def remove(client, *paths):
    assert not any([one.error async for one in client.files.remover.remove(paths)])


async def empty_bin(client):
    await asyncio.sleep(10)  # the command forgets the packs that it has read
    await client.link.ask(EmptyBin())


async def compact(client, meanwhile=None, service=None):
    survey = Survey(client.link, await client.files.catalog.contents(), CompactionRules(client.host.clock.now()), SHAPE)
    await survey.measure()
    rewrite = survey.usage.choose(10**9, SHAPE)
    assert rewrite.packs
    if meanwhile is not None:
        await meanwhile()
    await Compactor(client.files, service or snapshots(client), rewrite, ignore_progress).run(survey)


async def shown(client):
    """What each snapshot has, oldest first."""
    found = await read_snapshots(client.link, await client.files.catalog.contents())
    return [
        {view.path: await client.get(view.current.cap) async for view in open_snapshot(client.link, one).scan("")}
        for one in found
    ]
