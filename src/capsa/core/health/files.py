"""Say whether an owner's files are safe, such as "Your 32 files are safe at Ben's", and what to do."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.catalog.gaps import advise_if_lost
from capsa.core.control.claims import BIN_DAYS, BinShare
from capsa.core.control.status import BalanceLine, PeerLine, StatusReply
from capsa.core.control.targets import TargetLine
from capsa.core.copies.grades import FileCount, Grade, GradeSummary
from capsa.core.health.targets import advise_check, advise_other_disk, name_with_times, unchecked_targets
from capsa.core.pause import PauseReason
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join, show_size
from capsa.core.text.times import WEEKDAYS, moment, tell_date, tell_since

_NAMED_MAX: Final = 3
_RESTING_SECONDS: Final = 3 * 86400
"""For how long computers that are off are no cause for alarm: people are away at weekends."""
_PLURALS: Final = {"is": "are", "has": "have"}
SECOND_COPY: Final = "Run 'capsa copies 2', so that a further computer keeps a copy."
_INVITE: Final = "Invite a person who will keep copies for you."


class Safety(StrEnum):
    """How safe the files are; only `SAFE` may be shown in green."""

    SAFE = "safe"
    """Every file has all its copies, other computers that answer have them all, and nothing else is wrong."""
    EMPTY = "empty"
    WORKING = "working"
    """Copies are being made or wait for another computer, or something cannot be told yet."""
    RISK = "risk"
    """The owner should act."""
    LOST = "lost"


class FileFacts(Struct, frozen=True):
    """What the node of an `owner` says; the other nodes that are `silent`; whether the keys are `locked`."""

    status: StatusReply
    summary: GradeSummary
    owner: bytes
    silent: tuple[PeerLine, ...] = ()
    locked: bool = False
    paused_until: datetime | None = None
    binned: BinShare | None = None
    """What the owner has in this node's bin; known only while a holder is full."""
    targets: tuple[TargetLine, ...] = ()
    pause_reason: PauseReason | None = None
    """Why the node has paused by itself."""
    guests: tuple[BalanceLine, ...] = ()
    """The other owners whose data this node holds; known only while the owner has no files."""

    @property
    def others(self) -> int:
        """Return how many other nodes the network has."""
        return self.status.alive + self.status.suspect + self.status.gone

    @property
    def keepers(self) -> tuple[str, ...]:
        """Return the other people whose computers have copies."""
        return tuple(dict.fromkeys(one.name for one in self.status.keepers if one.owner != self.owner))


class FileJudgment(Struct, frozen=True):
    """How safe the files are, in words; it `is_problem` if the owner is to be told once it lasts."""

    safety: Safety
    sentence: str
    advice: str = ""
    is_problem: bool = False


def is_resting(line: PeerLine) -> bool:
    """Whether a node that does not answer is expected back."""
    return bool(line.away_until) or 0 <= line.seen_seconds_ago < _RESTING_SECONDS


def weigh(summary: GradeSummary) -> tuple[Grade, FileCount | None]:
    """Return the worst grade of what the catalog needs, and a count whose figures fit it.

    Without a current count the claims decide, but the last count corrects them. What it could not account for stays so
    until the next count. Claims that it found no file for, as of a put that never ended, are still no fault.
    """
    count, worst = summary.count, summary.worst
    if count is None:
        return worst, None
    if count is summary.current or count.worst >= Grade.UNKNOWN:
        return count.worst, count
    if count.worst <= Grade.ASLEEP and count.marks.faults == summary.marks.faults:
        worst = Grade.ASLEEP if summary.asleep else Grade.SAFE
    return worst, count if count.marks.heads == summary.marks.heads and count.worst == worst else None


def judge_files(facts: FileFacts, now: datetime) -> FileJudgment:
    """Return how safe the files are; times are told in the time zone of `now`."""
    grade, count = weigh(facts.summary)
    if facts.targets and not facts.others and Grade.SHORT <= grade < Grade.UNKNOWN:
        return _judge_by_targets(facts, count, now)
    judged, filled = _judge_by_copies(facts, now), [line for line in facts.targets if line.updated]
    if not filled or judged.safety is Safety.EMPTY:
        return judged
    return replace(judged, sentence=f"{judged.sentence} Also on {name_with_times(filled, now)}.")


