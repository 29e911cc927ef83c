"""Times and permissions that changed while the bytes did not: told always, stored as a new version when asked for."""

from __future__ import annotations

import os
import stat
from functools import partial
from pathlib import Path

import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.client.bin.restorer import RestoreRequest
from capsa.client.gets.order import Restored, RestoreOptions, selected
from capsa.client.gets.restore import Restorer
from capsa.client.scan.jobs import PutOptions, Stored
from capsa.client.scan.walk import walk
from capsa.core.files.restore_paths import Selection
from tests.client.commit.folders import LONG_AGO_NS, Folder, Later, put
from tests.node.network import SMALL, Client, live, noise
from tests.variants import few

OLD_NS = 1_500_000_000_000_000_123
NEW = PutOptions(new_version=True)


@pytest.fixture
def folder(tmp_path: Path) -> Folder:
    (tmp_path / "folder").mkdir()
    return Folder(tmp_path / "folder")


async def mode_of(client: Client, stored: Stored) -> tuple[int, int]:
    """Permission bits and time that a version was stored with."""
    assert stored.cap is not None
    root = await client.reader.open(stored.cap)
    return root.mode, root.mtime_ns


@pytest.mark.gate
@pytest.mark.parametrize("size", few([20_000, 100]))
@pytest.mark.parametrize("private", [False, True])
async def test_new_permissions_and_times_are_a_new_version_of_the_same_blocks(
    tmp_path: Path, folder: Folder, size: int, private: bool
) -> None:
    folder.write("a", noise(size))
    (folder.root / "a").chmod(0o644)
    async with live(tmp_path, "ann ben", copies=1) as network, network.client("ann", clock=Later()) as ann:
        [first] = await put(ann, [folder.job("a")], PutOptions(private=private))
        (folder.root / "a").chmod(0o600)
        for _ in range(2):  # read, then remembered
            [same] = await put(ann, [folder.job("a")])
            assert (same.unchanged, same.metadata_changed, same.cap) == (True, True, first.cap)
        folder.opened.clear()
        [second] = await put(ann, [folder.job("a")], NEW)
        assert (second.error, second.unchanged, second.metadata_changed, second.durable) == (None, False, True, 2)
        assert (second.new_bytes, folder.opened) == (0, [])
        assert await mode_of(ann, second) == (0o600, LONG_AGO_NS)
        os.utime(folder.root / "a", ns=(0, OLD_NS))
        [third] = await put(ann, [folder.job("a")], NEW)
        assert await mode_of(ann, third) == (0o600, OLD_NS)
        [again] = await put(ann, [folder.job("a")], NEW)
        assert (again.unchanged, again.metadata_changed, again.cap) == (True, False, third.cap)
        view = await (await ann.files.catalog.contents()).look_up("a")
        assert [version.cap for version in view.versions] == [third.cap, second.cap, first.cap]
        assert await ann.get(third, tmp_path / "third") == await ann.get(first, tmp_path / "first") == noise(size)


@pytest.mark.gate
async def test_a_new_time_is_reported_with_its_retention(tmp_path: Path, folder: Folder) -> None:
    folder.write("a", noise(100))
    until = int(Later().now()) + 86_400
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann", clock=Later()) as ann:
        await put(ann, [folder.job("a")])
        os.utime(folder.root / "a", ns=(0, OLD_NS))
        [second] = await put(ann, [folder.job("a")], PutOptions(new_version=True, retain_until=until))
        assert (second.metadata_changed, second.retain_until) == (True, until)


@pytest.mark.gate
async def test_a_version_whose_blocks_are_gone_is_sent_whole(tmp_path: Path, folder: Folder) -> None:
    folder.write("a", noise(20_000))
    async with live(tmp_path, "ann ben", copies=1) as network:  # Ben has the catalog
        async with network.client("ann", clock=Later()) as ann:
            await put(ann, [folder.job("a")], PutOptions(copies=0))
            (folder.root / "a").chmod(0o600)
            await put(ann, [folder.job("a")], PutOptions(copies=0))  # which remembers how it looks
        await network.down("ann")
        for segment in (tmp_path / "ann" / "store" / "segments").iterdir():
            segment.unlink()
        await network.up("ann")
        async with network.client("ann", clock=Later()) as ann:
            [stored] = await put(ann, [folder.job("a")], PutOptions(copies=0, new_version=True))
            assert (stored.error, stored.metadata_changed) == (None, True)
            assert await mode_of(ann, stored) == (0o600, LONG_AGO_NS)
            assert await ann.get(stored, tmp_path / "back") == noise(20_000)


async def restore(client: Client, target: Path, *, overwrite: bool = False) -> list[Restored]:
    told: list[Restored] = []
    workers = ThreadWorkers()
    try:
        contents, selection = await client.files.catalog.contents(), Selection("t")
        order = RestoreOptions(selection, target, overwrite, told.append)
        await Restorer(client.link, order, workers=workers, shape=SMALL).restore(partial(selected, contents, selection))
    finally:
        workers.close()
    return told


