"""Say which snapshots to keep: the rules of restic's `forget`, in the calendar of this computer.

The snapshots of each computer and prefix are a group of their own. As with restic, an hour, a day and so on without a
snapshot does not count, weeks begin on Monday, and the oldest snapshot of a group is kept until a rule is used up.
Unlike restic:

- Snapshots that are dated in the future, by a clock that was ahead, are all kept until that time, and no rule counts
  them. restic counts them, so that a week of a wrong clock costs a week of true days.
- Snapshots that have a name are all kept, and no rule counts them: a person made them, or others have caps of them.
- Backups are kept as if there were no other snapshots: none that is imported, or shows only what was stored, takes
  their place. The last complete backup is kept, and the last that has a clean version of a file that keeps changing.
- The last runs are kept whatever their dates are, and so is the newest of the snapshots with the most copies: a backup
  that a full holder refused does not take the place of one that it has.
- The last few pauses that are longer than the time of `keep-within` do not count for it: maybe the clock jumped ahead,
  and restic would forget all that was before.
- Days are those of the computer that applies the rule. restic takes those of the one that made a snapshot.
- A year is 365 days for `keep-within`, and a month 31, rather than those of the calendar.
"""

from __future__ import annotations

from bisect import bisect
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, tzinfo
from itertools import islice
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict, replace

from capsa.advice import at_terminal
from capsa.core.files.names import overlap
from capsa.core.snapshots.record import SHARED
from capsa.core.snapshots.runs import PINNED, RunRecord
from capsa.core.snapshots.selector import SnapshotLike
from capsa.core.text.quantities import join, means_minutes, parse_count, parse_duration, show_seconds
from capsa.errors import UsageError

KEEP_ALL: Final = 1_000_000
"""The count in a keep rule that means `unlimited`. It is more than the number of snapshots can be."""
COMPLETE: Final = 256
"""A value in place of a snapshot's number of copies, which says that it has all wanted copies."""
DAMAGED: Final = -1
"""A value in place of a snapshot's number of copies, which says that it cannot be restored completely."""
_PAUSES_IGNORED: Final = 3
"""The number of long gaps between snapshots that `keep-within` ignores, because they may be clock jumps.

Further gaps count. Otherwise backups that are rarer than the period would all be kept for ever.
"""


class KeepRules(Struct, frozen=True):
    """A retention policy, as in restic: how many of the latest, hourly, daily and further snapshots to keep.

    The value 0 turns a rule off.
    """

    last: int = 0
    hourly: int = 0
    daily: int = 0
    weekly: int = 0
    monthly: int = 0
    yearly: int = 0
    within: int = 0
    """The period, in seconds, within which all snapshots are kept."""

    def __bool__(self) -> bool:
        """Whether there is a rule."""
        return any(asdict(self).values())


KEEP_EVERYTHING: Final = KeepRules(last=KEEP_ALL)
USUAL_RULES: Final = KeepRules(daily=30, monthly=12, yearly=KEEP_ALL)
"""The default keep rules of a schedule that runs at most once a day."""
_DAY_SECONDS: Final = 86400


def default_rules(interval_seconds: int) -> KeepRules:
    """Return the keep rules of a new schedule: one that runs several times a day also keeps hourly snapshots."""
    return replace(USUAL_RULES, hourly=24) if interval_seconds < _DAY_SECONDS else USUAL_RULES


def are_default_rules(rules: KeepRules | None) -> bool:
    """Whether these are the rules that a schedule gets if the user names none."""
    return rules in (default_rules(_DAY_SECONDS), default_rules(_DAY_SECONDS - 1))


def lasting_rules(rules: KeepRules) -> KeepRules:
    """Return the unlimited rules. Only they keep a snapshot however many newer snapshots follow."""
    return KeepRules(**{name: count for name, count in asdict(rules).items() if count == KEEP_ALL and name != "within"})


def describe_rules(rules: KeepRules) -> str:
    """Say which snapshots are kept: `30 daily and all yearly snapshots`."""
    if rules.last == KEEP_ALL:
        return "all snapshots"
    numbers = {name: number for name, number in asdict(rules).items() if number and name != "within"}
    counted = [
        f"{'all' if number == KEEP_ALL else number} {name.replace('last', 'latest')}"
        for name, number in numbers.items()
    ]
    within = [f"all snapshots within {show_seconds(rules.within)}"] if rules.within else []
    return join([f"{join(counted)} snapshots"] * bool(counted) + within)


