"""Decide how safe an owner's files are, and why. `capsa.core.health.sentences` puts the judgment into words."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from enum import Enum, StrEnum, auto
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.control.claims import BinShare
from capsa.core.control.status import BalanceLine, PeerLine, StatusReply
from capsa.core.control.targets import Condition, TargetLine
from capsa.core.copies.grades import FileCount, Grade, GradeSummary, effective_grade
from capsa.core.health.departures import DepartedMember
from capsa.core.health.targets import Extent, Place, find_places, unchecked_targets
from capsa.core.pause import PauseReason

_EXPECTED_BACK_SECONDS: Final = 3 * 86400
"""How long a computer may be offline before that is a cause for alarm. It allows for a weekend away."""
SETTINGS_ENTRIES_MAX: Final = 200
"""A catalog with more entries than this is taken to have files: a change of schedules or targets adds only two."""


class Safety(StrEnum):
    """How safe the files are; only `SAFE` may be shown in green."""

    SAFE = "safe"
    """Every file has all its copies, other computers that answer have them all, and nothing else is wrong.

    While the network has no other node, targets take the place of these computers."""
    EMPTY = "empty"
    WORKING = "working"
    """Copies are being made or wait for another computer, or something cannot be told yet."""
    RISK = "risk"
    """The owner should act."""
    LOST = "lost"


class Situation(Enum):
    """The specific reason why the owner's files are, or are not, safe."""

    SAFE = auto()
    SAFE_ON_TARGETS = auto()
    EMPTY = auto()
    STORING = auto()
    """A put is under way."""

    # --- not everything is known

    SHUT_OUT = auto()
    """The other members reject this node, so they only seem to be offline."""
    SEARCHING = auto()
    """The files' safety is not known yet: members are being asked what they store for the owner's other computers."""
    STORING_ELSEWHERE = auto()
    """No copy is known to be missing, but the members were last asked before another computer's latest writes."""
    UNCOUNTED = auto()
    """The files of the owner's other computers have changed since their copies were last counted."""
    HOLDERS_OFFLINE = auto()
    """No copy is missing, but the computers with the copies of some files do not answer."""
    TARGETS_UNCHECKED = auto()
    """An earlier release filled the targets, and kept no record of their contents."""

    # --- copies are missing

    NO_OTHER_PLACE = auto()
    """The network has no other node, and this computer has no target."""
    ONLY_SAME_DISK = auto()
    """All targets are on the same disk as the files."""
    NO_FILLED_TARGET = auto()
    """No update of an independent target has finished, or its result was damaged since."""
    TARGETS_BEHIND = auto()
    ONLY_COPY_HERE = auto()
    """This computer has the only copy of files that another of the owner's computers stored without a local copy."""
    NO_COPIES_WANTED = auto()
    PAUSED_BY_OWNER = auto()
    PAUSED_AUTOMATICALLY = auto()
    HOLDERS_FULL = auto()
    AWAITING_HOLDERS = auto()
    AWAITING_DISK = auto()
    """The data for the missing copies is only on a target that is not plugged in."""
    TOO_FEW_MEMBERS = auto()
    COPYING = auto()

    # --- data was not found

    UNANSWERED = auto()
    """A member is online, but has not said what it holds."""
    MAYBE_OFFLINE = auto()
    """Some data is missing, but may be on offline computers that are expected back.

    The affected files have not been determined yet.
    """
    UNCOUNTED_LOSS = auto()
    """Some stored blocks are on no computer any more, and it is not known yet whether any file needs them."""
    OUTDATED_LOSS = auto()
    """The last file count found data missing, but the catalog has changed since."""
    MISSING_WHILE_OFFLINE = auto()
    MAYBE_ON_TARGETS = auto()
    MISSING = auto()


