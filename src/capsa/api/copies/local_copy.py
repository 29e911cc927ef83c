"""Decide whether a backup keeps a copy of its files in this computer's store; drop that copy, or fetch it back."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from blake3 import blake3

from capsa.advice import at_terminal
from capsa.api.files.sources import PutSources
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status
from capsa.api.targets.listing import ask_targets
from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.copies.counts import BATCH_MAX
from capsa.client.needs.offload import FileOffloader, ask_room
from capsa.client.scan.jobs import Batches, Job, Progress
from capsa.core.catalog.entries import VersionEntry
from capsa.core.copies.offload import TINY_SIZE_MAX
from capsa.core.files.restore_paths import Selection
from capsa.core.health.targets import protecting
from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.core.text.quantities import show_size
from capsa.errors import CapsaError, NoSpaceError
from capsa.stores.health_records import Codec, RecordKind
from capsa.suppression import log_suppressed, suppress_and_log

_SAMPLE: Final = 64
"""The number of files that are sampled to see whether a folder has a local copy. A backup treats all alike."""

# The possible contents of the state file that records whether a folder has a local copy.
_KEEPS: Final = b"yes"
_DROPS: Final = b"no"
"""The content of a folder's state file if its last backup kept no local copy.

The setting `auto` may still keep a local copy in a later backup.
"""
_DECLINED: Final = b"never"
"""The owner has chosen to keep no local copy, and `auto` follows that choice."""
_FETCH_PENDING: Final = b"fetch"
"""The owner wants the local copy back, and not all of it has been fetched yet."""


def _decode(data: bytes) -> bytes | None:
    return data if data in (_KEEPS, _DROPS, _DECLINED, _FETCH_PENDING) else None


LOCAL_COPIES: Final = RecordKind(
    "whether a folder keeps a local copy",
    "snapshots/local-copy-*",
    Codec[bytes](bytes, _decode),
    "If you had switched the local copy of a folder on or off, repeat that choice with its next backup.",
    holds_warnings=False,
)


async def wants_local_copy(
    connection: CommandContext, sources: PutSources, choice: str, size: int | None = None
) -> bool:
    """Decide whether a backup keeps a local copy, and record the decision. `choice` is auto, yes or no.

    With `auto`, there is no local copy if the owner has chosen `no` before, if a folder already has none, or if the new
    and changed files would take more than half of the free space for the data directory. `size` is the total size of
    the files, if known.
    """
    root = connection.home.root
    earlier = {_read_state(root, path) for path in sources.stored_paths}
    if choice == "auto" and _DECLINED in earlier:
        return False
    wants = await _choose(connection, sources, size, earlier) if choice == "auto" else choice == "yes"
    for path in sources.stored_paths:
        if choice == "yes" and not any(earlier) and not await _is_stored(await connection.contents(), path):
            # A first backup has nothing to fetch back.
            _write_state(root, path, _KEEPS)
        elif choice != "auto":
            note_choice(root, path, choice)
        elif not (wants and _FETCH_PENDING in earlier):
            _write_state(root, path, _KEEPS if wants else _DROPS)
    return wants


def note_choice(root: Path, path: str, choice: str) -> CapsaError | None:
    """Remember that the owner has chosen auto, yes or no for the local copy of a folder.

    Returns the error if the choice cannot be saved. It is not raised, because a full disk must not stop the command.
    """
    earlier = _read_state(root, path)
    if choice == "no":
        return _write_state(root, path, _DECLINED)
    if choice == "yes":
        return _write_state(root, path, _KEEPS if earlier == _KEEPS else _FETCH_PENDING)
    return _write_state(root, path, _DROPS) if earlier == _DECLINED else None


def keeps_local_copy(root: Path, path: str, choice: str) -> bool:
    """Whether a folder's backups keep a local copy under the given setting. For `auto`, the last backup decides."""
    return _read_state(root, path) not in (_DROPS, _DECLINED) if choice == "auto" else choice == "yes"


async def find_other_places(connection: CommandContext) -> tuple[str, ...]:
    """Return the names of the members, or else of the independent targets, that can replace the local copy."""
    if (await ask_room(connection.link)).to_targets:
        return tuple(line.name for line in protecting(await ask_targets(connection)))
    return tuple(dict.fromkeys(one.name for one in (await ask_status(connection.link)).holders))


async def drop_local_copy(connection: CommandContext, path: str) -> int:
    """Delete the local copy of a stored folder as far as its other copies are verified; return the bytes that stay."""
    return await connection.files().dropper.drop_folder(path)


