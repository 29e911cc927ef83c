"""Describe how up to date each target is, and check its health. An absent disk is normal until it is overdue."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime
from enum import Enum, auto
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, Hint, advise, at_terminal
from capsa.core.control.targets import Condition, TargetLine
from capsa.core.copies.grades import Grade, GradeSummary, effective_grade
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.fat32 import FOLDER_IS_FULL, USE_EXFAT
from capsa.core.health.parity import check_corrections, check_parity, describe_parity
from capsa.core.health.space import SEE_USAGE, is_out_of_space
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.targets.layout import FOLDER
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import moment, tell_since

OVERDUE_DAYS: Final = 14
_NAMED_MAX: Final = 3
_RESERVATION: Final = "(another disk or an offline member may have more from your revoked computers)"


def is_overdue(line: TargetLine, now: float, days: int) -> bool:
    """Whether a target's last complete update, or else its addition, was more than the given days ago."""
    return now - (line.updated or line.added) > days * 86400


class Extent(Enum):
    """How much of the owner's needed data a target has."""

    EVERYTHING = auto()
    ALL_FILES = auto()
    """The target has all current files, but lacks snapshots, earlier versions or the newest catalog."""
    SOME_FILES = auto()
    EARLIER_VERSIONS = auto()
    """The target has only earlier versions, and none of the current files."""
    NOTHING = auto()
    UNCHECKED = auto()
    """The target's contents are unknown, because the earlier release that updated it kept no record."""


class Place(Struct, frozen=True):
    """What one target has of the owner's files."""

    line: TargetLine
    extent: Extent
    files: int | None = None
    """The number of current files on the target; None without an up-to-date file count."""
    total: int = 0
    """How many current files the owner has; 0 without a current count."""

    @property
    def is_independent(self) -> bool:
        """Whether the target would outlive the disk with the owner's files."""
        return not self.line.shares_disk


def find_places(lines: Sequence[TargetLine], summary: GradeSummary) -> tuple[Place, ...]:
    """Return how much of the data each target has, from the current file count or else from the claims."""
    return tuple(_find_place(line, summary) for line in lines)


def _find_place(line: TargetLine, summary: GradeSummary) -> Place:
    count, is_complete = summary.current, line.id in summary.targets.complete
    if line.listed is None and not is_complete:
        return Place(line, Extent.UNCHECKED if line.updated else Extent.NOTHING)
    if count is None:
        # An update asks the other servers for their claims, so their catalogs need not be checked against them.
        is_checked = line.is_of_cluster or not summary.unchecked
        if is_complete and is_checked and effective_grade(summary)[0] < Grade.UNKNOWN:
            return Place(line, Extent.EVERYTHING)
        return Place(line, Extent.SOME_FILES if line.has_data else Extent.NOTHING)
    total = sum(count.files)
    if (share := next((one for one in count.shares if one.target == line.id), None)) is None:
        has_nothing_to_keep = is_complete and not total and count.worst < Grade.UNKNOWN
        return Place(line, Extent.EVERYTHING if has_nothing_to_keep else Extent.NOTHING, 0, total)
    if share.files < total:
        extent = Extent.SOME_FILES if share.files else Extent.EARLIER_VERSIONS
    elif share.has_rest and line.is_current:
        extent = Extent.EVERYTHING
    else:
        extent = Extent.ALL_FILES if total else Extent.EARLIER_VERSIONS
    return Place(line, extent, share.files, total)


def protecting(lines: Sequence[TargetLine]) -> list[TargetLine]:
    """Return the targets on other disks from which a new computer could recover a backup."""
    return [line for line in lines if line.updated and (line.has_data or line.listed is None) and not line.shares_disk]


