"""Run something in a simulated world, and tell what became of it."""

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
    """The result of a seed. `invariant` and `found` describe a violation; they are empty if there was none.

    `schedule` is the hash of all events, `cpu_seconds` the time that it took.
    """

    seed: int
    schedule: str
    cpu_seconds: float
    homes: int
    deeds: dict[str, int]
    troubles: dict[str, int]
    sometimes: dict[str, int]
    invariant: str = ""
    found: str = ""


def account_for(
    seed: int,
    homes: int,
    deeds: Iterable[str],
    main: Callable[[World, Reached, Counter[str]], Coroutine[Any, Any, None]],
) -> Account:
    """Run `main` in a new world; it notes what it reached, and which troubles there were."""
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
