"""Which files count as added since a time, and which of them may be moved to the bin."""

from __future__ import annotations

import asyncio
import io

import pytest

from capsa.client.commit.changes import UNPLACED, Change, ChangeSet
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.client.scan.sources import StreamSource
from capsa.client.snapshots.added_files import find_added, remove_added
from capsa.client.snapshots.rewind import read_past, rewind
from capsa.core.catalog.gaps import Gap
from capsa.core.catalog.histories import Edit
from capsa.core.catalog.removals import Marker
from capsa.errors import IncompleteError
from capsa.runtime import loop_time
from capsa.testing.world.sources import START
from tests.client.snapshots.theft import FURTHER, NOTE, Story, story
from tests.scenarios.programs import pieces_of
from tests.scenarios.writes import drive_of, with_bob

pytestmark = pytest.mark.gate
KEPT = {"docs/note", "docs/thesis"}


@pytest.fixture(autouse=True)
def files_are_modified_when_they_are_stored(monkeypatch):
    def content(data):
        return StreamSource(io.BytesIO(data), size=len(data), mtime_ns=int((START + loop_time()) * 10**9))

    monkeypatch.setattr("capsa.testing.world.members.Content", content)


async def undo(ann, meanwhile=None):
    """Restore `docs` and remove what was added; return the error message, or None, for each added file."""

    async def work(client):
        async def confirm(paths):
            if meanwhile:
                await meanwhile(client)

        past, _ = await read_past(client.link, client.files.recorder.owner, ann.good)
        assert not [one async for one in rewind(client.files, past, "docs", ignore_progress) if one.error]
        outcomes = remove_added(client.files, past, ann.good, "docs", confirm)
        return {one.path: one.error and one.error.message async for one in outcomes}

    return await ann.grid.run("ann", work)


async def listed(ann):
    return set((await ann.read("ann"))[0])


async def remove(client, *paths):
    assert not [one async for one in client.files.remover.remove(paths) if one.error]


async def hide(client, path):
    marker = Marker(path, UNPLACED, 0, client.files.recorder.new_claim(), 1)
    change = Change(path, lambda view: Edit(marker=marker))
    assert path in await ChangeSet(client.files.recorder, [change]).publish()


async def pass_the_time(ann):
    await asyncio.sleep(5)
    ann.good = ann.grid.host("ben").clock.now()
    await asyncio.sleep(5)


async def add_laptop(ann):
    ann.grid.add(ann.grid.new_device("laptop", of="ann", via="ben"))
    ann.grid.change("laptop", timing=ann.timing)
    ann.grid.start("laptop")
    await ann.grid.wait_connected()


@story
async def test_only_new_files_within_the_folder_are_removed(world):
    ann = await Story(world).begin()
    await ann.grid.put("ann", {"docs/new": b"new", "docs/gone": b"again", "docs2/new": b"beside", "top": b"above"})
    await ann.grid.run("ann", lambda client: client.put({"docs/thesis": b"###"}, FURTHER))
    assert await undo(ann) == {"docs/gone": None, "docs/new": None}
    assert await listed(ann) == KEPT | {"docs2/new", "top"}
    assert await undo(ann) == {}


@story
async def test_the_entries_of_capsa_itself_are_not_counted(world):
    ann = await Story(world).begin()

    async def work(client):
        await client.put({"new": b"new", ".capsa-published/list": b"ours"})
        past, _ = await read_past(client.link, client.files.recorder.owner, ann.good)
        return [view.path async for view in find_added(await client.files.catalog.contents(), past, "")]

    assert await ann.grid.run("ann", work) == ["new"]


@story
async def test_a_file_that_was_moved_in_stays_but_a_copy_and_a_renamed_file_do_not(world):
    ann = await Story(world).begin()
    await ann.grid.put("ann", {"other/moved": b"only here", "other/copied": b"twice", "other/empty": b""})
    await pass_the_time(ann)
    added = {"docs/moved": b"only here", "docs/copied": b"twice", "docs/renamed": NOTE, "docs/empty": b""}
    await ann.grid.put("ann", added)
    await ann.grid.run("ann", lambda client: remove(client, "other/moved", "other/empty", "docs/note"))
    assert "moved here" in (await undo(ann))["docs/moved"]
    assert await listed(ann) == KEPT | {"docs/moved", "other/copied"}


