"""Gather the facts from which `capsa.core.health.status` computes the health status."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Final

from msgspec import Struct, structs

from capsa.api.backup.jobs.listing import refresh_backups
from capsa.api.backup.mass_changes import check_unsaved_changes, was_compared
from capsa.api.backup.overlaps import check_overlaps
from capsa.api.drill.record import read_drills
from capsa.api.health.backups import check_backups, check_other_backups, targets_left_behind
from capsa.api.health.warnings import check_warnings
from capsa.api.home.adjustments import ask_pause
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers, ask_status, have_one_owner
from capsa.api.keystore.kit import were_words_shown
from capsa.api.keystore.unlock import only_unlocked, read_keys_state, unlock_with
from capsa.api.results import KeysState, moment_if
from capsa.api.targets.listing import Target, ask_targets, describe_targets, overdue_days
from capsa.client.catalog.cache import CatalogCache
from capsa.client.catalog.current import CatalogLostError, ask_heads, find_missing_roots
from capsa.client.copies.replication import ask_summary
from capsa.client.needs.count import count_files
from capsa.core.catalog.heads import Head
from capsa.core.control.claims import BinShare, DescribeBin
from capsa.core.control.status import Balance, BalanceLine
from capsa.core.copies.grades import Grade, GradeSummary, effective_grade
from capsa.core.copies.reconciliation import WEEK_SECONDS
from capsa.core.health.departures import find_departed
from capsa.core.health.desertion import is_deserted
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.network import check_gaps, check_quorum
from capsa.core.health.files import FileFacts, Safety, judge_files, targets_to_check
from capsa.core.health.lost_catalogs import check_lost_catalogs
from capsa.core.health.status import HealthFacts, HealthStatus, Notice, judge
from capsa.core.health.targets import check_targets
from capsa.core.health.totals import total_status
from capsa.core.ids import OwnerId
from capsa.core.members.revocation import may_revoke
from capsa.core.text.times import moment
from capsa.errors import BusyError, CapsaError, DiskError, HomeError, LockedError, UnreachableError
from capsa.runtime import Lane, loop_time
from capsa.suppression import log_suppressed

PATIENCE_SECONDS: Final = 7.0
"""The time limit for reading the catalog when a quick health status is wanted."""
_QUICK_ENTRIES_MAX: Final = 20_000
"""The largest catalog, in entries, whose files are always recounted for a quick health status.

For a larger catalog, the claims and the last count are used for as long as they can be trusted.
"""


class Health(Struct, frozen=True):
    """The health status: whether your files are safe, with an explanation and counts.

    The counts of files lag behind during a put, and if counting takes long. They are None before the first count, and
    if files have changed while the keys are locked.
    """

    safety: Safety
    """The overall status: `safe`, `empty`, `working`, `risk` or `lost`."""
    sentence: str
    """The reason for the status."""
    files: int | None
    """The number of files, excluding the files whose state is unknown."""
    away: int | None
    """The number of files that have a copy on another computer."""
    complete: int | None
    """The number of files that have all their copies."""
    lost: int | None
    """The number of files without any copy."""
    unknown: int | None
    """The number of further files whose copies may be on targets, or on computers that are offline."""
    missing_bytes: int
    """The bytes of copies that remain to be sent."""
    seconds_left: int | None
    """The estimated time to send the missing copies; None if it is unknown."""
    keepers: tuple[str, ...]
    """The names of the members whose computers have copies."""
    others: int
    """The number of other nodes in the network."""
    answering: int
    """The number of other nodes that are online."""
    advice: str = ""
    """What to do about the problem, if there is one."""
    drilled: datetime | None = None
    """The time of the last successful drill (test restore); None if there was none."""
    notices: tuple[Notice, ...] = ()
    """The messages of the health status, worst first, each with its own advice and remedies as data."""


class Assessment(Struct, frozen=True):
    """The health status, together with the facts from which it was computed."""

    health_status: HealthStatus
    facts: FileFacts
    keys: KeysState | None = None
    """The lock state of the owner's keys; None if the keystore cannot be read."""
    drilled: datetime | None = None
    targets: tuple[Target, ...] = ()


async def ask_health(connection: CommandContext) -> Health:
    """Return the health status. If the keys are unlocked, the files are counted without a time limit."""
    assessment = await _assess(connection, None)
    health_status, facts, count = (
        assessment.health_status,
        assessment.facts,
        effective_grade(assessment.facts.summary)[1],
    )
    if count is None and not facts.locked:
        count = facts.summary.count

    unknown = {Grade.UNKNOWN, Grade.LOST} if count and targets_to_check(facts, count) else {Grade.UNKNOWN}

    def files(*grades: Grade) -> int | None:
        return None if count is None else count.of(*grades)

    return Health(
        health_status.safety,
        health_status.sentence,
        files(*(grade for grade in Grade if grade not in unknown)),
        files(Grade.SAFE, Grade.ASLEEP, Grade.SHORT),
        files(Grade.SAFE, Grade.ASLEEP, Grade.UNCOPIED),
        files(*{Grade.LOST} - unknown),
        files(*unknown),
        facts.status.repair_size,
        facts.status.repair_seconds or None,
        facts.holder_names,
        facts.others,
        facts.status.alive,
        health_status.advice,
        assessment.drilled,
        health_status.notices,
    )


