"""Read a target for a drill as a new computer would: with the owner's key, and an index built from the target alone."""

from __future__ import annotations

from capsa.advice import advise
from capsa.core.catalog.heads import keep
from capsa.core.control import catalog as h
from capsa.core.ids import BlockId
from capsa.core.messages import Done, Got
from capsa.errors import CapsaError, NotFoundError, UnreachableError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.control.catalog import fitting_heads
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.keeper import TargetKeeper
from capsa.stores.targets.states import list_states
from capsa.suppression import suppress_and_log


class TargetDrillHandlers(Component):
    """Handles the read-only requests of a test restore from a target.

    An unreadable target raises `UnreachableError`, like an offline node.
    """

    def __init__(self, context: NodeContext, keeper: TargetKeeper) -> None:
        super().__init__(context)
        self._keeper = keeper
        self._connections: dict[str, TargetConnection] = {}
        self.handlers: Handlers = {
            h.FetchTargetHeads: self._hear,
            h.FetchFromTarget: self._fetch,
            h.EndDrill: self._end,
        }

    def _connection(self, target: str) -> TargetConnection:
        keeper = self._keeper
        address = keeper.connection(target).address
        if target not in self._connections:
            self._connections[target] = keeper.make_connection(target, address, suffix=".drill")
        self._connections[target].regular = keeper.connection(target)
        self._connections[target].move_to(address)
        return self._connections[target]

    async def _hear(self, session: Session, message: h.FetchTargetHeads, payload: memoryview) -> Answer:
        connection = self._connection(message.target)
        try:
            # Discard any index that an interrupted test restore has left behind.
            await connection.forget()
            await connection.locate()
            found = await list_states(connection.requests, message.key)
            came = found.heads_in(self._config.network)
        except CapsaError as error:
            raise UnreachableError(error.message, error.advice) from None
        # The regular connection checks the states too, because otherwise the target's record would not show their
        # damage.
        with suppress_and_log(CapsaError, reason="The target's status shows that it cannot be read."):
            await self._keeper.check_states(self._keeper.connection(message.target))
        if found.newest and not came:
            raise UnreachableError(
                "The target's last readable update is from before you changed networks.",
                advise("Run `capsa target sync` first.", web="Update it first."),
            )
        heads, last = fitting_heads(keep(head for head in came if head.device > message.after))
        return h.RemoteHeads(1, (), tuple(head.signed for head in heads), last), ()

    async def _fetch(self, session: Session, message: h.FetchFromTarget, payload: memoryview) -> Answer:
        try:
            data = await self._connection(message.target).read(BlockId(message.id), None)
        except CapsaError as error:
            raise UnreachableError(error.message, error.advice) from None
        if data is None:
            raise NotFoundError("The target lacks a block that is needed.")
        return Got(), (data,)

    async def _end(self, session: Session, message: h.EndDrill, payload: memoryview) -> Answer:
        for connection in list(self._connections.values()):
            await connection.forget()
        return Done(), ()
