"""Keep this home's head out of its own catalog until another member has confirmed it.

A write that promises a remote copy must not be visible while only this computer has it. So its head is *offered*:
the members get it first, and the home publishes it once one of them sends it back. There are two other outcomes.

- No member confirms it in time. The head is *withdrawn*, and the write is refused. A slow member may have it all the
  same, so the command signs a head with a higher number and without the write.
- The node stops before it knows. The head stays *undecided*: the home publishes it if a member sends it back before
  the next head is signed. Nobody was told an outcome, so either one is right.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from capsa.core.control.commands import PublishHead
from capsa.core.messages import Sync
from capsa.node.context import Component, NodeContext

OFFER: Final = "offered head"
"""Single value: the request to publish the last offered head. Publishing any head empties it."""
_SIZE_MAX: Final = 16 * 1024 * 1024


class OfferedHeads(Component):
    """The heads that were offered since this home last published one."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.confirmed: dict[bytes, bool] = {}
        """By signed head: whether a member has sent it back."""
        self.undecided: PublishHead | None = None

    async def open(self) -> None:
        """Recall the head that was on offer when the node stopped."""
        if request := await self._load_value(OFFER, PublishHead, size_max=_SIZE_MAX):
            self.begin(request)

    def begin(self, request: PublishHead) -> None:
        """Watch for a head that is about to be offered."""
        self.confirmed[request.head] = False
        self.undecided = request

    async def save(self, request: PublishHead) -> None:
        """Store the request, so that a restarted node does not take the head for that of another copy of this home."""
        await self._save_value(OFFER, request)

    async def withdraw(self, request: PublishHead) -> None:
        """Give up a head. Its claims wait for some days: the owner's other computers may have seen it."""
        self.undecided = None
        await self._on_disk(self._state.claims.suspend, request.closes)

    def clear(self) -> None:
        """Forget all offers, because a head was published."""
        self.confirmed, self.undecided = {}, None

    def intercept(self, sync: Sync) -> Sync:
        """Note the offered heads in a member's message as confirmed, and return the message without them."""
        if not self.confirmed or not (returned := self.confirmed.keys() & sync.heads):
            return sync
        self.confirmed |= dict.fromkeys(returned, True)
        return replace(sync, heads=tuple(head for head in sync.heads if head not in returned))