async def fetch_local_copy(connection: CommandContext, path: str, progress: Progress, choice: str = "auto") -> bool:
    """Fetch the local copy of a folder if the owner has asked for it back; return whether it was asked for.

    Raises `NoSpaceError` before anything is fetched if it would not fit, and the first error if a file is out of reach.
    The next call then tries again.
    """
    link, home = connection.link, connection.home
    state = _read_state(home.root, path)
    # This backup's own choice counts even if the disk has refused to record it.
    if state != _FETCH_PENDING and (choice != "yes" or state == _KEEPS):
        return False
    contents = await connection.contents()
    preview = FileOffloader(link, contents, home=home.node, undo=True, dry_run=True)
    size = sum([one.size async for one in preview.offload_under(Selection(path))])
    room = await ask_room(link)
    if size > room.room:
        raise NoSpaceError(
            f"It needs up to {show_size(size)}, but only {show_size(room.room)} fit on this computer.",
            at_terminal("To do without it, back up with --local-copy no."),
        )
    fetcher = FileOffloader(link, contents, home=home.node, undo=True, progress=progress)
    if errors := [one.error async for one in fetcher.offload_under(Selection(path)) if one.error is not None]:
        raise errors[0]
    _write_state(home.root, path, _KEEPS)
    return True


def _read_state(root: Path, path: str) -> bytes:
    """Return the recorded decision on a folder's local copy; empty if it is missing or unreadable."""
    return LOCAL_COPIES.get(root, _record_name(path)) or b""


def _write_state(root: Path, path: str, value: bytes) -> CapsaError | None:
    """Record the decision on a folder's local copy, and return the error if that fails."""
    try:
        LOCAL_COPIES.put(root, value, _record_name(path))
    except CapsaError as error:
        log_suppressed(error, reason="The choice of a local copy applies to this command even if it cannot be saved.")
        # An outdated record would mislead later backups. Without a record, they look at where the files are.
        with suppress_and_log(CapsaError, reason="The disk refuses every change, so the earlier choice stays."):
            LOCAL_COPIES.put(root, None, _record_name(path))
        return error
    return None


async def _is_stored(contents: CatalogView, path: str) -> bool:
    async for _ in contents.scan_folder(path):
        return True
    return False


def _record_name(path: str) -> str:
    return blake3(path.encode()).hexdigest(8)


async def _choose(connection: CommandContext, sources: PutSources, size: int | None, earlier: set[bytes]) -> bool:
    """Decide automatically whether to keep a local copy. `earlier` has the recorded decisions for the folders."""
    contents = await connection.contents()
    sample = [version for path in sources.stored_paths for version in await _first_versions(contents, path)][:BATCH_MAX]
    room = await ask_room(connection.link, [version.claim for version in sample])
    # Even a backup without new content stores metadata, which may use the kept space only without a local copy.
    if room.to_targets and room.room < PAYLOAD_SIZE_MAX:
        return False
    if room.without_local_copy and _FETCH_PENDING not in earlier:
        # Files without a local copy usually show that the owner wants none. But after a recovery, files are only on the
        # target whatever the owner wants.
        was_recovered = not any(earlier) and any(version.dot.device != connection.home.node for version in sample)
        if not (room.to_targets and (was_recovered or earlier == {_KEEPS})):
            return False
    # Most folders fit completely, and then the catalog need not be read to find out which files are new.
    fits = await _fits(sources, room.room // 2) if size is None else size <= room.room // 2
    return fits or await _fits(sources, room.room // 2, contents)


async def _first_versions(contents: CatalogView, path: str) -> list[VersionEntry]:
    files = (view.current async for view in contents.scan_folder(path) if view.current)
    droppable = (one async for one in files if one.packing or one.size > TINY_SIZE_MAX)
    async for versions in abatched(droppable, _SAMPLE):
        return versions
    return []


async def _fits(sources: PutSources, size: int, stored: CatalogView | None = None) -> bool:
    """Whether the source files total at most `size` bytes.

    Files that the catalog `stored` lists with the same size and modification time are not counted.
    """
    batches = Batches(job for job in sources.find() if isinstance(job, Job) and job.size)
    while size >= 0 and (batch := await batches.next()):
        views = await stored.look_up_all(job.path for job in batch) if stored else {}
        size -= sum(job.size or 0 for job in batch if not (views and _is_same(job, views[job.path].current)))
    return size >= 0


def _is_same(job: Job, version: VersionEntry | None) -> bool:
    return bool(
        version and job.fingerprint and job.size == version.size and job.fingerprint.has_mtime(version.mtime_ns)
    )
