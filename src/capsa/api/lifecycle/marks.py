"""Commit the marks from which lifecycle rules know the ages of objects (`capsa.core.lifecycle.marks`)."""

from __future__ import annotations

from collections.abc import Container

from capsa.api.home.connection import CommandContext
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.lifecycle import find_buckets_with_rules, read_timeline
from capsa.client.commit.changes import ChangeSet, NewNote
from capsa.client.uploads.notes import adding
from capsa.core.control.lifecycle import ExpiryConditions
from capsa.core.encoding import encode
from capsa.core.lifecycle.marks import DayMark, StartMark
from capsa.errors import ChangedError


async def mark_day(connection: CommandContext, contents: CurrentContents, time: ExpiryConditions) -> None:
    """Commit today's mark, unless it exists. `time` must have been read after `contents`."""
    if (await read_timeline(contents, time.earliest)).lacks_todays_mark:
        await _commit(connection, DayMark.of(contents.all_heads, time.latest, is_confirmed=time.is_confirmed))


async def mark_start(connection: CommandContext, contents: CurrentContents) -> None:
    """Commit a `StartMark` if no bucket has lifecycle rules yet. Call this before setting a rule."""
    # An unreadable part of the catalog may have rules.
    if not contents.gaps and not await find_buckets_with_rules(contents):
        await _commit(connection, StartMark.of(contents.all_heads))


async def _commit(connection: CommandContext, mark: DayMark | StartMark) -> None:
    """Commit a mark as a note in the catalog. If two hosts commit a `DayMark` for one day, only the first is kept."""

    def check_day_is_unmarked(kinds: Container[bytes]) -> None:
        if DayMark.kind in kinds:
            raise ChangedError("This day has its mark already.")

    note = NewNote(mark.path, mark.kind, encode(mark), depends_on=mark.path, check=check_day_is_unmarked)
    await ChangeSet(connection.files().recorder, [adding(note)]).publish()
