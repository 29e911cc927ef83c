"""List this computer's targets, with the snapshots that each one lacks."""

from __future__ import annotations

import os
from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import settings_or_defaults
from capsa.api.results import OtherTarget, moment_if
from capsa.client.copies.replication import cached_summary
from capsa.core.control.targets import Condition, ListTargets, TargetLine
from capsa.core.copies.grades import GradeSummary, TargetCoverage
from capsa.core.health.parity import advise_on_missing_parity, warn_of_corrections
from capsa.core.health.targets import OVERDUE_DAYS, check_overdue, describe_target, find_places, is_overdue, protecting
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.target_kinds import FOLDER_KIND, kind_of
from capsa.core.targets.typed_places import looks_remote
from capsa.core.text.times import moment
from capsa.errors import CapsaError, NotFoundError, UsageError
from capsa.suppression import suppress_and_log

if TYPE_CHECKING:
    from capsa.client.listings.snapshots import StoredSnapshot

_ID_SIZE_MIN: Final = 4


class Target(Struct, frozen=True):
    """A folder, a bucket or a remote location with a complete copy of this computer's files."""

    id: str
    name: str
    location: str
    """The path or URL at which the target was last seen."""
    updated: datetime | None
    """When the target was last completely up to date; None if it never was."""
    current: bool
    """Whether the target has all of this computer's files and snapshots now; on a server, those of all servers."""
    present: bool
    """Whether the target was connected at the node's last check."""
    busy: bool
    """Whether the target is being written to, and must not be unplugged."""
    overdue: bool
    """Whether the target's last complete update, or else its addition, is older than the setting `target_days`."""
    same_disk: bool
    """Whether the target is on the same disk as the files that it protects."""
    size: int
    """The bytes that this computer stores on the target."""
    only_there: int
    """The bytes on this target that are neither in this computer's store nor on another target."""
    bin_days: int
    """For how many days the target keeps removed files."""
    failure: str
    """Why the last update of the target did not finish; empty if it did, or if the target was merely absent."""
    sentence: str
    """A summary of the target's state, for display."""
    lacks: tuple[str, ...] | None = None
    """The short ids of this computer's snapshots that the target lacks; None while the keys are locked."""
    may_lack_inherited: bool = False
    """Whether the target may lack files of your revoked computers, because they are unknown on this computer.

    The target can be reported as up to date (`current`) all the same.
    """
    files: int | None = None
    """How many of the owner's current files the target has; None if they were not counted since the last change."""
    condition: str = Condition.ABSENT.value
    """The target's state at the last check: `present`, `absent`, `unreadable`, `damaged` or `emptied`."""
    kind: str = FOLDER_KIND.name
    """The type of target: `folder`, `s3`, `sftp` or `rclone`; `unknown` if it needs a later version of capsa."""
    parity: bool = False
    """Whether this computer writes parity data to the target, so that bad sectors can be corrected."""
    corrected_sectors: int = 0
    """How many bad sectors of 4 KiB this computer has corrected on the target, including acknowledged sectors."""
    objects_without_parity: int = 0
    """How many of this computer's objects on the target lacked parity after the last update; 0 if parity is off."""
    parity_advice: str = ""
    """How to add the missing parity; empty if none is missing."""

    @classmethod
    def of_other(cls, other: OtherTarget) -> Target:
        """Convert another computer's target to a `Target` on which this computer has stored nothing."""
        return cls(
            other.id,
            other.name,
            other.location,
            None,
            current=False,
            present=False,
            busy=False,
            overdue=False,
            same_disk=False,
            size=0,
            only_there=0,
            bin_days=0,
            failure="",
            sentence=other.sentence,
            lacks=None,
            kind=kind_of(other.location).name,
        )


async def ask_targets(connection: CommandContext, *, look: bool = False) -> tuple[TargetLine, ...]:
    """Return what the node knows of the targets."""
    return (await connection.link.ask(ListTargets(look))).lines


async def ask_coverage(connection: CommandContext) -> TargetCoverage:
    """Return how completely the targets cover the owner's data, and whether they take the place of other members."""
    return (await cached_summary(connection.link)).targets if await ask_targets(connection) else TargetCoverage()


async def find_recovery_targets(connection: CommandContext) -> list[TargetLine]:
    """Return the targets that a new computer would recover from, because there is no member to recover from."""
    return protecting(await ask_targets(connection)) if (await ask_coverage(connection)).replace_members else []


async def list_targets(connection: CommandContext) -> list[Target]:
    """Return the targets, after a look at which disks are plugged in."""
    return await describe_targets(connection, await ask_targets(connection, look=True))


