"""Publish this node's feature flags, its role and the period of its bin, and read those of the other nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from capsa.core.control.claims import OLD_BIN_DAYS
from capsa.core.ids import NodeId
from capsa.core.members.features import FEATURES, NO_OWN_BIN, Role, bin_days_of, bin_feature
from capsa.core.members.statements import sign_features
from capsa.core.signatures import encode_signed
from capsa.node.context import Component, NodeContext
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.members.membership import Members


class NodeFeatures(Component):
    """Keeps this node's signed statement of its features current."""

    def __init__(self, context: NodeContext, members: Members, gossiper: Gossiper) -> None:
        super().__init__(context)
        self._members = members
        self._gossiper = gossiper
        self._telling = asyncio.Lock()

    async def tell(self, *, is_clustered: bool = False) -> None:
        """Publish this node's supported features, its role and its bin's retention period, if they have changed.

        `is_clustered` says that the node has just met the owner's other servers.
        """
        # The bin's period may be only the default then, and the members would rely on it.
        if self._config.settings_error or not self._members.admitted:
            return
        async with self._telling:
            said, before = self._members.features().get(self._config.node), self.role_of(self._config.node) or Role()
            changes = before.changes + (before.is_server != self._config.is_server)
            role = Role(changes, before.is_clustered or is_clustered)
            own_bin = () if self._timing.own_bin is None else (NO_OWN_BIN,)
            names = (*FEATURES, bin_feature(self._timing.bin_days), *own_bin, *role.names)
            if said is not None and set(said.names) == set(names):
                return
            created = max(int(self._clock.now()), said.created + 1 if said else 0)
            signed = sign_features(self._config.device, self._config.network, names=names, created=created)
            self._gossiper.pass_on(await self._members.learn(statements=(encode_signed(signed),)), None)

    def role_of(self, node: NodeId) -> Role | None:
        """Return the role that a node has announced; None if it has announced none."""
        said = self._members.features().get(node)
        return Role.of(said.names) if said else None

    def shortest_bin(self, nodes: Collection[NodeId]) -> int:
        """Return the fewest days for which any of these nodes says that it keeps removed blocks; 0 without nodes."""
        said = self._members.features()
        return min((bin_days_of(said[node].names if node in said else ()) or OLD_BIN_DAYS for node in nodes), default=0)

    def without_bin(self, nodes: Collection[NodeId]) -> set[NodeId]:
        """Return those of the nodes that belong to this owner, and say that they keep none of its removed blocks."""
        said = self._members.features()
        own = (node for node in nodes if self._members.roster.owner_of(node) == self._config.owner)
        return {node for node in own if node in said and NO_OWN_BIN in said[node].names}
