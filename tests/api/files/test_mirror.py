"""A view that follows a folder: what goes with `put -r --mirror`, and what stays."""

from __future__ import annotations

import os
import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing
from pathlib import Path

import pytest

from capsa.api.files.after_put import Mirror, SnapshotCallback
from capsa.api.files.put_run import PutRun
from capsa.api.files.sources import PutSources
from capsa.api.home.connection import CommandContext, connect_home
from capsa.api.home.create import create_home
from capsa.api.keystore.unlock import unlock_with
from capsa.client.commit.changes import ChangeSet
from capsa.client.scan.exclusions import Exclusions
from capsa.client.scan.jobs import Job, PutOptions, ignore_progress
from capsa.client.scan.mounts import ScanLimits
from capsa.client.scan.sources import FileSource
from capsa.core.files.mirror import parse_mirror_limit
from capsa.errors import DiskError, NoSpaceError, RefusedError

NEW = PutOptions(new_version=True)


@pytest.fixture
async def ann(tmp_path: Path) -> AsyncIterator[CommandContext]:
    """A home of her own, without a running node."""
    create_home(tmp_path / "ann", name="Ann", copies=0, passphrase=None)
    async with connect_home(tmp_path / "ann", unlock=unlock_with(None)) as connection:
        yield connection


@pytest.fixture
def photos(tmp_path: Path) -> Path:
    """A folder with twenty files, half of them in another one."""
    folder = tmp_path / "photos"
    fill(folder, *(f"{number}" for number in range(10)), *(f"in/{number}" for number in range(10)))
    return folder


def fill(folder: Path, *names: str) -> None:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)


def empty(folder: Path) -> None:
    shutil.rmtree(folder)
    folder.mkdir()


def failing(*_: object, **__: object) -> None:
    raise DiskError("It cannot be read.")


async def no_snapshot() -> None:
    """In place of a snapshot."""


async def put(
    ann: CommandContext,
    folder: Path,
    *,
    path: str | None = None,
    exclude: Sequence[str] = (),
    scan_limits: ScanLimits = ScanLimits(),  # noqa: B008 - immutable
    limit: str = "10%",
    options: PutOptions = NEW,
    before: SnapshotCallback = no_snapshot,
) -> list[str]:
    """Store a folder, and mirror it; return the keys that went, and those that failed to with a `!`."""
    files = ann.files()
    sources = PutSources([str(folder)], path, Exclusions(exclude, [str(folder)]), scan_limits)
    run = PutRun(sources, options)
    async for _ in run.put(files, ignore_progress):
        pass
    mirror = Mirror(files, sources, parse_mirror_limit(limit))
    return [f"{'!' if one.error else ''}{one.path}" async for one in mirror.carry_out(before)]


async def listed(ann: CommandContext) -> list[str]:
    return [view.path async for view in (await ann.contents()).scan()]


@pytest.mark.gate
async def test_what_was_deleted_or_renamed_goes_and_comes_back_from_the_bin(ann: CommandContext, photos: Path) -> None:
    assert await put(ann, photos) == []
    (photos / "1").unlink()
    (photos / "in" / "2").rename(photos / "two")
    (photos / "3").write_text("changed")
    assert await put(ann, photos) == ["photos/1", "photos/in/2"]
    assert "photos/two" in await listed(ann)
    view = await (await ann.contents()).look_up("photos/1")
    assert (len(view.versions), len(view.removed)) == (0, 1)
    assert await put(ann, photos) == []


@pytest.mark.safety
async def test_put_mirror_does_not_remove_files_that_were_stored_from_another_folder(
    ann: CommandContext, photos: Path, tmp_path: Path
) -> None:
    fill(other := tmp_path / "other", "more", "1")
    await put(ann, photos)
    assert await put(ann, other, path="photos") == []  # `1` has other bytes here, and is from this folder now
    (photos / "1").unlink()
    [stored] = [one async for one in ann.files().put([Job("photos/2", lambda: FileSource(other / "more"))], NEW)]
    assert stored.error is None
    (photos / "2").unlink()  # its newest version was stored by itself
    assert await put(ann, photos) == []
    (other / "1").unlink()
    assert await put(ann, other, path="photos") == ["photos/1"]


@pytest.mark.gate
async def test_a_whole_folder_goes_only_if_that_is_allowed_and_after_a_snapshot(
    ann: CommandContext, photos: Path
) -> None:
    async def fail() -> None:
        raise NoSpaceError("The disk is full.")

    await put(ann, photos)
    everything = await listed(ann)
    shutil.rmtree(photos / "in")
    with pytest.raises(RefusedError, match="10 of 20 files are no longer"):
        await put(ann, photos)
    with pytest.raises(RefusedError):
        await put(ann, photos, limit="49%")
    with pytest.raises(NoSpaceError, match="--mirror removed nothing: The disk is full"):
        await put(ann, photos, limit="10", before=fail)
    assert await listed(ann) == everything
    assert len(await put(ann, photos, limit="50%")) == 10
    empty(photos)
    with pytest.raises(RefusedError, match="is empty, but 10 files came from it"):
        await put(ann, photos, limit="100%")


