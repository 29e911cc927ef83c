"""Compute the health status of an owner's files on all computers: a level, a sentence, and advice.

`status`, `doctor`, `top`, the web UI, `/metrics`, `Client.health` and `on_problem` all show this one result.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise, join_advice
from capsa.core.copies.grades import Grade
from capsa.core.health.alarms import Problem
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.network import check_node, check_refused_writes
from capsa.core.health.files import FileFacts, FileJudgment, Safety, Situation, judge_files
from capsa.core.health.lost_catalogs import LOST_CATALOG
from capsa.core.health.records import UNREADABLE_RECORD
from capsa.core.health.sentences import describe_files
from capsa.core.health.targets import check_lost_blocks
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of

_SUMMARY_FINDINGS_MAX: Final = 3
"""The maximum number of findings that the summary of the health status mentions."""
_SAFETIES: Final = {Level.NOTE: Safety.WORKING, Level.WARNING: Safety.WORKING, Level.ERROR: Safety.RISK}
_LEVELS: Final = {Safety.WORKING: Level.NOTE, Safety.RISK: Level.ERROR, Safety.LOST: Level.ERROR}
_PROBLEMS: Final = {
    "store": Problem.DISK,
    "space": Problem.FULL,
    "blocks": Problem.DAMAGE,
    "kept": Problem.DAMAGE,
    "catalog": Problem.DAMAGE,
    LOST_CATALOG: Problem.DAMAGE,
    UNREADABLE_RECORD: Problem.DAMAGE,
    "backup": Problem.BACKUP,
    "target": Problem.BACKUP,
    "drill": Problem.DRILL,
    "changes": Problem.CHANGES,
}
"""The kind of alert that each health finding causes, by the finding's name. Other findings cause no alert."""


class HealthFacts(Struct, frozen=True):
    """The inputs from which the health status is computed."""

    files: FileFacts
    findings: tuple[Finding, ...] = ()
    """The results of checks that the node's status does not cover, such as those of scheduled backups."""
    refusal: str = ""
    """Why the other members reject this node; empty if they accept it."""
    can_recover: bool | None = True
    """Whether the recovery words were shown, or a second computer has the keys; None if that was not recorded."""


class Notice(Struct, frozen=True):
    """One message of the health status, with the advice that belongs to this message alone."""

    message: str
    advice: Advice


class HealthStatus(Struct, frozen=True):
    """The overall health status: how safe the owner's files are, why, and what to do."""

    safety: Safety
    sentence: str
    """A summary of the status, in one or a few sentences."""
    advice: str
    """What to do about the worst problem; empty if nothing."""
    health: str
    """The status as one word: `ok`, `degraded` or `alone`.

    It is `alone` while no other node answers, unless there is no other node and this computer has targets. Otherwise it
    is `ok` if the files are safe or none are stored.
    """
    reasons: tuple[str, ...]
    """The reasons why `health` is not `ok`."""
    problems: Mapping[Problem, str]
    findings: tuple[Finding, ...]
    """The results of all checks, including those that found nothing wrong."""
    awaits_target: bool = False
    """Whether recent changes stay on this computer alone until an absent or failing target is available again."""
    notices: tuple[Notice, ...] = ()
    """What the owner should know, worst first. The files are only called safe here if nothing is wrong."""
    web_problems: Mapping[Problem, str] = {}
    """The `problems` as the web UI words them, for desktop notifications."""

    @property
    def needs_owner(self) -> bool:
        """Whether the owner has to act now. Other reasons not to be green may pass, and become alarms if they last.

        An undelivered alert does not count: only the next delivery can end that warning.
        """
        return self.safety in (Safety.RISK, Safety.LOST) or any(
            one.level is Level.WARNING and one.name not in (*_PROBLEMS, "alerts") for one in self.findings
        )


