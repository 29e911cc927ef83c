"""One device of an owner writes what only a later capsa knows: the others list, put, get, remove and recover."""

from __future__ import annotations

import msgspec
import pytest

from capsa.client.catalog.contents import CatalogView
from capsa.client.commit import recorder
from capsa.client.commit.folds import MergeBatch
from capsa.core.catalog.entries import NewerEntry, StoredEntry, read_entry
from capsa.core.catalog.folds import MergeProgress
from capsa.core.catalog.scan import Cursor, PathRange
from capsa.core.control.commands import HeadLockTaken
from capsa.core.encoding import encode
from capsa.core.ids import NodeId
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import listed, only, recovered, settle_again

NAMES = ["ann", "ben", "cat"]


async def writes_later_values(before: CatalogView, taken: HeadLockTaken, own: NodeId, now: float) -> list[MergeBatch]:
    """In place of what a head takes over: entries of another kind, beside and at the keys of files."""
    entries = [
        read_entry(msgspec.msgpack.encode([tag, path, [own, taken.sequence, 2**31 + tag], 1, {"later": [path]}]))
        for tag, path in enumerate(("a", "album", "album/sea", "album/sea/deeper", "zoo"), start=7)
    ]
    if (view := await before.look_up("album/sea")).current is not None:
        fields = msgspec.msgpack.decode(encode(view.current))
        fields[2] = [own, taken.sequence, 2**31]
        entries.append(read_entry(msgspec.msgpack.encode([*fields, "more", None])))
    return [MergeBatch(MergeProgress(bytes(32), 0), tuple(sorted(entries, key=lambda entry: (entry.key, entry.dot))))]


async def kept(grid: Grid, name: str) -> list[bytes]:
    """What lies in the catalogs that a device reads, and is of a later version."""

    async def work(client: SimulatedClient) -> list[bytes]:
        contents, found = await client.files.catalog.contents(), list[StoredEntry]()
        for root in contents.roots.values():
            cursor = Cursor(root, PathRange())
            while entries := await contents.drive(cursor.next_leaf()):
                found += entries
        return sorted(entry.written for entry in found if isinstance(entry, NewerEntry))

    return await grid.run(name, work)


@pytest.mark.full
def test_listing_putting_getting_removing_and_recovering_go_on(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=1)
        await grid.gather()
        files = {"album/sea": b"waves", "album/sky": b"clouds"}
        await grid.put("ann", files)
        with monkeypatch.context() as later:
            later.setattr(recorder, "find_entries_to_merge", writes_later_values)
            await grid.put("ann", {"new": b"from a later capsa"})
        files["new"] = b"from a later capsa"
        written = await kept(grid, "ann")
        assert len(written) == 6

        await settle_again(grid, "anew", of="ann", via="ben")
        assert (await recovered(grid, "anew")).paths == len(files)
        shown = await listed(grid, "anew")
        assert shown.pop("album/sea") == [b"waves"] * 2, "the version with more fields is one of its own"
        assert shown == {path: [content] for path, content in files.items() if path != "album/sea"}

        # The device itself is taken back to today's capsa, and the other one puts, too.
        for name in ("ann", "anew"):
            files[f"album/{name}"] = name.encode()
            await grid.put(name, {f"album/{name}": name.encode()})
        assert await kept(grid, "ann") == written
        for name in ("ann", "anew"):
            shown = await listed(grid, name)
            assert shown.pop("album/sea")
            assert shown == only({path: content for path, content in files.items() if path != "album/sea"})

        async def remove(client: SimulatedClient) -> None:
            removed = [one async for one in client.files.remover.remove(["album/sea", "new"])]
            assert [one.error for one in removed] == [None, None]

        await grid.run("anew", remove)
        del files["album/sea"], files["new"]
        assert await listed(grid, "ann") == await listed(grid, "anew") == only(files)
        assert await kept(grid, "ann") == written

    simulate(main, 0)