def _judge_by_targets(facts: FileFacts, count: FileCount | None, now: datetime) -> FileJudgment:
    """Judge the files of a computer that is the only one of its network."""
    apart = [line for line in facts.targets if not line.shares_disk]
    if not apart:
        names = join([line.name for line in facts.targets])
        sentence = f"Your files are on one disk only: {names} would be lost with it."
        return FileJudgment(Safety.RISK, sentence, "Add a target on another disk, or invite a person.", is_problem=True)
    if current := [line for line in apart if line.is_current]:
        if facts.summary.unchecked:
            return _judge_uncounted(facts)
        return FileJudgment(Safety.SAFE, f"{_yours(facts, count)} safe on {name_with_times(current, now)}.")
    advice = "" if any(line.is_busy for line in apart) else "Run 'capsa target sync' while a target is plugged in."
    if not (filled := [line for line in apart if line.updated]):
        return FileJudgment(Safety.RISK, "No target has all your files yet.", advice, is_problem=True)
    sentence = f"Your files are on {name_with_times(filled, now)}. Later changes are only on this computer."
    return FileJudgment(Safety.WORKING, sentence, advice)


def _judge_by_copies(facts: FileFacts, now: datetime) -> FileJudgment:
    summary, (grade, count) = facts.summary, weigh(facts.summary)
    lacking = grade >= Grade.SHORT and summary.wanted > 0
    if facts.status.shut_out:  # the others seem to be off, and are not
        sentence = "This computer cannot tell whether your files are safe at the others."
        return FileJudgment(Safety.WORKING, sentence, is_problem=True)
    if summary.searching and facts.status.alive and not (count and grade >= Grade.UNKNOWN):
        return FileJudgment(Safety.WORKING, "The other computers are being asked for your files.", "", lacking)
    if grade >= Grade.UNKNOWN:
        return _judge_missing(facts, grade, count, now)
    if grade >= Grade.SHORT and not facts.others:
        sentence = f"Only on this computer: {_some(count, '', Grade.SHORT, Grade.ALONE, Grade.UNCOPIED).lower()}."
        return FileJudgment(Safety.RISK, sentence, _INVITE, lacking)
    if grade is Grade.UNCOPIED and summary.has_only_copy:
        where = "on this computer only: another computer of yours stored them with one copy, and kept no local one"
        return FileJudgment(Safety.RISK, f"{_some(count, 'is', grade)} {where}.", SECOND_COPY, lacking)
    if grade is Grade.UNCOPIED:
        sentence = f"{_some(count, 'is', Grade.UNCOPIED)} on one computer only: no copies were asked for."
        return FileJudgment(Safety.RISK, sentence, "Store files with --copies 1 or more.", lacking)
    if grade >= Grade.SHORT:
        return _judge_lacking(facts, count, now)
    if summary.uploading:
        return FileJudgment(Safety.WORKING, "Files are being stored.", _leave_on(facts))
    only_snapshots = count is not None and count.only_snapshots
    if not summary.entries or (count is not None and not (any(count.files) or only_snapshots or summary.unchecked)):
        return FileJudgment(Safety.EMPTY, _tell_empty(facts), "" if facts.others or facts.targets else _INVITE)
    if summary.unchecked:
        return _judge_uncounted(facts)
    keepers = {one.node for one in facts.status.keepers}
    off = [line for line in facts.silent if line.node in keepers]
    if grade is Grade.ASLEEP or not facts.status.alive:
        return _judge_waiting(facts, off, f"{_some(count, 'has', grade)} copies there.", now)
    friends = [line for line in off if line.owner != facts.owner]
    return FileJudgment(
        Safety.SAFE, f"{_yours(facts, count)} safe {_where(facts)}. {_tell_silence(facts, friends, now)}".strip()
    )


def _judge_uncounted(facts: FileFacts) -> FileJudgment:
    sentence = "The files from your other computers have not been counted since they changed."
    return FileJudgment(Safety.WORKING, sentence, _count_anew(facts))


