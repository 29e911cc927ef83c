"""Describe the result of a target's update, with its warnings and advice. Nothing here does I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise, at_terminal
from capsa.core.control.targets import (
    Condition,
    TargetLine,
    TargetWork,
)
from capsa.core.health.parity import advise_on_missing_parity, warn_of_corrections
from capsa.core.health.targets import advise_other_disk, check_place
from capsa.core.quorum.faults import advise_on_missing_quorum
from capsa.core.targets.update_plan import Shortfall, find_shortfall
from capsa.core.text.quantities import count_of
from capsa.errors import (
    CapsaError,
    NoSpaceError,
)
from capsa.stores.targets.directory import is_absence, is_missing_folder

_IF_DAMAGED: Final = (
    "That data is damaged, or is only in a place that is not connected. "
    "Another backup replaces the damaged data that is still in your folders."
)


class TargetUpdate(Struct, frozen=True):
    """The result of copying this computer's new data to one target."""

    id: str
    name: str
    state: str
    """The outcome: `current` if the target has everything now, `absent` if it is not connected, or `failed`."""
    copied: int = 0
    """The number of bytes copied to the target."""
    repaired: int = 0
    """The number of blocks that were missing or damaged on the target, and were written again."""
    freed: int = 0
    """The number of bytes freed on the target."""
    failure: str = ""
    """Why the target was not updated; empty if the update succeeded."""
    advice: str = ""
    """What to do about the failure; empty if there is no advice."""
    same_disk: bool = False
    """Whether the target is on the same disk as the files that it protects."""
    is_disk: bool = True
    """Whether the target is a folder on a disk or a mounted share."""
    elsewhere: int = 0
    """The number of blocks that could not be copied because only disconnected targets have them.

    If the state is `current`, only earlier snapshots need these blocks.
    """
    may_lack_inherited: bool = False
    """Whether revoked computers may have stored files that are unknown here."""
    lacks_other_computers: bool = False
    """Whether another of the owner's computers has files that the target lacks, or is one of the `silent_servers`."""
    warnings: tuple[str, ...] = ()
    """The problems that the update found on the target, including those that it repaired."""
    full_advice: Advice = Advice()
    """The advice on a failure in structured form, including the suggested commands."""
    corrected_sectors: int = 0
    """How many bad sectors this update was the first to find, and has corrected with parity."""
    parity_advice: str = ""
    """How to add the parity data that the target lacks; empty if none is missing."""
    silent_servers: tuple[str, ...] = ()
    """The names of the cluster's other hosts that did not answer, and so may have files that the target lacks."""

    def with_failure(self, failure: str, advice: Advice) -> TargetUpdate:
        """Return this outcome, with why the update failed and what to do about it."""
        return replace(self, failure=failure, advice=advice.text, full_advice=advice)

    def after(self, earlier: Sequence[TargetUpdate]) -> TargetUpdate:
        """Return this outcome, with the work of the `earlier` updates of the same target added."""
        same = [self, *(one for one in earlier if one.id == self.id)]
        copied, repaired = sum(one.copied for one in same), sum(one.repaired for one in same)
        warnings = tuple(dict.fromkeys(warning for one in reversed(same) for warning in one.warnings))
        freed, sectors = sum(one.freed for one in same), sum(one.corrected_sectors for one in same)
        return replace(
            self, copied=copied, repaired=repaired, freed=freed, warnings=warnings, corrected_sectors=sectors
        )


def describe_error(line: TargetLine, error: CapsaError) -> TargetUpdate:
    """Return the outcome of an update that has ended with an error."""
    outcome = _outcome_for(line, "absent" if is_absence(error) else "failed")
    if isinstance(error, NoSpaceError):
        outcome = replace(outcome, parity_advice=advise_on_missing_parity(line).text)
    return outcome.with_failure(error.message, _advise_on_failure(line, error))


def describe_work(work: TargetWork, *, before: TargetLine, after: TargetLine, has_revoked: bool) -> TargetUpdate:
    """Return the outcome of an update that ran to its end, given the target's records before and after it.

    `has_revoked` says whether any of the owner's computers was revoked.
    """
    shortfall = find_shortfall(work, after)
    outcome = replace(
        _outcome_for(before, "current" if shortfall is None else "failed"),
        copied=work.copied,
        repaired=work.repaired,
        freed=work.freed,
        elsewhere=work.elsewhere,
        warnings=_warn_of_findings(after, work) + warn_of_corrections([after]),
        corrected_sectors=max(0, after.parity.corrected - before.parity.corrected),
        parity_advice=advise_on_missing_parity(after).text,
    )
    if shortfall is not None:
        return outcome.with_failure(*_explain(shortfall, after, has_revoked=has_revoked))
    return replace(
        outcome,
        may_lack_inherited=work.may_lack_inherited,
        lacks_other_computers=after.lacks_other_computers,
        silent_servers=after.silent_servers,
    )


