"""Crash exploration: a sequence of store operations is run once on a recorded disk, and the power failures at every
step of it are derived from the record.

Each state that the rules of `capsa.testing.world.crashes` make of a step is opened by the real store, compared with
the model as it was before and after the request that was under way, used further, cut off from power again, and
rebuilt without its index. Errors of the disk, which no record knows, are brought about one by one.
"""

from __future__ import annotations

import errno
import random
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import count
from typing import TypeAlias

from capsa.errors import CapsaError
from capsa.testing.store_cast import TestClock
from capsa.testing.world.changes import Files
from capsa.testing.world.crashes import possible
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.disk_state import DiskState, History
from capsa.testing.world.faults import Operation
from tests.stores.judging import check, check_now, nothing_by_luck
from tests.stores.model import Sight
from tests.stores.operations import OPERATIONS, Life, Request, inhabited, make_store


@dataclass(frozen=True)
class State:
    """What a power failure leaves, by one of the rules; `number` tells it from the others at the same step.

    With a `disk_state` only the process was killed, and what was not synced is so still.
    """

    rule: str
    number: int
    make: Callable[[], Files]
    disk_state: DiskState | None = None

    @cached_property
    def files(self) -> Files:
        """The files; made when first asked for, which must be at the step itself."""
        return self.make()

    def identity(self, step: int) -> tuple[object, ...]:
        """What tells it from other states of this step and others."""
        return (self.files.digest(), step if self.disk_state is not None else None)

    def disk(self, origin: SimDisk) -> SimDisk:
        """The disk that is found, made like `origin`."""
        return origin.after(self.files) if self.disk_state is None else origin.resumed(self.disk_state)


Choose: TypeAlias = Callable[[Sequence[State]], Sequence[State]]
"""Which of the states that may be found at one step are looked at."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A power failure: during a request, or after it was acknowledged, and the state that it left."""

    request: Request
    acknowledged: bool
    step: int
    state: State

    @property
    def expected(self) -> Request:
        """What may be found of the request."""
        if not self.acknowledged:
            return self.request
        return replace(self.request, before=self.request.after, whole=True, lapses=False)

    def __str__(self) -> str:
        when = "after" if self.acknowledged else "during"
        return (
            f"power failure {when} {self.request.name}, step {self.step}, {self.state.rule}, state {self.state.number}"
        )


@contextmanager
def _noting(*failures: object) -> Iterator[None]:
    """Say with an error how to come to it."""
    try:
        yield
    except Exception as error:
        error.add_note("; then ".join(map(str, failures)))
        raise


async def explore(sequence: Sequence[str], choose: Choose) -> int:
    """Fail the power at every step of a sequence's last operation; how many states were looked at.

    Earlier operations are explored by the shorter sequences. What fails has the sequence and the failure in its notes.
    """
    disk, life, failures = await _failures(sequence, choose)
    rebuilt: dict[bytes, Sight] = {}
    for failure in failures:
        with _noting(list(sequence), failure):
            await check(failure.state.disk(disk), failure.expected, life, rebuilt)
    return len(failures)


async def explore_recovery(sequence: Sequence[str], choose: Choose, choose_again: Choose) -> int:
    """The same, and fail the power again at every step of opening what is left; how many states were looked at."""
    disk, life, failures = await _failures(sequence, choose)
    rebuilt: dict[bytes, Sight] = {}
    looked: set[tuple[object, ...]] = set()
    for failure in failures:
        opened = failure.state.disk(disk)
        history = opened.record()
        clock = TestClock()
        clock.time = life.clock.time
        with _noting(list(sequence), failure):
            await make_store(opened, clock).open()
        for step, state in _chosen(history, choose_again):
            look = (failure.request.name, failure.acknowledged, *state.identity(step))
            if look not in looked:
                looked.add(look)
                again = f"while opening, step {step}, {state.rule}, state {state.number}"
                with _noting(list(sequence), failure, again):
                    await check(state.disk(disk), failure.expected, life, rebuilt)
    return len(looked)


async def explore_errors(
    sequence: Sequence[str], operation: Operation, error: int, *, restart: bool, every: int = 1
) -> int:
    """Let each (or one in so many) of the disk's operations in turn fail once, during a sequence's last operation; how
    many there were.

    Afterwards the store says what it did before, or after what it was asked last; and so it does when it was
    opened again: on the same disk with `restart`, else after a power failure that loses all it may.
    """
    start, earlier = await inhabited()
    files = nothing_by_luck(start)
    rebuilt: dict[bytes, Sight] = {}
    for number in count(0, every):
        disk = start.after(files)
        life = Life(disk)
        life.follow(earlier)
        await life.begin()
        for name in sequence[:-1]:
            await OPERATIONS[name](life)
        disk.faults.fail(operation, error=error, after=number)
        with _noting(list(sequence), f"{operation} number {number} fails with {errno.errorcode[error]}"):
            with suppress(CapsaError):
                await OPERATIONS[sequence[-1]](life)
            if not disk.faults.struck:
                await life.end()
                return number
            expected = life.under_way or Request("all", 0, 0, life.model, life.model, True)
            await check_now(life, expected)
            await life.end()
            out = operation is Operation.OPEN  # what cannot be opened for a while is out of the bin when it is back
            after = disk if restart else disk.after(nothing_by_luck(disk))
            await check(after, replace(expected, lapses=expected.lapses or out), life, rebuilt)
    raise AssertionError("unreachable")


async def _failures(sequence: Sequence[str], choose: Choose) -> tuple[SimDisk, Life, list[Failure]]:
    """Run a sequence, and derive the different power failures of its last operation."""
    start, earlier = await inhabited()
    disk = start.crash(nothing_by_luck(start))
    life = Life(disk)
    life.follow(earlier)
    history = disk.record()
    await life.begin()
    for operation in sequence[:-1]:
        await OPERATIONS[operation](life)
    done = len(life.requests)
    await OPERATIONS[sequence[-1]](life)
    failures: dict[tuple[object, ...], Failure] = {}
    for request in life.requests[done:]:
        for step, state in _chosen(history, choose, request.began, request.ended):
            failure = Failure(request, step == request.ended, step, state)
            failures.setdefault((request.name, failure.acknowledged, *state.identity(step)), failure)
    await life.end()
    return disk, life, list(failures.values())


def _chosen(history: History, choose: Choose, began: int = -1, ended: int = 2**62) -> Iterator[tuple[int, State]]:
    """The states to look at, at every step from after `began` to `ended`."""
    for step, disk_state in history.moments():
        if began < step <= ended:
            found = enumerate(possible(disk_state, random.Random(step)))
            states = [State(rule, number, make) for number, (rule, make) in found]
            if disk_state.pending:
                everything = partial(disk_state.found, [change.landing for change in disk_state.pending])
                states.append(State("killed", len(states), everything, disk_state.fork()))
            for state in choose(states):
                yield step, state


def sequences(length: int) -> Iterator[tuple[str, ...]]:
    """All sequences of so many operations."""
    if length == 0:
        yield ()
        return
    for rest in sequences(length - 1):
        for operation in OPERATIONS:
            yield (*rest, operation)
