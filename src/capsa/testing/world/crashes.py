"""The states that a power failure may leave of a simulated disk: by seed, or one after the other by named rules.

A rule looks at the pending changes and yields states: for each change, the part that is durable.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, TypeAlias

from capsa.testing.world.changes import Change, Entries, Files, Pending, Write
from capsa.testing.world.disk_state import DiskState

Landed: TypeAlias = tuple[Change, ...]
"""The parts of one unsynced disk change that survive a simulated power failure."""
Outcome: TypeAlias = list[Landed]
"""The result of a simulated power failure: what survives of each unsynced disk change, in order."""
OutcomeFactory: TypeAlias = Callable[[], Outcome]
"""A function that builds a crash outcome on demand. There are hundreds at each step, and few are used."""
Rule: TypeAlias = Callable[[Sequence[Pending], random.Random], Iterator[OutcomeFactory]]

_SUBSETS: Final = 8


def kept(change: Pending) -> Landed:
    """Let an unsynced disk change survive a simulated power failure completely."""
    return change.landing


def lost(change: Pending) -> Landed:
    """Let nothing of an unsynced disk change survive a simulated power failure."""
    return ()


def hollow(change: Pending) -> Landed:
    """Simulate a crash that keeps an unsynced write's length but none of its bytes: the file grew, and is unfilled."""
    return _written(change, lambda write: [Write(write.file, write.offset + len(write.data), b"")])


def without_front(change: Pending) -> Landed:
    """Simulate a crash that loses the first half of an unsynced write's sectors."""
    return _sectors(change, lambda sectors: sectors[len(sectors) // 2 :])


def without_end(change: Pending) -> Landed:
    """Simulate a crash that loses the last half of an unsynced write's sectors."""
    return _sectors(change, lambda sectors: sectors[: len(sectors) // 2])


def without_middle(change: Pending) -> Landed:
    """Simulate a crash that loses one sector in the middle of an unsynced write."""
    return _sectors(change, lambda sectors: sectors[: len(sectors) // 2] + sectors[len(sectors) // 2 + 1 :])


def random_outcome(change: Pending, rng: random.Random) -> Landed:
    """Choose randomly how much of an unsynced change survives a crash: all, nothing, its length, or some sectors."""
    match rng.randrange(6):
        case 0 | 1:
            return kept(change)
        case 2 | 3:
            return lost(change)
        case 4:
            return hollow(change)
    return _sectors(change, lambda sectors: [sector for sector in sectors if rng.randrange(2)])


def _written(change: Pending, part: Callable[[Write], list[Write]]) -> Landed:
    return tuple(
        piece for one in change.landing for piece in (part(one) if isinstance(one, Write) and one.data else [one])
    )


def _sectors(change: Pending, choose: Callable[[list[Write]], list[Write]]) -> Landed:
    return _written(change, lambda write: choose(list(write.sectors())))


def _is_entry(change: Pending) -> bool:
    return any(isinstance(one, Entries) for one in change.landing)


def _by_kind(entry: Callable[[Pending], Landed], other: Callable[[Pending], Landed], change: Pending) -> Landed:
    """Decide what survives a crash, by the rule `entry` for directory entries and the rule `other` for contents."""
    return entry(change) if _is_entry(change) else other(change)


def _each(pending: Sequence[Pending], fate: Callable[[Pending], Landed]) -> Outcome:
    return [fate(change) for change in pending]


def _but_one(
    pending: Sequence[Pending], chosen: Pending, landed: Landed, others: Callable[[Pending], Landed]
) -> Outcome:
    return [landed if change is chosen else others(change) for change in pending]


def _all_lost(pending: Sequence[Pending], rng: random.Random) -> Iterator[OutcomeFactory]:
    yield partial(_each, pending, lost)


def _all_kept(pending: Sequence[Pending], rng: random.Random) -> Iterator[OutcomeFactory]:
    yield partial(_each, pending, kept)


def _one(fate: Callable[[Pending], Landed], others: Callable[[Pending], Landed]) -> Rule:
    def rule(pending: Sequence[Pending], rng: random.Random) -> Iterator[OutcomeFactory]:
        for chosen in pending:
            yield partial(_but_one, pending, chosen, fate(chosen), others)

    return rule


def _one_torn(pending: Sequence[Pending], rng: random.Random) -> Iterator[OutcomeFactory]:
    """Yield the crash outcomes in which one unsynced write survives partly, and the others are all kept or all lost."""
    for tear in (without_front, without_end, without_middle, hollow):
        for chosen in pending:
            if (torn := tear(chosen)) != kept(chosen):
                for others in (kept, lost):
                    yield partial(_but_one, pending, chosen, torn, others)


def _entries_without_contents(pending: Sequence[Pending], rng: random.Random) -> Iterator[OutcomeFactory]:
    for empty in (lost, hollow):
        yield partial(_each, pending, partial(_by_kind, kept, empty))


def _contents_without_entries(pending: Sequence[Pending], rng: random.Random) -> Iterator[OutcomeFactory]:
    yield partial(_each, pending, partial(_by_kind, lost, kept))


def _some(pending: Sequence[Pending], rng: random.Random) -> Iterator[OutcomeFactory]:
    for _ in range(_SUBSETS):
        yield partial(_by_seed, pending, rng.getrandbits(64))


def _by_seed(pending: Sequence[Pending], seed: int) -> Outcome:
    rng = random.Random(seed)
    return [random_outcome(change, rng) for change in pending]


RULES: Final[Mapping[str, Rule]] = {
    "all lost": _all_lost,
    "all kept": _all_kept,
    "one kept alone": _one(kept, lost),
    "one lost alone": _one(lost, kept),
    "one torn": _one_torn,
    "entries without contents": _entries_without_contents,
    "contents without entries": _contents_without_entries,
    "some": _some,
}


def possible(disk_state: DiskState, rng: random.Random) -> Iterator[tuple[str, Callable[[], Files]]]:
    """Yield each state that a power failure could leave now, as a rule's name and a function that builds the state.

    Some states may be equal. The functions are only valid while the disk is unchanged. With all changes lost or all
    kept, each non-durable database is also rolled back to each transaction that it may lose.
    """
    for name, rule in RULES.items():
        for outcome in rule(disk_state.pending, rng):
            yield name, partial(_found, disk_state, outcome)
    for outcome in (*_all_lost(disk_state.pending, rng), *_all_kept(disk_state.pending, rng)):
        for database, transactions in disk_state.transactions.items():
            for number in range(len(transactions)):
                yield f"{database} rolled back", partial(_rolled_back, disk_state, outcome, database, number)


def states(disk_state: DiskState, rng: random.Random) -> Iterator[tuple[str, Files]]:
    """Yield each file tree that a power failure could leave now, with the name of the rule that produced it."""
    for name, make in possible(disk_state, rng):
        yield name, make()


def _found(disk_state: DiskState, outcome: OutcomeFactory) -> Files:
    return disk_state.found(outcome())


def _rolled_back(disk_state: DiskState, outcome: OutcomeFactory, database: str, transaction: int) -> Files:
    return disk_state.rolled_back(disk_state.found(outcome()), database, transaction)


def random_crash_state(disk_state: DiskState, rng: random.Random) -> Files:
    """Return one of all states that are possible after a power failure now."""
    found = disk_state.found([random_outcome(change, rng) for change in disk_state.pending])
    for database, transactions in disk_state.transactions.items():
        if transactions and rng.randrange(2):
            found = disk_state.rolled_back(found, database, rng.randrange(len(transactions)))
    return found
