"""Execute one simulation run, and collect its statistics and any invariant violation."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Coroutine, Iterable
from typing import Any

from msgspec import Struct

from capsa.testing.swarm.ciphers import watched_ciphers
from capsa.testing.swarm.coverage import Coverage, counting_log_events
from capsa.testing.swarm.violations import Invariant, ViolationError
from capsa.testing.world.loop import WorldError
from capsa.testing.world.world import World, simulate


class RunResult(Struct, frozen=True):
    """The result of simulating one seed."""

    seed: int
    schedule: str
    """A hash of all events, which is the same whenever the seed is replayed."""
    cpu_seconds: float
    homes: int
    """The number of simulated computers."""
    actions: dict[str, int]
    """The number of planned actions of each kind."""
    faults: dict[str, int]
    """The number of faults or actions of each kind that took effect."""
    rare_events: dict[str, int]
    """How often each rare event occurred."""
    invariant: str = ""
    """The invariant that was violated; empty if the run passed."""
    found: str = ""
    """The description of the violation; empty if the run passed."""


def run_simulation(
    seed: int,
    homes: int,
    actions: Iterable[str],
    main: Callable[[World, Coverage, Counter[str]], Coroutine[Any, Any, None]],
) -> RunResult:
    """Run `main` in a new simulated world, and return the result. Any exception is reported as a violation.

    `main` receives the world, a counter for rare events, and a counter for the faults and actions that took effect.
    """
    coverage, faults, begun = Coverage(), Counter[str](), time.process_time()
    invariant = found = schedule = ""
    world: World | None = None

    async def run(made: World) -> None:
        nonlocal world
        world = made
        await main(made, coverage, faults)

    with watched_ciphers(), counting_log_events(coverage):
        try:
            simulate(run, seed)
        except Exception as error:  # noqa: BLE001 (any error of a run is reported as a violation)
            cause = _primary_error(error)
            invariant = cause.invariant if isinstance(cause, ViolationError) else Invariant.ALIVE
            message = str(cause) if isinstance(cause, ViolationError | WorldError) else repr(cause)
            found = "\n".join([message, *getattr(error, "__notes__", ())])
    if world is not None:
        schedule = world.trace.digest
    spent = time.process_time() - begun
    return RunResult(seed, schedule, spent, homes, Counter(actions), faults, coverage.counts, str(invariant), found)


def _primary_error(error: BaseException) -> BaseException:
    """Return the violation among the errors, else the first error."""
    if not isinstance(error, BaseExceptionGroup):
        # A violation in a callback of the event loop arrives as the cause of a `CallbackError`.
        return error.__cause__ if isinstance(error.__cause__, ViolationError) else error
    causes = [_primary_error(one) for one in error.exceptions]
    return next((cause for cause in causes if isinstance(cause, ViolationError)), causes[0])