def _outcome_for(line: TargetLine, state: str) -> TargetUpdate:
    return TargetUpdate(line.id, line.name, state, same_disk=line.shares_disk, is_disk=line.address.kind.is_removable)


def _explain(shortfall: Shortfall, line: TargetLine, *, has_revoked: bool) -> tuple[str, Advice]:
    """Say why a target is incomplete, and what to do about it."""
    failure = line.failure
    match shortfall:
        case Shortfall.UNKNOWN_CLAIMS:
            failure = f"{line.name} may lack files of your revoked computers, because this computer does not have them."
            advice = advise(
                "Connect their targets, switch on the other computers, and run `capsa repair`. If data stays lost, "
                "give it up with `capsa rm PATH --version N` or `capsa forget ID`.",
                web="Connect their targets, switch on the other computers, and run 'capsa repair'.",
            )
        case Shortfall.NO_QUORUM:
            advice = Advice.of(advise_on_missing_quorum())
        case Shortfall.ON_ABSENT_TARGETS:
            advice = advise(
                "Connect your other targets, and run `capsa target sync`. If they are gone, back up each folder.",
                web="Connect your other targets, and choose Update now under Backups. If they are gone, back up "
                "each folder.",
            )
        case Shortfall.UNAVAILABLE_BLOCKS:
            advice = _IF_DAMAGED + advise(
                "For the rest, connect your other targets, or switch on the other computers, and run "
                "`capsa target sync`.",
                web="For the rest, connect your other targets, or switch on the other computers, and choose Update now "
                "under Backups.",
            )
            if line.observed.is_older_copy:
                advice = Advice.of(advise_other_disk([line]))
            if has_revoked:
                # An incomplete update passes on no releases, so a recovery may have brought claims that nothing needs.
                advice += at_terminal("If `capsa verify` finds nothing missing, run `capsa repair --release-unneeded`.")
            elif not line.observed.is_older_copy:
                # This computer may still claim the blocks of lost files that another computer has removed.
                advice += at_terminal("If `capsa verify` finds nothing missing, run `capsa repair`.")
        case Shortfall.LOST_MEANWHILE:
            failure = f"{line.name} has lost data during its update."
            advice = advise("Run `capsa target sync --check`.", web="Update it again.")
    return failure, advice


def advise_on_empty_server(name: str) -> Advice:
    """Say what to do if a server answers, but no longer has the target with this name or id."""
    return "Check that its folder was not moved or unmounted." + advise(
        "If it is permanently gone, run `capsa target remove {name}`, and add the location again.",
        web="If it is permanently gone, remove it under Backups, and add the location again.",
        name=name,
    )


def _advise_on_failure(line: TargetLine, error: CapsaError) -> Advice:
    if not is_missing_folder(error):
        return error.advice
    if not line.address.kind.is_removable:
        return advise_on_empty_server(line.name)
    return error.advice + advise(
        "To use a new disk in its place, run `capsa target add FOLDER`.",
        web="To use a new disk in its place, add it under Backups.",
    )


def _warn_of_findings(line: TargetLine, done: TargetWork) -> tuple[str, ...]:
    """Say what an update has found to be wrong with a target. Damage also has a lasting warning of its own."""
    name, warnings = line.name, []
    if done.found_fault is Condition.EMPTIED:
        warnings.append(f"{name} had been emptied. If that was not you, check who or which rule deletes its files.")
    elif done.found_fault is Condition.DAMAGED:
        warnings.append(f"{name} had lost data, or is an older copy of itself.")
    elif done.repaired:
        warnings.append(f"{name} had damaged or missing data, which was written again.")
    if unreadable := line.observed.unreadable:
        warnings.append(f"{name} has {count_of(len(unreadable), 'file')} that capsa could neither read nor replace.")
    if done.lacks_recovered:
        warnings.append(
            f"{name} lacks data of the computer that you recovered from, and this computer cannot find that data. "
            "'capsa verify' names the files. Back them up again on a computer that still has them."
        )
    if done.skipped:
        files = done.skipped[0] + f" and {done.skipped_count - 1:,} more" * (done.skipped_count > 1)
        warnings.append(f"{name} has files that are damaged, or that capsa did not write: {files}. They were skipped.")
    return (*warnings, *(f"{finding.message} {finding.remedy}" for finding in check_place(line)))
