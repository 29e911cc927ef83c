"""Delay committing a new catalog head until another node has confirmed that it stores the head.

A write that promises a remote copy must not be visible while only this computer has it. So its catalog head is
*offered*: other nodes get it first, and this node commits it once one of them echoes it. There are two other outcomes.

- No node confirms it in time. The head is *withdrawn*, and the write is refused. A slow node may have received it
  anyway, and show it to the owner's other computers.
- This node stops before it knows. The head stays *undecided*, and is committed if a node echoes it before the next
  transaction begins. Nobody was told an outcome, so either one is correct.

Until an offered head is committed, every transaction begins by *superseding* it: it signs the unchanged catalog with a
higher sequence number.

A head whose request sets `needs_target` is offered to targets instead (`capsa.node.targets.writes`). If the node stops
meanwhile, the head counts as withdrawn, and the next update replaces any target state that contains it.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.control.commands import PublishHead
from capsa.core.messages import Sync
from capsa.node.context import Component, NodeContext

OFFER: Final = "offered head"
"""The `state.db` key of the last catalog head that was sent out uncommitted. Committing any head clears it."""
_SIZE_MAX: Final = 16 * 1024 * 1024


class _Offer(Struct, frozen=True, array_like=True):
    request: PublishHead
    is_withdrawn: bool = False


class OfferedHeads(Component):
    """Tracks the catalog heads that this node has sent out for confirmation, but has not committed."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.confirmed: dict[bytes, bool] = {}
        """For each uncommitted signed catalog head, whether another node has confirmed storing it."""
        self.undecided: PublishHead | None = None
        self.pages: tuple[bytes, ...] = ()
        """The claims of the catalog pages that the last uncommitted catalog head wrote."""
        self.to_targets: PublishHead | None = None
        """The uncommitted catalog head that targets should store now, in place of the committed one."""

    async def open(self) -> None:
        """Load the catalog head that was awaiting confirmation when the node stopped."""
        if offer := await self._load_value(OFFER, _Offer, size_max=_SIZE_MAX):
            self._watch(offer)

    async def begin(self, request: PublishHead) -> None:
        """Save a catalog head as uncommitted before it is sent, so that a restart does not mistake it for committed."""
        await self._save_value(OFFER, offer := _Offer(request))
        self._watch(offer)

    async def withdraw(self, request: PublishHead, *, may_be_known: bool = True) -> None:
        """Abandon an unconfirmed catalog head.

        If `may_be_known` is true, the owner's other computers may have seen it, so its claims are kept for some days.
        """
        self._watch(offer := _Offer(request, is_withdrawn=True))
        await self._save_value(OFFER, offer)
        if may_be_known:
            await self._on_disk(self._state.claims.suspend, request.closes)

    def _watch(self, offer: _Offer) -> None:
        self.confirmed[offer.request.head] = False
        self.undecided = None if offer.is_withdrawn or offer.request.needs_target else offer.request
        self.pages = offer.request.written

    def clear(self) -> None:
        """Forget all uncommitted catalog heads, because a newer head has been committed."""
        self.confirmed, self.undecided, self.pages = {}, None, ()

    def intercept(self, sync: Sync) -> Sync:
        """Mark the uncommitted catalog heads that a peer echoes as confirmed, and strip them from its message."""
        if not self.confirmed or not (returned := self.confirmed.keys() & sync.heads):
            return sync
        self.confirmed |= dict.fromkeys(returned, True)
        return replace(sync, heads=tuple(head for head in sync.heads if head not in returned))
