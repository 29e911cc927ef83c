"""Thumbnails among real nodes: who makes them, who finds them, and when they are freed."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest
from blake3 import blake3
from msgspec.structs import replace

from capsa.api import AsyncClient, NewFile
from capsa.api.files import album_copy
from capsa.api.home.settings import settings_or_defaults
from capsa.api.schedule.run import run_once
from capsa.api.thumbnails import policy
from capsa.api.thumbnails.renderer import Renderer
from capsa.api.thumbnails.update import update_thumbnails
from capsa.client.commit.recorder import Recorder
from capsa.client.link import ControlClient
from capsa.client.listings.patch import claims_in
from capsa.client.publications import publisher
from capsa.client.thumbnails.index import open_indexes
from capsa.core.backup.history import FolderHistory
from capsa.core.files.caps import parse_cap
from capsa.core.schedule import RunOrder
from capsa.core.thumbnails.references import attach
from capsa.errors import BusyError, NoSpaceError, NotFoundError, UnreachableError
from tests.api.household import household
from tests.api.thumbnails.samples import HEIC
from tests.photos import colour_of, photo

pytestmark = pytest.mark.steady


@pytest.fixture
async def house(tmp_path):
    async with household(tmp_path) as house, AsyncExitStack() as stack:
        await house.network.acquainted("ann", "bob")
        house.client = lambda name: stack.enter_async_context(AsyncClient(house.network.root / name))
        yield house


@pytest.fixture
async def ann(house):
    async with AsyncClient(house.network.root / "ann") as ann:
        await ann.write_several([NewFile("Rome/a.jpg", photo("red")), NewFile("private/b.jpg", photo("blue"))])
    return await house.client("ann")


@pytest.fixture
def originals(monkeypatch):
    """The keys of the photos that were read from the network or the store."""
    paths, real = [], Renderer.render_stored

    async def watched(self, connection, version, **options):
        paths.append(version.key)
        return await real(self, connection, version, **options)

    monkeypatch.setattr(Renderer, "render_stored", watched)
    return paths


async def count_claims(connection, device=None):
    batch = blake3(b"thumbnails" + (device or connection.home.node), key=connection.keys.catalog).digest(8)
    return sum([len(some) async for some in claims_in(connection.files().recorder, batch)])


def withhold(patch, block, error):
    real = ControlClient.fetch

    async def fetch(self, wanted, *more, **options):
        if wanted == block:
            raise error("It is not here.")
        return await real(self, wanted, *more, **options)

    patch.setattr(ControlClient, "fetch", fetch)


async def test_other_computers_and_members_need_no_original(house, ann, originals):
    async with AsyncClient(house.network.root / "ann") as writer:
        await writer.publish("Rome")
        assert sorted(await asyncio.gather(writer.update_thumbnails(), writer.update_thumbnails())) == [0, 2]
    await house.lose("ann")
    await house.recover("new")
    new, bob = await house.client("new"), await house.client("bob")
    assert colour_of(await new.thumbnail("private/b.jpg")) == "blue"
    assert colour_of(await bob.thumbnail("@ann/Rome/a.jpg")) == "red"
    assert [file.key async for file in bob.ls("@ann/Rome/")] == ["@ann/Rome/a.jpg"]
    assert originals == ["Rome/a.jpg", "private/b.jpg"]


@pytest.mark.full
async def test_a_computer_takes_over_the_thumbnails_of_the_one_that_it_replaces(house, ann, originals):
    await update_thumbnails(await house.connect("ann"))
    await house.lose("ann")
    connection, new = await house.recover("new"), await house.client("new")
    await new.update_thumbnails()
    assert await count_claims(connection) == 0
    await new.replace("ann")
    await new.wait(timeout=0)
    await new.update_thumbnails()
    assert (await count_claims(connection), await count_claims(connection, house.network.node("ann"))) == (3, 0)
    assert list((await open_indexes(connection.link, await connection.contents())).roots) == [connection.home.node]
    assert colour_of(await new.thumbnail("Rome/a.jpg")) == "red"
    assert len(originals) == 2


async def test_they_are_no_files_and_lie_nowhere_in_plain(house, ann):
    def plain():
        return [path for path in house.network.root.rglob("*") if path.is_file() and b"WEBPVP8" in path.read_bytes()]

    await ann.thumbnail("Rome/a.jpg")
    assert not plain()
    assert await ann.update_thumbnails() == 1, "the other one was made before"
    assert not plain()
    assert (await ann.browse()).folders == ("Rome/", "private/")
    assert ((await ann.health()).files, (await ann.usage()).total.files) == (2, 2)
    assert not [one async for one in ann.trash()] + [one async for one in ann.find("*thumb*", all_versions=True)]
    assert not (await ann.drill()).missed


@pytest.mark.full
async def test_they_follow_changes_and_moves_and_go_with_their_photos(house, ann, originals):
    connection = await house.connect("ann")
    await ann.write_several([NewFile(f"many/{number}.jpg", photo("black")) for number in range(300)])
    assert await ann.update_thumbnails() == 3
    await ann.write("many/150.jpg", photo("lime"), new_version=True)
    assert colour_of(await ann.thumbnail("many/150.jpg")) == "lime"
    await ann.update_thumbnails()
    await ann.move("many", "moved")
    await ann.update_thumbnails()
    assert [colour_of(await ann.thumbnail(f"moved/{one}.jpg")) for one in (0, 150, 299)] == ["black", "lime", "black"]
    assert len(originals) == 4
    assert colour_of(await ann.thumbnail("moved/150.jpg", version=1)) == "black"
    for folder, left in (("moved", 3), ("Rome", 2), ("private", 0)):
        ann.thumbnails_due.clear()
        await ann.remove(folder, recursive=True)
        assert ann.thumbnails_due.is_set()
        await ann.update_thumbnails()
        assert await count_claims(connection) == left


async def test_other_files_cause_no_work(house, ann):
    await ann.update_thumbnails()
    await ann.write("Rome/notes.txt", b"sunny")
    connection = await house.connect("ann")
    before = (await connection.contents()).roots
    assert not ann.thumbnails_due.is_set()
    await ann.update_thumbnails()
    assert (await connection.contents()).roots == before


@pytest.mark.parametrize("writable", [True, False])
async def test_a_damaged_photo_is_tried_once(house, ann, originals, writable):
    if not writable:
        (house.network.root / "ann" / "thumbnails").touch()
    await ann.write("bad.jpg", b"no photo")
    for client in (ann, await house.client("ann") if writable else ann):
        answers = await asyncio.gather(client.thumbnail("bad.jpg"), client.thumbnail("bad.jpg"), return_exceptions=True)
        assert [type(one) for one in answers] == [NotFoundError] * 2
    assert originals == ["bad.jpg"]
    assert await ann.thumbnail("Rome/a.jpg")


@pytest.mark.full
async def test_a_photo_that_was_out_of_reach_is_tried_again(ann, monkeypatch):
    await ann.update_thumbnails()
    stored = await ann.write("far.jpg", photo("lime"))
    with monkeypatch.context() as patch:
        withhold(patch, parse_cap(stored.cap).root, UnreachableError)
        with pytest.raises(UnreachableError):
            await ann.thumbnail("far.jpg")
        assert await ann.update_thumbnails() == 0
    assert await ann.update_thumbnails() == 1


async def test_no_photo_is_fetched_for_a_browser_that_has_scrolled_on(ann, originals):
    async def has_left():
        return True

    with pytest.raises(BusyError):
        await ann.thumbnail("Rome/a.jpg", abandoned=has_left)
    assert not originals


@pytest.mark.full
async def test_an_update_whose_time_is_up_leaves_the_rest_to_the_next(house, ann):
    connection = await house.connect("ann")
    assert await update_thumbnails(connection, seconds=0) == 0
    assert await update_thumbnails(connection, "Rome/") == 1
    assert await update_thumbnails(connection) == 1


@pytest.mark.full
@pytest.mark.parametrize("error", [NoSpaceError("The disk is full."), asyncio.CancelledError()])
async def test_what_an_interrupted_update_stored_is_freed(house, ann, monkeypatch, error):
    async def fail(self, work):
        raise error

    await ann.update_thumbnails()
    await ann.write("new.jpg", photo("lime"))
    with monkeypatch.context() as patch:
        patch.setattr(Recorder, "transact", fail)
        with pytest.raises(type(error)):
            await ann.update_thumbnails()
    await ann.remove("new.jpg")
    await ann.update_thumbnails()
    assert await count_claims(await house.connect("ann")) == 3


@pytest.mark.full
async def test_an_index_that_is_lost_is_made_anew(house, ann, monkeypatch):
    await ann.update_thumbnails()
    connection = await house.connect("ann")
    [root] = (await open_indexes(connection.link, await connection.contents())).roots.values()
    withhold(monkeypatch, root.id, NotFoundError)
    await ann.publish("Rome")
    assert colour_of(await ann.thumbnail("@ann/Rome/a.jpg")) == "red"
    assert await ann.update_thumbnails() == 1
    assert await count_claims(connection) == 3


async def test_an_album_that_lies_changes_no_other_picture(house, ann, monkeypatch):
    bob, page = await house.client("bob"), parse_cap((await ann.write("page.html", b"<script></script>" * 9)).cap)
    await bob.write("own.jpg", photo("lime"))
    digest = blake3(photo("lime")).digest()
    monkeypatch.setattr(publisher, "attach", lambda entry, _: attach(replace(entry, digest=digest), page))
    await ann.publish("Rome")
    with pytest.raises(NotFoundError):
        await bob.thumbnail("@ann/Rome/a.jpg")
    assert colour_of(await bob.thumbnail("own.jpg")) == "lime"


@pytest.mark.full
async def test_a_scheduled_backup_makes_them_from_the_folder_and_its_album_follows(house, tmp_path, originals):
    root, folder = house.network.root / "ann", tmp_path / "Pictures"
    folder.mkdir()
    (folder / "a.jpg").write_bytes(photo("red"))
    (root / "capsa.toml").write_text(f'[[keep]]\nfolder = "{folder}"\n')
    order = RunOrder(str(root), settings_or_defaults(root).keep[0], FolderHistory(), 0.0, snapshot=True)
    assert not (await run_once(order)).problem
    ann, bob = await house.client("ann"), await house.client("bob")
    await ann.publish("Pictures")
    (folder / "b.jpg").write_bytes(photo("blue"))
    assert not (await run_once(order)).problem
    assert colour_of(await bob.thumbnail("@ann/Pictures/b.jpg")) == "blue"
    assert colour_of(await ann.thumbnail("Pictures/a.jpg", at="latest")) == "red"
    assert not originals


@pytest.mark.full
async def test_all_of_a_large_album_gets_thumbnails_that_come_later(house, ann, originals):
    await ann.write_several([NewFile(f"Rome/{number:03}.jpg", photo("red")) for number in range(600)])
    await ann.publish("Rome")
    async with AsyncClient(house.network.root / "ann") as writer:
        await writer.update_thumbnails()
    assert colour_of(await (await house.client("bob")).thumbnail("@ann/Rome/500.jpg")) == "red"
    assert len(originals) == 2


async def assert_not_decoded(client, path, **which):
    for large in (False, True):
        with pytest.raises(NotFoundError) as caught:
            await client.thumbnail(path, large=large, **which)
        assert "other members" in caught.value.hint


@pytest.mark.full
@pytest.mark.parametrize("streamed", [False, True])
async def test_no_photo_of_another_member_is_decoded_nor_any_copy_of_it(house, ann, originals, monkeypatch, streamed):
    if streamed:
        monkeypatch.setattr(album_copy, "_BATCH_SIZE_MAX", 10)
    bob = await house.client("bob")
    await bob.write_several([NewFile("Oslo/a.jpg", photo("lime")), NewFile("Oslo/b.txt", photo("black"))])
    await bob.publish("Oslo")
    await assert_not_decoded(ann, "@bob/Oslo/a.jpg")
    await ann.save_album("@bob/Oslo", "saved")
    await ann.move("saved/b.txt", "renamed.jpg")
    await ann.write("again.jpg", await ann.read("saved/a.jpg"))
    await ann.publish("saved")
    await ann.snapshot("saved")
    await ann.update_thumbnails()
    for path in ("saved/a.jpg", "renamed.jpg", "again.jpg", "@ann/saved/a.jpg"):
        await assert_not_decoded(ann, path)
    await assert_not_decoded(ann, "saved/a.jpg", at="latest")
    assert originals == ["Rome/a.jpg", "private/b.jpg"]
    assert (await ann.browse()).folders == ("Rome/", "private/", "saved/")


@pytest.mark.full
async def test_a_saved_photo_keeps_the_members_thumbnail_after_the_album_and_the_computer_are_gone(house, originals):
    bob = await house.client("bob")
    await bob.write("Oslo/a.jpg", photo("lime"))
    await bob.update_thumbnails()
    await bob.publish("Oslo")
    async with AsyncClient(house.network.root / "ann") as ann:
        await ann.save_album("@bob/Oslo", "saved")
        assert colour_of(await ann.thumbnail("saved/a.jpg")) == "lime"
        await ann.update_thumbnails()
        await bob.unpublish("Oslo")
        await bob.remove("Oslo", recursive=True)
        await bob.update_thumbnails()
        await bob.empty_trash()
    await house.lose("ann")
    await house.recover("new")
    new = await house.client("new")
    assert colour_of(await new.thumbnail("saved/a.jpg")) == "lime"
    with pytest.raises(NotFoundError):
        await new.thumbnail("saved/a.jpg", large=True)
    assert originals == ["Oslo/a.jpg"]


@pytest.mark.full
async def test_heic_photos_get_their_thumbnails_once_the_extra_is_installed(ann, originals, monkeypatch):
    await ann.write("phone.heic", HEIC)
    with monkeypatch.context() as patch:
        patch.setattr(policy, "find_spec", lambda name: None)
        await ann.update_thumbnails()
        with pytest.raises(NotFoundError) as caught:
            await ann.thumbnail("phone.heic")
    assert "extra 'heic'" in caught.value.hint and "phone.heic" not in originals
    assert await ann.update_thumbnails() == 1
    assert await ann.thumbnail("phone.heic")