class FileFacts(Struct, frozen=True):
    """The inputs from which the safety of an owner's files is judged."""

    status: StatusReply
    summary: GradeSummary
    owner: bytes
    silent: tuple[PeerLine, ...] = ()
    """The other nodes that do not answer."""
    locked: bool = False
    """Whether the owner's keys are locked, so that the files cannot be counted."""
    paused_until: datetime | None = None
    binned: BinShare | None = None
    """What the owner has in this node's bin; known only while a holder is full."""
    targets: tuple[TargetLine, ...] = ()
    pause_reason: PauseReason | None = None
    """Why the node has paused by itself."""
    guests: tuple[BalanceLine, ...] = ()
    """The other owners whose data this node holds; known only while the owner has no files."""
    has_one_owner: bool = False
    """Whether all other computers are the owner's own, as in a cluster; known only while they are too few or full."""
    irrevocable: frozenset[bytes] = frozenset()
    """The owners of silent nodes whom this member may not revoke."""
    owner_names: Mapping[bytes, str] = {}
    """The names of the members who own the silent nodes."""
    is_deserted: bool = False
    """Whether every other member has been gone for long, and this computer could go on alone."""
    has_left_last: bool = False
    """Whether this computer has left the network as its owner's last one, and could go on alone."""
    departed: tuple[DepartedMember, ...] = ()
    """The members who have left; known only while copies are missing, or no other member holds any."""

    @property
    def others(self) -> int:
        """Return how many other nodes the network has."""
        return self.status.alive + self.status.suspect + self.status.gone

    @property
    def may_have_no_files(self) -> bool:
        """Whether the owner may have stored nothing: no file is known, and the small catalog may hold only settings."""
        count, is_small = self.summary.count, self.summary.entries <= SETTINGS_ENTRIES_MAX
        return is_small and (count is None or count.is_empty)

    @property
    def holder_names(self) -> tuple[str, ...]:
        """Return the names of the other members whose computers store copies of the owner's files."""
        return tuple(dict.fromkeys(one.name for one in self.status.holders if one.owner != self.owner))


class FileJudgment(Struct, frozen=True):
    """How safe the files are, and why."""

    safety: Safety
    situation: Situation
    is_problem: bool = False
    """Whether the owner is to be alerted if the situation lasts."""
    nodes: tuple[PeerLine, ...] = ()
    """The offline nodes that the judgment is about."""
    names: tuple[str, ...] = ()
    """The names of the members that the situation is about."""
    targets: tuple[TargetLine, ...] = ()
    """The targets that the situation is about."""
    grade: Grade = Grade.SAFE
    """The replication level of the worst replicated data that the owner still needs."""
    count: FileCount | None = None
    """The last tally of the owner's files by replication level, if it agrees with the worst current level."""
    places: tuple[Place, ...] = ()
    """What each target has of the files."""


def is_expected_back(line: PeerLine) -> bool:
    """Whether a node that does not answer is expected back."""
    return bool(line.away_until) or 0 <= line.seen_seconds_ago < _EXPECTED_BACK_SECONDS


def judge_files(facts: FileFacts) -> FileJudgment:
    """Return how safe the files are."""
    grade, count = effective_grade(facts.summary)
    places = find_places(facts.targets, facts.summary)
    return replace(_judge(facts, grade, count, places), grade=grade, count=count, places=places)


