"""What a backup run records in its snapshot, and the tests for a mass change or an unmounted disk."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from capsa.core.catalog.entries import Count, Device

PINNED: Final = "before a large change"
"""The name that pins a snapshot. This works in every release, because keep rules never forget a named snapshot."""
LIST_SIZE_MAX: Final = 12 * 1024
"""The maximum bytes of each of a `RunRecord`'s lists of paths or patterns."""
CHANGING_SIZE_MAX: Final = 6 * 1024
"""The maximum bytes of a snapshot's list of the files that changed while they were read.

All lists of a `RunRecord` together must fit into one page.
"""
CONTINUED_MAX: Final = 32
"""The maximum number of replaced computers in a backup's version vector (`RunRecord.continues`)."""
_MASS_CHANGE_FILES: Final = 20
_MASS_CHANGE_DIVISOR: Final = 10
_NEARLY_NONE: Final = 20


class RunFilters(Struct, frozen=True, array_like=True):
    """A backup's exclusions other than gitignore patterns: exclude files, tag files and a size limit.

    Later releases may append fields.
    """

    top: bytes
    """The absolute path of the folder, with which the `listed` patterns were compared."""
    listed: tuple[bytes, ...]
    """The patterns from the backup's exclude files."""
    tags: tuple[bytes, ...]
    size_max: Count | None


class RunPolicy(Struct, frozen=True, array_like=True):
    """The part of a run's exclusions that releases up to 0.5.0 did not record; see `ExclusionPolicy` for the fields.

    Later releases may append fields. If one of them changes what is excluded, they also name it in `other_options`.
    """

    excludes_caches: bool | None
    other_options: tuple[str, ...]
    unknown: tuple[str, ...]
    filters: RunFilters | None = None
    """The run's filters, if it has any and earlier releases must not rely on them."""


class RunMark(Struct, frozen=True, array_like=True):
    """Identifies the last backup of a replaced computer from which a folder's backups on its replacement continue.

    It is one entry of the folder's version vector (`capsa.core.snapshots.lineage`).
    """

    device: Device
    """A computer that was replaced."""
    lamport: Count
    """The Lamport time of the replaced computer's last backup that this folder is based on; 0 if there is none."""


class RunRecord(Struct, frozen=True, array_like=True):
    """The details of the backup run that made a snapshot: its source, exclusions and errors.

    Later releases may append fields.
    """

    folder: Annotated[bytes, Meta(max_length=4096)]
    """The path of the folder on the disk, in which `~` stands for the user's home directory."""
    lamport: Count = 0
    """The catalog's Lamport time at the run. It orders runs regardless of clocks, and survives rewriting."""
    owns: bool = False
    """Whether `capsa backup` made the snapshot, and so manages the stored folder, rather than a plain upload."""
    failed: Count = 0
    """The number of files and folders that could not be backed up."""
    unread: tuple[str, ...] = ()
    """The paths that failed or were not read for another reason, and so keep their previous versions."""
    exclude: tuple[bytes, ...] = ()
    """The run's exclude patterns."""
    skipped: tuple[str, ...] = ()
    """The stored paths that the run left out for another reason than a pattern, as far as they fit."""
    disks: tuple[str, ...] = ()
    """The stored paths of the folders at which file systems were mounted."""
    whole: bool = True
    """Whether `unread`, `exclude` and `skipped` cover everything that was left out."""
    changing: tuple[str, ...] = ()
    """The files that changed while they were read, or folders that have such files."""
    imported: bool = False
    """Whether the snapshot was imported from an old copy of the folder, with a date that the owner gave.

    Its files were never current, and its Lamport time is 0.
    """
    filters: RunFilters | None = None
    """The backup's exclude files, tag files and size limit; set only if the record covers all exclusions.

    Such a record is not marked as `whole`, since older releases do not know these filters.
    """
    interim: bool = False
    """Whether this is a temporary snapshot of a watched folder, which the next snapshot replaces."""
    in_cloud: bool = False
    """Whether some of the `unread` files are cloud placeholders that are not backed up."""
    continues: Annotated[tuple[RunMark, ...], Meta(max_length=CONTINUED_MAX)] = ()
    """The backups that this run builds on: for each replaced computer, the last one restored or acknowledged."""
    policy: RunPolicy | None = None
    """The rest of the run's exclusions; None if an earlier release made the record, or the patterns did not fit."""


def encode_texts(texts: Iterable[str]) -> tuple[bytes, ...]:
    """Return patterns as a `RunRecord` has them: in UTF-8, whatever the locale is."""
    return tuple(text.encode("utf-8", "surrogateescape") for text in texts)


def decode_texts(encoded: Iterable[bytes]) -> list[str]:
    """Decode the patterns of a `RunRecord` from UTF-8, preserving invalid bytes as surrogates."""
    return [data.decode("utf-8", "surrogateescape") for data in encoded]


def covering(stored_paths: Iterable[str], size_max: int = LIST_SIZE_MAX) -> tuple[str, ...]:
    """Fit paths into a sorted list of limited size, by replacing the deepest paths with their parent folders."""
    paths = {tuple(stored_path.split("/")) for stored_path in stored_paths}
    while len(taken := truncate_to_size(sorted(map("/".join, paths)), size_max)) < len(paths):
        depth = max(map(len, paths))
        paths = {path[: depth - 1] for path in paths}
    return taken


def truncate_to_size(texts: Iterable[str], size_max: int = LIST_SIZE_MAX) -> tuple[str, ...]:
    """Return as many of the first paths or patterns as fit into `size_max` encoded bytes."""
    taken, size = [], 0
    for text in texts:
        size += len(text.encode(errors="replace")) + 3
        if size > size_max:
            break
        taken.append(text)
    return tuple(taken)


class Tally(Struct):
    """Counts how a folder differs from its last snapshot."""

    files: int = 0
    """The number of files in the last snapshot."""
    new: int = 0
    changed: int = 0
    gone: int = 0
    touched: int = 0
    """The number of files with the same content, but different attributes or a different time."""
    unshown: int = 0
    """The number of files that the catalog still lists as current, but that the next snapshot will not contain."""
    changes: dict[str, str] | None = None
    """For each differing path, whether it is `new`, `changed` or `gone`; None unless this was requested."""

    def add(self, path: str, what: Literal["new", "changed", "gone"]) -> None:
        """Count a file as new, changed or gone."""
        self.new += what == "new"
        self.changed += what == "changed"
        self.gone += what == "gone"
        if self.changes is not None:
            self.changes[path] = what

    @property
    def differs(self) -> bool:
        """Whether a new snapshot would differ from the last snapshot."""
        return bool(self.new or self.changed or self.gone or self.touched)

    @property
    def is_mass_change(self) -> bool:
        """Whether more than 20 files, and more than a tenth, were changed or deleted. This pins the last snapshot."""
        lost = self.changed + self.gone
        return lost > _MASS_CHANGE_FILES and lost * _MASS_CHANGE_DIVISOR > self.files


def fewest_files(before: int) -> int:
    """Return the fewest files that a folder may have, given its earlier count, without looking unmounted."""
    return before // _NEARLY_NONE + 1 if before else 0
