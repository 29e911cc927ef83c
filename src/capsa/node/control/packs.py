"""Tell commands whether the settings allow packs, and maintain the deduplication index of packed chunks."""

from __future__ import annotations

from capsa.core.control.packs import AllowedFormats, CheckFormats, FindPieces, ForgetPieces, NotePieces, PiecesFound
from capsa.core.messages import Done
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext


class PackHandlers(Component):
    """Handles the local requests that ask whether packs are allowed, or use the deduplication index."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._pieces = self._storage.pieces
        self.handlers: Handlers = {
            CheckFormats: self._check_formats,
            FindPieces: self._find,
            NotePieces: self._note,
            ForgetPieces: self._forget,
        }

    async def _check_formats(self, session: Session, message: CheckFormats, payload: memoryview) -> Answer:
        return AllowedFormats(self._config.packs, self._config.packs), ()

    async def _find(self, session: Session, message: FindPieces, payload: memoryview) -> Answer:
        return PiecesFound(tuple(await self._on_disk(self._pieces.find, message.names))), ()

    async def _note(self, session: Session, message: NotePieces, payload: memoryview) -> Answer:
        await self._on_disk(self._pieces.note, list(zip(message.names, message.values, strict=False)))
        return Done(), ()

    async def _forget(self, session: Session, message: ForgetPieces, payload: memoryview) -> Answer:
        await self._on_disk(self._pieces.forget_above, message.rows_max)
        return Done(), ()