def _tell_empty(facts: FileFacts) -> str:
    """Say that the owner has no files, and how much this computer holds for whom."""
    if not (guests := sorted(facts.guests, key=lambda line: -line.kept_for)):
        return "Nothing is stored yet."
    shares = [f"{show_size(line.kept_for)} for {line.name or 'a former member'}" for line in guests[:_NAMED_MAX]]
    if rest := guests[_NAMED_MAX:]:
        shares.append(f"{show_size(sum(line.kept_for for line in rest))} for {count_of(len(rest), 'other member')}")
    return f"This computer holds {join(shares)}. You have not stored any files yet."


def _yours(facts: FileFacts, count: FileCount | None) -> str:
    """Return `Your 32 files are`."""
    if facts.summary.lost_catalogs:
        return "Your other files are"
    if count is not None and count.only_snapshots:
        return "Your snapshots are"
    files = sum(count.files) if count else 0
    return "Your file is" if files == 1 else f"Your {files:,} files are" if files else "Your files are"


def targets_to_check(facts: FileFacts, count: FileCount) -> list[TargetLine]:
    """Return the targets that may have what a count found on no computer."""
    return unchecked_targets(facts.targets, () if count.of(Grade.UNKNOWN, Grade.LOST) else count.damaged)


def _judge_missing(facts: FileFacts, grade: Grade, count: FileCount | None, now: datetime) -> FileJudgment:
    """Judge files that are on no computer that is known to have them."""
    offline = {line.node for line in facts.silent}
    hanging = [one.name for one in facts.summary.unanswered if one.node not in offline]
    if hanging and (count is None or grade is Grade.UNKNOWN):
        sentence = f"{_name_few(hanging)} did not answer, so not all copies of your files could be checked."
        return FileJudgment(Safety.RISK, sentence, "Leave the computers on: capsa asks again.", is_problem=True)
    if count is None and grade is Grade.UNKNOWN and any(map(is_resting, facts.silent)):  # as after a restart
        return _judge_waiting(facts, facts.silent, "Some data may be only there.", now, is_problem=True)
    if count is None:  # it may be the rest of a put that never ended
        sentence = "Some data is on no computer that answers; whether files need it is not known."
        return FileJudgment(Safety.RISK, sentence, _count_anew(facts), is_problem=True)
    old, last = count is not facts.summary.current, f"the last count ({tell_since(now, moment(count.at))})"
    if facts.summary.is_loss_outdated and not facts.locked:
        sentence = f"Your files have changed since {last}, which did not find everything."
        return FileJudgment(Safety.WORKING, sentence, _count_anew(facts), is_problem=True)
    when = f" at {last}" if old else ""
    if grade is Grade.UNKNOWN and facts.silent:
        unknown = f"{_some(count, '', grade)} could not be found{when}."
        judged = _judge_waiting(facts, facts.silent, unknown, now, is_problem=True)
        return replace(judged, advice=_count_anew(facts)) if old else judged
    advice = "Switch on all computers that had copies." if facts.silent else "Run 'capsa repair' to see which."
    sentence = f"{_some(count, '', grade)} could not be found on any computer{when}."
    names = [one[:ID_SHOWN] for one in count.damaged[:_NAMED_MAX]] + ["others"] * (len(count.damaged) > _NAMED_MAX)
    if unchecked := targets_to_check(facts, count):
        what = _some(count, "", grade)
        if names and not count.of(grade):
            what = f"Snapshot {names[0]}" if len(names) == 1 else f"Snapshots {join(names)}"
        where = join([line.name for line in unchecked])
        sentence = f"{what} could not be checked{when}: some data is on no computer, and may be on {where}."
        return FileJudgment(Safety.RISK, sentence, advise_check(unchecked), is_problem=True)
    if count.damaged:
        damaged = f"Snapshot {names[0]} is damaged" if len(names) == 1 else f"Snapshots {join(names)} are damaged"
        sentence = f"{sentence} {damaged}." if count.of(grade) else f"{damaged}{when}."
        advice = (
            "A backup repairs what is still on the disk. 'capsa verify' names the files that stay lost, "
            "and 'capsa forget ID' removes a damaged snapshot."
        )
    advice = advise_other_disk(facts.targets) or advice
    safety = Safety.LOST if grade is Grade.LOST else Safety.RISK
    return FileJudgment(safety, sentence, f"{advice} {_count_anew(facts)}" if old else advice, is_problem=True)


