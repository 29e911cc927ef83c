"""Put a `FileJudgment` into words, such as "Your 32 files are safe at Ben's", and say what to do."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final, assert_never

from msgspec import Struct

from capsa.advice import Advice, Hint, Remedy, advise, at_terminal, join_advice
from capsa.core.catalog.gaps import advise_if_lost
from capsa.core.control.claims import BIN_DAYS
from capsa.core.control.status import PeerLine
from capsa.core.copies.grades import FileCount, Grade
from capsa.core.health.departures import advise_rescue, tell_departures, tell_kept_copies, who_may_keep_copies
from capsa.core.health.files import FileFacts, FileJudgment, Safety, Situation
from capsa.core.health.space import SEE_USAGE
from capsa.core.health.targets import Extent, Place, advise_check, advise_other_disk, name_with_times, verb_to_connect
from capsa.core.ids import format_id
from capsa.core.members.upgrades import UPGRADE_HINT
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join, show_size
from capsa.core.text.times import WEEKDAYS, moment, tell_date, tell_since

_NAMED_MAX: Final = 3
_PLURALS: Final = {"is": "are", "has": "have"}
_LACKING: Final = (Grade.SHORT, Grade.ALONE)
_SECOND_COPY: Final = advise(
    "Run `capsa copies 2`, so that a further computer keeps a copy.",
    web="Choose two copies, so that a further computer keeps one.",
)
_NEW_PLACES: Final = (Remedy("target add", ("DISK",), ("DISK",)), Remedy("invite"))
_INVITE: Final = Advice(
    "Invite a person who will keep copies for you.", "Invite a person to keep copies.", (Remedy("invite"),)
)
_ADD_COMPUTER: Final = advise(
    "Add another computer: run `capsa join --kit FILE` on it, with your recovery kit.",
    web="Add another computer with your recovery kit.",
)
_FIRST_PLACE: Final = advise(
    "Add a disk with `capsa target add DISK`, or a friend with `capsa invite`.",
    web="Add a disk, or invite a person to keep copies.",
)
_OTHER_DISK: Final = Advice(
    "Add a target on another disk, or invite a person.", "Add another disk, or invite a person.", _NEW_PLACES
)
_GO_ALONE: Final = advise(
    "If the others do not come back, `capsa leave --alone` lets you go on with your own disks.",
    web="If the others do not come back, you can go on with your own disks: run 'capsa leave --alone' in a terminal.",
)
_SYNC_NOW: Final = advise("Run `capsa target sync`.", web="Update your disk.")
_SYNC: Final = advise(
    "Run `capsa target sync` while a target is connected.",
    web="Connect your disk or server, and update it.",
)
SYNC_ADVICE: Final = (_SYNC_NOW, _SYNC)
"""The forms of the general advice to update the targets, which names no particular target."""


class Wording(Struct, frozen=True):
    """The text that tells the owner how safe the files are, and what to do."""

    sentence: str
    """One or a few sentences on where the files are."""
    advice: Hint = ""
    """What the owner should do; empty if nothing."""


def describe_files(judgment: FileJudgment, facts: FileFacts, now: datetime) -> Wording:
    """Describe how safe the files are, with advice. Times are shown in the time zone of `now`."""
    wording = _Describer(judgment, facts, now).describe()
    if judgment.safety is Safety.SAFE and facts.may_have_no_files:
        wording = Wording(f"{wording.sentence} Whether it includes any files has not been checked yet.")
    if facts.is_deserted and judgment.safety not in (Safety.SAFE, Safety.EMPTY):
        wording = Wording(wording.sentence, join_advice(wording.advice, _GO_ALONE))
    if judgment.safety is Safety.EMPTY:
        return wording
    if not facts.summary.targets.replace_members:
        wording = Wording(" ".join((wording.sentence, *_tell_places(judgment.places, now, also=True))), wording.advice)
    return _add_departures(wording, judgment, facts, now)


def _add_departures(wording: Wording, judgment: FileJudgment, facts: FileFacts, now: datetime) -> Wording:
    """Mention the members who have left. They come first if they may have missing data, because that chance ends."""
    if judgment.situation in (Situation.SHUT_OUT, Situation.SEARCHING):
        return wording
    if judgment.grade >= Grade.UNKNOWN and (keepers := who_may_keep_copies(facts.departed, now.timestamp())):
        sentence = " ".join((*tell_kept_copies(keepers, now), wording.sentence))
        return Wording(sentence, join_advice(advise_rescue(keepers), wording.advice))
    return Wording(" ".join((wording.sentence, *tell_departures(facts.departed, now))), wording.advice)


class _Describer:
    """Builds the sentence and the advice for one judgment of how safe the files are."""

    def __init__(self, judgment: FileJudgment, facts: FileFacts, now: datetime) -> None:
        self._judgment = judgment
        self._count = judgment.count
        self._facts = facts
        self._now = now

    def describe(self) -> Wording:
        judgment, facts, now = self._judgment, self._facts, self._now
        targets, lack = join([line.name for line in judgment.targets]), f"{self._some('lacks', *_LACKING)} copies"
        match judgment.situation:
            case Situation.SAFE:
                return Wording(f"{self._yours()} safe {self._where()}. {self._tell_silence()}".strip())
            case Situation.SAFE_ON_TARGETS:
                return Wording(self._tell_safe_targets())
            case Situation.EMPTY:
                return Wording(self._tell_empty(), "" if facts.others or facts.targets else _FIRST_PLACE)
            case Situation.STORING:
                return Wording("Files are being stored.", self._advise_leaving_on())
            case Situation.SHUT_OUT:
                return Wording("This computer cannot tell whether your files are safe at the others.")
            case Situation.SEARCHING:
                return Wording("The other computers are being asked for your files.")
            case Situation.STORING_ELSEWHERE:
                return Wording("The copies of the newest files from your other computers are being counted.")
            case Situation.UNCOUNTED:
                sentence = "The files from your other computers have not been counted since they changed."
                return Wording(sentence, self._advise_counting())
            case Situation.HOLDERS_OFFLINE:
                return self._tell_waiting(f"{self._some('has', judgment.grade)} copies there.")
            case Situation.TARGETS_UNCHECKED:
                verb = "has" if len(judgment.targets) == 1 else "have"
                sentence = f"{targets} {verb} not been checked since capsa was upgraded."
                return Wording(" ".join((*self._tell_independent_places(), sentence)), self._advise_sync())
            case Situation.NO_OTHER_PLACE:
                files = self._some("", *_LACKING, Grade.UNCOPIED).lower()
                return Wording(f"Only on this computer: {files}.", _FIRST_PLACE)
            case Situation.ONLY_SAME_DISK:
                sentence = f"Your files are on one disk only: {targets} would be lost with it."
                return Wording(sentence, _OTHER_DISK)
            case Situation.NO_FILLED_TARGET:
                sentences = ("No target has all your files.", *self._tell_independent_places())
                return Wording(" ".join(sentences), self._advise_sync())
            case Situation.TARGETS_BEHIND:
                sentences = (*self._tell_independent_places(), "Later changes are only on this computer.")
                return Wording(" ".join(sentences), self._advise_sync())
            case Situation.ONLY_COPY_HERE:
                why = "another computer of yours stored them with one copy, and kept no local one"
                return Wording(f"{self._some('is', Grade.UNCOPIED)} on this computer only: {why}.", _SECOND_COPY)
            case Situation.NO_COPIES_WANTED:
                sentence = f"{self._some('is', Grade.UNCOPIED)} on one computer only: no copies were asked for."
                return Wording(
                    sentence, advise("Store files with --copies 1 or more.", web="Choose more copies under Settings.")
                )
            case Situation.PAUSED_BY_OWNER:
                until = (facts.paused_until or now).astimezone(now.tzinfo)
                return Wording(f"{lack}: sending them is paused until {until:%H:%M}.")
            case Situation.PAUSED_AUTOMATICALLY:
                return Wording(f"{lack}; they will be made after the pause.")
            case Situation.HOLDERS_FULL:
                verb = "has" if len(judgment.names) == 1 else "have"
                return Wording(f"{lack}: {join(judgment.names)} {verb} no more space for you.", self._advise_on_space())
            case Situation.AWAITING_HOLDERS:
                return self._tell_awaited_holders()
            case Situation.AWAITING_DISK:
                sentence = f"{lack}; some data is only on {targets}."
                return Wording(sentence, f"{verb_to_connect(judgment.targets)} {targets} until the copies are made.")
            case Situation.TOO_FEW_MEMBERS:
                more = facts.summary.wanted - facts.others
                sentence = f"{lack} until {'another computer joins' if more == 1 else f'{more} more computers join'}."
                more_computers = _ADD_COMPUTER if facts.has_one_owner else _INVITE
                return Wording(sentence, more_computers + _advise_fewer_copies(facts.others))
            case Situation.COPYING:
                end = f", done {tell_end(now, facts.status.repair_seconds)}" if facts.status.repair_seconds else ""
                return Wording(f"{lack}; they are being made{end}.", self._advise_leaving_on())
            case Situation.UNANSWERED:
                names = _name_few(judgment.names)
                sentence = f"{names} did not answer, so not all copies of your files could be checked."
                return Wording(sentence, "Leave the computers on: capsa asks again.")
            case Situation.MAYBE_OFFLINE:
                return self._tell_waiting("Some data may be only there.")
            case Situation.UNCOUNTED_LOSS:
                sentence = "Some data is on no computer that answers; whether files need it is not known."
                return Wording(sentence, self._advise_counting())
            case Situation.OUTDATED_LOSS:
                sentence = f"Your files have changed since {self._name_last_count()}, which did not find everything."
                return Wording(sentence, self._advise_counting())
            case Situation.MISSING_WHILE_OFFLINE:
                waiting = self._tell_waiting(f"{self._some('', judgment.grade)} could not be found{self._when()}.")
                return Wording(waiting.sentence, self._advise_counting()) if self._is_count_old else waiting
            case Situation.MAYBE_ON_TARGETS:
                sentence = f"{self._name_unchecked()} could not be checked{self._when()}"
                sentence += f": some data is on no computer, and may be on {targets}."
                return Wording(sentence, advise_check(judgment.targets))
            case Situation.MISSING:
                return self._tell_missing()
            case _ as unknown:
                assert_never(unknown)

    # --- files

    def _yours(self) -> str:
        """Return the start of a sentence about all of the owner's files, such as "Your 32 files are"."""
        if self._facts.may_have_no_files:
            return "All stored data is"
        if self._facts.summary.lost_catalogs:
            return "Your other files are"
        if self._count is not None and self._count.only_snapshots:
            return "Your snapshots are"
        return _all_files_are(sum(self._count.files) if self._count else 0)

    def _some(self, verb: str, *grades: Grade) -> str:
        """Return a sentence opening such as "3 of 12 files lack", for the files at the given replication levels.

        `verb` is given in the singular.
        """
        count = self._count
        number, files = (count.of(*grades), sum(count.files)) if count else (0, 0)
        if number == 1:
            return f"One file {verb}".strip()
        subject = "Some files" if count is None else "Snapshots, earlier versions or catalogs of your files"
        if number:
            counted = count_of(files, "file")
            subject = f"Your {counted}" if number == files else f"{number:,} of {counted}"
        return f"{subject} {_PLURALS.get(verb, verb.removesuffix('s'))}".strip()

    def _tell_empty(self) -> str:
        """Say that the owner has no files, and how much this computer holds for whom."""
        if not (guests := sorted(self._facts.guests, key=lambda line: -line.kept_for)):
            return "Nothing is stored yet."
        shares = [f"{show_size(line.kept_for)} for {line.name or 'a former member'}" for line in guests[:_NAMED_MAX]]
        if rest := guests[_NAMED_MAX:]:
            shares.append(f"{show_size(sum(line.kept_for for line in rest))} for {count_of(len(rest), 'other member')}")
        return f"This computer holds {join(shares)}. You have not stored any files yet."

    # --- targets in place of members

    def _tell_safe_targets(self) -> str:
        """Name the independent targets that have everything; if none has, say how the data is spread over them."""
        independent = [place for place in self._judgment.places if place.is_independent]
        if complete := [place.line for place in independent if place.extent is Extent.EVERYTHING]:
            return f"{self._yours()} safe on {name_with_times(complete, self._now)}."
        if current := [one.line for one in independent if one.extent is Extent.ALL_FILES and one.line.is_current]:
            where = name_with_times(current, self._now)
            return f"{self._yours()} safe on {where}. Some snapshots or earlier versions also need your other targets."
        return " ".join(
            (f"{self._yours()} safe, but no single target has everything.", *self._tell_independent_places())
        )

    def _tell_independent_places(self) -> list[str]:
        return _tell_places([place for place in self._judgment.places if place.is_independent], self._now, also=False)

    def _advise_sync(self) -> Hint:
        separate = [line for line in self._facts.targets if not line.shares_disk]
        if any(line.is_busy for line in separate):
            return ""
        return _SYNC_NOW if any(line.is_present for line in separate) else _SYNC

    # --- members

    def _where(self) -> str:
        """Return a phrase that says whose computers have the copies, such as "at Ben's and Cleo's"."""
        facts = self._facts
        names = [f"{name}'s" for name in facts.holder_names]
        places = [f"at {_name_few(names)}"] if names else []
        if own := sum(one.owner == facts.owner for one in facts.status.holders):
            places.append(f"on {'another computer' if own == 1 else 'other computers'} of yours")
        return " and ".join(places) or "on other computers"

    def _advise_leaving_on(self) -> Hint:
        if others := self._facts.others:
            return f"Leave {'both' if others == 1 else 'the'} computers on."
        return "" if self._facts.targets else _FIRST_PLACE

    def _tell_awaited_holders(self) -> Wording:
        count = self._count
        them = "it" if len(self._judgment.nodes) == 1 else "them"
        if any(place.is_independent and place.extent is Extent.EVERYTHING for place in self._judgment.places):
            return self._tell_waiting(f"{self._some('lacks', *_LACKING)} copies, but can be restored without {them}.")
        waiting = f"{self._some('waits', *_LACKING)} for {them}."
        if count is not None and count.of(*_LACKING) == count.of(Grade.ALONE) > 0:
            waiting = waiting.replace(" file", " new file")
        return self._tell_waiting(waiting)

    def _tell_waiting(self, consequence: str) -> Wording:
        """Say which computers are off and what follows from that, with advice if none of them is expected back."""
        sentence = f"{self._tell_silence() or 'No other computer answers.'} {consequence}"
        if self._judgment.safety is Safety.WORKING:
            return Wording(sentence)
        off, outdated = self._split_silent()
        if outdated and not off:
            return Wording(sentence, UPGRADE_HINT)
        silent = tuple(line for line in off if line.owner not in self._facts.irrevocable)
        if not silent and self._judgment.nodes:
            return Wording(sentence, "Have the computers switched on.")
        if not (own := [line for line in silent if line.owner == self._facts.owner][:_NAMED_MAX]):
            return Wording(sentence, "Have the computers switched on." + self._advise_revoking_members(silent))
        if_lost = [advise_if_lost(line.node, line.name or "your other computer") for line in own]
        if len(own) < sum(line.owner == self._facts.owner for line in silent):
            if_lost.append(
                advise(
                    "Run `capsa revoke NAME` for any other that is lost.",
                    web="Remove any other that is lost under Network.",
                )
            )
        # The loss comes first, because after a recovery the computer that does not answer is usually the lost one.
        otherwise = "Otherwise switch it on." if len(silent) == 1 else "Have the other computers switched on."
        return Wording(sentence, join_advice(*if_lost, otherwise, self._advise_revoking_members(silent)))

    def _advise_revoking_members(self, silent: Sequence[PeerLine]) -> Hint:
        """Say how to remove the other members who own these computers. Only its owner can revoke a single computer."""
        if not (owners := {line.owner for line in silent} - {self._facts.owner}):
            return ""
        if len(owners) == 1 and (name := self._member_names.get(owners.pop())):
            return advise(
                "If {name} is gone for good, run `capsa revoke {name}`.",
                web="If {name} is gone for good, remove {name} under Network.",
                name=name,
            )
        return advise(
            "If a member is gone for good, run `capsa revoke NAME` with that member's name.",
            web="If a member is gone for good, remove that member under Network.",
        )

    @property
    def _member_names(self) -> dict[bytes, str]:
        return {**self._facts.owner_names, **{one.owner: one.name for one in self._facts.status.holders}}

    def _tell_silence(self) -> str:
        """Say whose computers are off, and whose are refused for their old capsa; nothing if there are none."""
        off, outdated = self._split_silent()
        if not outdated:
            return self._tell_off(off)
        needs = "needs" if len(outdated) == 1 else "need"
        return f"{self._tell_off(off)} {self._name_computers(outdated)} {needs} an upgrade.".strip()

    def _split_silent(self) -> tuple[list[PeerLine], list[PeerLine]]:
        """Return the silent computers that are off or lost, and those that are refused for their old capsa."""
        outdated = {one.node for one in self._facts.status.outdated}
        silent = self._judgment.nodes
        return [one for one in silent if one.node not in outdated], [one for one in silent if one.node in outdated]

    def _tell_off(self, silent: Sequence[PeerLine]) -> str:
        """Say whose computers are off, and since or until when; nothing if there are none."""
        now = self._now
        if not silent:
            return ""
        computers = self._name_computers(silent)
        if all(line.away_until for line in silent):
            back = moment(min(line.away_until for line in silent)).astimezone(now.tzinfo)
            return (
                f"{computers} {'is away' if len(silent) == 1 else 'are away, the first'} until {tell_date(back, now)}."
            )
        if not (seen := [line.seen_seconds_ago for line in silent if line.seen_seconds_ago >= 0]):
            return f"{computers} {'does' if len(silent) == 1 else 'do'} not answer."
        since = tell_since(now, now - timedelta(seconds=min(seen)))
        return f"{computers} {'has' if len(silent) == 1 else 'have'} been off since {since}."

    def _name_computers(self, nodes: Sequence[PeerLine]) -> str:
        """Return `Ben's computer and your computer laptop`, for the beginning of a sentence."""
        people = self._member_names
        friends = [f"{people.get(line.owner, line.name)}'s" for line in nodes if line.owner != self._facts.owner]
        own = sorted(line.name or format_id(line.node)[:ID_SHOWN] for line in nodes if line.owner == self._facts.owner)
        groups = [f"{_name_few(friends)} {_computers(len(friends))}"] if friends else []
        if len(own) > _NAMED_MAX:
            groups.append(f"{len(own)} of your computers")
        elif own:
            groups.append(f"{'your' if friends else 'Your'} {_computers(len(own))} {join(own)}")
        return " and ".join(groups)

    def _advise_on_space(self) -> Hint:
        """Say how to get space at full holders."""
        status, binned, now = self._facts.status, self._facts.binned, self._now
        days = status.shortest_bin or BIN_DAYS
        if self._facts.has_one_owner:
            advice = "Give your computers more space, or add another computer." + SEE_USAGE
        else:
            advice = "Ask for more space, or invite another person." + SEE_USAGE
        if binned is None:
            return advice
        until = moment(binned.until).astimezone(now.tzinfo) + timedelta(days=days - (status.bin_days or days))
        when = tell_date(max(until, now), now)
        return advice + f"Up to {show_size(binned.size)} that you removed earlier will be free by {when}."

    # --- data that was not found

    @property
    def _is_count_old(self) -> bool:
        return self._count is not self._facts.summary.current

    def _name_last_count(self) -> str:
        assert self._count is not None
        return f"the last count ({tell_since(self._now, moment(self._count.at))})"

    def _when(self) -> str:
        return f" at {self._name_last_count()}" if self._is_count_old else ""

    def _advise_counting(self) -> Hint:
        if self._facts.locked:
            return advise(
                "Run `capsa unlock`, then `capsa doctor` to count the files.", web="Open Files to have them counted."
            )
        return advise("Run `capsa doctor` to count the files.", web="They are being counted.")

    def _name_unchecked(self) -> str:
        """Name the files that were not found; if only snapshots are affected, name these."""
        count, grade = self._count, self._judgment.grade
        return _name_damaged(count) if count and count.damaged and not count.of(grade) else self._some("", grade)

    def _tell_missing(self) -> Wording:
        count, grade, facts = self._count, self._judgment.grade, self._facts
        sentence = f"{self._some('', grade)} could not be found on any computer{self._when()}."
        advice = (
            "Switch on all computers that had copies." if facts.silent else advise("Run `capsa repair` to see which.")
        )
        if count and count.damaged:
            damaged = f"{_name_damaged(count)} {'is' if len(count.damaged) == 1 else 'are'} damaged"
            sentence = f"{sentence} {damaged}." if count.of(grade) else f"{damaged}{self._when()}."
            advice = "A backup repairs what is still on the disk."
            # A snapshot must not be given up while a member who has left may still have its data.
            if not who_may_keep_copies(facts.departed, self._now.timestamp()):
                advice += at_terminal(
                    "`capsa verify` names the files that stay lost, and `capsa forget ID` removes a damaged snapshot."
                )
        advice = advise_other_disk(facts.targets) or advice
        return Wording(sentence, join_advice(advice, self._advise_counting()) if self._is_count_old else advice)


