"""Answer the command by which this computer leaves the network."""

from __future__ import annotations

from capsa.advice import advise
from capsa.core.copies.departure import NOT_COUNTED, Leave, LeaveReply, LeaveStep
from capsa.core.messages import Sync
from capsa.errors import RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack


class DepartureHandlers(Component):
    """Handles leaving the network: moves this node's copies to other nodes, and announces its revocation."""

    def __init__(self, context: NodeContext, peers: PeerStack, replication: ReplicationStack) -> None:
        super().__init__(context)
        self._copies = self._state.copies
        self._peers = peers
        self._rebalancer = replication.rebalancer
        self._replicator = replication.replicator
        self.handlers: Handlers = {Leave: self._answer}

    @property
    def left(self) -> bool:
        """Whether this node has finished leaving the network: it was asked to leave, and has since been revoked."""
        node, roster = self._config.node, self._peers.members.roster
        return self._rebalancer.departure is not None and roster.was_admitted(node) and roster.owner_of(node) is None

    def check_not_departed(self) -> None:
        """Raise `RefusedError` if this node has left."""
        if self.left:
            raise RefusedError(
                "This computer has left the network.",
                advise(
                    "Use another computer of yours, or create a new data directory with `capsa recover`. If this was "
                    "your last computer, `capsa leave --alone` lets it go on with its own targets."
                ),
            )

    async def _answer(self, session: Session, message: Leave, payload: memoryview) -> Answer:
        told, alone = 0, None
        match message.step:
            case LeaveStep.BEGIN if not self.left:
                if not self._config.serving:
                    raise RefusedError(
                        "The node is not running, so no data can be moved.", advise("Start it: `capsa up`.")
                    )
                await self._rebalancer.depart()
                await self._peers.listeners.tell()
                self._replicator.wake()
            case LeaveStep.UNDO:
                self.check_not_departed()
                await self._rebalancer.depart(undo=True)
                await self._peers.listeners.tell()
            case LeaveStep.END if not self.left:
                if self._rebalancer.departure is None:
                    await self._rebalancer.depart()
                # The copies are counted first, because no node answers this node after its revocation.
                alone = await self._count_alone()
                told = await self._publish_revocation(message.revocation)
        return await self._describe(told, await self._count_alone() if alone is None else alone), ()

    async def _publish_revocation(self, revocation: bytes) -> int:
        """Take in this node's revocation, and spread it; return how many others have it."""
        before = set(self._peers.links.connected())
        await self._peers.members.learn(statements=(revocation,))
        told = await self._peers.gossiper.spread(Sync(statements=(revocation,)))
        # A node that has learnt of the revocation closes its session, so closed sessions count as confirmations.
        return max(told, len(before - set(self._peers.links.connected())))

    async def _count_alone(self) -> int:
        """Count the claims (pinned sets of blocks) that may be lost if this node leaves the network.

        These are this node's claims without a copy on an online node, since offline nodes may never return. While
        copies are still being moved, and after this node has left, offline holders count too.
        """
        departure = self._rebalancer.departure
        if self.left or (departure is not None and not departure.done):
            present = set(await self._on_disk(self._copies.holders))
        else:
            present = set(self._peers.liveness.present())
        return await self._on_disk(self._copies.alone_count, present)

    async def _describe(self, told: int, alone: int) -> LeaveReply:
        departure = self._rebalancer.departure
        is_new = departure is not None and not departure.looked
        return LeaveReply(
            leaving=departure is not None,
            left=self.left,
            moving=max(departure.moving, NOT_COUNTED if is_new else 0) if departure else 0,
            stuck=departure.stuck if departure else 0,
            alone=alone,
            others=len(self._peers.links.connected()),
            told=told,
        )
