"""Hints about targets that the node, the client and the API all give."""

from __future__ import annotations

from typing import Final

from capsa.advice import advise

BORROWED_PLACE: Final = "only in another computer's backup on a shared target, and that computer can delete it"
BORROWED_HINT: Final = advise(
    "Connect that target, make sure that it has space, and run `capsa target sync`.",
    web="Connect that target, make sure that it has space, and update it under Backups.",
)
DISCONNECTED_HINT: Final = "Make sure that the target is connected, and try again."
"""The hint for a block on an unavailable target that may not be a disk. Disks get `UNPLUGGED_HINT`."""
UNPLUGGED_HINT: Final = "Plug in its disk, and try again."
"""The hint of a `NotFoundError` for a block that is not known to be lost, since a target could not be read."""
OLDER_COPY_HINT: Final = advise("If you have a newer copy of that target, run `capsa recover --from PLACE` with it.")
"""The hint for a block that is not known to be lost, since a target may have been exchanged for an older copy."""


def may_be_on_target(hint: str) -> bool:
    """Whether the hint of a `NotFoundError` says that the block is not known to be lost."""
    return hint in (UNPLUGGED_HINT, DISCONNECTED_HINT, OLDER_COPY_HINT.text)
