"""Tell the other nodes which formats this one can read, and track which of them need older formats."""

from __future__ import annotations

from collections.abc import Collection

from capsa.core.control.claims import OLD_BIN_DAYS
from capsa.core.ids import NodeId
from capsa.core.members.features import FEATURES, bin_days_of, bin_feature, nodes_without
from capsa.core.members.named_nodes import NamedNode
from capsa.core.members.statements import sign_features
from capsa.core.signatures import encode_signed
from capsa.net.pool import Pool
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.members.membership import Members
from capsa.node.members.node_lists import name_nodes


class NodeFeatures(Component):
    """Tracks the protocol features and formats that each node supports, from its handshake or its last statement."""

    def __init__(self, context: NodeContext, pool: Pool, members: Members, gossiper: Gossiper) -> None:
        super().__init__(context)
        self._pool = pool
        self._members = members
        self._gossiper = gossiper
        self._said: dict[NodeId, Collection[str]] = {}
        """The features that each node announced in its last handshake."""

    def on_connected(self, session: Session) -> None:
        """Record the features from a peer's handshake. In a large network, a node may stay online without a session."""
        if session.hello is not None:
            self._said[session.peer.node] = session.hello.features

    async def tell(self) -> None:
        """Publish this node's supported features and its bin's retention period, if they have changed."""
        # The bin's period may be only the default then, and the members would rely on it.
        if self._config.settings_error:
            return
        said = self._members.features().get(self._config.node)
        names = (*FEATURES, bin_feature(self._timing.bin_days))
        if not self._members.admitted or (said is not None and set(said.names) == set(names)):
            return
        created = max(int(self._clock.now()), said.created + 1 if said else 0)
        signed = sign_features(self._config.device, self._config.network, names=names, created=created)
        self._gossiper.pass_on(await self._members.learn(statements=(encode_signed(signed),)), None)

    def can(self, node: NodeId, feature: str) -> bool:
        """Whether a node is online and announced a feature in its handshake."""
        return self._is_there(node) and feature in self._said.get(node, ())

    def lacks(self, node: NodeId, feature: str) -> bool:
        """Whether a node is online and did not announce a feature in its handshake."""
        return self._is_there(node) and not self.can(node, feature)

    def without(self, *features: str) -> tuple[NamedNode, ...]:
        """Return the members' nodes that lack any of these features, as far as is known; at most `LIST_MAX`."""
        nodes = self._members.roster.nodes
        return name_nodes(self._members, {node for one in features for node in self.lacking(one, nodes)})

    def lacking(self, feature: str, nodes: Collection[NodeId]) -> list[NodeId]:
        """Return those of these nodes that do not have a feature, as far as is known."""
        can: dict[NodeId, Collection[str]] = {node: said.names for node, said in self._members.features().items()}
        can |= {node: session.hello.features for node, session in self._pool.sessions.items() if session.hello}
        can[self._config.node] = FEATURES
        return nodes_without(feature, nodes, can)

    def shortest_bin(self, nodes: Collection[NodeId]) -> int:
        """Return the fewest days for which any of these nodes says that it keeps removed blocks; 0 without nodes."""
        said = self._members.features()
        return min((bin_days_of(said[node].names if node in said else ()) or OLD_BIN_DAYS for node in nodes), default=0)

    def _is_there(self, node: NodeId) -> bool:
        """Whether a node is connected, or can be again at once."""
        return node in self._pool.sessions or (node in self._said and self._members.table.is_probed(node))
