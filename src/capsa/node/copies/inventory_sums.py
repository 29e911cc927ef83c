"""Add up what this node holds of each owner's claims, for the nodes that compare it with what they expect."""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from capsa.core.copies.inventories import GroupSums, pack_sums, root_of
from capsa.core.ids import OwnerId
from capsa.core.messages import GetPartSums, GetSums, PartSums, Sums
from capsa.errors import CapsaError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage

RATE: Final = 10_000
"""Blocks a second, at most: about 1 % of a processor."""
PART_COST: Final = 10
"""Blocks that take as long as a claim part takes besides its own."""

_log = logging.getLogger(__name__)


class InventorySums:
    """Keeps the sums, renewed each `Timing.confirm`."""

    def __init__(self, config: NodeConfig, *, storage: Storage, rate: float = RATE) -> None:
        """`rate` is in blocks a second."""
        self._config = config
        self._segments = storage.segments
        self._rate = rate
        self._sums: Mapping[OwnerId, bytes] | None = None
        self._asked = asyncio.Lock()

    async def run(self) -> None:
        """Renew the sums until cancelled."""
        while True:
            try:
                await self.add_up()
            except CapsaError as error:
                _log.warning("could not add up what this node holds: %s", error.message)
            await asyncio.sleep(self._config.timing.confirm)

    async def add_up(self) -> None:
        """Renew the sums now."""
        sums: defaultdict[OwnerId, GroupSums] = defaultdict(GroupSums)
        position = 0
        while parts := await self._segments.sums(position):
            for part in parts:
                sums[part.owner].add(part.digest, part.sum)
            position = parts[-1].position
            await asyncio.sleep(sum(part.blocks + PART_COST for part in parts) / self._rate)
        self._sums = {owner: groups.packed() for owner, groups in sums.items()}

    async def tell(self, session: Session, message: GetSums, payload: memoryview) -> Answer:
        """Answer with an owner's sums."""
        if self._sums is None:
            return Sums(b""), ()
        sums = self._sums.get(OwnerId(message.owner)) or GroupSums().packed()
        root = root_of(sums)
        return Sums(root, b"" if root == message.root else sums), ()

    async def tell_parts(self, session: Session, message: GetPartSums, payload: memoryview) -> Answer:
        """Answer with the sums of some claim parts, as they are now."""
        async with self._asked:  # a small request costs much: others keep their share of the processor
            return PartSums(pack_sums(await self._segments.sums_of(message.parts))), ()
