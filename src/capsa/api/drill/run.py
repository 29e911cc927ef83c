"""Run a drill (a test restore), and record its result."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

import msgspec

from capsa.api.drill.record import DRILLS, change_drills, read_drills
from capsa.api.home.connection import CommandContext
from capsa.api.keystore.kit import check_words, try_printed_card
from capsa.api.members.lost_catalogs import find_lost_catalogs, record_lost_catalogs
from capsa.api.targets.listing import ask_targets
from capsa.client.catalog.current import read_contents
from capsa.client.drill.link import DrillLink
from capsa.client.drill.trial import DrillAttempt, DrillOptions
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.catalog import EndDrill
from capsa.core.drill import SAMPLE_SIZE, SEED_SIZE, Drill, DrillHistory, Miss, Outcome, with_targets
from capsa.errors import CapsaError, LostConnectionError, UnreachableError
from capsa.runtime import Lane
from capsa.suppression import log_suppressed, suppress_and_log


async def drill(
    connection: CommandContext,
    *,
    everything: bool = False,
    words: str | None = None,
    on_miss: Callable[[Miss], None] = lambda miss: None,
    progress: Progress = ignore_progress,
) -> Drill:
    """Run a test restore: fetch the catalogs and a sample of the files from the members and the targets.

    If `everything` is set, all files are fetched. The contact card in the printed recovery kit is tested too. If
    `words` is given, `check_words` first checks that these are the recovery words.
    """
    if words is not None:
        await connection.workers.run(Lane.DISK, check_words, connection.home, words, connection.clock)
    seed = connection.entropy.take(SEED_SIZE)
    order = DrillOptions(None if everything else SAMPLE_SIZE, seed, on_miss=on_miss, progress=progress)
    done = await try_and_record(connection, order)
    return msgspec.structs.replace(done, words_checked=words is not None, kit=await try_printed_card(connection))


async def try_and_record(connection: CommandContext, order: DrillOptions) -> Drill:
    """Make one attempt of a drill, starting with the files that earlier drills found lost, and record the result."""
    root = connection.home.root
    history = await connection.workers.run(Lane.DISK, read_drills, root)
    done, suspects = await _try_all(connection, order, history.suspects)
    has_lost_files = done.outcome is Outcome.LOST
    if done.outcome in (Outcome.PASSED, Outcome.EMPTY) and (lost := await _find_lost_catalogs(connection)):
        done = msgspec.structs.replace(done, outcome=Outcome.LOST, lost_catalogs=lost)
        with suppress_and_log(CapsaError, reason="The drill's result names the lost catalogs even without a record."):
            await record_lost_catalogs(connection)
    now = connection.clock.now()

    def record(latest: DrillHistory) -> DrillHistory:
        # A concurrent drill may have found lost files that this drill did not try. Its failure must not be erased.
        overtaken = latest.problem and latest.failed != history.failed
        return latest if overtaken and not has_lost_files else latest.after(done, suspects, now)

    try:
        await connection.workers.run(Lane.DISK, change_drills, root, record)
    except CapsaError as error:
        log_suppressed(error, reason="The drill's result is returned even if it cannot be recorded.")
        if done.outcome is Outcome.LOST:
            await connection.workers.run(Lane.DISK, DRILLS.note_unsaved, root)
    return done


async def _find_lost_catalogs(connection: CommandContext) -> tuple[str, ...]:
    """Return the names of the revoked computers whose catalogs are lost, without storing catalog pages locally."""
    if not (await connection.roster()).revoked_devices(connection.home.owner):
        return ()
    contents = await read_contents(DrillLink(connection.link, at_home=True), connection.owner())
    return await find_lost_catalogs(connection, contents)


async def _try_all(
    connection: CommandContext, order: DrillOptions, suspects: Mapping[str, int]
) -> tuple[Drill, dict[str, int]]:
    """Run a test restore from the members, and then from each target separately, so that none hides another's losses.

    Returns the combined result, and the files that are now suspected to be lost. Targets are skipped until the members
    pass, because a failed drill is retried every hour, and would read the targets as often.
    """
    new_trial = partial(
        DrillAttempt, connection.link, connection.owner(), lambda link: replace(connection, link=link).reader()
    )
    trial = new_trial(order)
    members, lost = await trial.run(suspects), trial.suspects
    if members.outcome not in (Outcome.PASSED, Outcome.ALONE) or not (lines := await ask_targets(connection)):
        return members, lost
    tried, absent = dict[str, Drill](), list[str]()
    for line in lines:
        trial = new_trial(msgspec.structs.replace(order, proven=None), line)
        try:
            tried[line.name] = await trial.run(suspects)
        except LostConnectionError:
            raise
        except UnreachableError:
            absent.append(line.name)
        lost |= trial.suspects
    await connection.link.ask(EndDrill())
    lacking = {line.name for line in lines if line.lacks_other_computers}
    return with_targets(members, tried, absent, lacking), lost
