"""A holder that counts the blocks that it is sent."""

from __future__ import annotations

from collections import Counter

from capsa.core.claims import ClaimPart, make_receipt
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import Claim, Claimed, Message, Put, PutDone
from capsa.errors import NotFoundError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from tests.node.network import Network


class Counting:
    """A holder that keeps its word in memory, and counts how often each block was sent to it."""

    def __init__(self, network: Network, name: str) -> None:
        self._device = network.device(name)
        self._network = network.home(name).network
        self.times: Counter[BlockId] = Counter()
        self.claims: Counter[ClaimId] = Counter()

    def __call__(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Put):
            self.times.update(BlockId(block) for block in message.ids)
            return PutDone(), ()
        if isinstance(message, Claim):
            part = ClaimPart.parse(message.part, self._network)
            asked = [part.blocks[index][0] for index in message.indexes]
            self.claims.update({item.claim: len(item.ids) for item in part.items})
            held = [block for block in asked if block in self.times]
            receipt = make_receipt(self._device, self._network, part.digest, held, message.nonce)
            return Claimed(receipt, tuple(i for i in message.indexes if part.blocks[i][0] not in self.times)), ()
        raise NotFoundError("It is not here.")