@pytest.mark.gate
async def test_a_put_that_died_early_leaves_the_rest_to_the_next(ann: CommandContext, photos: Path) -> None:
    sources = PutSources([str(photos)], None, Exclusions((), [str(photos)]), ScanLimits())
    async with aclosing(PutRun(sources, NEW).put(ann.files(), ignore_progress)) as outcomes:  # type: ignore[type-var]
        await anext(outcomes)  # the batch is committed, but not reported
    for name in ("1", "2"):
        (photos / name).unlink()
    assert await put(ann, photos) == ["photos/1", "photos/2"]
    (photos / "3").unlink()
    (photos / "4").unlink()

    async def die() -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        await put(ann, photos, before=die)
    assert await put(ann, photos) == ["photos/3", "photos/4"]


@pytest.mark.gate
async def test_what_is_retained_stays_and_is_named(ann: CommandContext, photos: Path) -> None:
    await put(ann, photos, options=PutOptions(retain_until=int(ann.clock.now()) + 10**6))
    fill(photos, "new")
    await put(ann, photos)
    (photos / "1").unlink()
    assert await put(ann, photos) == ["!photos/1"]
    (photos / "new").unlink()
    assert await put(ann, photos) == ["!photos/1", "photos/new"]


@pytest.mark.gate
async def test_a_renamed_file_that_cannot_be_stored_keeps_its_old_path(
    ann: CommandContext, photos: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await put(ann, photos)
    (photos / "1").rename(photos / "one")
    with monkeypatch.context() as patched:
        patched.setattr("capsa.client.scan.walk.FileSource", failing)
        assert await put(ann, photos) == []
    assert await put(ann, photos) == ["photos/1"]


@pytest.mark.gate
async def test_a_folder_that_was_emptied_stays_as_an_empty_one(ann: CommandContext, photos: Path) -> None:
    fill(photos, "few/1", "few/2")
    await put(ann, photos)
    (photos / "few" / "1").unlink()
    (photos / "few" / "2").unlink()
    assert await put(ann, photos) == ["photos/few/1", "photos/few/2"]
    await put(ann, photos)
    assert "photos/few" in await listed(ann)
    (photos / "few").rmdir()
    assert await put(ann, photos) == ["photos/few"]


class KilledError(Exception):
    """Stands for the death of the process: no handler of capsa catches it."""


async def put_and_die(ann, folder, when):
    """Store a folder as `photos`, and die before or after the commit."""
    publish = ChangeSet.publish

    async def die(*arguments, **keywords):
        if when == "after":
            await publish(*arguments, **keywords)
        raise KilledError

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ChangeSet, "publish", die)
        with pytest.raises(KilledError):
            await put(ann, folder, path="photos")


@pytest.mark.gate
@pytest.mark.parametrize("change", ["content", "time"])
@pytest.mark.parametrize("deaths", ["before", "after", "after before", "before after"])
async def test_a_deleted_file_goes_even_if_its_last_put_died_at_the_commit(ann, photos, change, deaths):
    await put(ann, photos)
    for turn, when in enumerate(deaths.split(), 1):
        if change == "content":
            (photos / "1").write_text("changed" * turn)
        os.utime(photos / "1", (turn * 1000, turn * 1000))
        await put_and_die(ann, photos, when)
    (photos / "1").unlink()
    assert await put(ann, photos) == ["photos/1"]


@pytest.mark.parametrize("when", ["before", "after"])
async def test_a_file_that_another_folder_has_taken_over_from_a_put_that_died_stays(ann, photos, tmp_path, when):
    await put(ann, photos)
    shutil.copytree(photos, tmp_path / "before")
    (photos / "1").write_text("changed")
    shutil.copytree(photos, tmp_path / "after")
    await put_and_die(ann, photos, when)
    await put(ann, tmp_path / when, path="photos")
    (photos / "1").unlink()
    assert await put(ann, photos) == []


async def test_a_put_from_another_folder_that_died_after_its_commit_has_taken_the_file_over(ann, photos, tmp_path):
    await put(ann, photos)
    other = shutil.copytree(photos, tmp_path / "other")
    (other / "1").write_text("changed")
    await put_and_die(ann, other, "after")
    (other / "1").unlink()
    assert await put(ann, other, path="photos") == ["photos/1"]