def unchecked_targets(lines: Sequence[TargetLine], snapshots: Collection[str] = ()) -> list[TargetLine]:
    """Return the targets that may have data which no computer has. While there are any, that data is not called lost.

    A target is ruled out if it is present and was searched in vain, or if it is known to lack all these `snapshots`.
    """

    def was_searched(line: TargetLine) -> bool:
        if line.observed.unreadable or line.observed.is_older_copy:
            return False
        has_lost_data = line.condition in (Condition.DAMAGED, Condition.EMPTIED)
        # An update by this computer has recorded all that the target has. A recovery alone does not search its bin.
        is_known = line.is_current and line.listed is not None and line.updated >= line.added
        if line.is_present and (line.failure or (line.is_current and line.lacks_other_computers)):
            return True
        is_within_reach = not (line.is_absent or line.condition is Condition.UNREADABLE)
        return is_within_reach and (has_lost_data or (is_known and not line.has_read_error))

    return [
        line for line in lines if not was_searched(line) and not (snapshots and set(line.lacks).issuperset(snapshots))
    ]


def advise_check(unchecked: Sequence[TargetLine]) -> Hint:
    """Return advice on how to search the given targets for missing data, and to get that data back."""
    if absent := [line for line in unchecked if line.is_absent]:
        names = join([line.name for line in absent])
        return advise("{connect} {names}, and run `capsa verify`.", connect=verb_to_connect(absent), names=names)
    if older := [line for line in unchecked if line.observed.is_older_copy]:
        return advise_other_disk(older) + advise("If not, `capsa verify` names the missing files.")
    return advise("Run `capsa verify`.")


def verb_to_connect(absent: Sequence[TargetLine]) -> str:
    """Return the first words of the advice to make absent targets available."""
    return "Plug in" if all(line.address.kind.is_removable for line in absent) else "Connect to"


def advise_other_disk(lines: Sequence[TargetLine]) -> Hint:
    """Suggest that another disk may have the lost data, if a target is an older copy or was never updated.

    After a recovery from such a target, the rest is usually on a disk that this computer does not know yet.
    """
    if older := [line.name for line in lines if line.observed.is_older_copy]:
        return advise(
            "If you have a newer copy of {names}, run `capsa recover --from PLACE` with it.", names=join(older)
        )
    if not (names := [line.name for line in lines if not line.updated]):
        return ""
    return advise(
        "A disk other than {names} may have the missing data: run `capsa recover --from DISK`.", names=join(names)
    )


def name_with_times(lines: Sequence[TargetLine], now: datetime) -> str:
    """List targets with the times of their contents, as in "USB-1, as of Tuesday, and on NAS, as of 14:05"."""
    return ", and on ".join(f"{line.name}, as of {tell_since(now, moment(line.as_of))}" for line in lines)


def describe_contents(
    *, lacks_snapshots: bool, may_lack_inherited: bool, lacks_other_computers: bool, silent_servers: Sequence[str]
) -> str:
    """Say what an up-to-date target has. Every message takes these words from here, so that none promises more."""
    if silent_servers:
        files = f"all known files ({join(list(silent_servers))} did not answer, and may have more)"
    elif may_lack_inherited:
        files = f"all known files {_RESERVATION}"
    elif lacks_other_computers:
        files = "this computer's files"
    else:
        files = "your files" if lacks_snapshots else "everything"
    return f"{files}, but not all earlier snapshots" if lacks_snapshots else files


