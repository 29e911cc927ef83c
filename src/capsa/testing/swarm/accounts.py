"""Execute one simulation run, and collect its statistics and any invariant violation."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Coroutine, Iterable
from typing import Any

from msgspec import Struct

from capsa.testing.swarm.ciphers import watched_ciphers
from capsa.testing.swarm.sometimes import Reached, listening
from capsa.testing.swarm.violations import Invariant, ViolationError
from capsa.testing.world.loop import WorldError
from capsa.testing.world.world import World, simulate


class Account(Struct, frozen=True):
    """The result of simulating one seed."""

    seed: int
    schedule: str
    """A hash of all events, which is the same whenever the seed is replayed."""
    cpu_seconds: float
    homes: int
    """The number of simulated computers."""
    deeds: dict[str, int]
    """The number of planned actions of each kind."""
    troubles: dict[str, int]
    """The number of faults or actions of each kind that took effect."""
    sometimes: dict[str, int]
    """How often each rare event occurred."""
    invariant: str = ""
    """The invariant that was violated; empty if the run passed."""
    found: str = ""
    """The description of the violation; empty if the run passed."""


def account_for(
    seed: int,
    homes: int,
    deeds: Iterable[str],
    main: Callable[[World, Reached, Counter[str]], Coroutine[Any, Any, None]],
) -> Account:
    """Run `main` in a new simulated world, and return the result. Any exception is reported as a violation.

    `main` receives the world, a counter for rare events, and a counter for the faults and actions that took effect.
    """
    reached, troubles, begun = Reached(), Counter[str](), time.process_time()
    invariant = found = schedule = ""
    world: World | None = None

    async def live(made: World) -> None:
        nonlocal world
        world = made
        await main(made, reached, troubles)

    with watched_ciphers(), listening(reached):
        try:
            simulate(live, seed)
        except Exception as error:  # noqa: BLE001 (whatever ends a world is reported)
            cause = _leading(error)
            invariant = cause.invariant if isinstance(cause, ViolationError) else Invariant.ALIVE
            message = str(cause) if isinstance(cause, ViolationError | WorldError) else repr(cause)
            found = "\n".join([message, *getattr(error, "__notes__", ())])
    if world is not None:
        schedule = world.trace.digest
    spent = time.process_time() - begun
    return Account(seed, schedule, spent, homes, Counter(deeds), troubles, reached.counts, str(invariant), found)


def _leading(error: BaseException) -> BaseException:
    """Return the violation among the errors, else the first error."""
    if not isinstance(error, BaseExceptionGroup):
        return error.__cause__ if isinstance(error.__cause__, ViolationError) else error  # met in a callback
    causes = [_leading(one) for one in error.exceptions]
    return next((cause for cause in causes if isinstance(cause, ViolationError)), causes[0])
