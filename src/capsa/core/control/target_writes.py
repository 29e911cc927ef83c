"""Messages to the home's node about writes that need a holder, while targets take the place of members."""

from __future__ import annotations

from capsa.core.ids import CLAIM_ID_SIZE
from capsa.core.messages import Claim16, Ids, Message, Text


class HoldOnTarget(Message, frozen=True, array_like=True):
    """Find an independent target that can hold a write in place of a member. The reply is `HeldOnTarget`."""

    code = 330
    claim: Claim16 = bytes(CLAIM_ID_SIZE)
    """The claim under which the `ids` are pending on the target."""
    ids: Ids = ()
    """Blocks to copy to the target now."""
    update: bool = False
    """Whether the target must get the present catalog and all that it names."""


class HeldOnTarget(Message, frozen=True, array_like=True):
    """Whether a target has done what was asked."""

    code = 331
    is_held: bool
    reason: Text = ""
    """Why no target has done it; empty if the network has other nodes, so that targets do not hold writes."""
    hint: Text = ""
