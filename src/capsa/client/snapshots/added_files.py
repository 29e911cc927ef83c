"""Find the files that were added since an earlier catalog, and move them to the bin.

That a file is missing from the earlier catalog does not prove that it is new: it may have had another name, and that
catalog has only the heads that had reached a holder. Such files are never removed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Final, TypeAlias

from capsa.advice import advise
from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import version_id
from capsa.client.commit.removal import PATHS_MAX, Removed
from capsa.client.puts.file_writer import FileWriter
from capsa.core.access import is_reserved
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import labels_of
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import Selection
from capsa.errors import RefusedError

ConfirmRemoval: TypeAlias = Callable[[Sequence[str]], Awaitable[None]]
"""Is given the paths of the files that are about to be removed, and raises an error to prevent that."""

_UNKNOWN: Final = "no catalog of that time is known of the computer that stored it, so it may be older"
_OLDER: Final = "its modification time is earlier, so it may have been stored by then"
_MOVED: Final = "it may have been moved here, and was not restored under its earlier name"
_HIDDEN: Final = "it also has versions that were hidden at that time"


async def find_added(today: CatalogView, past: CatalogView, folder: str) -> AsyncIterator[PathView]:
    """Yield the files below a folder, or below all folders, that a `past` catalog did not list."""
    files = (view async for view in today.scan(Selection(folder).prefix) if not is_reserved(view.path))
    async for views in abatched(files, PATHS_MAX):
        earlier = await past.look_up_all(view.path for view in views)
        for view in views:
            then, now = earlier[view.path], view.versions[0]
            if then.current or any(one.digest == now.digest for one in then.versions):
                continue
            if now.kind is not Kind.FOLDER or not await past.is_folder(view.path):
                yield view


async def remove_added(
    files: FileWriter, past: CatalogView, before: float, folder: str, confirm: ConfirmRemoval
) -> AsyncIterator[Removed]:
    """Move the files that were added to a folder since an earlier time to the bin.

    Call this only after the folder was restored in full. `past` is the catalog as it was before the Unix time `before`.
    A file that may be older, is retained, or changes after `confirm` was called stays, and is yielded with an error.
    Raises `IncompleteError` if the current catalog has gaps.
    """
    today = await files.catalog.contents()
    today.check_whole("Nothing can be removed now")
    added = [view async for view in find_added(today, past, folder)]
    reasons = await _find_reasons_to_keep(today, past, before, added) if added else {}
    for path, reason in reasons.items():
        yield Removed(
            path,
            error=RefusedError(f"{path} stays: {reason}.", advise("Check it, and remove it with `capsa rm PATH`.")),
        )
    if chosen := {view.path: version_id(view.versions[0]) for view in added if view.path not in reasons}:
        await confirm(list(chosen))
        confirmed = set(chosen.values())
        async for removed in files.remover.remove(list(chosen), expected=lambda version: version in confirmed):
            yield removed


async def _find_reasons_to_keep(
    today: CurrentContents, past: CatalogView, before: float, added: Sequence[PathView]
) -> dict[str, str]:
    """Return the seemingly added files that may have been stored before the time `before`, each with the reason."""
    # A device with a forked catalog counts as unknown, because `past` has only one of its branches.
    known = past.roots.keys() - {head.device for head in today.branches}
    digests = {one.digest for view in added for one in view.versions if one.size}
    moved = set[bytes]()
    async for view in today.scan_removed():
        kept = {one.digest for one in view.versions}
        for one in (one for one in view.removed if one.digest in digests and one.digest not in kept):
            then = await past.look_up(view.path)
            if one.dot.device not in known or any(old.digest == one.digest for old in then.versions):
                moved.add(one.digest)
    earlier, reasons = await past.look_up_all(view.path for view in added), dict[str, str]()
    for view in added:
        # Removed entries count, too: compaction records a version again under the name of the computer that runs it.
        if any(one.dot.device not in known for one in (*view.versions, *view.removed)):
            reasons[view.path] = _UNKNOWN
        elif any(one.digest in moved for one in view.versions):
            reasons[view.path] = _MOVED
        elif earlier[view.path].versions:
            reasons[view.path] = _HIDDEN
        elif any(_earliest_time(one) < before for one in view.versions):
            reasons[view.path] = _OLDER
    return reasons


def _earliest_time(version: VersionEntry) -> float:
    """Return the earliest Unix time at which a version can have been stored.

    This is its modification time, unless an upload time is recorded: WebDAV clients can set any modification time.
    """
    filing = labels_of(version).filing
    return version.mtime_ns / 10**9 if filing is None else filing.stored
