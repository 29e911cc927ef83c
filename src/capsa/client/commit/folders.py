"""Remove the metadata of a folder from the catalog together with the folder's last file."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from capsa.client.catalog.contents import CatalogView
from capsa.client.commit.recorder import CatalogTransaction
from capsa.core.catalog.entries import REMOVES_MAX
from capsa.core.catalog.scan import PathRange
from capsa.core.files.names import SEPARATOR, folders_of

_FOLDERS_MAX: Final = 8192
"""The maximum number of emptied folders whose metadata one catalog commit removes. Leftovers are never shown."""


def folders_around(paths: Iterable[str]) -> list[str]:
    """Return the given paths, which may have been folders, and all their ancestors, sorted."""
    return sorted({folder for path in paths for folder in (*folders_of(path), path)})


async def forget_folders(
    transaction: CatalogTransaction, folders: Iterable[str], removed: Collection[str], now: float
) -> None:
    """Remove the metadata of the folders that become empty when the paths in `removed` go, unless it is retained."""
    in_order, views = sorted(removed), await transaction.before.look_up_all(folders)
    for path in sorted(path for path, view in views.items() if view.metadata)[:_FOLDERS_MAX]:
        going = [entry for entry in views[path].metadata if entry.retain_until <= now][:REMOVES_MAX]
        if going and not await _keeps_files(transaction.before, path, removed, in_order):
            transaction.remove(path, going)


async def _keeps_files(contents: CatalogView, folder: str, removed: Collection[str], in_order: Sequence[str]) -> bool:
    """Whether a folder contains any file that is not in `removed`. `in_order` is `removed`, sorted.

    A large folder is removed in order over many commits, so the search starts right after the last removed path.
    """
    inside = PathRange.under(folder + SEPARATOR)
    end = len(in_order) if inside.high is None else bisect_left(in_order, inside.high)
    if end and in_order[end - 1] in inside and await contents.views(inside.after(in_order[end - 1]), 1):
        return True
    async for view in contents.scan(folder + SEPARATOR):
        if view.path not in removed:
            return True
    return False
