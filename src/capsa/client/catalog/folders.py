"""Remove the metadata of a folder from the catalog together with the folder's last file."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Container, Iterable, Sequence
from typing import Final

from capsa.client.catalog.contents import Contents
from capsa.client.catalog.recorder import CatalogTransaction
from capsa.core.catalog.entries import REMOVES_MAX, RemovalEntry, VersionEntry
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.names import SEPARATOR, folders_of

_FOLDERS_MAX: Final = 8192
"""Folders whose metadata is removed with one head; metadata that is left is never shown."""


def folders_around(keys: Iterable[str]) -> list[str]:
    """Return the folders that keys lie in, and the keys themselves, which may have been folders."""
    return sorted({folder for key in keys for folder in (*folders_of(key), key)})


async def forget_folders(
    transaction: CatalogTransaction, removed: Collection[str], *, index: int, now: float, spared: Container[str] = ()
) -> tuple[list[RemovalEntry], list[VersionEntry]]:
    """Return entries that remove the metadata of folders which lose their last files, and the removed versions.

    `index` counts the entries of the same head before them. Retained metadata stays, and that of `spared` folders.
    """
    folders = [folder for folder in folders_around(removed) if folder not in spared]
    return await forget_metadata(transaction, folders, removed, index=index, now=now)


async def forget_metadata(
    transaction: CatalogTransaction, folders: Iterable[str], removed: Collection[str], *, index: int, now: float
) -> tuple[list[RemovalEntry], list[VersionEntry]]:
    """Return the same for those of some `folders` that have no files besides the `removed` ones."""
    entries: list[RemovalEntry] = []
    gone: list[VersionEntry] = []
    in_order = sorted(removed)
    views = await transaction.before.look_up_all(folders)
    for key in sorted(key for key, view in views.items() if view.metadata)[:_FOLDERS_MAX]:
        going = [entry for entry in views[key].metadata if entry.retain_until <= now][:REMOVES_MAX]
        if going and not await _keeps_files(transaction.before, key, removed, in_order):
            dots = tuple(sorted({entry.dot for entry in going}))
            entries.append(RemovalEntry(key, transaction.dot(index + len(entries)), transaction.lamport, dots))
            gone += going
    return entries, gone


async def _keeps_files(contents: Contents, folder: str, removed: Collection[str], in_order: Sequence[str]) -> bool:
    """Whether a folder has files besides those in `removed`, which `in_order` has sorted.

    Large folders are removed in order, some files with each head: so look right behind the removed ones first.
    """
    inside = KeyRange.under(folder + SEPARATOR)
    end = len(in_order) if inside.high is None else bisect_left(in_order, inside.high)
    if end and in_order[end - 1] in inside and await contents.views(inside.after(in_order[end - 1]), 1):
        return True
    async for view in contents.scan(folder + SEPARATOR):
        if view.key not in removed:
            return True
    return False
