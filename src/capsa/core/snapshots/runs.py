"""What a run over a folder records in its snapshot, and when a run looks like an accident."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.catalog.entries import Count

PINNED: Final = "before a large change"
"""The name of a snapshot that is pinned: no rule of any release forgets one that has a name."""
_LIST_SIZE_MAX: Final = 12 * 1024
_UPHEAVAL_FILES: Final = 20
_UPHEAVAL_SHARE: Final = 10
_NEARLY_NONE: Final = 20


class RunRecord(Struct, frozen=True, array_like=True):
    """A run over a `folder`: its path, in which `~` is the user's home directory. Grows.

    `lamport` is the catalog's time then: it orders runs, whatever the clocks did and whichever computer writes their
    snapshots anew. A run that `owns` its key was a backup, not just a put.
    So many files and folders `failed`; these and others that
    are `unread` keep their last versions. `exclude` has its patterns, `skipped` the keys of folders that it did not
    enter, and `disks` those at which file systems are mounted. Unless `whole`, not all of this had room.
    """

    folder: Annotated[bytes, Meta(max_length=4096)]
    lamport: Count = 0
    owns: bool = False
    failed: Count = 0
    unread: tuple[str, ...] = ()
    exclude: tuple[bytes, ...] = ()
    skipped: tuple[str, ...] = ()
    disks: tuple[str, ...] = ()
    whole: bool = True


def first_few(texts: Iterable[str]) -> tuple[str, ...]:
    """Return as many of some keys or patterns as a list of a `RunRecord` has room for."""
    taken, size = [], 0
    for text in texts:
        size += len(text.encode(errors="replace")) + 3
        if size > _LIST_SIZE_MAX:
            break
        taken.append(text)
    return tuple(taken)


class Tally(Struct):
    """How a folder differs from its last snapshot, which showed so many `files`.

    `touched` ones have the same content, but other attributes or, if they are files, another time. So many versions are
    current in the catalog, but `unshown` by the next snapshot.
    """

    files: int = 0
    new: int = 0
    changed: int = 0
    gone: int = 0
    touched: int = 0
    unshown: int = 0

    @property
    def differs(self) -> bool:
        """Whether a new snapshot would show anything else."""
        return bool(self.new or self.changed or self.gone or self.touched)

    @property
    def is_upheaval(self) -> bool:
        """Whether so much went or changed that the last snapshot is to be pinned."""
        lost = self.changed + self.gone
        return lost > _UPHEAVAL_FILES and lost * _UPHEAVAL_SHARE > self.files


def fewest_files(before: int) -> int:
    """Return how many files a folder that had so many must have, or it looks like a disk that is not mounted."""
    return before // _NEARLY_NONE + 1 if before else 0
