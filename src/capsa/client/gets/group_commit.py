"""The last step of a restore: give many fetched files their names at once, and make them durable."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.client.files.disk_paths import name_of
from capsa.client.gets.durability import SYNCS_AT_ONCE, OpenTarget, finish_all
from capsa.client.gets.part_file import PartFile, part_name
from capsa.client.gets.target_tree import TargetTree
from capsa.client.gets.unnamed import UnnamedFile, may_be_unnamed
from capsa.core.files.pages import Root
from capsa.core.files.restore_paths import RestorePath
from capsa.core.ids import BlockId
from capsa.errors import CapsaError
from capsa.runtime import Lane, Workers, wait_uncancelled

_BATCH_MAX: Final = 64
"""Files that are synced together; each has two open descriptors."""


class SmallFile(Struct, frozen=True):
    """A file whose content is in its root page, not yet written."""

    place: RestorePath
    path: Path
    root: Root
    block: BlockId
    overwrite: bool


class WholePart(Struct, frozen=True):
    """A complete part file, with its time and permissions."""

    place: RestorePath
    part: PartFile


class LinkOrFolder(Struct, frozen=True):
    """A link, whose target was checked, or an empty folder."""

    place: RestorePath
    root: Root
    overwrite: bool


class KeptFile(Struct, frozen=True):
    """A file that existed already, with the right bytes."""

    place: RestorePath
    block: BlockId


Item: TypeAlias = SmallFile | WholePart | LinkOrFolder | KeptFile


@dataclass(slots=True)
class _Waiting:
    item: Item
    done: asyncio.Future[bool] = field(repr=False)


class FileCommitter:
    """Commits files to a folder tree in groups: all that arrive while the disk is busy are synced together."""

    def __init__(self, tree: TargetTree, workers: Workers) -> None:
        self.tree = tree
        """To be used on the disk lane."""
        self._workers = workers
        self._queue: asyncio.Queue[_Waiting] = asyncio.Queue()

    async def commit(self, item: Item) -> bool:
        """Wait until an item has its name and is durable; return whether it is new. Raises if that fails."""
        waiting = _Waiting(item, asyncio.get_running_loop().create_future())
        self._queue.put_nowait(waiting)
        return await waiting.done

    async def run(self) -> None:
        """Commit items until cancelled."""
        with ThreadPoolExecutor(SYNCS_AT_ONCE) as threads:
            while True:
                await self._commit_next(threads)

    async def _commit_next(self, threads: Executor) -> None:
        batch = [await self._queue.get()]
        while len(batch) < _BATCH_MAX and not self._queue.empty():
            batch.append(self._queue.get_nowait())
        # A cancelled caller closes its part file on the same lane, so jobs that were given before still find it open.
        batch = [waiting for waiting in batch if not waiting.done.cancelled()]
        items = [waiting.item for waiting in batch]
        job = asyncio.ensure_future(self._workers.run(Lane.DISK, commit_all, self.tree, items, threads))
        await wait_uncancelled(job)
        for waiting, outcome in zip(batch, job.result(), strict=True):
            if waiting.done.cancelled():
                continue
            if isinstance(outcome, CapsaError):
                waiting.done.set_exception(outcome)
            else:
                waiting.done.set_result(outcome)


def commit_all(tree: TargetTree, items: Sequence[Item], threads: Executor) -> list[bool | CapsaError]:
    """Give items their names, durably; return for each whether it is new, or its error. Runs on the disk lane."""
    outcomes: list[bool | CapsaError] = []
    files: dict[int, OpenTarget] = {}
    for index, item in enumerate(items):
        try:
            outcomes.append(_prepare(tree, item, index, files))
        except CapsaError as error:
            outcomes.append(error)
    for index, failure in zip(files, finish_all(list(files.values()), threads), strict=True):
        if failure is not None:
            outcomes[index] = failure
            files[index].close()
    try:
        tree.sync()
    except CapsaError as error:
        return [outcome if isinstance(outcome, CapsaError) else error for outcome in outcomes]
    return outcomes


def _prepare(tree: TargetTree, item: Item, index: int, files: dict[int, OpenTarget]) -> bool:
    match item:
        case SmallFile():
            files[index] = _write(tree, item)
            return True
        case WholePart():
            files[index] = item.part
            return True
        case LinkOrFolder(place, root, overwrite):
            if root.link_target:
                return tree.make_link(place, name_of(root.link_target), root.mtime_ns, overwrite=overwrite)
            return tree.make_folder(place, root.mode, root.mtime_ns)
        case KeptFile(place, block):
            tree.drop_twin(place, part_name(place.name, block))
            tree.touch(place)
            return False


def _write(tree: TargetTree, item: SmallFile) -> OpenTarget:
    file = _open(tree, item)
    try:
        file.write(item.root.inline)
        file.dress(mtime_ns=item.root.mtime_ns, mode=item.root.mode)
    except BaseException:
        file.close()
        raise
    return file


def _open(tree: TargetTree, item: SmallFile) -> OpenTarget:
    folder = tree.open(item.place.folders, make=True)
    left = os.access(part_name(item.place.name, item.block), os.F_OK, dir_fd=folder, follow_symlinks=False)
    if not (item.overwrite or left) and may_be_unnamed(folder):
        return UnnamedFile(item.path, folder)
    part = PartFile(item.path, item.block, overwrite=item.overwrite, folder=folder)
    part.truncate(0)
    return part
