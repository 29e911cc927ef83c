"""Run a drill, and record what became of it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

import msgspec

from capsa.api.drill.record import change_drills, read_drills
from capsa.api.home.connection import HomeConnection
from capsa.api.keystore.kit import check_words, try_printed_card
from capsa.client.drill.trial import DrillOrder, Trial
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.drill import SAMPLE_SIZE, SEED_SIZE, Drill, DrillHistory, Miss, Outcome
from capsa.runtime import Lane


async def drill(
    connection: HomeConnection,
    *,
    everything: bool = False,
    words: str | None = None,
    on_miss: Callable[[Miss], None] = lambda miss: None,
    progress: Progress = ignore_progress,
) -> Drill:
    """Fetch the lists of files and a sample, or `everything`, from the other members; try the kit's card, too.

    `words` is a text with the recovery words, which are checked first: raises as `check_words`.
    """
    if words is not None:
        await connection.workers.run(Lane.DISK, check_words, connection.home, words, connection.clock)
    seed = connection.entropy.take(SEED_SIZE)
    order = DrillOrder(None if everything else SAMPLE_SIZE, seed, on_miss=on_miss, progress=progress)
    done = await try_and_record(connection, order)
    return msgspec.structs.replace(done, words_checked=words is not None, kit=await try_printed_card(connection))


async def try_and_record(connection: HomeConnection, order: DrillOrder) -> Drill:
    """Make one try, which begins with what earlier drills found lost."""
    root = connection.home.root
    history = await connection.workers.run(Lane.DISK, read_drills, root)
    trial = Trial(connection.link, connection.owner(), lambda link: replace(connection, link=link).reader(), order)
    done = await trial.run(history.suspects)
    now = connection.clock.now()

    def record(latest: DrillHistory) -> DrillHistory:
        overtaken = latest.problem and latest.failed != history.failed  # by a drill whose losses this one did not try
        return latest if overtaken and done.outcome is not Outcome.LOST else latest.after(done, trial.suspects, now)

    with suppress(OSError):  # a full disk is no reason to withhold the result
        await connection.workers.run(Lane.DISK, change_drills, root, record)
    return done
