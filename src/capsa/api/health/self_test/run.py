"""Run the checks, each in a folder of its own, and remove the folders."""

from __future__ import annotations

import asyncio
import inspect
import tempfile
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final, TypeAlias

from capsa.api.health.self_test import attributes, backup, control, files, folders, locks, privacy, processes
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.errors import UsageError, from_os_error
from capsa.platform.files import long_path

Check: TypeAlias = Callable[[Path], Any]
CHECKS: Final[tuple[Check, ...]] = tuple(
    check
    for module in (files, folders, locks, privacy, processes, control, attributes, backup)
    for name, check in vars(module).items()
    if name.startswith("check_")
)
_CHECK_SECONDS: Final = 300


def subject_of(check: Check) -> str:
    return check.__module__.rpartition(".")[2]


def run_check(check: Check, place: Path) -> str | None:
    """Run one check in an empty folder; return what it could not check, if anything."""
    result = check(place)
    note: str | None = asyncio.run(asyncio.wait_for(result, _CHECK_SECONDS)) if inspect.iscoroutine(result) else result
    return note


def run_self_test() -> Iterator[Finding]:
    """Yield a finding for each check as it ends, whatever fails on the way."""
    if not __debug__:
        raise UsageError("The self-test needs Python's assertions.", "Run it without -O and PYTHONOPTIMIZE.")
    try:
        temporary = Path(tempfile.gettempdir())
    except OSError as error:
        raise from_os_error(error, "The self-test needs a temporary folder", "Set TMPDIR to one.") from None
    for check in CHECKS:
        try:
            # The check gets the ordinary path, but on Windows only the long form can remove a deep folder.
            with tempfile.TemporaryDirectory(prefix="capsa-test-", dir=long_path(temporary)) as place:
                note = run_check(check, temporary / Path(place).name)
            level = Level.NOTE if note else Level.OK
        except Exception as error:  # noqa: BLE001 - the self-test exists to report any failure
            level, note = Level.ERROR, _describe(error, check)
        yield Finding(subject_of(check), level, check.__name__.removeprefix("check_").replace("_", " "), note or "")


def _describe(error: Exception, check: Check) -> str:
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.name == check.__name__]
    where = f" in line {frames[-1].lineno}" if frames else ""
    return f"{type(error).__name__}{where}: {str(error) or (frames[-1].line if frames else '')}".removesuffix(": ")