def _judge(facts: FileFacts, grade: Grade, count: FileCount | None, places: Sequence[Place]) -> FileJudgment:
    summary = facts.summary
    lacks_copies = grade >= Grade.SHORT and summary.wanted > 0
    if facts.status.shut_out:
        return FileJudgment(Safety.WORKING, Situation.SHUT_OUT, is_problem=True)
    is_lagging = summary.lag_milliseconds is not None
    is_searching = summary.searching and not (is_lagging or summary.covers_finished_writes)
    if is_searching and facts.status.alive and not (count and grade >= Grade.UNKNOWN):
        return FileJudgment(Safety.WORKING, Situation.SEARCHING, lacks_copies)
    if grade >= Grade.UNKNOWN:
        return _judge_missing(facts, grade, count)
    if _is_empty(summary, grade, count):
        return FileJudgment(Safety.EMPTY, Situation.EMPTY)
    if summary.targets.replace_members and (grade >= Grade.SHORT or not summary.targets.has_catalog):
        return _judge_lacking_targets(facts, places)
    if grade >= Grade.SHORT and not facts.others:
        return FileJudgment(Safety.RISK, Situation.NO_OTHER_PLACE, lacks_copies)
    if grade is Grade.UNCOPIED:
        situation = Situation.ONLY_COPY_HERE if summary.has_only_copy else Situation.NO_COPIES_WANTED
        return FileJudgment(Safety.RISK, situation, lacks_copies)
    if grade >= Grade.SHORT:
        return _judge_lacking_holders(facts)
    # A server is always being written to, so only its finished writes are judged.
    if summary.uploading and not summary.covers_finished_writes:
        return FileJudgment(Safety.WORKING, Situation.STORING)
    if is_lagging and not summary.covers_finished_writes and facts.status.alive and grade is Grade.SAFE:
        return FileJudgment(Safety.WORKING, Situation.STORING_ELSEWHERE)
    if summary.unchecked:
        return FileJudgment(Safety.WORKING, Situation.UNCOUNTED)
    if summary.targets.replace_members:
        return FileJudgment(Safety.SAFE, Situation.SAFE_ON_TARGETS)
    holders = {one.node for one in facts.status.holders}
    offline = tuple(line for line in facts.silent if line.node in holders)
    if grade is Grade.ASLEEP or not facts.status.alive:
        return _judge_waiting(Situation.HOLDERS_OFFLINE, offline or facts.silent)
    friends = tuple(line for line in offline if line.owner != facts.owner)
    return FileJudgment(Safety.SAFE, Situation.SAFE, nodes=friends)


def _is_empty(summary: GradeSummary, grade: Grade, count: FileCount | None) -> bool:
    """Whether the owner has no files and no snapshots. The catalog may still record schedules and targets."""
    if summary.uploading:
        return False
    if not summary.entries:
        return grade < Grade.SHORT
    if count is None and summary.count and summary.count.marks.heads == summary.marks.heads:
        # The count's grades are outdated, but it still tells whether the unchanged catalog has any files.
        count = summary.count
    return count is not None and count.is_empty and not summary.unchecked


def _judge_lacking_targets(facts: FileFacts, places: Sequence[Place]) -> FileJudgment:
    """Return the health status of files that are on no backup target with its own disk, with the cause.

    This applies while the owner relies on targets instead of other members' computers.
    """
    independent = [line for line in facts.targets if not line.shares_disk]
    if not independent:
        return FileJudgment(Safety.RISK, Situation.ONLY_SAME_DISK, is_problem=True, targets=facts.targets)
    if unchecked := tuple(place.line for place in places if place.extent is Extent.UNCHECKED and place.is_independent):
        return FileJudgment(Safety.WORKING, Situation.TARGETS_UNCHECKED, targets=unchecked)
    intact = (line for line in independent if line.condition not in (Condition.DAMAGED, Condition.EMPTIED))
    if not any(line.updated for line in intact):
        return FileJudgment(Safety.RISK, Situation.NO_FILLED_TARGET, is_problem=True)
    return FileJudgment(Safety.WORKING, Situation.TARGETS_BEHIND)


def targets_to_check(facts: FileFacts, count: FileCount) -> list[TargetLine]:
    """Return the targets that have, or may have, the data that a file count found on no computer."""
    unchecked = unchecked_targets(facts.targets, () if count.of(Grade.UNKNOWN, Grade.LOST) else count.damaged)
    with_last_copies = {share.target for share in count.shares if share.has_last_copies}
    return [line for line in facts.targets if line in unchecked or line.id in with_last_copies]