def _judge_lacking(facts: FileFacts, count: FileCount | None, now: datetime) -> FileJudgment:
    """Judge files that lack copies, by what these wait for."""
    status, wanted, grades = facts.status, facts.summary.wanted, (Grade.SHORT, Grade.ALONE)
    lack = f"{_some(count, 'lacks', *grades)} copies"
    if facts.paused_until is not None:
        sentence = f"{lack}: sending them is paused until {facts.paused_until.astimezone(now.tzinfo):%H:%M}."
        return FileJudgment(Safety.WORKING, sentence, is_problem=True)
    if full := list(dict.fromkeys(one.name for one in status.refusing)):
        sentence = f"{lack}: {join(full)} {'has' if len(full) == 1 else 'have'} no more space for you."
        advice = "Ask for more ('owner_limit' and 'capacity' in capsa.toml), or invite another person."
        return FileJudgment(Safety.RISK, sentence, f"{advice} {_tell_what_frees_space(facts, now)}", is_problem=True)
    if facts.silent and wanted > status.alive:
        waiting = f"{_some(count, 'waits', *grades)} for {'it' if len(facts.silent) == 1 else 'them'}."
        if count is not None and count.of(*grades) == count.of(Grade.ALONE) > 0:
            waiting = waiting.replace(" file", " new file")
        return _judge_waiting(facts, facts.silent, waiting, now, is_problem=True)
    if (more := wanted - facts.others) > 0:
        sentence = f"{lack} until {'another computer joins' if more == 1 else f'{more} more computers join'}."
        advice = f"{_INVITE} If fewer copies are enough, run 'capsa copies {facts.others}'."
        return FileJudgment(Safety.WORKING, sentence, advice, is_problem=True)
    if facts.pause_reason is not None:
        return FileJudgment(Safety.WORKING, f"{lack}; they will be made after the pause.", is_problem=True)
    disks = [line for line in facts.targets if not line.address.is_bucket]
    if absent := [line.name for line in disks if line.only_there and not line.is_present]:
        advice = f"Plug in {join(absent)} until the copies are made."
        return FileJudgment(Safety.WORKING, f"{lack}; some data is only on {join(absent)}.", advice, is_problem=True)
    end = f", done {tell_end(now, status.repair_seconds)}" if status.repair_seconds else ""
    return FileJudgment(Safety.WORKING, f"{lack}; they are being made{end}.", _leave_on(facts), is_problem=True)


def _tell_what_frees_space(facts: FileFacts, now: datetime) -> str:
    """Say how to get space back at full holders. Keep rules spare the last copied snapshot."""
    days, binned = facts.status.shortest_bin or BIN_DAYS, facts.binned
    advice = (
        "To free space there, delete large files and back up, thin out snapshots with 'capsa forget --keep-last N' "
        "(the last one that has copies always stays), or run 'capsa compact'. "
        "Files that were replaced since that snapshot need space beside their new versions until these have copies. "
        f"The space returns after {count_of(days, 'day')}, or when they run 'capsa bin empty'; "
        "'capsa repair' then sends the copies at once."
    )
    if binned is None:
        return advice
    until = moment(binned.until).astimezone(now.tzinfo) + timedelta(days=days - (facts.status.bin_days or days))
    when = tell_date(max(until, now), now)
    return f"{advice} Up to {show_size(binned.size)} that you removed earlier will be free by {when}."


