"""What a run over a folder records in its snapshot, and when a run looks like an accident."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from capsa.core.catalog.entries import Count, Device

PINNED: Final = "before a large change"
"""The name of a snapshot that is pinned: no rule of any release forgets one that has a name."""
_LIST_SIZE_MAX: Final = 12 * 1024
CHANGING_SIZE_MAX: Final = 6 * 1024
"""Bytes of `RunRecord.changing`: all lists together must fit into one page."""
CONTINUED_MAX: Final = 32
"""Entries of `RunRecord.continues`."""
_UPHEAVAL_FILES: Final = 20
_UPHEAVAL_SHARE: Final = 10
_NEARLY_NONE: Final = 20


class RunFilters(Struct, frozen=True, array_like=True):
    """What a run left out by other means than the patterns of gitignore(5). Grows."""

    top: bytes
    """The absolute path of the folder, with which the `listed` patterns were compared."""
    listed: tuple[bytes, ...]
    """The patterns of its exclude files."""
    tags: tuple[bytes, ...]
    size_max: Count | None


class RunMark(Struct, frozen=True, array_like=True):
    """One entry of a folder's version vector (`capsa.core.snapshots.lineage`)."""

    device: Device
    """A computer that was replaced."""
    lamport: Count
    """The Lamport time of the last run of that computer that the folder continues; 0 if it continues none."""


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
    changing: tuple[str, ...] = ()
    """The files that changed while they were read, or folders that have such files."""
    imported: bool = False
    """Whether the folder is an older state, dated by the owner. Its files were never current, and `lamport` is 0."""
    filters: RunFilters | None = None
    """Set only if all exclusions had room. Such a run is not `whole`, since older releases do not know the filters."""
    interim: bool = False
    """Whether a watched folder got it between two regular snapshots. The next snapshot takes its place."""
    in_cloud: bool = False
    """Whether some of the `unread` files are cloud placeholders that are not backed up."""
    continues: Annotated[tuple[RunMark, ...], Meta(max_length=CONTINUED_MAX)] = ()
    """For each computer that the run's computer replaces, the last backup that was restored or acknowledged."""

    @property
    def knows_exclusions(self) -> bool:
        """Whether a restore can tell an extra file from one that the run left out."""
        return self.whole or self.filters is not None


def encode_texts(texts: Iterable[str]) -> tuple[bytes, ...]:
    """Return patterns as a `RunRecord` has them: in UTF-8, whatever the locale is."""
    return tuple(text.encode("utf-8", "surrogateescape") for text in texts)


def decode_texts(encoded: Iterable[bytes]) -> list[str]:
    """Undo `encode_texts`."""
    return [data.decode("utf-8", "surrogateescape") for data in encoded]


def covering(stored_paths: Iterable[str], size_max: int = _LIST_SIZE_MAX) -> tuple[str, ...]:
    """Return some keys of one folder, in order. If they need more space, folders stand for the deepest of them."""
    paths = {tuple(stored_path.split("/")) for stored_path in stored_paths}
    while len(taken := first_few(sorted(map("/".join, paths)), size_max)) < len(paths):
        depth = max(map(len, paths))
        paths = {path[: depth - 1] for path in paths}
    return taken


def first_few(texts: Iterable[str], size_max: int = _LIST_SIZE_MAX) -> tuple[str, ...]:
    """Return as many of some keys or patterns as a list of a `RunRecord` has room for."""
    taken, size = [], 0
    for text in texts:
        size += len(text.encode(errors="replace")) + 3
        if size > size_max:
            break
        taken.append(text)
    return tuple(taken)


class Tally(Struct):
    """How a folder differs from its last snapshot, which showed so many `files`.

    `touched` ones have the same content, but other attributes or another time. `unshown` counts the versions that are
    current in the catalog, but that the next snapshot does not show.
    """

    files: int = 0
    new: int = 0
    changed: int = 0
    gone: int = 0
    touched: int = 0
    unshown: int = 0
    changes: dict[str, str] | None = None
    """If they were asked for: by key, whether a file is `new`, `changed` or `gone`."""

    def add(self, path: str, what: Literal["new", "changed", "gone"]) -> None:
        """Count a file."""
        self.new += what == "new"
        self.changed += what == "changed"
        self.gone += what == "gone"
        if self.changes is not None:
            self.changes[path] = what

    @property
    def differs(self) -> bool:
        """Whether a new snapshot would show anything else."""
        return bool(self.new or self.changed or self.gone or self.touched)

    @property
    def is_mass_change(self) -> bool:
        """Whether so much went or changed that the last snapshot is to be pinned."""
        lost = self.changed + self.gone
        return lost > _UPHEAVAL_FILES and lost * _UPHEAVAL_SHARE > self.files


def fewest_files(before: int) -> int:
    """Return how many files a folder that had so many must have, or it looks like a disk that is not mounted."""
    return before // _NEARLY_NONE + 1 if before else 0
