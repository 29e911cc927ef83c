"""`capsa doctor`: diagnose problems of this computer's node and data directory, and suggest fixes.

The command checks the data directory, the clock, the disk, the ports and the other nodes. The exit status is 1 if
something does not work, or if files are at risk or lost. `--rebuild` exits with status 10 if the node is running.

`--self-test` instead tests capsa on this operating system: files, folders, locks, private files, processes, the control
channel, extended attributes, and a small backup and restore. It works in temporary folders, and needs no data directory
and no network. It prints one line for each check, and exits with status 1 if any fails. Its JSON has `system` in place
of `files`.

JSON: `worst, checks[{name, level, message, remedy}]`, and `files` as in `status` (null if no node could determine it).
The levels are `ok`, `note`, `warning` and `error`. The check named `roads`, which tests the other nodes' addresses,
also has `nodes[{node, name, connected, roads[{address, works, problem}]}]`. There is a check named `lifecycle`, with
`bucket` and `rule`, for each [lifecycle rule](s3.md#lifecycle-rules). With `--rebuild`:
`segments, blocks, claims, damaged, seconds`.
"""

from __future__ import annotations

import platform
import sys
import time
from argparse import ArgumentParser, Namespace
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from capsa.api.health.doctor.checks import check_is_home, examine
from capsa.api.health.doctor.index_rebuild import rebuilding
from capsa.core.health.diagnosis.findings import Finding, Level, without_network, worst
from capsa.core.health.files import Safety
from capsa.core.health.status import HealthStatus
from capsa.core.text.quantities import count_of
from capsa.frontends.cli.drawing.dashboard import health_status_as_json
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.drawing.style import Paint, Style
from capsa.frontends.cli.drawing.terminal import columns_of
from capsa.frontends.cli.exits import Exit, as_capsa_error
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.output import Screen, safe_line, wants_colour
from capsa.frontends.cli.runner import run
from capsa.frontends.cli.suggestions import fill, wrap
from capsa.version import __version__

_WIDTH_MAX: Final = 80
_WIDTH_MIN: Final = 40
_LEVEL_WIDTH: Final = 9
_PAINTS: Final = {Level.OK: Paint.GOOD, Level.NOTE: Paint.ACCENT, Level.WARNING: Paint.WARNING, Level.ERROR: Paint.BAD}
_PLURALS: Final = {Level.ERROR: "errors", Level.WARNING: "warnings"}

