"""Wait until files have all their copies."""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from typing import Final

from capsa.advice import advise
from capsa.api.catalog.lookup import find_view
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status, ask_unfinished, status_polls
from capsa.api.snapshots.count import count_needed
from capsa.api.targets.listing import ask_coverage, ask_targets
from capsa.api.targets.tasks import update_targets
from capsa.client.batches import abatched
from capsa.client.catalog.current import ask_heads
from capsa.client.copies.counts import BATCH_MAX, VersionCopies, each_copies
from capsa.client.copies.replication import ask_summary, cached_summary, locate_versions
from capsa.client.copies.verification import find_copies
from capsa.client.link import ControlClient
from capsa.client.needs.unneeded import disregard_unnamed
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.control.commands import CountWatched
from capsa.core.copies.grades import Grade, effective_grade
from capsa.core.files.names import Spellings
from capsa.errors import RefusedError
from capsa.runtime import loop_time

_RETRY_SECONDS: Final = 60.0
"""The pause before a target is updated again, if its last update has failed or has left it incomplete."""


async def wait_for_copies(
    connection: CommandContext,
    paths: Sequence[Spellings],
    timeout: float | None,
    *,
    on_file: Callable[[VersionCopies], None] = lambda copies: None,
    on_wait: Callable[[int, int], None] | None = None,
    on_silent: Callable[[Sequence[str]], None] | None = None,
    unless_full: bool = False,
    on_targets: Callable[[Sequence[str], bool], None] = lambda names, have_all: None,
    on_failure: Callable[[str], None] = lambda sentence: None,
) -> int:
    """Wait until the given files, by default all files, are fully replicated, and return how many are not.

    If `unless_full` is set, the wait also ends when the holders are out of space and no copy is being sent. Raises
    `RefusedError` if the data directory was restored from a disk image and its node is not running.

    - `on_file` is called for each given file when it has its copies, or at the timeout.
    - `on_wait` is called once if copies are missing, with the highest wanted number of copies and the number of online
      nodes.
    - `on_silent` is called once with the names of the owner's offline computers, if copies depend on them.

    If the network has no other node, one target on another disk is enough. Then `on_targets` is called instead: first
    with the awaited targets, and then with the complete targets. `on_failure` is called once for each reason why a
    target's update failed.
    """
    link, home, waiting = connection.link, connection.home.node, []
    if paths:
        contents = await connection.contents()
        waiting = [(await find_view(contents, path)).versions[0] for path in paths]
    elif not unless_full:
        # A node that was restored from a disk image learns only from the members which files it stored later. Backups,
        # which set `unless_full`, have asked them already.
        await link.ask(SyncWithMembers())
    if (left := await _wait_for_targets(connection, waiting, timeout, on_targets, on_failure)) is not None:
        return left
    short, may_disregard = 0, not paths and connection.opened is not None
    began = loop_time()
    async for last in status_polls(timeout):
        found = await find_copies(link, waiting, home=home)
        for copies in found:
            if last or not copies.under_replicated:
                on_file(copies)
        lacking = [copies for copies in found if copies.under_replicated]
        waiting = [copies.version for copies in lacking]
        # This is asked before the status, because the count is complete only once no claims are being fetched.
        work = await ask_unfinished(link)
        if work.catching_up and not (paths or unless_full) and not (await ask_status(link)).serving:
            raise RefusedError(
                "This computer was restored from a disk image, and only a running node can count the later copies.",
                advise("Run `capsa up`, then `capsa wait`."),
            )
        is_fetching_claims = work.inheriting or work.catching_up
        if may_disregard and not is_fetching_claims and any(not line.durable for line in work.short):
            await disregard_unnamed(link, await connection.contents())
            may_disregard = False
        short = len(waiting) if paths else max(int(is_fetching_claims), (await ask_status(link)).underreplicated)
        if not (short or paths or unless_full):
            short = await _count_short_elsewhere(connection, began)
        if not short or (unless_full and (status := await ask_status(link)).refusing and not status.repair_size):
            break
        if on_wait is not None and not work.inheriting:
            wanted = [one.wanted for one in lacking] or [line.wanted for line in work.short]
            on_wait(max(wanted, default=0), (await ask_status(link)).alive + 1)
            on_wait = None
        if on_silent is not None and (awaited := await _find_awaited_computers(link)):
            on_silent(awaited)
            on_silent = None
    return short


async def _find_awaited_computers(link: ControlClient) -> list[str]:
    """Name the owner's computers that do not answer, unless the missing copies can be made without them."""
    await ask_heads(link, may_be_stale=True)
    if not link.gaps.silent:
        return []
    summary = await cached_summary(link)
    is_stuck = summary.awaits_writer or summary.wanted > (await ask_status(link)).alive
    return [computer.called for computer in link.gaps.silent] if is_stuck else []


