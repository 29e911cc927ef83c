"""Set the lifecycle rules of a bucket."""

from __future__ import annotations

import math

from msgspec.structs import replace

from capsa.api.home.connection import CommandContext
from capsa.api.lifecycle.marks import mark_day
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import change_rules
from capsa.client.catalog.lifecycle import read_timeline
from capsa.core.access import Right
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.control.lifecycle import CheckExpiry
from capsa.errors import RefusedError


async def set_lifecycle(view: ObjectView, name: str, rules: tuple[LifecycleRule, ...]) -> None:
    """Replace a bucket's lifecycle rules. The access key needs the permission `delete` for the whole bucket.

    Raises `RefusedError` if the rules could not be applied safely. Removing all rules is never refused.
    """
    await view.rules(name)
    view.guard.key.need(Right.DELETE)
    if rules:
        await _check_can_set_rules(view)
    # The rules never touch a backup, so a backup that was begun in the bucket must not keep them from being changed.
    await change_rules(view, name, lambda settings: replace(settings, lifecycle=rules), spares_backups=True)
    if rules:
        await _begin_marks(view.sight.connection)


async def _check_can_set_rules(view: ObjectView) -> None:
    time = await view.sight.connection.link.ask(CheckExpiry())
    if time.outdated:
        raise RefusedError(
            "Lifecycle rules cannot be set while a computer of this owner runs capsa 0.6.0, which would drop them. "
            "Upgrade or revoke that computer."
        )
    # By a clock that is behind, all marks would lie in the future.
    if time.is_disputed and (await read_timeline(view.sight.contents, now=math.inf)).is_paused:
        raise RefusedError(
            "The first lifecycle rule cannot be set on this host, because the other computers do not confirm its "
            "clock. Correct the clocks, or use another host."
        )


async def _begin_marks(connection: CommandContext) -> None:
    """Commit a day mark at once, since the uploads before the first one count from their writers' clocks."""
    contents = await connection.contents()
    time = await connection.link.ask(CheckExpiry())
    if time.is_responsible and not time.is_disputed:
        await mark_day(connection, contents, time)
