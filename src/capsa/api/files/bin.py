"""List the removed files in the bin, restore them, or delete them for good."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.api.catalog.lookup import find_keys
from capsa.api.files.put_run import StoredDetails, result_of
from capsa.api.home.connection import HomeConnection
from capsa.api.keystore.unlock import unlock_with
from capsa.api.members.loss import foresee_emptying
from capsa.api.results import FailedFile, Loss, SkippedFile, TrashEntry
from capsa.client.batches import abatched
from capsa.client.bin.listing import BinState, examine, list_binned, removed_of
from capsa.client.bin.restorer import RESTORED_MAX, RestoreRequest
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import pick_removed, version_id
from capsa.client.puts.jobs import Progress, ignore_progress
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.commands import BinEmptied, EmptyBin
from capsa.core.files.names import Spellings, check_key, check_new_key
from capsa.core.files.restore_paths import Selection
from capsa.core.text.times import moment
from capsa.errors import CapsaError, NotFoundError

_LOOK_SECONDS: Final = 30.0
_Found: TypeAlias = VersionEntry | FailedFile | SkippedFile
"""A removed version to restore, or why a key has none."""


class BinDetails(TrashEntry, frozen=True, kw_only=True):
    """A removed version with its `blocks`: so many are `here`, and so many only `elsewhere`.

    `silent` nodes did not answer. `seconds_left` is the time up to `until`.
    """

    kind: str
    media_type: str
    blocks: int
    here: int
    elsewhere: int
    silent: int
    seconds_left: float | None


async def list_bin(connection: HomeConnection, prefix: Spellings, after: str = "") -> AsyncIterator[BinDetails]:
    """Yield the removed versions that may still be restored, by their keys, from behind `after` on."""
    contents, now = await connection.contents(), connection.clock.now()
    begin = await contents.spelling(prefix, prefix=True)
    async for binned in list_binned(connection.link, contents, begin, now=now, after=after):
        version = binned.removed.version
        yield BinDetails(
            version.key,
            binned.removed.number,
            version_id(version),
            version.size,
            binned.state.value,
            None if binned.at is None else moment(binned.at),
            None if binned.until is None else moment(binned.until),
            kind=version.kind.name.lower(),
            media_type=version.media_type,
            blocks=version.blocks,
            here=binned.blocks.here,
            elsewhere=binned.blocks.elsewhere,
            silent=binned.blocks.silent,
            seconds_left=None if binned.until is None else max(0.0, binned.until - now),
        )


class EmptiedBin(Struct, frozen=True):
    """What emptying this computer's bin did: so many `blocks` and `bytes` went, and `freed` bytes of the disk.

    `unfinished` bytes were left by interrupted puts, and `left` blocks could not be deleted yet. `loss` counts this
    owner's removed versions that could be restored before; None if the keys are locked, or that takes too long.
    """

    blocks: int = 0
    bytes: int = 0
    unfinished: int = 0
    freed: int = 0
    left: int = 0
    loss: Loss | None = None


async def empty_bin(connection: HomeConnection, *, preview: bool = False) -> EmptiedBin:
    """Delete all in this computer's bin, of all owners; with `preview`, only find the loss. Asks for no passphrase."""
    loss = None
    with suppress(CapsaError, TimeoutError):  # this is how a full disk is freed: nothing must stand in its way
        keys = connection.opened or await unlock_with(None)(connection.home, connection.link)
        async with asyncio.timeout(_LOOK_SECONDS):
            loss = await foresee_emptying(replace(connection, opened=keys))
    if preview:
        return EmptiedBin(loss=loss)
    done = await connection.link.ask(EmptyBin(), BinEmptied)
    return EmptiedBin(done.blocks, done.size_bytes, done.unfinished, done.freed, done.left, loss)


async def restore(
    connection: HomeConnection,
    asked: Sequence[Spellings],
    *,
    recursive: bool = False,
    version: str | None = None,
    to: str | None = None,
    progress: Progress = ignore_progress,
    begin: Callable[[str], None] = lambda key: None,
) -> AsyncIterator[StoredDetails | FailedFile | SkippedFile]:
    """Restore a removed version of each key, by default the newest; one that fails does not stop the rest.

    With `recursive`, the one key is a prefix: files of which no node has data are skipped, and `NotFoundError` is
    raised if no other is left. `to` takes the place of the key or prefix. `begin` is called with a key of each batch.
    """
    keys = await find_keys(connection, asked)
    contents, files = await connection.contents(), connection.files()
    await files.catalog.release_stale()
    any_found = False
    async for batch in _find_under(connection, contents, keys[0]) if recursive else _find(contents, keys, version):
        began, requests = time.monotonic(), []
        for found in batch:
            any_found = any_found or not isinstance(found, SkippedFile)
            if not isinstance(found, VersionEntry):
                yield found
                continue
            try:
                requests.append(RestoreRequest(found, found.key if to is None else _rename(found.key, keys[0], to)))
            except CapsaError as error:
                yield FailedFile(found.key, error)
        if requests:
            begin(requests[0].key)
            for stored in await files.restorer.restore(requests, progress):
                yield result_of(stored, round(time.monotonic() - began, 3))
    if recursive and not any_found:
        raise NotFoundError(
            f"No removed file{f' under {keys[0]}' if keys[0] else ''} can be restored.",
            "See 'capsa bin list'. If a file's key is in use again, restore that file by itself, with --as.",
        )


def _rename(key: str, old: str, new: str) -> str:
    """Return a key with `new` in the place of the key or folder `old`; `UsageError` if that is not valid."""
    return check_new_key(new) if key == old else check_key(f"{new}/{key.removeprefix(Selection(old).prefix)}")


async def _find(contents: CurrentContents, keys: Sequence[str], version: str | None) -> AsyncIterator[list[_Found]]:
    """Yield a removed version of each key, in batches that are recorded together."""
    for some in batched(keys, RESTORED_MAX):
        views = await contents.look_up_all(some)
        batch: list[_Found] = []
        for key in some:
            try:
                batch.append(pick_removed(views[key], version))
            except CapsaError as error:
                batch.append(FailedFile(key, error))
        yield batch


async def _find_under(connection: HomeConnection, contents: CurrentContents, key: str) -> AsyncIterator[list[_Found]]:
    """Yield the newest removed version of each key of a folder that has no other now, in batches."""
    removed = (
        removed_of(view, contents)[0]
        async for view in contents.scan_removed(key)
        if not view.versions and (view.key == key or view.key.startswith(Selection(key).prefix))
    )
    async for batch in abatched(removed, RESTORED_MAX):
        yield [
            SkippedFile(one.removed.version.key, one.state) if one.state is BinState.GONE else one.removed.version
            for one in await examine(connection.link, batch, now=connection.clock.now())
        ]
