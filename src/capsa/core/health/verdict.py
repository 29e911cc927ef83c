"""Say in one sentence whether an owner's files are safe, such as "Safe at Ben's: all 32 files", and what to do."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

from capsa.core.text.quantities import count_of
from capsa.core.text.times import MONTHS, WEEKDAYS

_NAMED_MAX: Final = 3


class Safety(StrEnum):
    """How safe the files are; only `SAFE` may be shown in green."""

    SAFE = "safe"
    """Every file has all the copies that it should have."""
    EMPTY = "empty"
    WORKING = "working"
    """Copies are missing: they are being made, or wait for another computer."""
    RISK = "risk"
    """Copies are missing, and the owner should act."""
    LOST = "lost"


class FileCounts(Struct, frozen=True):
    """Of all `files`, `away` ones have a copy on another computer, `complete` ones all copies, `lost` ones none."""

    files: int
    away: int
    complete: int
    lost: int = 0
    unknown: int = 0

    def __add__(self, other: FileCounts) -> FileCounts:
        return FileCounts(*(one + more for one, more in zip(astuple(self), astuple(other), strict=True)))


class HealthFacts(Struct, frozen=True):
    """What the sentence is made of.

    `counts` is None while the keys are locked. `lacking` says whether any data lacks copies, files or not. `keepers`
    are the people whose computers have copies; `own_keeper`: another computer of the owner has some. `others` is how
    many other computers the network has; `answering` of them answer, and one did so last at `heard`. `seconds_left` is
    what the missing copies still take at the rate of the last minutes. `full` names people whose computers have no more
    room for this owner. Files that lack copies are to be on `wanted` other computers. `trouble` is what is wrong with
    this computer. `away` names people who said that their computers are off for a while, if no other computer is on;
    the first is `back` then.
    """

    counts: FileCounts | None
    lacking: bool
    keepers: tuple[str, ...]
    own_keeper: bool = False
    others: int = 0
    answering: int = 0
    heard: datetime | None = None
    seconds_left: int | None = None
    full: tuple[str, ...] = ()
    wanted: int = 0
    trouble: str = ""
    away: tuple[str, ...] = ()
    back: datetime | None = None


def describe_health(facts: HealthFacts, now: datetime) -> tuple[Safety, str]:
    """Return how safe the files are, and the sentence that says so; times are told in the time zone of `now`."""
    safety, sentence = _of_files(facts, now)
    unknown = 0 if facts.counts is None else facts.counts.unknown
    if unknown and (facts.answering or safety is Safety.EMPTY):  # else it is said that nobody answers
        more = "" if safety is Safety.EMPTY else f"{sentence} "
        sentence = (
            f"{more}Nobody can tell about {_files(unknown)}{' more' if more else ''} now: some computers are off."
        )
        safety = Safety.WORKING if safety in {Safety.EMPTY, Safety.SAFE} else safety
    if facts.trouble:
        return (safety if safety is Safety.LOST else Safety.RISK), f"{sentence} But {facts.trouble}."
    return safety, sentence


def _of_files(facts: HealthFacts, now: datetime) -> tuple[Safety, str]:
    counts, where = facts.counts, _where(facts)
    silent = "" if facts.answering or not facts.others else _silence(facts, now)
    if counts is not None and counts.lost:
        hint = "switch on all computers that had copies" if facts.answering < facts.others else "see 'capsa verify'"
        return Safety.LOST, f"{_files(counts.lost)} of {counts.files:,} {_be(counts.lost)} on no computer now: {hint}."
    if counts is not None and not counts.files:
        invite = "" if facts.others else " Invite a person who will keep copies for you."
        return Safety.EMPTY, f"Nothing is stored yet.{invite}"
    if not (where if counts is None else counts.away):
        what = "" if counts is None else f": {_all(counts.files)}"
        if silent:
            return Safety.RISK, f"Only on this computer: {silent}."
        if not facts.others:
            return Safety.RISK, f"Only on this computer{what}. Invite a person who will keep copies for you."
        if counts is None and not facts.lacking:  # the files of the owner's other devices are not counted
            return Safety.RISK, "No other computer has copies of files that were stored from this one."
        if not facts.lacking:  # no copies were asked for
            return Safety.RISK, f"Only on this computer{what}. No copies were asked for."
        return _unfinished(facts), f"Only on this computer so far{what}; {_rest(facts, now)}."
    if counts is None:
        if facts.lacking:
            return _unfinished(facts), f"Partly safe {where}; {_rest(facts, now)}."
        return _settled(facts), f"Safe {where}: all files{f', but {silent}' if silent else ''}."
    if counts.away < counts.files:
        if not facts.lacking:
            few = f"{_files(counts.files - counts.away)} only on this computer, as asked"
            return Safety.RISK, f"Safe {where}: {counts.away:,} of {_files(counts.files)}; {few}."
        return _unfinished(facts), f"Safe {where}: {counts.away:,} of {_files(counts.files)}, {_rest(facts, now)}."
    if facts.lacking or counts.complete < counts.files:
        some = _files(counts.files - counts.complete) if counts.complete < counts.files else "some data"
        lack = "lacks" if some.startswith(("1 ", "some")) else "lack"
        until = _until(facts) or f", {_rest(facts, now)}"
        return _unfinished(facts), f"Safe {where}: {_all(counts.files)}; {some} still {lack} a copy{until}."
    return _settled(facts), f"Safe {where}: {_all(counts.files)}{f', but {silent}' if silent else ''}."


def _settled(facts: HealthFacts) -> Safety:
    if facts.answering or not facts.others:
        return Safety.SAFE
    return Safety.WORKING if facts.away else Safety.RISK  # nobody has to act while others are away as they said


def _unfinished(facts: HealthFacts) -> Safety:
    return Safety.WORKING if facts.answering and not facts.full else Safety.RISK


def _rest(facts: HealthFacts, now: datetime) -> str:
    """Say when the missing copies will exist, as far as that is known, and what helps."""
    if not facts.answering:
        return _silence(facts, now)
    if facts.full:
        room = f"{join(facts.full)} {'has' if len(facts.full) == 1 else 'have'} no more room for you"
        return f"{room}: ask for more, or invite another person"
    end = "the rest follows" if facts.seconds_left is None else f"the rest {tell_end(now, facts.seconds_left)}"
    return f"{end}; leave {'both' if facts.others == 1 else 'the'} computers on"


def _until(facts: HealthFacts) -> str:
    """Say what the last copies wait for, if there are fewer other computers than copies."""
    if facts.full or not facts.answering or facts.wanted <= facts.answering:
        return ""
    people = facts.wanted - facts.others
    if people <= 0:
        return " until more computers are on"
    return f" until {'another person joins' if people == 1 else f'{people} more people join'}: send an invite"


def _silence(facts: HealthFacts, now: datetime) -> str:
    if facts.away and facts.back is not None:
        day = _date(facts.back.astimezone(now.tzinfo), now)
        people = sorted(facts.away, key=str.casefold)
        if len(people) == 1:
            return f"{people[0]} is away until {day}"
        return f"{join(people) if len(people) <= _NAMED_MAX else 'the others'} are away, the first until {day}"
    return f"nobody else answers{'' if facts.heard is None else f' since {tell_since(now, facts.heard)}'}"


def _where(facts: HealthFacts) -> str:
    """Return `at Ben's and Cleo's`, or nothing if no other computer has copies, as far as is known."""
    if not facts.keepers and not facts.own_keeper:  # the owner's other devices know who keeps what they stored
        return "on other computers" if facts.counts is not None and facts.counts.away else ""
    people = sorted(set(facts.keepers), key=str.casefold)
    shown = [f"{name}'s" for name in people[: _NAMED_MAX if len(people) <= _NAMED_MAX else _NAMED_MAX - 1]]
    if len(people) > len(shown):
        shown.append(f"{len(people) - len(shown)} others'")
    own = ["on another computer of yours"] if facts.own_keeper else []
    return " and ".join([*([f"at {join(shown)}"] if shown else []), *own])


def join(words: Sequence[str]) -> str:
    """Return `Ben, Cleo and Dora`."""
    return " and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))


def _files(number: int) -> str:
    return count_of(number, "file")


def _all(number: int) -> str:
    return "the only file" if number == 1 else f"all {_files(number)}"


def _be(number: int) -> str:
    return "is" if number == 1 else "are"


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
    return f"by {_date(end, now)}"


def tell_since(now: datetime, then: datetime) -> str:
    """Say since when something is so."""
    then = then.astimezone(now.tzinfo)
    days = (now.date() - then.date()).days
    if days <= 0:
        return f"{then:%H:%M}"
    if days < 7:
        return "yesterday" if days == 1 else WEEKDAYS[then.weekday()]
    return _date(then, now)


def _date(day: datetime, now: datetime) -> str:
    return f"{day.day} {MONTHS[day.month - 1]}{'' if day.year == now.year else f' {day.year}'}"
