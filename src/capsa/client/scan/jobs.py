"""The types of a put: the files to store, the options, the outcomes, and the batches that are committed together."""

from __future__ import annotations

import asyncio
import unicodedata
from collections.abc import Callable, Iterable
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.client.copies.counts import VersionCopies
from capsa.client.scan.sources import Fingerprint, Source
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.commands import Route
from capsa.core.copies.redundancy import Redundancy
from capsa.core.files.caps import Cap
from capsa.core.files.filenames import unescape_path
from capsa.core.files.names import check_new_path, last_part
from capsa.core.files.pages import NAME_SIZE_MAX, check_name, name_on_page
from capsa.core.ids import format_id
from capsa.core.members.named_nodes import AwayLine
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, FormatError, UsageError

BATCH_FILES: Final = LIST_MAX
"""The maximum number of files in one catalog commit."""
BATCH_BYTES: Final = 256 * 1024 * 1024
"""The total file size, in bytes, at which a batch of files is closed and committed."""
_FOUND_AT_ONCE: Final = 64

Progress: TypeAlias = Callable[[int], None]
"""A progress callback. It gets the number of plaintext bytes that were processed since its last call."""


def ignore_progress(size: int) -> None:
    """Ignore progress that was counted before, or that the caller does not want."""


class Job(Struct, frozen=True):
    """One file, link or folder to store: its stored path, how to open it, and its size if that is known."""

    path: str
    open: Callable[[], Source]
    size: int | None = None
    repeatable: bool = True
    """Whether the source can be opened again with the same content, so that an interrupted put can resume."""
    fingerprint: Fingerprint | None = None
    """The file's size, times and inode when it was listed. If the journal has the same, the file is not opened."""
    folder_metadata: bool = False
    """Whether this is a non-empty folder, of which only the time and permissions are stored."""
    place: str = ""
    """The file system and path at which a folder's walk found the file (`FolderPlace.text_of`)."""
    attributes: bytes = b""
    """The file's encoded owner, permissions and extended attributes; empty if unknown."""
    local_path: str = ""
    is_folder: bool = False
    must_read: bool = False
    """Whether the file is read even if the journal has its fingerprint, because it has no change time."""


class PutOptions(Struct, frozen=True):
    """The options of a put."""

    copies: int | None = None
    """The number of remote copies. None means the default, or the previous version's number if that is higher."""
    private: bool | None = None
    """Whether each file is encrypted with a random secret of its own. None keeps the previous version's privacy."""
    new_version: bool = False
    """Whether a path that has other content gets a new version. Otherwise the file is refused."""
    wait: bool = True
    """Whether to wait for the remote copies. Otherwise a file is finished once it is durable on the local node."""
    reread: bool = False
    """Whether to read all files, even those whose fingerprints are unchanged."""
    retain_until: int = 0
    """The Unix time until which nobody can remove the files; 0 for no retention."""
    retain_slack: int = 0
    """How many seconds an unchanged file's retention may fall short of `retain_until` without being renewed."""
    local_copy: bool = True
    """Whether to keep a local copy. If not, the put waits for the remote copies, and then deletes the local copy."""
    movable: bool = False
    """Whether compaction may later repack the files unasked, which invalidates their caps.

    Such files are packed as soon as the owner's computers can read packs.
    """
    needs_holder: bool = False
    """Whether a file is refused unless another node accepts a copy."""
    upload: bool = False
    """Whether the source may be cut off and is never resumed.

    Its blocks are then claimed only when all have arrived.
    """
    route: Route = Route.HOME
    is_disk_full: bool = False
    """Whether the local store has too little space for blocks to wait in, so that `route` also applies to streams."""


class StoragePolicy(Struct, frozen=True):
    """How to store one new version: its number of remote copies, its retention and its privacy."""

    copies: int
    retain_until: int = 0
    """The Unix time until which the version cannot be removed; 0 for no retention."""
    private: bool = False
    beside: bytes | None = None
    """The content digest of the current version, if a non-private file is being stored again as private.

    The private version, which has a random encryption secret, is then added even if its content is the same.
    """
    follows: VersionEntry | None = None
    """The file's previous version, with which the new version may share chunks."""
    new_metadata: bool = False
    """Whether the version is added even if only its time or permission bits differ."""


Planned: TypeAlias = tuple[Job, StoragePolicy]


