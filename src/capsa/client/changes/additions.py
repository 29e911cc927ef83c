"""Find the paths in a folder that have new catalog entries, without reading the rest of the catalog.

Entries are only ever added to a device's tree. So the new ones are on leaves that the tree did not have before, and
their number is known beforehand, which proves that all were found.
"""

from __future__ import annotations

from typing import Final, TypeAlias

from msgspec import Struct

from capsa.client.catalog.current import CurrentContents
from capsa.core.catalog.entries import Dot
from capsa.core.catalog.pages import PageRef, Place, fetch
from capsa.core.catalog.removals import is_written_by
from capsa.core.catalog.scan import PathRange, count_entries
from capsa.core.files.names import is_under
from capsa.core.snapshots.listing import pages_of

_NAME_SIZE: Final = 8
"""The number of leading bytes by which the id of a catalog leaf page is remembered."""


class TreeState(Struct, frozen=True, array_like=True):
    """A summary of one folder in one device's catalog tree, from which later additions can be detected."""

    sequence: int
    """The sequence number of the device's catalog head."""
    entries: int
    leaves: frozenset[bytes]
    """The shortened ids of the B-tree leaves with the folder's catalog entries. Later additions are on other leaves."""


FolderState: TypeAlias = dict[bytes, TreeState]
"""A baseline for detecting new catalog entries in a folder: a summary of each device's entries, by device id."""


async def read_state(contents: CurrentContents, folder: str) -> FolderState:
    """Summarize a folder's catalog entries, as a baseline from which later additions can be detected.

    Of the catalog's B-trees, only the inner pages and the leaves at the folder's ends are read.
    """
    return {
        device: TreeState(
            contents.newest[device].sequence,
            await _count(contents, root, folder),
            frozenset(map(_name, await _leaves(contents, root, folder))),
        )
        for device, root in contents.roots.items()
    }


async def find_added(contents: CurrentContents, folder: str, since: FolderState, limit: int) -> set[str] | None:
    """Return the paths in a folder that have got catalog entries after the state `since`.

    Returns None if there are more than `limit` paths, or if they cannot be determined, as after a fork or while pages
    are missing.
    """
    if not contents.is_plain or any(tree.entries and device not in contents.roots for device, tree in since.items()):
        return None
    paths = set[str]()
    for device, root in contents.roots.items():
        before = since.get(device, TreeState(-1, 0, frozenset()))
        if contents.newest[device].sequence < before.sequence:
            return None
        missing = await _count(contents, root, folder) - before.entries
        for leaf in await _leaves(contents, root, folder) if missing else ():
            for entry in () if _name(leaf) in before.leaves else (await contents.drive(fetch(leaf))).items:
                is_new = is_written_by(entry.dot, device) and entry.dot.sequence > before.sequence
                if is_new and is_under(entry.key, folder):
                    paths.add(entry.key)
                    missing -= 1
            if len(paths) > limit:
                return None
        if missing:
            return None
    return paths


def is_later(dot: Dot, state: FolderState) -> bool:
    """Whether the catalog entry with the given unique id (`dot`) was written after a folder's state was read."""
    return dot.device in state and dot.sequence > state[dot.device].sequence


async def _count(contents: CurrentContents, root: PageRef | None, folder: str) -> int:
    return sum([await contents.drive(count_entries(root, paths)) for paths in PathRange.of_folder(folder)])


async def _leaves(contents: CurrentContents, root: PageRef | None, folder: str) -> list[Place]:
    paths = PathRange(folder, PathRange.of_folder(folder)[-1].high)
    return [*filter(paths.may_reach, (await contents.drive(pages_of(root)))[0])]


def _name(leaf: Place) -> bytes:
    return leaf.child.page.id[:_NAME_SIZE]
