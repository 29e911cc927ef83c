"""Decide whether a write that promises a copy outside this computer may go on, and say why not.

Such a write needs a holder for its blocks and its name. The holder is another node, or else an independent target while
the network has no other node. The home's node is asked about targets only after no other node has taken the data.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from capsa.advice import Hint, at_terminal
from capsa.client.claim.signer import OpenClaim
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.control.target_writes import HeldOnTarget, HoldOnTarget
from capsa.core.messages import LIST_MAX
from capsa.errors import UnknownKindError, UnreachableError

STAGED_SIZE: Final = 32 * 1024 * 1024
"""The bytes of a large file that one request copies to a target."""


class NoHolderError(UnreachableError):
    """No holder has a new file, or its name. Without a `reason`, the other nodes are the cause."""

    def __init__(self, key: str, reason: str = "", hint: Hint = "") -> None:
        if reason:
            super().__init__(f"{key} was not stored, because it needs a copy outside this computer. {reason}", hint)
        else:
            message = f"No other computer accepted {key}: they are offline or full."
            super().__init__(message, at_terminal("`capsa status` says which."))
        self._reason = reason

    def for_path(self, key: str) -> NoHolderError:
        """Return the same refusal for another file."""
        return NoHolderError(key, self._reason, self.advice)


def is_alone(others_wanted: int, durable: int) -> bool:
    """Whether a file wants copies on other nodes, and no other node has it; `durable` counts the local copy."""
    return others_wanted > 0 and durable < 2


async def require_target(link: ControlClient, key: str) -> None:
    """Raise `NoHolderError` unless a target is there that can hold a file which `is_alone`."""
    await _ask(link, key, HoldOnTarget())


async def stage_on_target(link: ControlClient, key: str, claim: OpenClaim) -> None:
    """Do as `require_target`, and copy most of a large file to that target before its blocks are claimed.

    The update that completes a write holds up all other writes, so little must be left for it to copy.
    """
    batches = [*batched(claim.unsigned, LIST_MAX, size_max=STAGED_SIZE, size=lambda block: block[1])]
    for batch in batches[:-1] or [[]]:
        await _ask(link, key, HoldOnTarget(claim.id, tuple(block for block, _ in batch)))


async def update_target(link: ControlClient, key: str) -> None:
    """Raise `NoHolderError` unless a target gets the present catalog and its files, for a write without a head."""
    await _ask(link, key, HoldOnTarget(update=True))


async def _ask(link: ControlClient, key: str, request: HoldOnTarget) -> None:
    held = HeldOnTarget(is_held=False)
    with suppress(UnknownKindError):  # a node of an older capsa still runs
        held = await link.ask(request, HeldOnTarget)
    if not held.is_held:
        raise NoHolderError(key, held.reason, held.hint)
