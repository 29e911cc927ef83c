"""Report the bad sectors and heavier damage that were repaired on a target, and the data there that has no parity."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from capsa.advice import Advice, advise, join_advice
from capsa.core.control.targets import TargetLine
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.text.quantities import count_of

_REPLACE_DISK: Final = advise(
    "Replace the disk: keep it plugged in, and add a new one with `capsa target add FOLDER`.",
    web="Replace the disk: keep it plugged in, and add a new one under Backups.",
)
_KEEP: Final = advise(
    "To keep using it, run: `capsa acknowledge --bad-sectors`", web="To keep using it, acknowledge this warning."
)


def check_corrections(lines: Iterable[TargetLine]) -> list[Finding]:
    """Return a finding for each target with corrected sectors or heavier damage that the owner has not acknowledged."""
    findings = []
    for line in lines:
        if line.parity.corrected > line.parity.acknowledged:
            findings.append(_report(line))
        # Damage that is not repaired yet has a finding of its own.
        elif line.observed.damage > line.observed.acknowledged and not line.fault:
            findings.append(_report_damage(line))
    return findings


def warn_of_corrections(lines: Iterable[TargetLine]) -> tuple[str, ...]:
    """Return a warning for each backup target with bad sectors or heavier damage that are not acknowledged."""
    return tuple(f"{finding.message} {finding.remedy}" for finding in check_corrections(lines))


def _report_damage(line: TargetLine) -> Finding:
    if line.address.kind.is_removable:
        suspicion, advice = "its disk may be failing", _REPLACE_DISK
    else:
        suspicion, advice = "it may lose more", Advice.of("Check its server's disks, and who may delete its files.")
    return Finding(
        "target",
        Level.WARNING,
        f"Data on {line.name} was damaged, missing or unreadable, so {suspicion}.",
        advice + _KEEP,
    )


def _report(line: TargetLine) -> Finding:
    parity = line.parity
    sectors = count_of(parity.corrected - parity.acknowledged, "more " * bool(parity.acknowledged) + "bad sector")
    advice = _REPLACE_DISK
    message = f"Parity has corrected {sectors} on {line.name}, so its disk may be failing."
    if parity.unrepaired:
        advice += advise(
            "To keep using it, run `capsa target sync --check`, and then: `capsa acknowledge --bad-sectors`",
            web="To keep using it, check it, and then acknowledge this warning.",
        )
    else:
        message += " Any affected files of this computer have been rewritten."
        advice += _KEEP
    return Finding("target", Level.WARNING, message, advice)


def describe_parity(line: TargetLine) -> list[str]:
    """Return the remarks on parity for the summary of a target; none if it is complete and was never needed."""
    parity = line.parity
    remarks = [f"{count_of(parity.corrected, 'bad sector')} corrected"] if parity.corrected else []
    if parity.unprotected:
        remarks.append("too full for complete parity" if parity.lacks_space else "parity is incomplete")
    return remarks


def check_parity(line: TargetLine) -> list[Finding]:
    """Return a finding if data on a target should have parity, and has none.

    Only a lack of space causes an alert, because the node's daily check adds the parity in all other cases.
    """
    if not line.parity.unprotected:
        return []
    if not line.parity.lacks_space:
        remedy = advise(
            "To add it, run: `capsa target sync --check {name}`", web="To add it, check the disk.", name=line.name
        )
        return [Finding("parity", Level.NOTE, f"Some data on {line.name} has no parity against bad sectors.", remedy)]
    message = (
        f"Some or all data on {line.name} has no parity against bad sectors, because capsa deletes parity when a "
        "backup needs the space."
    )
    remedy = advise(
        "To add it, free some space on {name}, and run `capsa target sync --check {name}`. To do without parity, run: "
        "`capsa target add {place} --parity off`",
        web="To add it, free some space on {name}, and check the disk. Or replace it with a larger disk.",
        name=line.name,
        place=line.address.location.decode(errors="replace"),
    )
    return [Finding("target", Level.WARNING, message, remedy)]


def advise_on_missing_parity(line: TargetLine) -> Advice:
    """Say that a target lacks parity, and how to add it; the advice is empty if it lacks none."""
    return join_advice(*(finding.message + Advice.of(finding.advice) for finding in check_parity(line)))
