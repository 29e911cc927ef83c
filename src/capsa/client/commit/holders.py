"""Decide whether a write that promises a copy outside this computer may proceed, and explain a refusal.

Such a write needs a holder for its blocks and its catalog entry. The holder is another node, or else an independent
target while the network has no other node. The local node is asked about targets only after no other node has taken the
data.
"""

from __future__ import annotations

from typing import Final

from capsa.advice import Hint, at_terminal
from capsa.client.claim.signer import OpenClaim
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.control.target_writes import HoldOnTarget
from capsa.core.messages import LIST_MAX
from capsa.errors import UnreachableError

STAGED_SIZE: Final = 32 * 1024 * 1024
"""The bytes of a large file that one request copies to a target."""


class NoHolderError(UnreachableError):
    """A write failed because its data or catalog entry could not be copied to another computer or a target.

    If no `reason` is given, the message says that the other nodes are offline or full.
    """

    def __init__(self, path: str, reason: str = "", hint: Hint = "") -> None:
        if reason:
            super().__init__(f"{path} was not stored, because it needs a copy outside this computer. {reason}", hint)
        else:
            message = f"No other computer accepted {path}: they are offline or full."
            super().__init__(message, at_terminal("`capsa status` says which."))
        self._reason = reason

    def for_path(self, path: str) -> NoHolderError:
        """Return the same refusal for another file."""
        return NoHolderError(path, self._reason, self.advice)


def lacks_remote_copy(others_wanted: int, durable: int) -> bool:
    """Whether a file wants copies on other nodes, and no other node has it; `durable` counts the local copy."""
    return others_wanted > 0 and durable < 2


async def require_target(link: ControlClient, path: str) -> None:
    """Raise `NoHolderError` unless a backup target is available for a file that no other node has accepted."""
    await _ask(link, path, HoldOnTarget())


async def stage_on_target(link: ControlClient, path: str, claim: OpenClaim) -> None:
    """Copy most of a large file to a backup target ahead of its commit; raise `NoHolderError` without a target.

    The target update that completes a write blocks all other writes, so little must be left for it to copy.
    """
    batches = [*batched(claim.unsigned, LIST_MAX, size_max=STAGED_SIZE, size=lambda block: block[1])]
    for batch in batches[:-1] or [[]]:
        await _ask(link, path, HoldOnTarget(claim.id, tuple(block for block, _ in batch)))


async def update_target(link: ControlClient, path: str) -> None:
    """Copy the current catalog and its files to a backup target, or raise `NoHolderError`.

    This is for writes that commit nothing, and so would not update the target otherwise.
    """
    await _ask(link, path, HoldOnTarget(update=True))


async def _ask(link: ControlClient, path: str, request: HoldOnTarget) -> None:
    held = await link.ask(request)
    if not held.is_held:
        raise NoHolderError(path, held.reason, held.hint)