@story
async def test_retained_files_and_those_that_change_after_the_question_stay(world):
    ann = await Story(world).begin()
    await ann.grid.put("ann", {"docs/changed": b"first", "docs/new": b"new"})
    retained = PutOptions(retain_until=int(ann.good) + 86400)
    await ann.grid.run("ann", lambda client: client.put({"docs/retained": b"locked"}, retained))
    done = await undo(ann, lambda client: client.put({"docs/changed": b"second", "docs/later": b"later"}, FURTHER))
    assert {path for path, error in done.items() if error} == {"docs/changed", "docs/retained"}
    assert await listed(ann) == KEPT | {"docs/changed", "docs/later", "docs/retained"}


@story
async def test_hidden_versions_are_kept(world):
    ann = await Story(world).begin()
    await ann.grid.run("ann", lambda client: hide(client, "docs/note"))
    await pass_the_time(ann)
    await ann.grid.run("ann", lambda client: client.put({"docs/note": b"again", "docs/lock": b"brief"}, FURTHER))
    await ann.grid.run("ann", lambda client: hide(client, "docs/lock"))
    [(path, error)] = (await undo(ann)).items()
    assert path == "docs/note" and "hidden at that time" in error


@story
async def test_the_files_of_a_computer_without_an_earlier_catalog_stay_also_when_renamed(world):
    ann = await Story(world).begin()
    await add_laptop(ann)
    await ann.grid.put("laptop", {"docs/theirs": b"theirs", "docs/first name": b"renamed"})
    await asyncio.sleep(40)
    await ann.grid.put("ann", {"docs/second name": b"renamed", "docs/new": b"new"})
    await ann.grid.run("ann", lambda client: remove(client, "docs/first name"))
    assert "no catalog of that time" in (await undo(ann))["docs/theirs"]
    assert await listed(ann) == KEPT | {"docs/theirs", "docs/second name"}


@story
async def test_the_new_files_of_a_known_second_computer_are_removed(world):
    ann = await Story(world).begin()
    await add_laptop(ann)
    await ann.grid.put("laptop", {"docs/old": b"old"})
    await pass_the_time(ann)
    await ann.grid.put("laptop", {"docs/new": b"new"})
    await asyncio.sleep(40)
    assert await undo(ann) == {"docs/new": None}


@story
async def test_a_file_that_was_stored_in_time_but_arrived_late_stays(world):
    ann = await Story(world).begin()
    await add_laptop(ann)
    await ann.grid.put("laptop", {"docs/old": b"old"})
    await asyncio.sleep(40)
    for name in ("ann", "ben"):
        await ann.grid.cut_power(name)
    await ann.grid.put("laptop", {"docs/offline": b"on the train"})
    await pass_the_time(ann)
    for name in ("ann", "ben"):
        ann.grid.start(name)
    await ann.grid.wait_connected()
    await ann.grid.put("laptop", {"docs/new": b"new"})
    await asyncio.sleep(40)
    done = await undo(ann)
    assert "modification time is earlier" in done["docs/offline"] and done["docs/new"] is None


def test_an_upload_by_webdav_is_removed_whatever_time_its_program_gave_it(tmp_path):
    async def work(program):
        await program.put("b/old", b"old")
        await asyncio.sleep(5)
        files, good = program.connection.files(), (await program.view()).now
        await asyncio.sleep(5)
        await (await drive_of(program)).write("b/photo", pieces_of(b"photo"), mtime_ns=10**9)
        past, _ = await read_past(program.connection.link, files.recorder.owner, good)
        return {one.path: one.error async for one in remove_added(files, past, good, "b", lambda _: asyncio.sleep(0))}

    assert with_bob(tmp_path, lambda street: street.run("ann", work)) == {"b/photo": None}


@story
async def test_nothing_is_offered_for_removal_while_the_catalog_has_gaps(world):
    ann = await Story(world).begin()
    await ann.grid.put("ann", {"docs/new": b"new"})

    async def work(client):
        past, _ = await read_past(client.link, client.files.recorder.owner, ann.good)
        today = await client.files.catalog.contents()
        today.gaps[bytes(32)] = Gap(bytes(32), "laptop")
        client.files.catalog.contents = lambda: asyncio.sleep(0, today)
        return [one async for one in remove_added(client.files, past, ann.good, "docs", pytest.fail)]

    assert isinstance(await ann.grid.attempt("ann", work), IncompleteError)
