"""List this computer's targets, with the snapshots that each one lacks."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Final, TypeVar

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_status
from capsa.api.home.settings import settings_or_defaults
from capsa.api.results import OtherTarget, moment_if
from capsa.core.control.targets import ListTargets, TargetLine, Targets
from capsa.core.health.targets import OVERDUE_DAYS, describe_target, is_overdue
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.times import moment
from capsa.errors import CapsaError, NotFoundError, UnknownKindError

if TYPE_CHECKING:
    from capsa.client.listings.snapshots import StoredSnapshot

_ID_SIZE_MIN: Final = 4
_Named = TypeVar("_Named", TargetLine, OtherTarget)


class Target(Struct, frozen=True):
    """A folder or a bucket with a complete copy of this computer's files."""

    id: str
    name: str
    location: str
    """Where it was seen last."""
    updated: datetime | None
    """When it last had everything."""
    current: bool
    """Whether it has everything now."""
    present: bool
    """Whether it was there when the node looked last."""
    busy: bool
    """Whether it is being written, and must not be unplugged."""
    overdue: bool
    same_disk: bool
    """Whether it is on the same disk as the files."""
    size: int
    """The bytes that this computer has on it."""
    only_there: int
    """The bytes that are neither in this computer's store nor on another target."""
    bin_days: int
    failure: str
    sentence: str
    """All that in words."""
    lacks: tuple[str, ...] | None = None
    """The short ids of this computer's snapshots that it does not have; None while the keys are locked."""
    may_lack_inherited: bool = False
    """Whether revoked computers may have stored files that are unknown here, which `current` does not count."""

    @classmethod
    def of_other(cls, other: OtherTarget) -> Target:
        """Return another computer's target as one on which this computer has nothing."""
        flags = dict.fromkeys(("current", "present", "busy", "overdue", "same_disk"), False)
        return cls(
            other.id,
            other.name,
            other.location,
            None,
            **flags,
            size=0,
            only_there=0,
            bin_days=0,
            failure="",
            sentence=other.sentence,
            lacks=None,
        )


async def ask_targets(connection: HomeConnection, *, look: bool = False) -> tuple[TargetLine, ...]:
    """Return what the node knows of the targets; a running node of an earlier release knows none."""
    with suppress(UnknownKindError):
        return (await connection.link.ask(ListTargets(look), Targets)).lines
    return ()


async def ask_sole_targets(connection: HomeConnection) -> tuple[TargetLine, ...]:
    """Return the targets while the network has no other node, and they take the place of holders; else none."""
    if not (lines := await ask_targets(connection)):
        return ()
    status = await ask_status(connection.link)
    return () if status.alive or status.suspect or status.gone else lines


async def list_targets(connection: HomeConnection) -> list[Target]:
    """Return the targets, after a look at which disks are plugged in."""
    return await describe_targets(connection, await ask_targets(connection, look=True))


async def describe_targets(connection: HomeConnection, lines: Sequence[TargetLine]) -> list[Target]:
    """Return what the node says of targets as programs see it."""
    snapshots: Sequence[StoredSnapshot] | None = None
    if connection.opened is not None and not all(line.is_current for line in lines):
        from capsa.client.listings.snapshots import read_snapshots  # here, since most homes have no target

        with suppress(CapsaError):
            snapshots = await read_snapshots(connection.link, await connection.contents())
    now, days = moment(connection.clock.now()).astimezone(), overdue_days(connection)
    targets = []
    for line in lines:
        lacks = None
        if line.is_current or snapshots is not None:
            lacks = tuple(one[:ID_SHOWN] for one in lacking_snapshots(connection, line, snapshots or ()))
        targets.append(
            Target(
                line.id,
                line.name,
                line.address.location.decode(errors="replace"),
                moment_if(line.updated),
                line.is_current and not line.lacks,
                line.is_present,
                line.is_busy,
                is_overdue(line, now.timestamp(), days),
                line.shares_disk,
                line.size,
                line.only_there,
                line.bin_days,
                line.failure,
                describe_target(line, lacks or (), now),
                lacks,
                line.may_lack_inherited,
            )
        )
    return targets


def lacking_snapshots(
    connection: HomeConnection, line: TargetLine, snapshots: Sequence[StoredSnapshot]
) -> tuple[str, ...]:
    """Return the ids of those snapshots that a target lacks: mostly those that were made after its last update."""
    home = connection.home.node
    had = max((mark.sequence for mark in line.heads if mark.device == home), default=0)
    later = (one for one in snapshots if one.entry.dot.device == home and one.entry.dot.sequence > had)
    # Compaction writes an old snapshot again, with the same id.
    new = (one.id for one in later if one.created >= line.updated or one.id == one.record.batch.hex())
    return tuple(dict.fromkeys((*line.lacks, *(() if line.is_current else new))))


def overdue_days(connection: HomeConnection) -> int:
    """Return after how many days without an update a target is overdue."""
    return settings_or_defaults(connection.home.root).target_days or OVERDUE_DAYS


def find_target(lines: Sequence[_Named], word: str) -> _Named | None:
    """Return the target with this name, or with an id that begins so."""
    typed = word.strip().casefold()
    by_id = [line for line in lines if len(typed) >= _ID_SIZE_MIN and line.id.startswith(typed)]
    return next((line for line in lines if line.name.casefold() == typed), by_id[0] if len(by_id) == 1 else None)


def named_target(lines: Sequence[TargetLine], word: str) -> TargetLine:
    """Return the target with this name, id or location; `NotFoundError` if there is none."""
    location = os.fsencode(word.rstrip("/"))
    there = [line for line in lines if line.address.location == location]
    if (found := find_target(lines, word) or (there[0] if len(there) == 1 else None)) is None:
        known = f"This computer has: {', '.join(line.name for line in lines)}." if lines else "This computer has none."
        raise NotFoundError(f"No target is called {word!r}.", known)
    return found