async def _count_short_elsewhere(connection: CommandContext, began: float) -> int:
    """Count the under-replicated claims (sets of blocks to keep) of the owner's other computers.

    The count includes at least the claims that existed at the loop time `began`. Returns 0 if the catalog is at
    rest and needs none of these claims, as when an interrupted upload has left them behind.
    """
    waited = loop_time() - began
    summary = await ask_summary(connection.link)
    if not summary.covers_data_of(seconds_ago=waited):
        # The node is still searching for these claims, so assume that some lack copies.
        return 1
    if summary.searching:
        # The catalog keeps changing, so it cannot show that a claim is not needed.
        return sum(line.claims for line in summary.watched_short)
    if summary.watched_short and summary.is_count_due and connection.opened is not None:
        # Check whether the claims are needed, because they may be left over from an interrupted put.
        await count_needed(connection)
        summary = await ask_summary(connection.link)
    if summary.watched_short and (
        effective_grade(summary)[0] > Grade.ASLEEP or await _does_catalog_lack_copies(connection)
    ):
        return sum(line.claims for line in summary.watched_short)
    return 0


async def _does_catalog_lack_copies(connection: CommandContext) -> bool:
    """Whether any block of another computer's catalog has too few copies.

    Even a catalog without files matters, because it records removals.
    """
    if connection.opened is None:
        return False
    async for pages in abatched((await connection.contents()).pages(), BATCH_MAX):
        reply = await connection.link.ask(CountWatched(tuple(page.claim for _, page in pages)))
        if any(durable < wanted for durable, wanted in zip(reply.durable, reply.wanted, strict=True)):
            return True
    return False


async def _wait_for_targets(
    connection: CommandContext,
    versions: Sequence[VersionEntry],
    timeout: float | None,
    on_targets: Callable[[Sequence[str], bool], None],
    on_failure: Callable[[str], None],
) -> int | None:
    """Update targets as they are plugged in, until a target has the given versions, by default all data.

    Returns how many versions are still missing at the end, or None if the copies belong on other nodes instead of
    targets.
    """
    short, deadline = None, None if timeout is None else loop_time() + timeout
    rests_until, reported = dict[str, float](), set[str]()
    async for _ in status_polls(timeout):
        if not (coverage := await ask_coverage(connection)).replace_members:
            return None
        lines = await ask_targets(connection)
        behind = (line.id for line in lines if not (line.is_current and line.id in coverage.complete))
        updates = []
        if due := [target for target in behind if loop_time() >= rests_until.get(target, -math.inf)]:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(deadline):
                    updates = await update_targets(connection, due)
        were_current = {line.id for line in lines if line.is_current}
        for update in updates:
            if update.state == "failed" or (update.state == "current" and update.id in were_current):
                rests_until[update.id] = loop_time() + _RETRY_SECONDS
            if update.state == "failed" and update.failure not in reported:
                reported.add(update.failure)
                on_failure(f"{update.failure} {update.advice}".rstrip())
        lacking, having = await _locate_on_targets(connection, versions)
        if not lacking:
            on_targets(having, True)
            return 0
        if short is None:
            on_targets([line.name for line in lines if not line.shares_disk] or [line.name for line in lines], False)
        short = lacking
    return short


async def _locate_on_targets(connection: CommandContext, versions: Sequence[VersionEntry]) -> tuple[int, list[str]]:
    """Return how many versions are on too few targets, and the names of the targets that have all of them.

    Without versions, all of the owner's data counts as one.
    """
    link, lines = connection.link, await ask_targets(connection)
    summary = await ask_summary(link)
    if not versions and summary.suspects_loss and summary.current is None and connection.opened is not None:
        # Check whether any file or snapshot needs the missing claims.
        await count_needed(connection)
        summary = await ask_summary(link)
    coverage = summary.targets
    if not versions:
        is_short = summary.suspects_loss or not coverage.has_enough
        return int(is_short), [line.name for line in lines if line.id in coverage.complete]
    found = await locate_versions(link, versions, home=connection.home.node)
    having = [
        line.name for line in lines if line.id in coverage.complete or all(line.id in one.targets for one in found)
    ]
    short = [one for one in found if not (one.has_enough_places or (coverage.has_enough and one.grade < Grade.UNKNOWN))]
    return len(short), having


async def list_under_replicated(connection: CommandContext) -> AsyncIterator[VersionCopies]:
    """Yield all file versions that have too few copies, sorted by path."""
    contents = await connection.contents()
    async for copies in each_copies(connection.link, contents, home=connection.home.node, all_versions=True):
        if copies.under_replicated:
            yield copies