def _judge_missing(facts: FileFacts, grade: Grade, count: FileCount | None) -> FileJudgment:
    """Judge the safety of the files when some data could not be found on any computer."""
    offline = {line.node for line in facts.silent}
    hanging = tuple(one.name for one in facts.summary.unanswered if one.node not in offline)
    if hanging and (count is None or grade is Grade.UNKNOWN):
        return FileJudgment(Safety.RISK, Situation.UNANSWERED, is_problem=True, names=hanging)
    # This is usual after a restart, while the computers that have the data are offline.
    if count is None and grade is Grade.UNKNOWN and any(map(is_expected_back, facts.silent)):
        return _judge_waiting(Situation.MAYBE_OFFLINE, facts.silent, is_problem=True)
    # Without a file count, this is not called a loss, because the data may belong to a put that never finished.
    if count is None:
        return FileJudgment(Safety.RISK, Situation.UNCOUNTED_LOSS, is_problem=True)
    if facts.summary.is_loss_outdated and not facts.locked:
        return FileJudgment(Safety.WORKING, Situation.OUTDATED_LOSS, is_problem=True)
    if grade is Grade.UNKNOWN and facts.silent:
        return _judge_waiting(Situation.MISSING_WHILE_OFFLINE, facts.silent, is_problem=True)
    if unchecked := targets_to_check(facts, count):
        return FileJudgment(Safety.RISK, Situation.MAYBE_ON_TARGETS, is_problem=True, targets=tuple(unchecked))
    return FileJudgment(Safety.LOST if grade is Grade.LOST else Safety.RISK, Situation.MISSING, is_problem=True)


def _judge_lacking_holders(facts: FileFacts) -> FileJudgment:
    """Return the health status of under-replicated files, with the cause, such as a pause or full or offline peers."""
    status, wanted = facts.status, facts.summary.wanted
    if facts.paused_until is not None:
        return FileJudgment(Safety.WORKING, Situation.PAUSED_BY_OWNER, is_problem=True)
    if full := _name_full_holders(facts):
        return FileJudgment(Safety.RISK, Situation.HOLDERS_FULL, is_problem=True, names=full)
    if facts.silent and (wanted > status.alive or facts.summary.awaits_writer):
        return _judge_waiting(Situation.AWAITING_HOLDERS, facts.silent, is_problem=True)
    if wanted > facts.others:
        return FileJudgment(Safety.WORKING, Situation.TOO_FEW_MEMBERS, is_problem=True)
    if facts.pause_reason is not None:
        return FileJudgment(Safety.WORKING, Situation.PAUSED_AUTOMATICALLY, is_problem=True)
    if absent := tuple(line for line in facts.targets if line.only_there and line.is_absent):
        return FileJudgment(Safety.WORKING, Situation.AWAITING_DISK, is_problem=True, targets=absent)
    return FileJudgment(Safety.WORKING, Situation.COPYING, is_problem=True)


def _name_full_holders(facts: FileFacts) -> tuple[str, ...]:
    """Return the names of the computers whose lack of space keeps the missing copies from being made.

    This computer meets no refusals for the data of the owner's other computers, so it counts the nodes with space.
    """
    status = facts.status
    with_space = status.alive - len(status.full_nodes) + (not status.full)
    if not facts.summary.watched_short or with_space > facts.summary.wanted:
        return tuple(dict.fromkeys(one.name for one in status.refusing))
    names = dict.fromkeys(one.name for one in (*status.refusing, *status.full_nodes))
    return (*names, "this computer") if status.full else tuple(names)


def _judge_waiting(situation: Situation, silent: tuple[PeerLine, ...], *, is_problem: bool = False) -> FileJudgment:
    """Judge files that depend on offline computers. They are at risk only if none of these is expected back."""
    if any(map(is_expected_back, silent)):
        return FileJudgment(Safety.WORKING, situation, is_problem, nodes=silent)
    return FileJudgment(Safety.RISK, situation, is_problem=True, nodes=silent)