async def assess(connection: CommandContext, patience: float | None = PATIENCE_SECONDS) -> Assessment:
    """Compute the health status, using the owner's keys if they are available without a passphrase.

    `patience` is the time limit for reading the catalog in seconds, or None for no limit. A large catalog is counted
    only if necessary, and then gets proportionally more time.
    """
    catalog = CatalogCache()
    if connection.opened is None:
        with suppress(HomeError, LockedError):
            keys = await unlock_with(only_unlocked)(connection.home, connection.link)
            connection = replace(connection, opened=keys, catalog=catalog, snapshots={})
    try:
        return await _assess(connection, patience)
    finally:
        catalog.clear()


async def _assess(connection: CommandContext, patience: float | None) -> Assessment:
    link, home, locked, keys = connection.link, connection.home, connection.opened is None, None
    # The targets are checked first, because a change in their state can make the last count of files outdated.
    targets = await ask_targets(connection, look=True)
    summary, findings = await _count(connection, patience)
    status, now = await ask_status(link), connection.clock.now()
    signed_heads = await ask_heads(link, may_be_stale=True) if locked else []
    heads = [Head.parse(head, home.network) for head in signed_heads]
    findings += check_lost_catalogs([one.computer for one in summary.lost_catalogs])
    with suppress(HomeError, LockedError):
        keys = await read_keys_state(connection)
    pause = await ask_pause(connection)
    # A pause spares backups only if there is no other node. Then it delays nothing, and is not reported.
    reason = None if pause.spares_backups else pause.pause_reason
    check = partial(check_backups, home, keys, now, serving=status.serving, pause=reason)
    findings += await connection.workers.run(Lane.DISK, check)
    findings += check_other_backups(home.root, heads, now, locked=locked)
    findings += check_warnings(home.root)
    exempt, unupgraded = ([host.called for host in hosts] for hosts in (status.exempt_hosts, status.unupgraded_hosts))
    findings += check_quorum(status.quorum_fault, exempt, unupgraded)
    findings += await check_overlaps(connection, patience)
    may_need_computers = status.refusing or status.full_nodes or status.full or 0 < status.alive < summary.wanted
    peers = await ask_peers(link) if status.suspect or status.gone or may_need_computers else ()
    silent = tuple(line for line in peers if line.state != "alive")
    binned = await _find_binned(connection) if status.refusing else None
    # Ask again, because reading the catalog may have revealed damage on the targets.
    if targets:
        targets = await ask_targets(connection)
    local_now = moment(now).astimezone()
    findings += (
        check_targets(targets, local_now, overdue_days(connection), has_members=not summary.targets.replace_members)
        if targets
        else []
    )
    left = targets_left_behind(home.root, targets)
    findings += [Finding("target", Level.WARNING, one.sentence, one.full_advice or one.advice) for one in left]
    facts = FileFacts(
        total_status(status, summary),
        summary,
        home.owner,
        silent,
        locked,
        moment_if(pause.paused_until),
        binned,
        targets,
        pause_reason=reason,
        has_one_owner=have_one_owner(peers, home.owner),
    )
    facts = await _add_membership(connection, facts, now)
    if status.blocks and judge_files(facts).safety is Safety.EMPTY:
        facts = structs.replace(facts, guests=await _find_hosted_owners(connection))
    can_recover = await _can_recover(connection)
    health_status = judge(HealthFacts(facts, tuple(findings), connection.facts.refusal, can_recover), local_now)
    described = tuple(await describe_targets(connection, targets, summary)) if targets else ()
    return Assessment(health_status, facts, keys, moment_if(read_drills(home.root).passed), described)


async def _add_membership(connection: CommandContext, facts: FileFacts, now: float) -> FileFacts:
    """Add what the membership says about silent and departed members. It is read only if that can matter."""
    home, status, silent = connection.home, facts.status, facts.silent
    may_miss_members = not facts.holder_names or effective_grade(facts.summary)[0] >= Grade.SHORT
    if not (silent or may_miss_members or status.left):
        return facts
    roster = await connection.roster()
    return structs.replace(
        facts,
        irrevocable=frozenset(line.owner for line in silent if not may_revoke(roster, home.owner, line.owner)),
        owner_names={line.owner: roster.name_of(OwnerId(line.owner)) for line in silent},
        is_deserted=status.bucket is None and not status.outdated and is_deserted(roster, home.node, silent, now),
        has_left_last=status.left and status.bucket is None and home.owner not in roster.nodes.values(),
        departed=find_departed(roster, home.owner) if may_miss_members and not status.left else (),
    )