class KeptSnapshot[S: SnapshotLike](Struct, frozen=True):
    """A snapshot, and the rules that keep it, such as `daily` or `within 30 days`; none if it is to be forgotten."""

    snapshot: S
    reasons: tuple[str, ...]


_PERIODS: Final[dict[str, Callable[[datetime], object]]] = {
    "hourly": lambda local: (local.date(), local.hour),
    "daily": lambda local: local.date(),
    "weekly": lambda local: local.isocalendar()[:2],
    "monthly": lambda local: (local.year, local.month),
    "yearly": lambda local: local.year,
}


def parse_keep_count(text: str) -> int:
    """Return how many snapshots a rule keeps: a whole number, or `unlimited`; `UsageError`."""
    return KEEP_ALL if text.strip().lower() == "unlimited" else check_keep_count(parse_count(text))


def check_keep_count(number: int) -> int:
    """Return a number of snapshots to keep; `UsageError` if it cannot be meant."""
    if not 0 <= number <= KEEP_ALL:
        raise UsageError(f"{number} snapshots cannot be kept.", "Write 'unlimited' to keep all.")
    return number


def parse_keep_within(text: str) -> int:
    """Return the seconds in which all snapshots are kept; `UsageError`, also for `6m`, which restic reads as months."""
    if means_minutes(text):
        number = text.strip().rstrip("mM ")
        raise UsageError(f"{text!r} may mean minutes or months.", f"Write {number}min or {number}mo.")
    return parse_duration(text)


def _by_date(snapshot: SnapshotLike) -> tuple[float, ...]:
    return snapshot.created, snapshot.number


def apply_rules[S: SnapshotLike](
    rules: KeepRules,
    snapshots: Sequence[S],
    now: float,
    zone: tzinfo | None = None,
    *,
    computer: Callable[[S], bytes] = lambda snapshot: snapshot.device,
    run_order: Callable[[S], tuple[float, ...]] = _by_date,
    copies: Sequence[Mapping[str, int]] = (),
    run_of: Callable[[S], RunRecord | None] = lambda snapshot: None,
) -> tuple[KeptSnapshot[S], ...]:
    """Apply a retention policy: return all snapshots in their given order, each with the reasons to keep it.

    `computer` tells to which series a snapshot belongs; a computer and its replacement share one. `run_order` sorts a
    series without the clock. Each item of `copies` is an estimate of the snapshots' copies, by their ids. Raises
    `UsageError` if there is no rule, or a negative one.
    """
    if not rules:
        raise UsageError("No rule says which snapshots to keep.", at_terminal("Give one, such as --keep-daily 30."))
    # In restic, -1 keeps all snapshots, so a negative number must not be taken as "keep none".
    if (least := min(asdict(rules).values())) < 0:
        raise UsageError(f"A rule cannot keep {least} snapshots.", f"Give {KEEP_ALL} to keep all.")
    groups: defaultdict[tuple[bytes, str], list[int]] = defaultdict(list)
    for index, snapshot in enumerate(snapshots):
        groups[computer(snapshot), snapshot.prefix].append(index)
    reasons: dict[int, list[str]] = {index: [] for index in range(len(snapshots))}
    for group in groups.values():
        for index in group:
            reasons[index] += _exemptions(snapshots[index], now)
        past = [index for index in group if not reasons[index]]
        past.sort(key=lambda index: _by_date(snapshots[index]), reverse=True)
        for counted, displaces in ((past, False), ([index for index in past if snapshots[index].displaces], True)):
            ordered = [snapshots[index] for index in counted]
            for place, reason in [*_kept_by_count(rules, ordered, zone), *_kept_within(rules.within, ordered)]:
                if ordered[place].displaces is displaces:
                    reasons[counted[place]].append(reason)
        # Both orders are used, because only the dates are in order after a disk image was restored.
        for order in (run_order, _by_date):
            series = sorted(group, key=lambda index: order(snapshots[index]), reverse=True)
            last_first = [snapshots[index] for index in series]
            for place, reason in (
                *_kept_in_any_case(rules, last_first, copies),
                *_kept_as_clean(map(run_of, last_first)),
            ):
                reasons[series[place]] = reasons[series[place]] or [reason]
    return tuple(KeptSnapshot(snapshot, tuple(reasons[index])) for index, snapshot in enumerate(snapshots))


