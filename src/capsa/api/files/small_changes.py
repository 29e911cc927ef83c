"""A fast path for writing or removing one file, with a group commit for concurrent changes.

It handles only the simple cases. Otherwise the functions return None, and the caller uses the general code.
"""

from __future__ import annotations

from contextlib import nullcontext

from blake3 import blake3
from msgspec.structs import replace

from capsa.api.home.connection import CommandContext
from capsa.api.results import RemovedFile, StoredFile, stored_file_of
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import Expected, version_id
from capsa.client.commit.changes import Change
from capsa.client.encode.intake import Content
from capsa.client.encode.shared_writes import WHOLE_SIZE_MAX
from capsa.client.scan.jobs import PutOptions, Stored, check_put_path
from capsa.core.catalog.entries import REMOVES_MAX
from capsa.core.catalog.histories import Edit, history_of
from capsa.core.catalog.labels import default_retention, end_of_retention
from capsa.core.catalog.removals import Remains
from capsa.core.catalog.view import PathView
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import INLINE_SIZE_MAX, Kind, nearest_mtime
from capsa.errors import CapsaError, ChangedError, SurpriseError


async def write_whole(
    connection: CommandContext,
    path: str,
    data: bytes,
    options: PutOptions,
    mtime_ns: int | None,
    expected: Expected | None,
    *,
    inline_max: int = INLINE_SIZE_MAX,
) -> StoredFile | None:
    """Store a new or changed file that is small enough to be encoded in memory; None if this fast path does not apply.

    A file of up to `inline_max` bytes is stored in its root page, without an attempt to compress it.
    """
    if len(data) > WHOLE_SIZE_MAX or not options.wait:
        return None
    check_put_path(path)
    contents = await connection.contents()
    if (seen := await _look_up_checked(contents, path, expected, recent=True)) is None:
        return None
    before = seen.current
    if before and not (options.new_version and before.kind is Kind.FILE and before.digest != blake3(data).digest()):
        return None
    files = connection.files()
    mtime_ns = int(connection.clock.now() * 1e9) if mtime_ns is None else nearest_mtime(mtime_ns)
    if not options.retain_until and SEPARATOR in path:
        bucket = await contents.current(path.partition(SEPARATOR)[0])
        until = end_of_retention(default_retention(bucket), connection.clock.now())
        options = replace(options, retain_until=until)
    intake = files.intake(to := await files.destination_after(path, before or seen.hidden, options))
    file, is_inline = files.whole_file(intake, to, connection.writes), len(data) <= inline_max

    def decide(view: PathView) -> Edit:
        _check_expected(view, expected)
        _check_same(view, seen)
        return Edit()

    async with nullcontext() if is_inline else connection.writes.encoding(len(data)):
        try:
            if is_inline:
                arrival = await intake.file(Content(data), mtime_ns)
            else:
                arrival = await file.encode(data, mtime_ns, contents, before)
        except CapsaError:
            await intake.give_up()
            raise
        try:
            change = Change(
                path, decide, arrival, expected is not None, options.needs_holder, may_skip=Remains.REPLACEABLE
            )
            changed = await connection.commits.submit(files.catalog, change)
        except ChangedError:
            return None
        arrival.unsent = ()
    await file.note_committed()
    assert changed.version is not None
    return stored_file_of(
        Stored.of(changed.version, arrival.claim.durable, changed.known_by, new_bytes=arrival.new_bytes)
    )


async def may_write_whole(connection: CommandContext, path: str, options: PutOptions) -> bool:
    """Whether to read a stream into memory for `write_whole`. If not, the general code may refuse it unread."""
    check_put_path(path)
    if not (options.wait and (contents := await connection.contents()).is_plain):
        return False
    return (await contents.survey([path], recent=True))[path].clash(Kind.FILE) is None


async def remove_small(connection: CommandContext, path: str, expected: Expected | None) -> RemovedFile | None:
    """Remove a file with few versions in a group commit; None if this fast path does not apply."""
    seen = await _look_up_checked(await connection.contents(), path, expected)
    if seen is None or not 0 < len(seen.versions) <= REMOVES_MAX:
        return None

    def decide(view: PathView) -> Edit:
        _check_same(view, seen)
        return Edit(tuple(history_of(seen)))

    files = connection.files()
    try:
        await connection.commits.submit(files.catalog, Change(path, decide))
    except ChangedError:
        return None
    await files.journal.forget([path])
    return RemovedFile(path, len(seen.versions), sum(version.size for version in seen.versions))


async def _look_up_checked(
    contents: CurrentContents, path: str, expected: Expected | None, *, recent: bool = False
) -> PathView | None:
    """Return a path's versions; None if the catalog is incomplete or forked.

    Raises `SurpriseError` if the current version fails the condition `expected`.
    """
    if not contents.is_plain:
        return None
    view = await contents.look_up(path, recent=recent)
    _check_expected(view, expected)
    return view


def _check_expected(view: PathView, expected: Expected | None) -> None:
    if expected is not None and not expected(None if view.current is None else version_id(view.current)):
        raise SurpriseError(view.path)


def _check_same(view: PathView, seen: PathView) -> None:
    if (view.versions, view.markers) != (seen.versions, seen.markers):
        raise ChangedError(f"{view.path} was changed meanwhile.")
