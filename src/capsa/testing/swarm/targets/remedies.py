"""In simulations with targets, run the commands that health warnings recommend, and check that the warnings end."""

from __future__ import annotations

from capsa.advice import Advice, Remedy
from capsa.api.backup.jobs.targets import use_target
from capsa.api.backup.targets import sync_targets
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.assessment import assess
from capsa.api.home.connection import CommandContext
from capsa.api.restore.run import dismiss_restore
from capsa.core.health.diagnosis.findings import Finding


async def follow_remedies(connection: CommandContext) -> Finding | None:
    """Test the advice of the health status, by running one recommended command for each warning.

    Returns a warning that persists although its command has succeeded; None if there is no such warning.
    """
    for finding in (await assess(connection, None)).health_status.findings:
        # No clone is left at the end of a run, so a disk in another place has moved, and is added there.
        remedies = sorted(Advice.of(finding.advice).remedies, key=lambda remedy: remedy.action != "target add")
        for remedy in remedies:
            if not remedy.placeholders and await _carry_out(connection, remedy):
                if finding in (await assess(connection, None)).health_status.findings:
                    return finding
                break
    return None


async def _carry_out(connection: CommandContext, remedy: Remedy) -> bool:
    """Run a command that a health warning recommends, unless it gives up data; return whether it ran successfully."""
    match remedy.words:
        case ("target", "sync"):
            return all(update.state == "current" for update in await sync_targets(connection))
        case ("target", "add", place):
            await use_target(connection, place, {})
        case ("restore", folder, "--dismiss"):
            await dismiss_restore(connection, folder)
        case ("acknowledge",):
            await acknowledge(connection)
        case ("acknowledge", folder) if not folder.startswith("--"):
            await acknowledge(connection, folder)
        case _:
            return False
    return True
