"""Delay committing a new catalog head until another node has confirmed that it stores the head.

A write that promises a remote copy must not be visible while only this computer has it. So its catalog head is
*offered*: other nodes get it first, and this node commits it once one of them echoes it. There are two other outcomes.

- No node confirms it in time. The head is *withdrawn*, and the write is refused. A slow node may have received it
  anyway, and show it to the owner's other computers.
- This node stops before it knows. The head stays *undecided*, and is committed if a node echoes it before the next
  transaction begins. Nobody was told an outcome, so either one is correct.

Until an offered head is committed, every transaction begins by *superseding* it: it signs the unchanged catalog with a
higher sequence number.

Servers offer every head for a vote instead (`capsa.node.quorum.proposer`). Nobody commits or echoes such a head before
it is chosen. It stays undecided until then, or until a later ballot has buried it, and is withdrawn only in that case.

A head whose request sets `needs_target` is offered to targets instead (`capsa.node.targets.writes`). If the node stops
meanwhile, the head counts as withdrawn, and the next update replaces any target state that contains it.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.control.commands import PublishHead
from capsa.core.encoding import encode
from capsa.core.messages import Sync
from capsa.node.context import Component, NodeContext

OFFER: Final = "offered head"
"""The `state.db` key of the last catalog update that was sent out for confirmation before its local commit.

Committing any catalog update clears it.
"""
_SIZE_MAX: Final = 16 * 1024 * 1024


class _Offer(Struct, frozen=True, array_like=True):
    request: PublishHead
    is_withdrawn: bool = False


class OfferedHeads(Component):
    """Tracks new catalog heads (root pointers) whose local commit waits until another node has stored them."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.confirmed: dict[bytes, bool] = {}
        """For each uncommitted catalog head (root pointer), whether another node has confirmed storing it."""
        self.undecided: PublishHead | None = None
        """The catalog update that is committed as soon as it is confirmed. Its claims must not be released."""
        self.withdrawn = b""
        """The signed head that this node will never commit, until a later head supersedes it; empty if none."""
        self.pages: tuple[bytes, ...] = ()
        """The ids of the claims (pins) on the catalog blocks that the last uncommitted catalog update wrote."""
        self.to_targets: PublishHead | None = None
        """The catalog update whose commit waits for a backup target. Targets store it in place of the committed one."""

    async def open(self) -> None:
        """Load the catalog head that was awaiting confirmation when the node stopped."""
        if offer := await self._load_value(OFFER, _Offer, size_max=_SIZE_MAX):
            self._watch(offer)

    async def begin(self, request: PublishHead) -> None:
        """Record that a catalog update awaits confirmation of a remote copy, before the update is sent out.

        The record is durable, so that a restart does not mistake the update for committed. Raises `ChangedError` if
        one of its puts was cancelled, because the update could then not be committed.
        """

        def save() -> None:
            self._state.claims.check_publishable(request.closes)
            self._state.set_value(OFFER, encode(_Offer(request)))

        self._watch(_Offer(request))
        try:
            await self._on_disk(save)
        except BaseException:
            self._watch(_Offer(request, is_withdrawn=True))
            raise

    async def withdraw(self, request: PublishHead, *, may_be_known: bool = True) -> None:
        """Abandon an uncommitted catalog update, because no remote copy of it was confirmed.

        If `may_be_known` is true, the owner's other computers may have seen it, so its files' blocks are kept for some
        days.
        """
        self._watch(offer := _Offer(request, is_withdrawn=True))
        await self._save_value(OFFER, offer)
        if may_be_known:
            await self._on_disk(self._state.claims.suspend, request.closes)

    def _watch(self, offer: _Offer) -> None:
        self.confirmed[offer.request.head] = False
        self.undecided = None if offer.is_withdrawn or offer.request.needs_target else offer.request
        self.withdrawn = offer.request.head if offer.is_withdrawn else b""
        # The records of a snapshot are written like pages, but the next attempt commits them under the same claims.
        pages = (claim for claim in offer.request.written if claim not in offer.request.closes)
        self.pages = tuple(pages) or self.pages

    def clear(self) -> None:
        """Stop tracking the catalog updates that awaited confirmation, because a newer update has been committed."""
        self.confirmed, self.undecided, self.withdrawn, self.pages = {}, None, b"", ()

    def intercept(self, sync: Sync) -> Sync:
        """Note which of this node's uncommitted catalog updates a peer has stored, judging by its gossip message.

        A peer confirms an update by echoing its head (root pointer). Returns the message without these heads.
        """
        if not self.confirmed or not (returned := self.confirmed.keys() & sync.heads):
            return sync
        self.confirmed |= dict.fromkeys(returned, True)
        return replace(sync, heads=tuple(head for head in sync.heads if head not in returned))