def _advise_fewer_copies(number: int) -> Advice:
    return advise(
        "If fewer copies are enough, run `capsa copies {number}`.",
        web="If fewer copies are enough, lower their number.",
        number=number,
    )


def _tell_places(places: Sequence[Place], now: datetime, *, also: bool) -> list[str]:
    """Return sentences that say which of the owner's files each target has, and as of when."""
    on, sentences = "also on" if also else "on", []
    if complete := [place.line for place in places if place.extent is Extent.EVERYTHING]:
        sentences.append(f"{'Also' if also else 'Your files are'} on {name_with_times(complete, now)}.")
    for place in places:
        where = name_with_times([place.line], now)
        if place.extent is Extent.ALL_FILES:
            without = "some snapshots or catalogs" if place.line.is_current else "the latest changes"
            exception = f", without {without}" if also or place.line.is_current else ""
            sentences.append(f"{_all_files_are(place.total)} {on} {where}{exception}.")
        elif place.extent is Extent.SOME_FILES and place.files is None:
            sentences.append(f"Some files are {on} {where}.")
        elif place.extent is Extent.SOME_FILES:
            verb = "is" if place.files == 1 else "are"
            sentences.append(f"{place.files:,} of {count_of(place.total, 'file')} {verb} {on} {where}.")
        elif place.extent is Extent.EARLIER_VERSIONS:
            sentences.append(f"Only earlier versions are on {where}.")
    return sentences


def _all_files_are(files: int) -> str:
    """Return `Your 32 files are`; 0 stands for an unknown number."""
    return "Your file is" if files == 1 else f"Your {files:,} files are" if files else "Your files are"


def _name_damaged(count: FileCount) -> str:
    """Return a phrase that lists the first damaged snapshots, such as "Snapshots 1a2b and 3c4d"."""
    names = [one[:ID_SHOWN] for one in count.damaged[:_NAMED_MAX]] + ["others"] * (len(count.damaged) > _NAMED_MAX)
    return f"Snapshot {names[0]}" if len(names) == 1 else f"Snapshots {join(names)}"


def _computers(count: int) -> str:
    return "computer" if count == 1 else "computers"


def _name_few(names: Sequence[str]) -> str:
    """Join possessive names into a short list, such as "Ben's, Cleo's and 3 others'"."""
    names = sorted(set(names), key=str.casefold)
    if len(names) > _NAMED_MAX:
        names[_NAMED_MAX - 1 :] = [f"{len(names) - _NAMED_MAX + 1} others'"]
    return join(names)


def tell_end(now: datetime, seconds: int) -> str:
    """Phrase an estimated time of completion roughly, such as "in 20 minutes" or "by tomorrow"."""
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