def judge(facts: HealthFacts, now: datetime) -> HealthStatus:
    """Compute the health status, which is `SAFE` only if no check finds a problem. Times use the zone of `now`."""
    status, files = facts.files.status, judge_files(facts.files)
    wording = describe_files(files, facts.files, now)
    if files.safety is Safety.SAFE and (summary := facts.files.summary).worst >= Grade.UNKNOWN:
        # The count found that nothing needs the lost blocks: their claims only wait to be released.
        status = replace(status, damaged=max(0, status.damaged - summary.damaged_own))
    copies = Finding("copies", _LEVELS.get(files.safety, Level.OK), wording.sentence, wording.advice)
    on_targets, damaged_here = check_lost_blocks(facts.files.targets, status.damaged)
    of_node = check_node(
        replace(status, damaged=damaged_here),
        refusal=facts.refusal,
        now=now.timestamp(),
        can_go_alone=facts.files.has_left_last,
    )
    if on_targets:
        of_node = [one for one in of_node if one.name != "blocks" or one.level is not Level.OK]
    zones = _check_zones(facts.files.summary.lacks_zones)
    findings = (*_check_writes(facts.files), copies, *of_node, *on_targets, *zones, *facts.findings)
    words = _check_words(facts.can_recover)
    # Without files there is nothing to lose yet, and an upgrade must not change what scripts and monitors see.
    reminders = words if facts.can_recover is None or files.safety is Safety.EMPTY else ()
    findings += () if reminders else words
    wrong = [finding for finding in findings if finding.level is not Level.OK]
    # Damage to this computer's catalog comes first: no other advice can be followed until it is recovered.
    told = sorted(wrong, key=lambda one: (one.name != "catalog", -list(Level).index(one.level)))[:_SUMMARY_FINDINGS_MAX]
    safety = _SAFETIES[told[0].level] if told and files.safety is not Safety.LOST else files.safety
    sentence = " ".join(finding.message for finding in (told if copies in told else (*told, copies)))
    notices = [_notice_of(one) for one in (*told, copies) if one in wrong or not wrong]
    # A pause is mentioned, but is not a finding, because it does not make the stored files less safe.
    if (reason := facts.files.pause_reason) is not None:
        pause = f"Scheduled backups, repair and incoming copies are paused, because {reason.cause}."
        sentence += f" {pause}"
        notices.append(Notice(pause, Advice()))
    advice = next((finding.remedy for finding in (*told, copies) if finding.remedy), "")
    if facts.can_recover is None:
        advice = join_advice(advice, *map(_in_full, reminders)).text
        notices += map(_notice_of, reminders)
    # Conflicts do not lower the safety, because all conflicting versions are kept.
    for conflict in _check_conflicts(facts.files.summary.conflicts):
        sentence, advice = f"{sentence} {conflict.message}", advice or conflict.remedy
        findings += (conflict,)
        notices.append(_notice_of(conflict))
    findings += tuple(replace(one, level=Level.NOTE) for one in reminders)
    problems = {Problem.COPIES: _in_full(copies)} if files.is_problem else {}
    for finding in wrong:
        if problem := _PROBLEMS.get(finding.name):
            problems[problem] = problems.get(problem, "") + _in_full(finding)
    is_alone = not status.alive and bool(facts.files.others or not facts.files.targets)
    reasons = [*(["No other node answers."] if is_alone else []), *(_in_full(one).text for one in wrong)]
    health = "alone" if is_alone else "degraded" if wrong else "ok"
    return HealthStatus(
        safety,
        sentence,
        advice,
        health,
        tuple(reasons),
        {problem: words.text for problem, words in problems.items()},
        findings,
        _awaits_target(files),
        tuple(dict.fromkeys(notices)),
        {problem: words.web for problem, words in problems.items()},
    )


def _awaits_target(files: FileJudgment) -> bool:
    """Whether recent changes exist only on this computer because no independent target is available.

    An available target gets the changes within minutes.
    """
    lines = (place.line for place in files.places if place.is_independent)
    return files.situation in (Situation.TARGETS_BEHIND, Situation.TARGETS_UNCHECKED) and not any(
        line.is_current or (line.is_present and not (line.fault or line.failure)) for line in lines
    )


def _check_conflicts(count: int) -> tuple[Finding, ...]:
    """Return a note with the number of files that have conflicting versions, if there are any."""
    message = f"{count_of(count, 'file has', 'files have')} conflicting versions."
    return (Finding("conflicts", Level.NOTE, message, advise("Run `capsa ls` to see which.")),) if count else ()


def _check_writes(facts: FileFacts) -> tuple[Finding, ...]:
    """Return an error while a server refuses writes for lack of a holder, unless it lacks a quorum anyway."""
    if not facts.status.lacks_holder or facts.status.quorum_fault:
        return ()
    full = sorted(one.called for one in facts.status.full_nodes)
    silent = sorted(line.name or format_id(line.node)[:12] for line in facts.silent)
    return (check_refused_writes(full=full, silent=silent, is_paused=facts.paused_until is not None),)


def _check_zones(lacks_zones: bool) -> tuple[Finding, ...]:
    """Return a note if the copies of some files are in too few zones."""
    message = "The copies of some files are not in separate zones yet."
    remedy = "They are copied as soon as a computer in the missing zone is online and has space."
    return (Finding("zones", Level.NOTE, message, remedy),) if lacks_zones else ()


def _check_words(can_recover: bool | None) -> tuple[Finding, ...]:
    """Return a finding unless the owner can recover after the loss of this computer."""
    remedy = advise("Run `capsa kit` to print the words.", web="Print the words, or write them down.")
    if can_recover is None:
        message = "Make sure that you have your 24 recovery words: capsa has no record that they were shown."
    else:
        message = "Your recovery words are not saved yet. Without them, no other computer can open your backup."
    return () if can_recover else (Finding("words", Level.WARNING, message, remedy),)


def _in_full(finding: Finding) -> Advice:
    return join_advice(finding.message, finding.advice)


def _notice_of(finding: Finding) -> Notice:
    return Notice(finding.message, Advice.of(finding.advice))