def looks(root: Path) -> dict[str, tuple[int, int]]:
    """Permission bits and time of a folder and of those in it."""
    folders = [root, *(path for path in root.rglob("*") if path.is_dir())]
    found = {str(path.relative_to(root)): path.stat() for path in folders}
    return {name: (stat.S_IMODE(one.st_mode), one.st_mtime_ns) for name, one in found.items()}


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    root = tmp_path / "t"
    (root / "in" / "deep").mkdir(parents=True)
    (root / "empty").mkdir()
    for name in ("in/deep/file", "in-between", "in/file"):
        (root / name).write_bytes(noise(1_000, name))
    modes = {"in/deep": 0o500, "in": 0o700, "empty": 0o750, ".": 0o755}
    for age, (name, mode) in enumerate(modes.items()):
        (root / name).chmod(mode)
        os.utime(root / name, ns=(0, OLD_NS + age))
    return root


async def put_tree(client: Client, root: Path) -> list[Stored]:
    return [one async for one in client.files.put(walk(str(root), "t"))]  # type: ignore[arg-type]


@pytest.mark.gate
async def test_a_sticky_folder_comes_back_no_more_open_than_it_was(tmp_path: Path, tree: Path) -> None:
    """Without that bit, which is not stored, everybody could remove everybody's files."""
    for name, mode in (("in", 0o1777), ("empty", 0o1770)):
        (tree / name).chmod(mode)
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann", clock=Later()) as ann:
        await put_tree(ann, tree)
        await restore(ann, tmp_path / "out")
        found = looks(tmp_path / "out" / "t")
        assert (found["in"][0], found["empty"][0]) == (0o755, 0o750)
        assert not [one for one in await put_tree(ann, tree) if one.metadata_changed]


@pytest.mark.gate
async def test_folders_come_back_with_their_times_and_permissions(tmp_path: Path, tree: Path) -> None:
    before = looks(tree)
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann", clock=Later()) as ann:
        assert [one.error for one in await put_tree(ann, tree)] == [None] * 7
        listed = [view.path async for view in (await ann.files.catalog.contents()).scan()]
        assert listed == ["t/empty", "t/in-between", "t/in/deep/file", "t/in/file"]
        for _ in range(2):
            told = await restore(ann, tmp_path / "out")
            assert sorted(one.version.key for one in told) == listed
            assert looks(tmp_path / "out" / "t") == before
        (tree / "in").chmod(0o711)
        os.utime(tree / "in", ns=(0, OLD_NS + 9))
        await put_tree(ann, tree)
        await restore(ann, tmp_path / "later")
        assert looks(tmp_path / "later" / "t") == before | {"in": (0o711, OLD_NS + 9)}


@pytest.mark.gate
async def test_a_folder_that_was_there_keeps_its_permissions_unless_it_may_be_replaced(
    tmp_path: Path, tree: Path
) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann", clock=Later()) as ann:
        await put_tree(ann, tree)
        mine = tmp_path / "out" / "t" / "in"
        mine.mkdir(parents=True, mode=0o777)
        mine.chmod(0o777)
        await restore(ann, tmp_path / "out")
        assert stat.S_IMODE(mine.stat().st_mode) == 0o777
        await restore(ann, tmp_path / "out", overwrite=True)
        assert stat.S_IMODE(mine.stat().st_mode) == 0o700


@pytest.mark.full
async def test_what_is_known_of_a_folder_goes_with_its_last_file_and_comes_back_with_it(
    tmp_path: Path, tree: Path
) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann", clock=Later()) as ann:
        await put_tree(ann, tree)

        async def known() -> list[str]:
            contents = await ann.files.catalog.contents()
            return [view.path async for view in contents.scan_all() if view.metadata]

        assert await known() == ["t", "t/in", "t/in/deep"]
        assert [one.error async for one in ann.files.remover.remove(["t/in/deep/file"])] == [None]
        assert await known() == ["t", "t/in"]
        assert len([one async for one in ann.files.remover.remove_under(Selection("t"))]) == 3
        assert await known() == []
        assert await restore(ann, tmp_path / "nothing") == []
        contents = await ann.files.catalog.contents()
        view = await contents.look_up("t/in/deep/file")
        [back] = await ann.files.restorer.restore([RestoreRequest(view.removed[0], view.path)])
        assert back.error is None
        assert await known() == ["t", "t/in", "t/in/deep"]
        await restore(ann, tmp_path / "out")
        assert looks(tmp_path / "out" / "t") == {name: looks(tree)[name] for name in (".", "in", "in/deep")}


@pytest.mark.full
async def test_a_file_may_take_the_place_of_a_folder_that_is_gone(tmp_path: Path, tree: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann", clock=Later()) as ann:
        await put_tree(ann, tree)
        assert len([one async for one in ann.files.remover.remove_under(Selection("t/in"))]) == 2
        await ann.put(tree / "in-between", "t/in")
        await restore(ann, tmp_path / "out")
        assert (tmp_path / "out" / "t" / "in").is_file()