def _judge_waiting(
    facts: FileFacts, silent: Sequence[PeerLine], what: str, now: datetime, *, is_problem: bool = False
) -> FileJudgment:
    """Judge files that depend on computers that are off: calmly, while one of these is expected back."""
    silent = silent or facts.silent
    sentence = f"{_tell_silence(facts, silent, now) or 'No other computer answers.'} {what}"
    if any(map(is_resting, silent)):
        return FileJudgment(Safety.WORKING, sentence, is_problem=is_problem)
    advice = "Have the computers switched on, and run 'capsa revoke' for one that is lost."
    if own := [line for line in silent if line.owner == facts.owner][:_NAMED_MAX]:
        if_lost = [advise_if_lost(line.node, line.name or "your other computer") for line in own]
        if_lost += ["Run 'capsa revoke' for any other that is lost."] * (len(own) < len(silent))
        advice = f"Have the computers switched on. {' '.join(if_lost)}"
    return FileJudgment(Safety.RISK, sentence, advice, is_problem=True)


def _tell_silence(facts: FileFacts, silent: Sequence[PeerLine], now: datetime) -> str:
    """Say whose computers are off, and since or until when; nothing if there are none."""
    if not silent:
        return ""
    people = {one.owner: one.name for one in facts.status.keepers}
    names = [f"{people.get(line.owner, line.name)}'s" for line in silent if line.owner != facts.owner]
    whose = _name_few(names, *(["your other"] if len(names) < len(silent) else []))
    computers = f"{'Y' + whose[1:] if not names else whose} {'computer' if len(silent) == 1 else 'computers'}"
    if all(line.away_until for line in silent):
        back = moment(min(line.away_until for line in silent)).astimezone(now.tzinfo)
        return f"{computers} {'is away' if len(silent) == 1 else 'are away, the first'} until {tell_date(back, now)}."
    if not (seen := [line.seen_seconds_ago for line in silent if line.seen_seconds_ago >= 0]):
        return f"{computers} {'does' if len(silent) == 1 else 'do'} not answer."
    since = tell_since(now, now - timedelta(seconds=min(seen)))
    return f"{computers} {'has' if len(silent) == 1 else 'have'} been off since {since}."


def _count_anew(facts: FileFacts) -> str:
    unlock = "'capsa unlock', then " if facts.locked else ""
    return f"Run {unlock}'capsa doctor' to count the files."


def _leave_on(facts: FileFacts) -> str:
    return f"Leave {'both' if facts.others == 1 else 'the'} computers on." if facts.others else _INVITE


def _where(facts: FileFacts) -> str:
    """Return `at Ben's and Cleo's`."""
    names = [f"{name}'s" for name in facts.keepers]
    places = [f"at {_name_few(names)}"] if names else []
    if any(one.owner == facts.owner for one in facts.status.keepers):
        places.append("on another computer of yours")
    return " and ".join(places) or "on other computers"


def _name_few(names: Sequence[str], *last: str) -> str:
    """Return `Ben's, Cleo's and 3 others'`."""
    names = sorted(set(names), key=str.casefold)
    if len(names) > _NAMED_MAX:
        names[_NAMED_MAX - 1 :] = [f"{len(names) - _NAMED_MAX + 1} others'"]
    return join([*names, *last])


def _some(count: FileCount | None, verb: str, *grades: Grade) -> str:
    """Return `3 of 12 files lack` for the files with these grades, given the verb in the singular."""
    number, files = (count.of(*grades), sum(count.files)) if count else (0, 0)
    if number == 1:
        return f"One file {verb}".strip()
    subject = "Some files" if count is None else "Snapshots, earlier versions or catalogs of your files"
    if number:
        subject = f"Your {count_of(files, 'file')}" if number == files else f"{number:,} of {count_of(files, 'file')}"
    return f"{subject} {_PLURALS.get(verb, verb.removesuffix('s'))}".strip()


def tell_end(now: datetime, seconds: int) -> str:
    """Say by when something ends, no more exactly than an estimate is."""
    if seconds < 90:
        return "in a minute"
    if seconds < 5400:
        return f"in {round(seconds / 60)} minutes"
    end = now + timedelta(seconds=min(seconds, 3650 * 86400))
    days = (end.date() - now.date()).days
    if days == 0:
        return f"by {end + timedelta(hours=1):%H}:00" if end.hour < 23 else "by midnight"
    if days < 7:
        return "by tomorrow" if days == 1 else f"by {WEEKDAYS[end.weekday()]}"
    return f"by {tell_date(end, now)}"