def describe_target(place: Place, lacks: Sequence[str], now: datetime) -> str:
    """Summarize a target's contents and condition in one line. `lacks` has the ids of its missing snapshots."""
    line, parts = place.line, [_describe_extent(place, bool(lacks), now)]
    if line.condition is Condition.DAMAGED:
        parts.append("is damaged")
    if lacks and line.condition is not Condition.EMPTIED:
        named = [one[:ID_SHOWN] for one in lacks[-_NAMED_MAX:]]
        earlier = [count_of(len(lacks) - _NAMED_MAX, "earlier one")] if len(lacks) > _NAMED_MAX else []
        parts.append(f"lacks {'snapshot' if len(lacks) == 1 else 'snapshots'} {join([*named, *earlier])}")
    elif line.updated and line.listed is not None and not (line.is_current or line.failure or line.fault):
        parts.append("lacks the changes since")
    parts += describe_parity(line)
    if line.observed.other_place:
        parts.append(f"last updated at {line.observed.other_place.decode(errors='replace')}")
    if line.is_busy:
        parts.append("being updated")
    elif line.condition is Condition.UNREADABLE:
        parts.append("cannot be read now")
    elif line.is_out_of_reach:
        parts.append("out of reach")
    elif line.address.kind.is_removable and not line.shares_disk:
        parts.append("not plugged in" if line.is_unplugged else "can be unplugged" if line.is_current else "plugged in")
    return "; ".join(parts + ["on the same disk as your files"] * line.shares_disk)


def _describe_extent(place: Place, lacks_snapshots: bool, now: datetime) -> str:
    line, as_of = place.line, f"as of {tell_since(now, moment(place.line.as_of))}"
    if line.condition is Condition.EMPTIED:
        return "was emptied"
    if place.extent is Extent.UNCHECKED:
        return f"was updated {as_of}, and has not been checked since capsa was upgraded"
    has_reservation = line.may_lack_inherited or line.lacks_other_computers
    has_all_but_reservation = line.is_current and has_reservation and place.files in (None, place.total)
    if not lacks_snapshots and (place.extent is Extent.EVERYTHING or has_all_but_reservation):
        contents = describe_contents(
            lacks_snapshots=False,
            may_lack_inherited=line.may_lack_inherited,
            lacks_other_computers=line.lacks_other_computers and place.extent is not Extent.EVERYTHING,
            silent_servers=line.silent_servers,
        )
        return f"has {contents}, {as_of}"
    if place.extent is Extent.NOTHING:
        if not line.updated:
            return "no backup on it yet"
        return f"has none of your files {_RESERVATION}" if line.may_lack_inherited else "has none of your files"
    if place.files is None:
        # Under steady writes, no count is ever current, but each finished update has all that was written before it.
        is_whole = line.is_of_cluster and line.updated and not (line.failure or line.fault or line.silent_servers)
        files = "the cluster's files" if is_whole and not line.is_current else "some files"
    else:
        files = "your files" if place.files == place.total else f"{place.files:,} of {count_of(place.total, 'file')}"
    return f"has {files} {_RESERVATION}, {as_of}" if line.may_lack_inherited else f"has {files} {as_of}"


def check_place(line: TargetLine) -> list[Finding]:
    """Return a warning if a target's last update went to another place than the recorded one."""
    if not (place := line.observed.other_place.decode(errors="replace")):
        return []
    message = f"{line.name} was not at its usual place, so its last update went to {place}, which may be a copy."
    remedy = advise(
        "If so, connect the original, and run `capsa target sync`. If the disk has moved, run: "
        "`capsa target add {place}`",
        web="If so, connect the original, and update it. If the disk has moved, add it again under Backups.",
        place=place,
    )
    return [Finding("target", Level.WARNING, message, remedy)]


def check_targets(lines: Sequence[TargetLine], now: datetime, days: int, *, has_members: bool) -> list[Finding]:
    """Return findings on the targets whose last update failed, that have a fault, lack parity, or are overdue.

    A refused write is an error if no other place takes new data: neither a member, nor a target on another disk.
    """
    has_other_place = has_members or not all(_refuses_writes(line) or line.shares_disk for line in lines)
    findings = []
    for line in lines:
        if finding := _check_fault(line) or check_overdue(line, now, days):
            is_error = _refuses_writes(line) and not has_other_place
            findings.append(replace(finding, level=Level.ERROR) if is_error else finding)
        findings += _check_reads(line) + check_place(line) + check_parity(line)
    return findings + check_corrections(lines)


