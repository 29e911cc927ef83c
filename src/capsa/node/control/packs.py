"""Tell commands whether all nodes support packs, and maintain the deduplication index of packed chunks."""

from __future__ import annotations

from capsa.core.control.commands import Done
from capsa.core.control.packs import AllowedFormats, CheckFormats, FindPieces, ForgetPieces, NotePieces, PiecesFound
from capsa.core.members.features import PACKS
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack


class PackHandlers(Component):
    """Handles the local requests that check whether all nodes support packs, or use the deduplication index."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._pieces = self._storage.pieces
        self._members = peers.members
        self._features = peers.features
        self.handlers: Handlers = {
            CheckFormats: self._forms,
            FindPieces: self._find,
            NotePieces: self._note,
            ForgetPieces: self._forget,
        }

    async def _forms(self, session: Session, message: CheckFormats, payload: memoryview) -> Answer:
        if (forced := self._config.packs) is not None:
            return AllowedFormats(forced, forced), ()
        nodes = self._members.roster.nodes
        old = self._features.lacking(PACKS, nodes)
        for_owner = all(nodes[node] != self._config.owner for node in old)
        return AllowedFormats(for_owner, not old), ()

    async def _find(self, session: Session, message: FindPieces, payload: memoryview) -> Answer:
        return PiecesFound(tuple(await self._on_disk(self._pieces.find, message.names))), ()

    async def _note(self, session: Session, message: NotePieces, payload: memoryview) -> Answer:
        await self._on_disk(self._pieces.note, list(zip(message.names, message.values, strict=False)))
        return Done(), ()

    async def _forget(self, session: Session, message: ForgetPieces, payload: memoryview) -> Answer:
        await self._on_disk(self._pieces.forget_above, message.rows_max)
        return Done(), ()
