"""Have the local node run tasks on backup targets, and ask it which data would be lost without a target."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from capsa.client.link import ControlClient
from capsa.core.control.targets import ListSoleClaims, ListTargets, TargetWork, Task, WorkOnTarget
from capsa.core.ids import CLAIM_ID_SIZE
from capsa.errors import CapsaError
from capsa.runtime import Entropy
from capsa.suppression import suppress_and_log


async def finish_task(link: ControlClient, request: WorkOnTarget, progress: Callable[[int], None]) -> TargetWork:
    """Have the local node run a task on a backup target, and wait for its end. A restarted node begins it again."""
    told = 0
    while True:
        work = await link.ask(request)
        progress(max(0, work.copied - told))
        told = work.copied
        if work.is_done:
            return work


async def ask_sole_claims(link: ControlClient, target: str) -> set[bytes]:
    """Return the ids of the claims (requests to keep blocks) whose data would be lost without a backup target."""
    found, after = set[bytes](), b""
    while claims := (await link.ask(ListSoleClaims(target, after))).claims:
        found.update(claims)
        after = claims[-1]
    return found


async def ask_borrowing_claims(link: ControlClient) -> set[bytes]:
    """Find this computer's data that would be lost if another computer deleted its own from a shared target.

    Returns the ids of the affected claims (requests to keep blocks).
    """
    return await ask_sole_claims(link, "")


async def end_borrowing(link: ControlClient, entropy: Entropy, is_borrowing: Callable[[], Awaitable[bool]]) -> bool:
    """Update the targets until this computer no longer depends on another computer's data on a shared target.

    `is_borrowing` checks for that dependency. Returns whether it has ended.
    """
    if not await is_borrowing():
        return True
    for line in (await link.ask(ListTargets())).lines:
        # Even a failed update may help, because it fetches the borrowed blocks to this computer if they fit.
        with suppress_and_log(
            CapsaError, reason="The dependency is checked again, whether or not the update succeeded."
        ):
            await finish_task(link, WorkOnTarget(entropy.take(CLAIM_ID_SIZE), Task.UPDATE, line.id), lambda size: None)
        if not await is_borrowing():
            return True
    return False
