"""The last step of a restore: give many fetched files their names at once, and make them durable."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from itertools import chain
from pathlib import Path
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.client.gets.attributes import Outfit
from capsa.client.gets.target_file import OpenTarget, PartFile, UnnamedFile, may_be_unnamed, part_name
from capsa.client.gets.target_tree import TargetTree
from capsa.core.batches import batched
from capsa.core.files.pages import Root
from capsa.core.files.restore_paths import RestorePath
from capsa.core.ids import BlockId
from capsa.errors import CapsaError
from capsa.runtime import Lane, Workers, wait_uncancelled

_SYNCS_AT_ONCE: Final = 4
"""Each is a thread, whose stack of 8 MiB counts where memory is limited; more were no faster."""
_BATCH_MAX: Final = 64
"""Files that are synced together; each has two open descriptors."""


class SmallFile(Struct, frozen=True):
    """A file whose content is in its root page, not yet written."""

    place: RestorePath
    path: Path
    root: Root
    block: BlockId
    outfit: Outfit
    overwrite: bool


Change: TypeAlias = Callable[[TargetTree], bool]
"""Makes something without content, such as a link, or renews a file that is there; returns whether it is new."""

Item: TypeAlias = SmallFile | PartFile | Change
"""A part file is complete, and has its time and permissions."""


class FileCommitter:
    """Commits files to a folder tree in groups: all that arrive while the disk is busy are synced together."""

    def __init__(self, tree: TargetTree, workers: Workers) -> None:
        self._tree = tree
        self._workers = workers
        self._queue: asyncio.Queue[tuple[Item, asyncio.Future[bool]]] = asyncio.Queue()

    async def commit(self, item: Item) -> bool:
        """Wait until an item has its name and is durable; return whether it is new. Raises if that fails."""
        done: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._queue.put_nowait((item, done))
        return await done

    async def run(self) -> None:
        """Commit items until cancelled."""
        with ThreadPoolExecutor(_SYNCS_AT_ONCE) as threads:
            while True:
                await self._commit_next(threads)

    async def _commit_next(self, threads: Executor) -> None:
        batch = [await self._queue.get()]
        while len(batch) < _BATCH_MAX and not self._queue.empty():
            batch.append(self._queue.get_nowait())
        # A cancelled caller closes its part file on the same lane, so jobs that were given before still find it open.
        batch = [(item, done) for item, done in batch if not done.cancelled()]
        items = [item for item, _ in batch]
        job = asyncio.ensure_future(self._workers.run(Lane.DISK, commit_all, self._tree, items, threads))
        await wait_uncancelled(job)
        for (_, done), outcome in zip(batch, job.result(), strict=True):
            if done.cancelled():
                continue
            if isinstance(outcome, CapsaError):
                done.set_exception(outcome)
            else:
                done.set_result(outcome)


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


def finish_all(files: Sequence[OpenTarget], threads: Executor) -> list[CapsaError | None]:
    """Make files with their times durable under their names, and close them; return None or the error for each.

    Many cost little more than one: the bytes of all are synced at once, and each folder once.
    """
    for file in files:
        file.start_writing()
    # In parallel: each sync flushes the disk's cache, and one flush serves all that wait for it.
    shares = batched(files, -(-len(files) // _SYNCS_AT_ONCE))
    outcomes = list(chain.from_iterable(threads.map(lambda some: [_failure(one.sync) for one in some], shares)))
    folders: dict[tuple[int, int], CapsaError | None] = {}
    for index, file in enumerate(files):
        if outcomes[index] is None:
            outcomes[index] = _failure(file.take_name)
    for index, file in enumerate(files):
        if outcomes[index] is None:
            folder = file.folder_identity
            if folder not in folders:
                folders[folder] = _failure(file.sync_folder)
            outcomes[index] = folders[folder]
            file.close()
    return outcomes


def _failure(step: Callable[[], None]) -> CapsaError | None:
    try:
        step()
    except CapsaError as error:
        return error
    return None


def _prepare(tree: TargetTree, item: Item, index: int, files: dict[int, OpenTarget]) -> bool:
    match item:
        case SmallFile():
            files[index] = _write(tree, item)
            return True
        case PartFile():
            files[index] = item
            return True
        case _:
            return item(tree)


def _write(tree: TargetTree, item: SmallFile) -> OpenTarget:
    file = _open(tree, item)
    try:
        file.sparse = item.outfit.is_sparse
        file.write(item.root.inline)
        file.dress(item.outfit)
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
