"""Handle requests that change a running node's capacity for other owners, its upload limit or its pause."""

from __future__ import annotations

from capsa.core.control.adjustments import Adjust, Adjusted
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.net.throttle import RateLimit
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack


class AdjustmentHandlers(Component):
    """Handles requests to change the capacity, the upload limit or the pause of a running node.

    Only the pause is persisted here, because the other values are stored as settings.
    """

    def __init__(
        self, context: NodeContext, peers: PeerStack, replication: ReplicationStack, upload: RateLimit | None
    ) -> None:
        super().__init__(context)
        self._peers = peers
        self._rebalancer = replication.rebalancer
        self._pause = replication.pause
        self._upload = upload
        self.handlers: Handlers = {Adjust: self._adjust}

    async def _adjust(self, session: Session, message: Adjust, payload: memoryview) -> Answer:
        if message.limit_upload is not None and self._upload is not None:
            self._upload.change(message.limit_upload)
        self._pause.change_rules(message.pause_on_metered, message.pause_on_battery)
        if message.pause_seconds == 0:
            self._pause.override()
        if message.pause_seconds is not None:
            await self._pause.set(message.pause_seconds)
        if message.capacity is not None and self._config.serving:
            await self._resize(message.capacity)
        left, rules = self._pause.seconds_left(), self._pause.rules
        until = round(self._clock.now() + left) if left else 0
        spares_backups = self._pause.reason is not None and not self._pause.holds_backups
        return Adjusted(until, self._pause.reason, rules.on_metered, rules.below_percent, spares_backups), ()

    async def _resize(self, capacity: int) -> None:
        before = self._storage.capacity
        self._storage.resize(capacity)
        await self._peers.listeners.update()
        if capacity > before:
            self._peers.links.renew(self._peers.members.roster.members)
        elif capacity < before:
            self._rebalancer.wake()
