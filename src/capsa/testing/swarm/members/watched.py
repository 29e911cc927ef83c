"""Instrumented nodes that expose their internal state and their sessions to the oracle."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from capsa.core.ids import BlockId
from capsa.core.wire.envelope import Codec
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.session import Handler, Session
from capsa.node.app import Node
from capsa.node.peer_stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.stores.targets.tier import NOWHERE
from capsa.testing.world.members import Member


class WatchedNode(Node):
    """A real node that exposes its internal state for invariant checks."""

    def __init__(self, config: NodeConfig, **world: Any) -> None:
        super().__init__(config, **world)
        self._open: list[Session] = []
        self.let_in_wrongly = list[str]()
        """The addresses of peers that were given a member's session although this node knew them not to be members."""

    @property
    def peers(self) -> PeerStack | None:
        """The node's internal state about its peers; None before the node has started."""
        return None if self._observer is None else self._observer._peers

    def missing(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are not in the node's index; all of them before the node has started."""
        return [*blocks] if self.peers is None else self.peers.members._storage.segments._writing_index.missing(blocks)

    def left_on_targets(self) -> set[bytes]:
        """Return the blocks that the node relies on a backup target to store."""
        table = None if self.peers is None else self.peers.members._storage.tier.places._connection
        rows = () if table is None else table.execute("SELECT block FROM places WHERE target != ?", (NOWHERE,))
        return {row[0] for row in rows}

    def sessions(self) -> Iterator[Session]:
        """Yield each open session whose peer was admitted as a member, even if the session pool no longer lists it."""
        self._open = [session for session in self._open if not session.closed]
        for session in self._open:
            if session._peer is not None and session.peer.admitted:
                yield session

    def _make_session(self, channel: Callable[[ChannelOwner], Channel], codec: Codec, handler: Handler) -> Session:
        session = super()._make_session(channel, codec, handler)
        self._open.append(session)
        session._opened.add_done_callback(lambda _: self._check(session))
        return session

    def _check(self, session: Session) -> None:
        if session._peer is None or not session.peer.admitted or self.peers is None:
            return
        if self.peers.members.roster.owner_of(session.peer.node) is None:
            self.let_in_wrongly.append(session.remote)


class NodeRegistry:
    """A registry that gives access to the most recently started `WatchedNode` of each computer."""

    def __init__(self) -> None:
        self._nodes: dict[str, WatchedNode] = {}

    def watched(self, member: Member) -> Member:
        """Return a copy of a member whose node is created as a `WatchedNode`, and registered here."""

        def make_node(config: NodeConfig, **world: Any) -> Node:
            self._nodes[member.name] = node = WatchedNode(config, **world)
            return node

        return replace(member, make_node=make_node)

    def node(self, home: str) -> WatchedNode:
        """Return a computer's most recent node, which must have been started."""
        return self._nodes[home]

    def peers(self, home: str) -> PeerStack | None:
        """Return a node's internal state about its peers; None if the node has never started."""
        return self._nodes[home].peers if home in self._nodes else None


async def until(is_so: Callable[[], bool], *, within: float, every: float = 1.0) -> bool:
    """Poll a condition for at most `within` simulated seconds, and return whether it became true."""
    give_up = asyncio.get_running_loop().time() + within
    while not is_so():
        if asyncio.get_running_loop().time() >= give_up:
            return False
        await asyncio.sleep(every)
    return True
