"""Control messages for writes that need a second copy at once, when targets stand in for other members."""

from __future__ import annotations

from capsa.core.ids import CLAIM_ID_SIZE
from capsa.core.messages import Claim16, Ids, Message, Request, Text


class HoldOnTarget(Request["HeldOnTarget"], frozen=True, array_like=True):
    """Ask the node to copy newly written data to a backup target on another disk, so that it has a second copy.

    The target stands in for the nodes of other members.
    """

    code = 330
    claim: Claim16 = bytes(CLAIM_ID_SIZE)
    """The id of the upload's claim (pin). The target keeps the blocks temporarily until the signed claim follows."""
    ids: Ids = ()
    """Blocks to copy to the target now."""
    update: bool = False
    """Whether the target must get the current catalog, and all data that the catalog refers to."""


class HeldOnTarget(Message, frozen=True, array_like=True):
    """The reply to `HoldOnTarget`: whether a target has stored the write."""

    code = 331
    is_held: bool
    reason: Text = ""
    """Why no target has stored the write; empty if targets are not used, because the network has other nodes."""
    hint: Text = ""
