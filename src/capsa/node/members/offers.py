"""Keep this home's head out of its own catalog until another member has confirmed it.

A write that promises a remote copy must not be visible while only this computer has it. So its head is *offered*:
the members get it first, and the home publishes it once one of them sends it back. There are two other outcomes.

- No member confirms it in time. The head is *withdrawn*, and the write is refused. A slow member may have it all the
  same, and show it to the owner's other computers.
- The node stops before it knows. The head stays *undecided*: the home publishes it if a member sends it back before
  the next transaction begins. Nobody was told an outcome, so either one is right.

Until an offered head is published, every transaction begins by *superseding* it: it signs the unchanged catalog with a
higher number.

A head that `needs_target` is offered to targets instead (`capsa.node.targets.writes`). If the node stops meanwhile, the
head counts as withdrawn: the next update replaces the state that may have it.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.control.commands import PublishHead
from capsa.core.messages import Sync
from capsa.node.context import Component, NodeContext

OFFER: Final = "offered head"
"""Single value: the last `_Offer`. Publishing any head empties it."""
_SIZE_MAX: Final = 16 * 1024 * 1024


class _Offer(Struct, frozen=True, array_like=True):
    request: PublishHead
    is_withdrawn: bool = False


class OfferedHeads(Component):
    """The heads that were offered since this home last published one."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.confirmed: dict[bytes, bool] = {}
        """By signed head: whether a member has sent it back."""
        self.undecided: PublishHead | None = None
        self.pages: tuple[bytes, ...] = ()
        """The claims of the pages that the last one wrote."""
        self.to_targets: PublishHead | None = None
        """The head that is on offer to targets now. Their updates write it in place of the published one."""

    async def open(self) -> None:
        """Recall the head that was on offer when the node stopped."""
        if offer := await self._load_value(OFFER, _Offer, size_max=_SIZE_MAX):
            self._watch(offer)

    async def begin(self, request: PublishHead) -> None:
        """Store a head before it is offered, so that a restarted node does not take it for a published one."""
        await self._save_value(OFFER, offer := _Offer(request))
        self._watch(offer)

    async def withdraw(self, request: PublishHead, *, may_be_known: bool = True) -> None:
        """Give up a head. If it `may_be_known` to the owner's other computers, its claims wait for some days."""
        self._watch(offer := _Offer(request, is_withdrawn=True))
        await self._save_value(OFFER, offer)
        if may_be_known:
            await self._on_disk(self._state.claims.suspend, request.closes)

    def _watch(self, offer: _Offer) -> None:
        self.confirmed[offer.request.head] = False
        self.undecided = None if offer.is_withdrawn or offer.request.needs_target else offer.request
        self.pages = offer.request.written

    def clear(self) -> None:
        """Forget all offers, because a head was published."""
        self.confirmed, self.undecided, self.pages = {}, None, ()

    def intercept(self, sync: Sync) -> Sync:
        """Note the offered heads in a member's message as confirmed, and return the message without them."""
        if not self.confirmed or not (returned := self.confirmed.keys() & sync.heads):
            return sync
        self.confirmed |= dict.fromkeys(returned, True)
        return replace(sync, heads=tuple(head for head in sync.heads if head not in returned))
