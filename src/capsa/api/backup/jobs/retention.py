"""Find out which existing snapshots the keep rules of a schedule would forget, before the schedule is saved."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.forget import predict_forgotten
from capsa.api.snapshots.listing import find_snapshots
from capsa.core.backup.settings import BackupSettings
from capsa.core.snapshots.rules import KEEP_EVERYTHING, describe_rules, lasting_rules
from capsa.core.snapshots.runs import RunRecord
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import show_moment

_NAMED_MAX: Final = 5


class RetentionPreview(Struct, frozen=True):
    """What the keep rules of a new schedule do to the snapshots that the folder already has."""

    snapshots: tuple[str, ...] = ()
    """The ids of the snapshots that the rules may forget. They spare those with more copies than the newer ones."""
    warning: str = ""
    """A warning that names the keep rules and the snapshots that they would forget; empty if there are none."""


async def preview_retention(
    connection: CommandContext, settings: BackupSettings, *, are_named: bool
) -> RetentionPreview:
    """Return the existing snapshots that the keep rules of a schedule would forget.

    If the user has named the rules, these are the snapshots that the next backup forgets. For default rules, they also
    include those that later backups would forget, even after this computer has replaced the one that made them.
    """
    if not settings.forget:
        return RetentionPreview()
    rules = settings.forget if are_named else lasting_rules(settings.forget)
    next_run = RunRecord(b"", (await connection.contents()).lamport + 1, owns=True)
    going = await predict_forgotten(connection, settings.key, rules, next_run, of_all_computers=not are_named)
    if not going:
        return RetentionPreview()
    existing = sum(one.prefix == settings.key for one in await find_snapshots(connection))
    names = [f"{one.id[:ID_SHOWN]} ({show_moment(one.created)})" for one in going[:_NAMED_MAX]]
    if len(going) > _NAMED_MAX:
        names.append(f"{len(going) - _NAMED_MAX:,} more")
    return RetentionPreview(
        tuple(one.id for one in going),
        f"The schedule keeps {describe_rules(settings.forget)}. So it will {'' if are_named else 'eventually '}forget "
        f"{len(going):,} of the {count_of(existing, 'snapshot')} that {settings.key} has now: {join(names)}.",
    )


def settle_retention(
    settings: BackupSettings, preview: RetentionPreview, *, are_named: bool, answer: bool | None
) -> tuple[BackupSettings, str]:
    """Return the schedule to save, and a warning that says what happens to the existing snapshots, if any is needed.

    `answer` is whether the user agreed to the preview; None if nobody was asked. Without an answer, only rules that the
    user has named may forget existing snapshots. Otherwise the schedule keeps all snapshots.
    """
    if not preview.snapshots:
        return settings, ""
    if answer or (answer is None and are_named):
        return settings, preview.warning
    return replace(settings, forget=KEEP_EVERYTHING), keeping_all(settings.key).text if answer is None else ""


def keeping_all(stored_path: str) -> Advice:
    """Say that a schedule got no default keep rules, and how to set rules."""
    return Advice.of(
        f"The schedule keeps all snapshots of {stored_path}, because the default keep rules would forget earlier ones."
    ) + at_terminal("To limit them, set the schedule again with rules such as --keep-daily 30.")
