"""Decide whether a backup has something to repair: content that every holder has lost can only come from the folder."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status, ask_unfinished, status_polls
from capsa.api.snapshots.count import count_needed
from capsa.client.copies.counts import wait_for_inheritance
from capsa.client.copies.replication import cached_summary
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.core.copies.grades import Grade

_SEARCH_SECONDS: Final = 60.0
"""How long a backup waits for the search for a revoked computer's files. One slow member can delay it for an hour."""
_CATCHING_UP_SECONDS: Final = 120.0
"""How long a backup waits for a node that was restored from a disk image. That node catches up after a minute."""


class Losses(Struct, frozen=True):
    """What the node knows of lost data."""

    are_suspected: bool = False
    """Whether data of current files, or of the folder's last snapshot, may be lost."""
    are_old: bool = False
    """Whether only earlier snapshots are damaged, which a run can repair only if it stores their content again."""


async def read_cached_losses(connection: CommandContext) -> Losses:
    """Return whether the node suspects data loss, from its cached summary and without identifying the files."""
    return Losses((await cached_summary(connection.link)).suspects_loss)


async def find_losses(connection: CommandContext, last: StoredSnapshot | None) -> Losses:
    """Check before a backup whether stored data was lost, and whether the loss affects only earlier snapshots.

    `last` is the folder's last snapshot.
    """
    summary = await cached_summary(connection.link)
    if summary.marks.interference and connection.facts.serving:
        await _wait_until_caught_up(connection)
        summary = await cached_summary(connection.link)
    if summary.suspects_loss and summary.current is None:
        await count_needed(connection)
        summary = await cached_summary(connection.link)
    if summary.searching and summary.count and summary.count.of(Grade.UNKNOWN):
        # After a revocation, no file counts as lost until the members were asked, so it would not be stored again.
        with suppress(TimeoutError):
            async with asyncio.timeout(_SEARCH_SECONDS):
                await wait_for_inheritance(connection.link)
        summary = await cached_summary(connection.link)
    count = summary.current
    if count and count.damaged and not count.of(Grade.UNKNOWN, Grade.LOST) and last and last.id not in count.damaged:
        return Losses(are_old=True)
    return Losses(summary.suspects_loss)


async def _wait_until_caught_up(connection: CommandContext) -> None:
    """Wait until a node that was restored from an old disk image has caught up with the network.

    It must learn which claims it has released since, so that the new snapshot does not rely on them.
    """
    async for _ in status_polls(_CATCHING_UP_SECONDS):
        if not ((await ask_unfinished(connection.link)).catching_up and (await ask_status(connection.link)).alive):
            return
