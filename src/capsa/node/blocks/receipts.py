"""Give blocks to a node under a signed claim, and check the receipts that it gives for them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart, check_receipt
from capsa.core.ids import BlockId, Buffer
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX, Claim, Claimed
from capsa.errors import CapsaError, NoSpaceError, ProtocolError
from capsa.net.session import Session
from capsa.node.blocks.answers import PartBlock
from capsa.node.blocks.progress import CopyProgress
from capsa.node.blocks.sender import BlockSender
from capsa.node.settings import NodeConfig
from capsa.runtime import Entropy


class Receipts:
    """Takes receipts from holders."""

    def __init__(self, config: NodeConfig, *, sender: BlockSender, entropy: Entropy) -> None:
        self._config = config
        self._sender = sender
        self._entropy = entropy

    async def give(
        self,
        session: Session,
        part: ClaimPart,
        pieces: Sequence[PartBlock],
        *,
        read: Callable[[BlockId], Awaitable[Buffer]],
        held: Callable[[Sequence[PartBlock]], None] = lambda pieces: None,
        share: float = 1.0,
        progress: CopyProgress | None = None,
    ) -> int:
        """Send a node those blocks that it lacks until it gives a receipt for all; return the bytes sent.

        `held` is called with the pieces of each receipt; `progress` is told what was sent. The line is used for a
        `share` of the time. That a block cannot be read is raised after the others were sent. A block that
        several pieces name is sent once, under the first one's claim.
        """
        lacking, sent = await self._ask(session, part, pieces, held), 0
        if (
            lacking
            and part.home == self._config.node
            and session.peer.node in self._sender.refusing(pages=part.is_of_pages)
        ):
            raise NoSpaceError("This node had no room for blocks of this home.")
        distinct: dict[BlockId, PartBlock] = {}
        for piece in lacking:
            distinct.setdefault(piece.block, piece)
        unread: dict[BlockId, CapsaError] = {}
        loop = asyncio.get_running_loop()
        for batch in batched(distinct.values(), LIST_MAX, size_max=PAYLOAD_SIZE_MAX, size=lambda piece: piece.size):
            blocks = []
            for piece in batch:
                try:
                    blocks.append((piece.block, await read(piece.block)))
                except CapsaError as error:
                    unread[piece.block] = error
            if not blocks:
                continue
            began = loop.time()
            await self._sender.send(session, batch[0].claim, blocks)
            size = sum(len(data) for _, data in blocks)
            sent += size
            if share < 1:
                await asyncio.sleep((loop.time() - began) * (1 / share - 1))
            if progress is not None:  # the pause belongs to the time that it took
                progress.add(size)
        if lacking and any(piece.block not in unread for piece in await self._ask(session, part, lacking, held)):
            raise ProtocolError("A node says that it stored blocks, but does not have them.")
        if unread:
            raise next(iter(unread.values()))
        return sent

    async def _ask(
        self,
        session: Session,
        part: ClaimPart,
        pieces: Sequence[PartBlock],
        held: Callable[[Sequence[PartBlock]], None],
    ) -> list[PartBlock]:
        """Ask for a receipt, and check it; return the pieces that the node lacks."""
        nonce = self._entropy.take(16)
        ask = Claim(part.signed, tuple(piece.index for piece in pieces), nonce)
        reply = await session.call(ask, timeout=self._config.timing.transfer)
        if not isinstance(reply.body, Claimed):
            raise ProtocolError("A node answered a claim with something else.")
        missing = set(reply.body.missing)
        there = [piece for piece in pieces if piece.index not in missing]
        check_receipt(
            reply.body.receipt,
            network=self._config.network,
            holder=session.peer.node,
            part_digest=part.digest,
            ids=[piece.block for piece in there],
            nonce=nonce,
        )
        held(there)
        return [piece for piece in pieces if piece.index in missing]
