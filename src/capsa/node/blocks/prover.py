"""Ask other nodes to prove that they hold blocks."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.core.copies.proofs import SAMPLE_SIZE, proves, sample_offset
from capsa.core.ids import BlockId, NodeId, block_id
from capsa.core.messages import Get, Got, Have, HaveWhole, Held, HeldWhole
from capsa.errors import CapsaError, IntegrityError, NotFoundError, ProtocolError
from capsa.node.peers.links import Links
from capsa.node.settings import Timing
from capsa.runtime import Entropy
from capsa.stores.base import BlockStore

NONCE_SIZE = 16


class Prover:
    """Takes proofs, and checks them by the blocks that are here."""

    def __init__(self, *, store: BlockStore, links: Links, entropy: Entropy, timing: Timing) -> None:
        self._store = store
        self._links = links
        self._entropy = entropy
        self._timing = timing

    async def held_by(self, node: NodeId, blocks: Sequence[BlockId], here: set[BlockId]) -> list[int]:
        """The indexes of the blocks that a node proves to hold. Raises what keeps it from answering.

        Its word alone counts for those that are not `here`, to be checked by. What turns out to be here no more is
        taken out of `here`. Where the samples differ, both read the whole block: either copy may be damaged.
        """
        nonce = self._entropy.take(NONCE_SIZE)
        session = await self._links.session(node)
        reply = await session.call(Have(tuple(blocks), nonce), timeout=self._timing.ask)
        if not isinstance(reply.body, Held) or len(reply.body.proofs) != len(blocks):
            raise ProtocolError("A node sent an unexpected answer when asked for proofs.")
        held: list[int] = []
        differing: list[int] = []
        for index, (block, proof) in enumerate(zip(blocks, reply.body.proofs, strict=True)):
            if proof:
                (held if await self._holds(proof, node, block, here, nonce) else differing).append(index)
        if differing:
            whole = await self._read_both(node, [blocks[index] for index in differing], here)
            held += [differing[place] for place in whole]
        return sorted(held)

    async def _read_both(self, node: NodeId, blocks: Sequence[BlockId], here: set[BlockId]) -> set[int]:
        """Read blocks here and have the node read them, too; return the indexes of those that it has.

        Each store takes out of service what it finds damaged, and gets it back from others.
        """
        for block in blocks:
            try:
                await self._store.get(block)
            except CapsaError:
                here.discard(block)
        try:
            held, _ = await self.read_by(node, blocks)
        except CapsaError:  # it may be too old for this
            return {index for index, block in enumerate(blocks) if block not in here}
        return held

    async def read_by(self, node: NodeId, blocks: Sequence[BlockId]) -> tuple[set[int], set[int]]:
        """Have a node read whole blocks; return the indexes of those that it has, and of damaged ones.

        Raises what keeps it from answering, `UnknownKindError` if it is too old. Its word alone counts for blocks that
        cannot be read here.
        """
        session = await self._links.session(node)
        held, damaged = set[int](), set[int]()
        first = 0
        while first < len(blocks):
            nonce, asked = self._entropy.take(NONCE_SIZE), blocks[first:]
            reply = await session.call(HaveWhole(tuple(asked), nonce), timeout=self._timing.transfer)
            if not isinstance(reply.body, HeldWhole) or not 0 < len(reply.body.proofs) <= len(asked):
                raise ProtocolError("A node sent an unexpected answer when asked to read blocks.")
            damaged |= {first + index for index in reply.body.damaged if index < len(reply.body.proofs)}
            for index, (block, proof) in enumerate(zip(asked, reply.body.proofs, strict=False), first):
                if proof and index not in damaged:
                    (held if await self._proves_whole(proof, node, block, nonce) else damaged).add(index)
            first += len(reply.body.proofs)
        return held, damaged

    async def sends(self, node: NodeId, block: BlockId) -> bool:
        """Whether a node can send a block, which proves that it has one that is not here. Raises as `held_by`."""
        session = await self._links.session(node)
        try:
            reply = await session.call(Get(block), timeout=self._timing.transfer, while_moving=True)
        except (IntegrityError, NotFoundError):
            return False
        return isinstance(reply.body, Got) and block_id(reply.payload) == block

    async def _proves_whole(self, proof: bytes, node: NodeId, block: BlockId, nonce: bytes) -> bool:
        try:
            data = await self._store.get(block)
        except CapsaError:
            return True
        return proves(proof, nonce, node, block, data, len(data))

    async def _holds(self, proof: bytes, node: NodeId, block: BlockId, here: set[BlockId], nonce: bytes) -> bool:
        if block in here:
            try:
                sample, length = await self._store.sample(block, sample_offset(nonce, block), SAMPLE_SIZE)
                return proves(proof, nonce, node, block, sample, length)
            except CapsaError:
                here.discard(block)
        return True
