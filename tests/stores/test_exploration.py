"""Power failures at every step of every short sequence of operations: nothing acknowledged is lost.

In `make test`, one state is looked at, a rule after the other, at every fourth step of single operations. In `make
test-all` it is each step, every third of the second of two, and every fifth of some sequences of three. In `make long`
it is all states of single operations, one in three of what two leave, and one in twelve of what any three leave.
"""

from __future__ import annotations

import errno
import random
from collections.abc import Sequence

import pytest

from capsa.testing.world.faults import Operation
from tests.stores.exploration import Choose, State, explore, explore_errors, explore_recovery, sequences
from tests.variants import few, one_in

SINGLE = list(sequences(1))
SHORT = [*SINGLE, *sequences(2)]
LONG = list(sequences(3))
SELDOM_WRITES = ("compact", "scrub")
NOTHING_LEFT = [("collect", "collect", "collect"), ("claim", "collect", "collect"), ("collect", "claim", "collect")]
"""After which the last finds nothing to collect."""
ERRORS = [*((operation, errno.EIO) for operation in Operation), (Operation.WRITE, errno.ENOSPC)]
BUSY = [(operation,) for operation in ("put", "claim", "release", "collect", "compact")]
BUSY_TWICE = [(first, second) for (first,) in BUSY for (second,) in BUSY if second != "compact"]
SAMPLE = random.Random(1).sample(LONG, 10)


def name_of(sequence: Sequence[str]) -> str:
    return " ".join(sequence)


def by_turns(every: int = 1) -> Choose:
    """One state at each step, or at one in so many, and the next time one of another rule."""
    step = turn = 0

    def choose(states: Sequence[State]) -> list[State]:
        nonlocal step, turn
        step += 1
        if step % every:
            return []
        turn += 1
        rules = list(dict.fromkeys(state.rule for state in states))
        rule = rules[turn % len(rules)]
        of_rule = [state for state in states if state.rule == rule]
        return [of_rule[turn // len(rules) % len(of_rule)]]

    return choose


def some_of(share: int) -> Choose:
    """Of the states one in so many, by seed; and the first two, in which all is lost and all is kept."""
    rng = random.Random(share)

    def choose(states: Sequence[State]) -> list[State]:
        return [*states[:2], *(state for state in states[2:] if rng.randrange(share) == 0)]

    return choose


@pytest.mark.gate
@pytest.mark.parametrize("sequence", few([*SHORT, *SAMPLE], len(SINGLE)), ids=name_of)
async def test_a_power_failure_in_short(sequence: Sequence[str]) -> None:
    assert await explore(sequence, by_turns(one_in(2 * len(sequence) - 1))) or sequence[-1] in SELDOM_WRITES


@pytest.mark.long
@pytest.mark.parametrize("sequence", few([*SHORT, *LONG], 0, rest="long"), ids=name_of)
async def test_a_power_failure_in_long(sequence: Sequence[str]) -> None:
    states = await explore(sequence, some_of({1: 1, 2: 3, 3: 12}[len(sequence)]))
    assert states or sequence[-1] in SELDOM_WRITES or sequence in NOTHING_LEFT


@pytest.mark.full
@pytest.mark.parametrize("sequence", BUSY, ids=name_of)
async def test_another_power_failure_while_opening_in_short(sequence: Sequence[str]) -> None:
    assert await explore_recovery(sequence, by_turns(25), by_turns(2))


@pytest.mark.long
@pytest.mark.parametrize("sequence", few([*BUSY, *BUSY_TWICE], 0, rest="long"), ids=name_of)
async def test_another_power_failure_while_opening_in_long(sequence: Sequence[str]) -> None:
    assert await explore_recovery(sequence, by_turns(8), some_of(12))


@pytest.mark.parametrize("restart", few({"power fails": False, "restart": True}))
@pytest.mark.parametrize(("operation", "error"), ERRORS)
@pytest.mark.parametrize("sequence", few(SINGLE), ids=name_of)
async def test_an_error_that_comes_once_in_short(
    sequence: Sequence[str], operation: Operation, error: int, restart: bool
) -> None:
    count = await explore_errors(sequence, operation, error, restart=restart, every=one_in(17))
    assert count or operation not in (Operation.READ, Operation.OPEN)


@pytest.mark.long
@pytest.mark.parametrize("restart", [False, True], ids=["power fails", "restart"])
@pytest.mark.parametrize(("operation", "error"), ERRORS)
@pytest.mark.parametrize("sequence", few(SHORT, 0, rest="long"), ids=name_of)
async def test_an_error_that_comes_once_in_long(
    sequence: Sequence[str], operation: Operation, error: int, restart: bool
) -> None:
    await explore_errors(sequence, operation, error, restart=restart, every=5 ** (len(sequence) - 1))


@pytest.mark.gate
@pytest.mark.parametrize(
    "sequence", few([("put",), ("put", "collect"), ("collect", "collect", "compact")]), ids=name_of
)
async def test_a_sequence_runs_the_same_each_time(sequence: Sequence[str]) -> None:
    """So a failure comes back. Journals are left out: SQLite draws a random number for each."""
    seen: list[list[bytes]] = [[], []]
    for run in seen:

        def note(states: Sequence[State], run: list[bytes] = run) -> list[State]:
            for files in (state.files for state in states[:5]):
                run.extend(files.content(files.names[name]).digest() for name in files.names if "journal" not in name)
            return []

        await explore(sequence, note)
    assert seen[0] == seen[1] != []