def _refuses_writes(line: TargetLine) -> bool:
    return bool(line.observed.refusal) or is_out_of_space(line.name, line.failure)


def _check_fault(line: TargetLine) -> Finding | None:
    start, failure = _begin_advice(line), line.failure or line.observed.refusal
    ask_why = advise("Run `capsa target sync` for advice.", web="Update it for advice.")
    if is_out_of_space(line.name, failure):
        message, remedy = failure, "Free some space on it, or use a larger one." + SEE_USAGE
    elif failure.endswith(FOLDER_IS_FULL):
        message, remedy = failure, Advice.of(USE_EXFAT)
    elif line.observed.is_older_copy and not line.observed.refusal:
        message = f"{line.name} lacks an update that this computer has written, so it may be an older copy."
        remedy = advise("{run} `capsa target sync`.", web="{update} it.", **start)
    elif failure:
        message, remedy = failure, ask_why
    elif line.condition is Condition.EMPTIED:
        message = f"{line.name} was emptied: the backups of this computer are gone from it."
        remedy = advise("{run} `capsa target sync` to fill it again.", web="{update} it to fill it again.", **start)
    elif line.condition is Condition.DAMAGED:
        message = f"{line.name} has lost some of its data."
        remedy = advise("{run} `capsa target sync`.", web="{update} it.", **start)
        remedy += "Then back up, to store again what no other place has."
    elif line.condition is Condition.UNREADABLE:
        message, remedy = f"{line.name} cannot be read now.", ask_why
    else:
        return None
    return Finding("target", Level.WARNING, message, remedy)


def _check_reads(line: TargetLine) -> list[Finding]:
    """Return a finding if objects of a target could not be read, or its last check has failed."""
    observed = line.observed
    remedy = advise(
        "{run} `capsa target sync --check`.", web="{update} it with Check and repair.", **_begin_advice(line)
    )
    if observed.unreadable:
        files = count_of(len(observed.unreadable), "file")
        message = f"{files} on {line.name} could not be read, such as {FOLDER}/{line.id}/{observed.unreadable[0]}."
        return [Finding("target", Level.WARNING, message, "Check the permissions and the disk there." + remedy)]
    if observed.failed_check:
        return [
            Finding("target", Level.WARNING, f"The check of {line.name} has failed. {observed.failed_check}", remedy)
        ]
    return []


def check_lost_blocks(lines: Sequence[TargetLine], damaged: int) -> tuple[list[Finding], int]:
    """Attribute a node's `damaged` blocks to the targets that had their only copy; also return how many are local."""
    findings = []
    for line in lines:
        if count := min(damaged, line.observed.lost_blocks):
            message = f"{line.name} lacks {count_of(count, 'block')} of which this computer has no copy."
            remedy = "A backup stores again what is still in your folders." + at_terminal(
                "If you have another copy of {name}, run `capsa recover --from PLACE` with it.", name=line.name
            )
            findings.append(Finding("blocks", Level.ERROR, message, remedy))
            damaged -= count
    return findings, damaged


def _begin_advice(line: TargetLine) -> dict[str, str]:
    """Return the first words of the advice to update a target: `run` for a terminal, and `update` for the web UI."""
    if line.is_unplugged:
        return {"run": "Plug it in, and run", "update": "Plug it in, and update"}
    return {"run": "Run", "update": "Update"}


def check_overdue(line: TargetLine, now: datetime, days: int) -> Finding | None:
    """Return a warning if a target's last complete update was more than the given days ago."""
    if not is_overdue(line, now.timestamp(), days):
        return None
    since = tell_since(now, moment(line.updated or line.added))
    remedy = advise(
        "{run} `capsa target sync`. If it is permanently gone, run `capsa target remove {name}`.",
        web="{update} it. If it is permanently gone, remove it.",
        name=line.name,
        **_begin_advice(line),
    )
    return Finding("target", Level.WARNING, f"{line.name} has not been updated since {since}.", remedy)
