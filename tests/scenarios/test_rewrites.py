"""Packs are rewritten beside other commands: versions, snapshots and the caps that were handed out all stay."""

from __future__ import annotations

from unittest import mock

import pytest
from msgspec.structs import replace

from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.versions import pick, version_id
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.needs.walk import NeededData
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.client.snapshots.earlier_versions import EarlierVersions, find_shown_only_by
from capsa.client.snapshots.rewind import rewind
from capsa.core.catalog.view import PathView
from capsa.errors import UnreachableError
from capsa.testing.world.members import Grid
from capsa.testing.world.world import simulate
from tests.scenarios.rewrites import BACKUP, DATA, OTHERS, compact, empty_bin, remove, shown, snapshots, view

pytestmark = pytest.mark.gate


def alone(work):
    """Run a command at a home without other members."""

    async def main(world):
        grid = Grid(world, ["ann"], copies=0)
        grid.packs = True
        await grid.gather()
        await grid.run("ann", work)

    simulate(main, 0)


async def store_in_sparse_pack(client):
    await client.put({"file": DATA, **OTHERS}, BACKUP)
    await remove(client, *OTHERS)
    return (await view(client)).current


def test_snapshot_claims_the_place_that_it_shows_if_the_one_before_has_another():
    async def work(client):
        version = await store_in_sparse_pack(client)
        await snapshots(client).make()
        await compact(client, lambda: client.files.catalog.pin(version))  # only the snapshot's version moves
        await client.put({"later": DATA}, BACKUP)
        await snapshots(client).make()
        await remove(client, "file")
        await empty_bin(client)
        assert await shown(client) == [{"file": DATA}, {"file": DATA, "later": DATA}]

    alone(work)


def test_snapshot_keeps_a_file_that_has_the_dot_of_a_moved_one():
    async def work(client):
        version = await store_in_sparse_pack(client)
        with mock.patch.object(CatalogTransaction, "next_dot", version.dot):  # as after a fork
            await client.put({"forked": DATA[::-1]}, PutOptions(private=True))
        await snapshots(client).make()
        before = await shown(client)
        await compact(client)
        assert await shown(client) == before

    alone(work)


def test_sharing_hands_out_the_new_cap_of_a_version_that_moved_meanwhile():
    async def work(client):
        version = await store_in_sparse_pack(client)
        await compact(client)
        shared = await client.files.catalog.pin(version)
        await empty_bin(client)
        assert await client.get(shared.cap) == DATA
        assert not (await view(client)).current.packing.movable

    alone(work)


@pytest.mark.parametrize("is_shared", [True, False])
def test_cap_that_was_shared_or_put_outlasts_a_retention(is_shared):
    async def work(client):
        [stored] = await client.put({"file": DATA}, PutOptions(movable=is_shared))
        if is_shared:
            await client.files.catalog.pin((await view(client)).current)
        await client.put({"file": DATA}, PutOptions(movable=is_shared, retain_until=int(client.host.clock.now()) + 99))
        await empty_bin(client)
        assert (await view(client)).current.retain_until
        assert await client.get(stored.cap) == DATA

    alone(work)


@pytest.mark.parametrize("is_shared", [True, False])
def test_going_back_to_before_a_rewrite_keeps_id_and_shared_cap(is_shared):
    async def work(client):
        version = await store_in_sparse_pack(client)
        past = CatalogView(client.link, (await client.files.catalog.contents()).roots)
        await compact(client)
        moved = (await view(client)).current
        if is_shared:
            await client.files.catalog.pin(moved)
        assert not any([one.error async for one in rewind(client.files, past, "", ignore_progress)])
        await empty_bin(client)
        found = pick(await view(client), version_id(version))
        assert await client.get(moved.cap if is_shared else found.cap) == DATA

    alone(work)


def test_forgetting_removes_older_versions_although_snapshots_did_not_follow_them():
    class Interrupted:
        async def follow(self, moved, series):
            raise UnreachableError("Not now.")

    async def work(client):
        await store_in_sparse_pack(client)
        first = await snapshots(client).make()
        with pytest.raises(UnreachableError):
            await compact(client, service=Interrupted())
        await client.put({"file": DATA[::-1]}, BACKUP)
        second = await snapshots(client).make()
        staying = await NeededData.open(client.link, await client.files.catalog.contents(), [second])
        earlier = EarlierVersions(client.files.recorder, None, staying)
        await earlier.remove(await find_shown_only_by([first], staying), by_rules=True)
        assert [await client.get(one.cap) for one in (await view(client)).versions] == [DATA[::-1]]

    alone(work)


def test_version_that_two_remaining_computers_moved_at_once_can_be_named():
    async def work(client):
        await store_in_sparse_pack(client)
        await compact(client)
        one = (await view(client)).current
        other = replace(one, dot=replace(one.dot, device=bytes(range(32))), claim=bytes(range(16)))
        both = PathView.of("file", [one, other])
        assert pick(both, version_id(one)).digest == pick(both, "1").digest == one.digest

    alone(work)