EXPLANATION: Final = (
    "--rebuild reads all stored data to rebuild the block index. For a week afterwards, the node deletes only the "
    "data of newly removed files."
)
EXAMPLES: Final = (
    ("capsa doctor", "check the data directory, clock, disk, ports and peers"),
    ("capsa doctor --verbose > report.txt", "write a report for somebody who helps you; it contains no secrets"),
    ("capsa doctor --rebuild", "rebuild the block index while the node is stopped, and list damaged blocks"),
    ("capsa doctor --self-test", "test files, locks, processes, a backup and a restore; needs no data directory"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--verbose", action="store_true", help="show the checks of the network even without members")
    instead = parser.add_mutually_exclusive_group()
    instead.add_argument("--rebuild", action="store_true", help="rebuild the block index; the node must be stopped")
    instead.add_argument("--self-test", action="store_true", help="test capsa on this system, in a temporary folder")


def main(options: Namespace, screen: Screen) -> Exit:
    """Run all diagnostic checks and print their results. The exit status is 1 if a check fails or files are at risk."""
    if options.self_test:
        return _self_test(screen)
    root = home_root(options)
    if options.rebuild:
        _rebuild_index(root, screen)
        return Exit.DONE
    check_is_home(root)
    examination = run(examine(root, as_capsa_error))
    findings, health_status = examination.findings, examination.health_status
    checks = _as_json(findings)
    screen.document(
        {"checks": checks, "worst": worst(findings), "files": health_status and health_status_as_json(health_status)}
    )
    if examination.is_standalone and not options.verbose:
        findings = without_network(findings)
    for line in show(findings if not screen.quiet else [each for each in findings if each.level is not Level.OK]):
        screen.drawn(screen.runnable(line))
    for text in _conclude(findings, health_status):
        screen.say(fill(safe_line(text), min(columns_of(sys.stdout), _WIDTH_MAX)))
    return Exit.FAILED if worst(findings) is Level.ERROR else Exit.DONE


def _as_json(findings: Iterable[Finding]) -> list[dict[str, object]]:
    return [
        {"name": each.name, "level": each.level, "message": each.message, "remedy": each.remedy, **each.details}
        for each in findings
    ]


def _self_test(screen: Screen) -> Exit:
    """Test capsa on this operating system, and print a line for each check. The exit status is 1 if any fails."""
    # Imported lazily, because only --self-test needs it.
    from capsa.api.health.self_test.run import run_self_test

    system = f"capsa {__version__}, Python {platform.python_version()}, {platform.platform()}"
    style, findings = Style(colour=wants_colour(sys.stdout)), []
    for each in run_self_test():
        findings.append(each)
        if not (screen.quiet and each.level is Level.OK):
            text = safe_line(f"{each.name}: {each.message}{f' ({each.remedy})' if each.remedy else ''}")
            screen.drawn(style.paint(f"{each.level:<{_LEVEL_WIDTH}}", _PAINTS[each.level]) + text)
    screen.document({"checks": _as_json(findings), "worst": worst(findings), "system": system})
    failed = sum(each.level is Level.ERROR for each in findings)
    screen.say(f"{failed or 'None'} of {len(findings)} checks failed with {system}.")
    return Exit.FAILED if failed else Exit.DONE


def show(findings: Iterable[Finding], *, width: int | None = None, style: Style | None = None) -> list[str]:
    """Format the results of diagnostic checks for the terminal: level, name and message, with the remedy below."""
    style = style or Style(colour=wants_colour(sys.stdout))
    width = min(max(width or columns_of(sys.stdout), _WIDTH_MIN), _WIDTH_MAX)
    findings = list(findings)
    name_width = max((len(each.name) for each in findings), default=0) + 2
    margin = _LEVEL_WIDTH + name_width
    lines = []
    for each in findings:
        texts = [safe_line(text) for text in (each.message, each.remedy) if text]
        wrapped = [line for text in texts for line in wrap(text, width - margin)]
        level = style.paint(f"{each.level:<{_LEVEL_WIDTH}}", _PAINTS[each.level])
        lines.append(f"{level}{each.name:<{name_width}}{wrapped[0]}")
        lines += [f"{'':{margin}}{line}" for line in wrapped[1:]]
    return lines


def _conclude(findings: Iterable[Finding], health_status: HealthStatus | None) -> list[str]:
    """Return the closing lines of the report: the numbers of errors and warnings, and the health status."""
    counts = Counter(each.level for each in findings)
    parts = [
        f"{counts[level]} {level if counts[level] == 1 else plural}"
        for level, plural in _PLURALS.items()
        if counts[level]
    ]
    is_well = health_status is not None and health_status.safety in (Safety.SAFE, Safety.EMPTY)
    summary = [f"{' and '.join(parts)}."] if parts else ["Nothing is wrong."] if is_well else []
    told = (
        f"{health_status.sentence} {health_status.advice}"
        if health_status
        else "Whether your files are safe could not be checked."
    )
    return [*summary, told.strip()]


def _rebuild_index(root: Path, screen: Screen) -> None:
    """Rebuild the block store's index. Raises `HomeInUseError` if another process is using the data directory."""
    with rebuilding(root) as (size, rebuild):
        begun = time.monotonic()
        with Progress(screen, "reading", size) as progress:
            rebuilt = rebuild(progress)
        seconds = time.monotonic() - begun
    screen.document(
        {
            "segments": rebuilt.segments,
            "blocks": rebuilt.blocks,
            "claims": rebuilt.claims,
            "damaged": rebuilt.damaged,
            "seconds": round(seconds, 3),
        }
    )
    found = f"{count_of(rebuilt.blocks, 'block')} in {count_of(rebuilt.segments, 'file')}"
    screen.say(f"The index is rebuilt: {found}, and {count_of(rebuilt.claims, 'request')} to keep them (claims).")
    if rebuilt.damaged:
        screen.say(
            f"{count_of(rebuilt.damaged, 'block')} damaged: the node fetches them again from members that have them."
        )
