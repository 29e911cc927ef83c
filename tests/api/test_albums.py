from __future__ import annotations

import random

import pytest

from capsa.api import AsyncClient, NewFile
from capsa.api.view.gateway_client import GatewayClient
from capsa.errors import NotFoundError, RefusedError
from tests.api.household import household

pytestmark = pytest.mark.gate


@pytest.fixture
async def house(tmp_path):
    async with household(tmp_path) as house:
        await house.network.acquainted("ann", "bob")
        yield house


@pytest.fixture
async def ann(house):
    async with AsyncClient(house.network.root / "ann") as ann:
        paths = ("trips/Rome/sea.txt", "trips/Rome/day 2/sea view.txt", "private/Rome/sea secret.txt")
        await ann.write_several([NewFile(path, path.encode()) for path in paths])
        await ann.publish("trips/Rome")
        yield ann


@pytest.fixture
async def bob(house, ann):
    async with AsyncClient(house.network.root / "bob") as bob:
        yield bob


async def paths_of(client, prefix):
    return [file.key.removeprefix(prefix) async for file in client.ls(prefix)]


async def test_a_member_browses_an_album_until_it_ends(ann, bob):
    assert [(one.path, one.own) for one in await bob.albums()] == [("@ann/Rome", False)]
    listing = await bob.browse("@ann/Rome/")
    assert listing.folders == ("@ann/Rome/day 2/",)
    assert await bob.read(listing.files[0].key, version=listing.files[0].version) == b"trips/Rome/sea.txt"
    assert await paths_of(bob, "@types/node/") == [], "no member is called so"
    await ann.unpublish("Rome")
    with pytest.raises(NotFoundError):
        await bob.browse("@ann/Rome/")


async def test_an_album_is_not_replaced_by_another_folder_of_its_name(ann):
    with pytest.raises(RefusedError):
        await ann.publish("private/Rome")
    assert [await ann.publish("trips/Rome")] == await ann.albums()


async def test_programs_do_not_reach_albums(house, ann):
    async with GatewayClient(house.network.root / "bob") as gateway:
        assert not (await gateway.browse("@ann/Rome/")).files
        with pytest.raises(NotFoundError):
            await gateway.read("@ann/Rome/sea.txt")


async def test_a_search_goes_on_through_the_albums_of_others(ann, bob):
    await ann.publish("trips/Rome/day 2", "Rome 2")
    found, after = [], ""
    while after is not None:
        part = await bob.search_albums("SEA", after=after, limit=1)
        found, after = found + [file.key for file in part.files], part.next
    assert found == ["@ann/Rome 2/sea view.txt", "@ann/Rome/day 2/sea view.txt", "@ann/Rome/sea.txt"]
    assert (await bob.search_albums("rome")).folders == ("@ann/Rome 2/", "@ann/Rome/")
    assert not (await bob.search_albums("ann")).folders
    assert not (await ann.search_albums("sea")).files


@pytest.mark.safety
async def test_saving_an_album_overwrites_no_file_and_the_saved_files_outlive_the_album(house, ann, bob):
    film = random.Random(1).randbytes(17 * 2**20)
    await ann.write("trips/Rome/film", film)
    await ann.publish("trips/Rome")
    await bob.write("Rome/sea.txt", b"mine")
    assert [await bob.save_album("@ann/Rome", "Rome") for _ in range(2)] == [3, 3]
    assert await bob.save_album("@ann/Rome/sea.txt", "one.txt") == 1
    with pytest.raises(NotFoundError):
        await bob.save_album("@ann/Rome/se", "none")
    await ann.remove("trips", recursive=True)
    for client in (ann, bob):
        await client.empty_trash()
    assert await paths_of(bob, "Rome/") == ["day 2/sea view.txt", "film", "sea (2).txt", "sea.txt"]
    assert await bob.read("Rome/sea.txt") == b"mine"
    assert await bob.read("Rome/sea (2).txt") == await bob.read("one.txt") == b"trips/Rome/sea.txt"
    assert await bob.read("Rome/film") == film


async def test_an_album_follows_its_folder_but_not_among_other_files(ann, bob):
    with pytest.raises(RefusedError, match="published"):
        await ann.move("trips", "private", merge=True)
    await ann.move("trips", "journeys")
    assert [one.key for one in await ann.albums()] == ["journeys/Rome"]
    assert await paths_of(bob, "@ann/Rome/") == ["day 2/sea view.txt", "sea.txt"]


async def test_a_recovered_computer_goes_on_with_an_album(house):
    async with AsyncClient(house.network.root / "ann") as ann:
        await ann.write("Rome/old", b"1")
        await ann.publish("Rome")
    await house.lose("ann")
    await house.recover("new")
    async with AsyncClient(house.network.root / "new") as new:
        assert [one.own for one in await new.albums()] == [True]
        await new.write("Rome/new", b"2")
    async with AsyncClient(house.network.root / "bob") as bob:
        assert await paths_of(bob, "@ann/Rome/") == ["new", "old"]
