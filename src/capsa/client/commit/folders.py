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
"""Folders whose metadata is removed with one head; metadata that is left is never shown."""


def folders_around(keys: Iterable[str]) -> list[str]:
    """Return the folders that keys lie in, and the keys themselves, which may have been folders."""
    return sorted({folder for key in keys for folder in (*folders_of(key), key)})


async def forget_folders(
    transaction: CatalogTransaction, folders: Iterable[str], removed: Collection[str], now: float
) -> None:
    """Remove the metadata of those folders that have no files besides the `removed` ones, unless it is retained."""
    in_order, views = sorted(removed), await transaction.before.look_up_all(folders)
    for key in sorted(key for key, view in views.items() if view.metadata)[:_FOLDERS_MAX]:
        going = [entry for entry in views[key].metadata if entry.retain_until <= now][:REMOVES_MAX]
        if going and not await _keeps_files(transaction.before, key, removed, in_order):
            transaction.remove(key, going)


async def _keeps_files(contents: CatalogView, folder: str, removed: Collection[str], in_order: Sequence[str]) -> bool:
    """Whether a folder has files besides those in `removed`, which `in_order` has sorted.

    Large folders are removed in order, some files with each head: so look right behind the removed ones first.
    """
    inside = PathRange.under(folder + SEPARATOR)
    end = len(in_order) if inside.high is None else bisect_left(in_order, inside.high)
    if end and in_order[end - 1] in inside and await contents.views(inside.after(in_order[end - 1]), 1):
        return True
    async for view in contents.scan(folder + SEPARATOR):
        if view.key not in removed:
            return True
    return False
