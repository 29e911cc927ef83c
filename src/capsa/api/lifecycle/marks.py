"""Commit the marks from which lifecycle rules know the ages of objects (`capsa.core.lifecycle.marks`)."""

from __future__ import annotations

import math
from collections.abc import Container

from capsa.api.home.connection import CommandContext
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.lifecycle import read_timeline
from capsa.client.commit.changes import ChangeSet, NewNote
from capsa.client.uploads.notes import adding
from capsa.core.control.lifecycle import CheckExpiry, ExpiryConditions
from capsa.core.encoding import encode
from capsa.core.lifecycle.marks import DayMark, Mark, PauseMark, StartMark
from capsa.errors import ChangedError


async def mark_day(connection: CommandContext, contents: CurrentContents, time: ExpiryConditions) -> None:
    """Commit today's mark, unless it exists. `time` must have been read after `contents`."""
    timeline = await read_timeline(contents, time.earliest)
    if timeline.lacks_todays_mark:
        mark = DayMark.of(contents.all_heads, time.latest, is_confirmed=time.is_confirmed)
        # A pause may have begun today, and then ends with a second mark for this day.
        await _commit(connection, mark, only_if_first=not timeline.lacks_first_mark)


async def start_marks(connection: CommandContext, contents: CurrentContents) -> None:
    """Commit a start mark once after the first lifecycle rule was set, so that later uploads get their full days."""
    # By a clock that is behind, the day marks would lie in the future, and be ignored.
    if (await read_timeline(contents, now=math.inf)).is_paused:
        await _commit(connection, StartMark.of(contents.all_heads), only_if_first=False)


async def pause_marks(connection: CommandContext, contents: CurrentContents) -> None:
    """Commit a pause mark once after the last lifecycle rule was removed. No bucket in `contents` may have rules."""
    timeline = await read_timeline(contents, connection.clock.now())
    if timeline.is_paused or contents.gaps:
        return
    if (await connection.link.ask(CheckExpiry())).is_responsible:
        await _commit(connection, PauseMark(), only_if_first=False)


async def _commit(connection: CommandContext, mark: Mark, *, only_if_first: bool) -> None:
    """Add a mark to the catalog. With `only_if_first`, it is left out if another host has marked that day already."""

    def check_is_first(kinds: Container[bytes]) -> None:
        if only_if_first and mark.kind in kinds:
            raise ChangedError("This day has its mark already.")

    note = NewNote(mark.path, mark.kind, encode(mark), depends_on=mark.path, check=check_is_first)
    await ChangeSet(connection.files().recorder, [adding(note)]).publish()