async def describe_targets(
    connection: CommandContext, lines: Sequence[TargetLine], summary: GradeSummary | None = None
) -> list[Target]:
    """Convert the node's target records to public `Target` results. Passing `summary` avoids asking the node for it."""
    places = find_places(lines, summary or await cached_summary(connection.link)) if lines else ()
    snapshots: Sequence[StoredSnapshot] | None = None
    if connection.opened is not None and not all(line.is_current for line in lines):
        # This import is deferred because most computers have no target.
        from capsa.client.listings.snapshots import read_snapshots

        with suppress_and_log(CapsaError, reason="The snapshots that an outdated target lacks are shown as unknown."):
            snapshots = await read_snapshots(connection.link, await connection.contents())
    now, days = moment(connection.clock.now()).astimezone(), overdue_days(connection)
    targets = []
    for place in places:
        line, lacks = place.line, None
        if line.is_current or snapshots is not None:
            lacks = tuple(one[:ID_SHOWN] for one in await lacking_snapshots(connection, line, snapshots or ()))
        targets.append(
            Target(
                line.id,
                line.name,
                line.address.location.decode(errors="replace"),
                moment_if(line.updated),
                line.is_current and not (line.lacks or line.silent_servers),
                line.is_present,
                line.is_busy,
                is_overdue(line, now.timestamp(), days),
                line.shares_disk,
                line.size,
                line.only_there,
                line.bin_days,
                line.failure,
                describe_target(place, lacks or (), now),
                lacks,
                line.may_lack_inherited,
                place.files,
                line.condition.value,
                line.address.kind.name,
                parity=line.parity.is_on,
                corrected_sectors=line.parity.corrected,
                objects_without_parity=line.parity.unprotected,
                parity_advice=advise_on_missing_parity(line).text,
            )
        )
    return targets


async def lacking_snapshots(
    connection: CommandContext, line: TargetLine, snapshots: Sequence[StoredSnapshot]
) -> tuple[str, ...]:
    """Return the ids of those snapshots that a target lacks: mostly those that were made after its last update."""
    if line.is_current:
        return tuple(dict.fromkeys(line.lacks))
    home = connection.home.node
    had = max((mark.sequence for mark in line.heads if mark.device == home), default=0)
    later = (one for one in snapshots if one.entry.dot.device == home and one.entry.dot.sequence > had)
    # Compaction writes an old snapshot again, with the same id.
    new = {one.entry.key: one.id for one in later if one.created >= line.updated or one.id == one.record.batch.hex()}
    # A snapshot is finished when its first record is replaced. Later records only change its name, pin or copies.
    with suppress_and_log(CapsaError, reason="All snapshots with a later record count as missing from the target."):
        for path, view in (await (await connection.contents()).look_up_all(new)).items():
            if any(one.dot.device == home and one.dot.sequence <= had for one in view.removals):
                del new[path]
    return tuple(dict.fromkeys((*line.lacks, *new.values())))


async def warn_of_overdue_targets(connection: CommandContext) -> list[str]:
    """Return a warning with advice for each target that is overdue."""
    now, days = moment(connection.clock.now()).astimezone(), overdue_days(connection)
    findings = (check_overdue(line, now, days) for line in await ask_targets(connection))
    return [f"{finding.message} {finding.remedy}" for finding in findings if finding]


async def warn_of_bad_sectors(connection: CommandContext) -> tuple[str, ...]:
    """Return a warning with advice for each target whose corrected sectors are not acknowledged.

    Without an answer from the node there are none, so that a command which has done its work does not fail here.
    """
    with suppress_and_log(CapsaError, reason="The health status also reports corrected sectors."):
        return warn_of_corrections(await ask_targets(connection))
    return ()


def overdue_days(connection: CommandContext) -> int:
    """Return after how many days without an update a target is overdue."""
    return settings_or_defaults(connection.home.root).target_days or OVERDUE_DAYS


def find_target[Named: (TargetLine, OtherTarget)](lines: Sequence[Named], word: str) -> Named | None:
    """Find a target by its name or the beginning of its id; None if none matches, `UsageError` if several do."""
    typed = word.strip().casefold()
    found = {line.id: line for line in reversed(lines) if line.id == typed} or {
        line.id: line
        for line in reversed(lines)
        if line.name.casefold() == typed or (len(typed) >= _ID_SIZE_MIN and line.id.startswith(typed))
    }
    if len(found) > 1:
        ids = ", ".join(f"{line.id} ({line.name})" for line in found.values())
        raise UsageError(f"{word!r} matches several targets.", f"Give the id of the one that you mean: {ids}.")
    return next(iter(found.values()), None)


def named_target(lines: Sequence[TargetLine], word: str) -> TargetLine:
    """Return the target with this name, id or location; `NotFoundError` if there is none."""
    location = os.fsencode(word.rstrip("/"))
    there = [line for line in lines if line.address.location == location]
    if (found := find_target(lines, word) or (there[0] if len(there) == 1 else None)) is None:
        known = f"This computer has: {', '.join(line.name for line in lines)}." if lines else "This computer has none."
        # The message does not repeat a remote location, because that may contain a password.
        if looks_remote(word):
            raise NotFoundError("No target has this name or location.", known)
        raise NotFoundError(f"No target is called {word!r}.", known)
    return found