class Stored(Struct, frozen=True):
    """The outcome of storing one file. `error` is set if it failed."""

    path: str
    cap: Cap | None = None
    size: int = 0
    blocks: int = 0
    new_bytes: int = 0
    unchanged: bool = False
    durable: int = 0
    """The number of existing copies, including the local copy."""
    wanted: int = 0
    """The number of copies that the file should have, including the local copy."""
    retain_until: int = 0
    """The Unix time until which the file cannot be removed."""
    error: CapsaError | None = None
    offline: int = 0
    """How many of the existing copies are on nodes that do not answer."""
    away: tuple[AwayLine, ...] = ()
    """The nodes that do not answer, which include the holders of the offline copies."""
    redated: bool = False
    """Whether the file's modification time was out of range, so that the nearest valid time was stored."""
    growing: bool = False
    """Whether the file grew while it was read. It is stored up to the size that it had when it was opened."""
    metadata_changed: bool = False
    """Whether the content is the same as before, but the time or permission bits differ.

    If `unchanged` is also true, the new metadata was not stored.
    """
    first_claim: bytes = b""
    """The permanent id of the version (`VersionEntry.id`)."""
    local: bool = True
    """Whether the file has a local copy."""
    is_counted: bool = True
    """Whether the local node tracks the copies of the version, and makes any missing copies."""
    is_origin_noted: bool = False
    """Whether the journal already records where on disk this version was read."""

    @property
    def version(self) -> str:
        """Return the permanent id of the version as users see it; empty if the file failed."""
        return format_id(self.first_claim)

    @property
    def is_left_short(self) -> bool:
        """Whether copies are missing that the local node will not make by itself."""
        return self.durable < self.wanted and not (self.is_counted and self.durable)

    @classmethod
    def of(cls, version: VersionEntry, durable: int, known_by: int | None = None, *, new_bytes: int = 0) -> Stored:
        """Build the result of a put that has added a new file version, whose data has `durable` copies.

        The reported copies are capped at `known_by`, the number of nodes that have the updated catalog.
        """
        wanted = Redundancy(version.copies).wanted
        return cls(
            version.key,
            version.cap,
            version.size,
            version.blocks,
            new_bytes,
            durable=min(durable, wanted if known_by is None else known_by),
            wanted=wanted,
            retain_until=version.retain_until,
            first_claim=version.id,
        )

    def with_goal(self, goal: Callable[[int], int]) -> Stored:
        """Return this result of a put with its wanted copies adjusted, in case the owner has lowered their number.

        `goal` maps the number of remote copies with which the file was stored to the number that is enough now.
        """
        wanted = Redundancy(goal(self.wanted - 1)).wanted
        return replace(self, durable=min(self.durable, wanted), wanted=wanted)

    @classmethod
    def kept(cls, version: VersionEntry, copies: VersionCopies) -> Stored:
        """Return the outcome for an unchanged file, whose content is already stored under its path."""
        stored = replace(
            cls.of(version, 0), durable=copies.durable, local=not copies.offloaded, is_counted=copies.counted
        )
        return replace(stored, unchanged=True, wanted=copies.needed, offline=copies.offline, away=copies.away)


class Preview(Struct, frozen=True):
    """What a put would do with one file. `error` is set if it would fail."""

    path: str
    size: int = 0
    """The size of the file in bytes; 0 if unknown."""
    what: str | None = None
    """How the file compares with its stored version, as the value of a `ChangeKind`; None after an error."""
    error: CapsaError | None = None
    metadata_changed: bool = False
    """Whether the content is the same as before, but the time or permission bits differ."""


def check_put_path(path: str) -> None:
    """Raise `UsageError` unless a file can be stored under this path, whose last component must be a valid name."""
    check_new_path(path)
    name = last_part(path)
    try:
        if len(unescape_path(name)) > NAME_SIZE_MAX:
            # The name is too long, and `check_name` raises the error that says so.
            check_name(name)
        check_name(name_on_page(name))
    except FormatError as error:
        raise UsageError(
            f"{path} cannot be stored: {error.message}", at_terminal("Store it under another path with --as.")
        ) from None


class Batches:
    """Splits the files of a put into batches that are committed together. A repeated path starts a new batch."""

    def __init__(self, jobs: Iterable[Job], size_max: int | None = None) -> None:
        self._size_max = size_max
        self._jobs = iter(jobs)
        self._over: Job | None = None

    async def next(self) -> list[Job]:
        """Return the next batch; nothing at the end. Yields to other tasks often, since finding files takes time."""
        batch: dict[str, Job] = {}
        size = 0
        while len(batch) < BATCH_FILES and size < (self._size_max or BATCH_BYTES):
            job, self._over = self._over or next(self._jobs, None), None
            if job is None:
                break
            path = unicodedata.normalize("NFC", job.path)
            if path in batch:
                self._over = job
                break
            batch[path] = job if path == job.path else replace(job, path=path)
            size += job.size or 0
            if not len(batch) % _FOUND_AT_ONCE:
                await asyncio.sleep(0)
        return list(batch.values())
