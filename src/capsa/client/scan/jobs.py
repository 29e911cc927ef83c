"""The files of a put: options, outcomes, and batches that are recorded together."""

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
from capsa.core.files.filenames import unspell
from capsa.core.files.names import check_new_path, last_part
from capsa.core.files.pages import NAME_SIZE_MAX, check_name, name_on_page
from capsa.core.ids import format_id
from capsa.core.members.named_nodes import AwayLine
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, FormatError, UsageError

BATCH_FILES: Final = LIST_MAX
"""Files that are recorded together: one head, one set of catalog pages."""
BATCH_BYTES: Final = 256 * 1024 * 1024
"""Plaintext bytes after which a batch is recorded."""
_FOUND_AT_ONCE: Final = 64

Progress: TypeAlias = Callable[[int], None]
"""Called with a number of further plaintext bytes that are done."""


def ignore_progress(size: int) -> None:
    """Ignore progress that was counted before, or that the caller does not want."""


class Job(Struct, frozen=True):
    """One file to put: its key, how to open it, and its size if known.

    `repeatable`: opened again, it gives the same bytes, so that an interrupted put can continue. `fingerprint` is the
    file's when it was listed: if it is remembered for the version under the key, the file is not opened.
    `folder_metadata`: it is a folder that has files, and only its time and permissions are stored. `place` is where it
    was found in a folder that is put (`FolderPlace.text_of`). `attributes` are encoded, and empty if unknown. A walk
    gives its `path`, and whether it `is_folder`.
    """

    key: str
    open: Callable[[], Source]
    size: int | None = None
    repeatable: bool = True
    fingerprint: Fingerprint | None = None
    folder_metadata: bool = False
    place: str = ""
    attributes: bytes = b""
    path: str = ""
    is_folder: bool = False


class PutOptions(Struct, frozen=True):
    """The options of a put.

    `copies` are wanted on other nodes (default: the network's); `private` encrypts each file with a secret of its own;
    where these two are None, a file is protected no worse than the version that its key holds;
    `new_version` adds a version if a key holds other bytes; without `wait` a file is done once it is durable at home;
    `reread` reads files whatever their fingerprints are. Nobody can remove the files until `retain_until` (Unix
    seconds, 0: at any time); a stored file that is retained to within `retain_slack` seconds of that stays as it is.
    Without `local_copy`, content leaves the home's store once its `copies` are proven, and the put waits for them
    (`capsa.client.encode.local_copy_dropper`).
    What is `movable` is packed once the owner's computers can read that, and may be
    packed anew unasked, which ends its caps. A file that `needs_holder` is refused unless another node takes it. An
    `upload` may be cut off and is never continued, so none of its blocks is claimed before the last one has arrived.
    """

    copies: int | None = None
    private: bool | None = None
    new_version: bool = False
    wait: bool = True
    reread: bool = False
    retain_until: int = 0
    retain_slack: int = 0
    local_copy: bool = True
    movable: bool = False
    needs_holder: bool = False
    upload: bool = False
    route: Route = Route.HOME
    reread_devices: frozenset[int] = frozenset()
    """The device numbers of the file systems whose files are read whatever their fingerprints are."""


class StoragePolicy(Struct, frozen=True):
    """How to keep a version: copies on other nodes, the end of its retention (Unix seconds, 0: none), privacy.

    It is added even if its bytes have the digest `beside`: that of the current version, which is not private; with
    `new_metadata`, even if only its time or permission bits differ. It may share chunks with the version it `follows`.
    """

    copies: int
    retain_until: int = 0
    private: bool = False
    beside: bytes | None = None
    follows: VersionEntry | None = None
    new_metadata: bool = False


Planned: TypeAlias = tuple[Job, StoragePolicy]


class Stored(Struct, frozen=True):
    """The outcome for one file; `durable` and `wanted` copies include the home's, `error` is set if it failed.

    `offline` of the durable copies are on nodes that do not answer, which are among those of `away`. Until
    `retain_until` (Unix seconds) it cannot be removed. `redated`: its time was out of range, and the nearest one is
    stored. `growing`: it is stored up to the size that it had when it was opened. `metadata_changed`: its time or
    permission bits differ from those stored before with the same bytes; if it is `unchanged`, the old ones are still
    stored. Unless it is `local`, only other nodes have its content.
    """

    key: str
    cap: Cap | None = None
    size: int = 0
    blocks: int = 0
    new_bytes: int = 0
    unchanged: bool = False
    durable: int = 0
    wanted: int = 0
    retain_until: int = 0
    error: CapsaError | None = None
    offline: int = 0
    away: tuple[AwayLine, ...] = ()
    redated: bool = False
    growing: bool = False
    metadata_changed: bool = False
    first_claim: bytes = b""
    """The permanent id of the version (`VersionEntry.id`)."""
    local: bool = True
    is_counted: bool = True
    """Whether the home's node counts the copies of the version, and makes those that are missing."""
    is_origin_noted: bool = False
    """Whether the origin of this version is already recorded in the home's journal."""

    @property
    def version(self) -> str:
        """Return the permanent id of the version as users see it; empty if the file failed."""
        return format_id(self.first_claim)

    @property
    def is_left_short(self) -> bool:
        """Whether copies are missing that the home's node will not make by itself."""
        return self.durable < self.wanted and not (self.is_counted and self.durable)

    @classmethod
    def of(cls, version: VersionEntry, durable: int, known_by: int | None = None, *, new_bytes: int = 0) -> Stored:
        """Return the outcome for a new version; no more copies count than nodes that its head is `known_by`."""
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
        """Return the outcome for a new version, judged by the `goal` for the number of copies that it claims."""
        wanted = Redundancy(goal(self.wanted - 1)).wanted
        return replace(self, durable=min(self.durable, wanted), wanted=wanted)

    @classmethod
    def kept(cls, version: VersionEntry, copies: VersionCopies) -> Stored:
        """Return the outcome for a key that has the same bytes already."""
        stored = replace(
            cls.of(version, 0), durable=copies.durable, local=not copies.offloaded, is_counted=copies.counted
        )
        return replace(stored, unchanged=True, wanted=copies.needed, offline=copies.offline, away=copies.away)


class Preview(Struct, frozen=True):
    """What a put would do with one file: `what` is new, unchanged or changed; `error` is set if it would fail.

    `size` in bytes, 0 if unknown. `metadata_changed` as in `Stored`.
    """

    key: str
    size: int = 0
    what: str | None = None
    error: CapsaError | None = None
    metadata_changed: bool = False


def check_put_path(key: str) -> None:
    """Raise `UsageError` unless a file can be stored under this key: its last part becomes the file's name."""
    check_new_path(key)
    name = last_part(key)
    try:
        if len(unspell(name)) > NAME_SIZE_MAX:
            check_name(name)  # raises the right error
        check_name(name_on_page(name))
    except FormatError as error:
        raise UsageError(
            f"{key} cannot be stored: {error.message}", at_terminal("Store it under another path with --as.")
        ) from None


class Batches:
    """Splits jobs into batches that are recorded together; a repeated key begins a new batch."""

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
            key = unicodedata.normalize("NFC", job.key)
            if key in batch:
                self._over = job
                break
            batch[key] = job if key == job.key else replace(job, key=key)
            size += job.size or 0
            if not len(batch) % _FOUND_AT_ONCE:
                await asyncio.sleep(0)
        return list(batch.values())
