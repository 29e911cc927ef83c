"""Find out which existing snapshots the keep rules of a schedule would forget, before the schedule is saved."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.forget import predict_forgotten
from capsa.api.snapshots.listing import find_snapshots
from capsa.core.backup.settings import BackupSettings
from capsa.core.snapshots.rules import describe_rules
from capsa.core.snapshots.runs import RunRecord
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import show_moment

_NAMED_MAX: Final = 5


class RetentionPreview(Struct, frozen=True):
    """What the first backup of a schedule does to the snapshots that the folder already has."""

    snapshots: tuple[str, ...] = ()
    """The ids of the snapshots that the backup may forget. It spares those with more copies than the newer ones."""
    warning: str = ""
    """A warning that names the keep rules and the snapshots that they would forget; empty if there are none."""


async def preview_retention(connection: CommandContext, settings: BackupSettings) -> RetentionPreview:
    """Return what a backup with these settings would forget if it ran now."""
    if not settings.forget:
        return RetentionPreview()
    next_run = RunRecord(b"", (await connection.contents()).lamport + 1, owns=True)
    if not (going := await predict_forgotten(connection, settings.key, settings.forget, next_run)):
        return RetentionPreview()
    existing = sum(one.prefix == settings.key for one in await find_snapshots(connection))
    names = [f"{one.id[:ID_SHOWN]} ({show_moment(one.created)})" for one in going[:_NAMED_MAX]]
    if len(going) > _NAMED_MAX:
        names.append(f"{len(going) - _NAMED_MAX:,} more")
    return RetentionPreview(
        tuple(one.id for one in going),
        f"The schedule keeps {describe_rules(settings.forget)}. So it will forget {len(going):,} of the "
        f"{count_of(existing, 'snapshot')} that {settings.key} has now: {join(names)}.",
    )
