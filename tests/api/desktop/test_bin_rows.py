from __future__ import annotations

from contextlib import asynccontextmanager

import pytest

from capsa.api import AsyncClient
from capsa.api.desktop.bin_rows import list_rows, take_back, undo_removal
from capsa.errors import UsageError
from tests.api.household import household

pytestmark = pytest.mark.gate


@asynccontextmanager
async def with_files(tmp_path, *paths):
    async with household(tmp_path) as house, AsyncClient(house.network.root / "ann") as client:
        connection = await house.connect("ann")
        for number, path in enumerate(paths):
            await client.write(path, b"%d" % number, new_version=True)
        yield client, connection


async def rows_of(connection, folder=""):
    found, after = [], ""
    while after is not None:
        page = await list_rows(connection, folder, after=after, limit=1)
        found, after = [*found, *page.rows], page.next
    return [(row.key, row.files) for row in found]


async def test_a_folder_is_one_row_and_comes_back_with_its_versions(tmp_path):
    async with with_files(tmp_path, "p/trip/a", "p/trip/a", "p/trip/day/b", "p/trip-2", "p/stays") as (client, ann):
        await client.remove("p/trip", recursive=True)
        await client.remove("p/trip-2")
        assert await rows_of(ann) == [("p/trip-2", 1), ("p/trip/", 2)]
        assert await rows_of(ann, "p/trip/") == [("p/trip/a", 1), ("p/trip/day/", 1)]
        assert (await take_back(ann, "p/trip/")).files == 2
        assert (await client.read("p/trip/a"), len(await client.history("p/trip/a"))) == (b"1", 2)
        assert await rows_of(ann) == [("p/trip-2", 1)]
        with pytest.raises(UsageError):
            await take_back(ann, "/")


async def test_what_has_taken_the_name_stays(tmp_path):
    async with with_files(tmp_path, "a.txt", "a (restored).txt", "trip/b") as (client, ann):
        for path in ("a.txt", "trip"):
            await client.remove(path, recursive=True)
            await client.write(path, b"new")
        assert [(await take_back(ann, path)).key for path, _ in await rows_of(ann)] == [
            "a (restored 2).txt",
            "trip (restored)",
        ]
        paths = ("a.txt", "a (restored 2).txt", "trip", "trip (restored)/b")
        assert [await client.read(path) for path in paths] == [b"new", b"0", b"new", b"2"]


async def test_undo_leaves_in_the_bin_what_was_removed_before(tmp_path):
    async with with_files(tmp_path, "trip/a", "trip/a", "trip/private") as (client, ann):
        await client.remove("trip/private")
        removed = await client.remove("trip", recursive=True)
        assert (await undo_removal(ann, [one.key for one in removed])).files == 1
        assert (await rows_of(ann), len(await client.history("trip/a"))) == ([("trip/private", 1)], 2)