async def _can_recover(connection: CommandContext) -> bool | None:
    """Whether the owner has seen the recovery words or has another computer; None if that is unknown."""
    home = connection.home
    if shown := were_words_shown(home.root):
        return True
    return (
        any(line.owner == home.owner and line.node != home.node for line in await ask_peers(connection.link)) or shown
    )


async def _count(connection: CommandContext, patience: float | None) -> tuple[GradeSummary, list[Finding]]:
    """Return the node's replication summary and the catalog's problems, after recounting the files if that is due."""
    link, home, mark = connection.link, connection.home, connection.link.gaps.mark
    findings: list[Finding] = []
    summary = await ask_summary(link)
    try:
        async with asyncio.timeout(patience) as limit:
            if connection.opened is None:
                await find_missing_roots(link, home.network, home.node)
                if _is_comparison_due(summary, connection, patience):
                    findings += await _compare_unattended(connection, summary)
            else:
                contents = await connection.contents()
                # Reading the catalog can fetch lost pages from a target, which makes the stored count outdated.
                if summary.count and summary.count.lost_pages:
                    summary, contents = await ask_summary(link), await connection.contents()
                try:
                    await refresh_backups(connection, contents)
                except CapsaError as error:
                    findings += _report_failed_check("The list of your computers' backups", error)
                if summary.is_count_due and (patience is None or _is_worth_counting(summary, connection)):
                    _extend_timeout(summary.entries, limit, patience)
                    findings += await check_unsaved_changes(connection, contents, summary.marks.heads)
                    await count_files(link, contents, summary, connection.clock.now())
                    summary = await ask_summary(link)
                elif _is_comparison_due(summary, connection, patience):
                    # Another command may have counted the files without checking for a mass change.
                    findings += await check_unsaved_changes(connection, contents, summary.marks.heads)
    except CatalogLostError as error:
        findings.append(Finding("catalog", Level.ERROR, error.message, error.advice))
    except (CapsaError, TimeoutError) as error:
        findings += _report_failed_check("Your catalog", error)
    return summary, [*findings, *check_gaps(link.gaps.since(mark))]


def _report_failed_check(subject: str, error: CapsaError | TimeoutError) -> list[Finding]:
    """Return a note that keeps the health status from being green after a check has failed.

    There is no note for ordinary obstacles: a time limit, locked keys, and nodes that are offline or busy.
    """
    if isinstance(error, TimeoutError | LockedError | UnreachableError | BusyError):
        log_suppressed(error, reason="The health status is computed from the node's claims and the saved records.")
        return []
    return [Finding("file list", Level.NOTE, f"{subject} could not be checked: {error.message}", error.advice)]


def _is_comparison_due(summary: GradeSummary, connection: CommandContext, patience: float | None) -> bool:
    """Whether the catalog has changed since it was searched for a mass change, and there is time to search it."""
    if not summary.entries or summary.uploading or summary.searching:
        return False
    has_time = summary.entries <= _QUICK_ENTRIES_MAX or (patience is None and not summary.resting)
    return has_time and not was_compared(connection.home.root, summary.marks.heads)


async def _compare_unattended(connection: CommandContext, summary: GradeSummary) -> list[Finding]:
    """Look for a mass change while the keys are locked, if the owner lets the node unlock them."""
    # This import is deferred because it is rarely needed.
    from capsa.api.keystore.unattended import open_unattended

    unlocked = replace(connection, opened=await open_unattended(connection), catalog=CatalogCache(), snapshots={})
    try:
        return await check_unsaved_changes(unlocked, await unlocked.contents(), summary.marks.heads)
    finally:
        unlocked.catalog.clear()


def _extend_timeout(entries: int, limit: asyncio.Timeout, patience: float | None) -> None:
    """Extend the time limit in proportion to a large catalog."""
    if patience is not None and entries > _QUICK_ENTRIES_MAX:
        limit.reschedule(loop_time() + patience * entries / _QUICK_ENTRIES_MAX)


def _is_worth_counting(summary: GradeSummary, connection: CommandContext) -> bool:
    """Whether to recount the files: the catalog is small, the last count is old, or a loss may have gone unnoticed."""
    is_recent = summary.count is not None and abs(connection.clock.now() - summary.count.at) < 2 * WEEK_SECONDS
    return summary.entries <= _QUICK_ENTRIES_MAX or summary.suspects_loss or summary.unchecked or not is_recent


async def _find_binned(connection: CommandContext) -> BinShare | None:
    """Return how much of the owner's removed data is in this node's bin (trash); None if there is no figure.

    This is an estimate for the other nodes' bins too, since they learned of the removals at about the same time.
    """
    with suppress(DiskError):
        shares = (await connection.link.ask(DescribeBin())).owners
        return next((share for share in shares if share.owner == connection.home.owner), None)
    return None


async def _find_hosted_owners(connection: CommandContext) -> tuple[BalanceLine, ...]:
    """Return the other owners whose data this node holds."""
    with suppress(DiskError):
        return tuple(line for line in (await connection.link.ask(Balance())).owners if line.kept_for)
    return ()