def pair_with_successors[S: SnapshotLike](
    judged: Sequence[KeptSnapshot[S]], computer: Callable[[S], bytes] = lambda snapshot: snapshot.device
) -> Iterator[tuple[list[S], list[S]]]:
    """Yield each run of consecutive snapshots that no rule keeps, with the kept snapshots that can take its place.

    These are the next kept snapshot of the same series, which differs least, and the newest one. Backups are preferred,
    since other snapshots may show other files. `computer` is as for `apply_rules`.
    """
    groups: defaultdict[tuple[bytes, str], list[KeptSnapshot[S]]] = defaultdict(list)
    for one in sorted(judged, key=lambda one: _by_date(one.snapshot)):
        groups[computer(one.snapshot), one.snapshot.prefix].append(one)
    for group in groups.values():
        kept = [place for place, one in enumerate(group) if one.reasons]
        kept = [place for place in kept if group[place].snapshot.displaces] or kept
        going: defaultdict[int, list[S]] = defaultdict(list)
        for place, one in enumerate(group):
            if kept and not one.reasons:
                going[kept[min(bisect(kept, place), len(kept) - 1)]].append(one.snapshot)
        for following, snapshots in going.items():
            yield snapshots, [group[place].snapshot for place in dict.fromkeys((following, kept[-1]))]


def _kept_in_any_case(
    rules: KeepRules, last_first: Sequence[SnapshotLike], copies: Sequence[Mapping[str, int]]
) -> Iterator[tuple[int, str]]:
    """Yield (index, reason) for the snapshots that are always kept: the last runs, and the best replicated.

    Both are chosen once among all snapshots, and once among the backups only.
    """
    backups = [place for place, one in enumerate(last_first) if one.displaces]
    yield from ((place, "last run") for place in (0, *backups[: max(1, rules.last)]))
    for estimate in copies:
        counts = [estimate[one.id] for one in last_first]
        for places in filter(None, (backups, list(range(len(counts))))):
            yield max(places, key=counts.__getitem__), "has the most copies"


def _kept_as_clean(last_first: Iterable[RunRecord | None]) -> Iterator[tuple[int, str]]:
    """Yield (index, reason) for the last complete backup, and for the last clean copy of each unstable file.

    A file is unstable if it changed while the newest backup was reading it.
    """
    runs = [(place, run) for place, run in enumerate(last_first) if run]
    yield from [(place, "last complete") for place, run in runs if not run.unread][:1]
    for path in runs[0][1].changing if runs else ():
        clean = (place for place, run in runs if not any(overlap(path, other) for other in run.changing))
        yield from ((place, "last clean version") for place in islice(clean, 1))


def _exemptions(snapshot: SnapshotLike, now: float) -> list[str]:
    """Return why a snapshot is exempt from the keep rules: it has a name or a future date. Empty if it is not."""
    if snapshot.name:
        return [{SHARED: "others can read it", PINNED: "pinned"}.get(snapshot.name, "has a name")]
    return ["dated in the future"] if snapshot.created > now else []


def _kept_by_count(
    rules: KeepRules, newest_first: Sequence[SnapshotLike], zone: tzinfo | None
) -> Iterator[tuple[int, str]]:
    """Yield (index, rule name) for each snapshot that a rule such as `last` or `daily` keeps."""
    yield from ((place, "last") for place in range(min(rules.last, len(newest_first))))
    local = [datetime.fromtimestamp(one.created, UTC).astimezone(zone) for one in newest_first]
    counts = asdict(rules)
    for name, period in _PERIODS.items():
        left: int = counts[name]
        before: object = None
        for place, moment in enumerate(local):
            if not left:
                break
            if (this := period(moment)) != before:
                yield place, name
            elif place == len(local) - 1:
                yield place, f"oldest {name}"
            else:
                continue
            before, left = this, left - 1


def _kept_within(seconds: int, newest_first: Sequence[SnapshotLike]) -> Iterator[tuple[int, str]]:
    """Yield (index, reason) for the snapshots within a period before the newest, ignoring a few long gaps.

    A jump of the clock cannot be told from a pause in which snapshots were forgotten, or none was made.
    """
    passed, ignored = 0.0, 0
    for place, one in enumerate(newest_first if seconds else ()):
        pause = newest_first[place - 1].created - one.created if place else 0.0
        if pause > seconds and ignored < _PAUSES_IGNORED:
            ignored += 1
        elif (passed := passed + pause) >= seconds:
            break
        yield place, f"within {show_seconds(seconds)}{' but for long pauses' if ignored else ''}"
