"""Find out what the owner's other servers have written, so that a server's targets back up the whole cluster.

A load balancer spreads each bucket over all hosts, so the files of one host alone are of little use. An update
therefore treats the catalogs and claims of the other servers like this computer's own. It takes their blocks from any
holder straight to the target, and stores only their claim parts on this computer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.batches import batched
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.quorum.requirement import Caller
from capsa.errors import CapsaError, NoQuorumError, NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inventories import fetch_parts
from capsa.node.copies.releases import PendingReleases
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.recovered import RecoveredComputers
from capsa.suppression import log_suppressed

_NODE_SECONDS: Final = 600.0
"""How long one node may take to send its claim parts. The next update continues with those that are left."""


class Inquiry(Struct):
    """What one update of a target has learnt about the other nodes."""

    silent: set[NodeId] = set()
    """The nodes that did not list their claim parts. The update does not ask them again."""
    lacks_quorum: bool = False
    """Whether the newest catalog heads are unknown, because too few hosts answered."""


class OtherServers(Component):
    """The owner's other servers, as sources of the data on this computer's targets."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, releases: PendingReleases, recovered: RecoveredComputers
    ) -> None:
        super().__init__(context)
        self._peers = peers
        self._members = peers.members
        self._servers = peers.servers
        self._releases = releases
        self._recovered = recovered

    # --- who they are

    def nodes(self) -> set[NodeId]:
        """Return the servers whose data goes to this computer's targets; none if this computer was never a server.

        A former server stays included until it is revoked, because its catalog has objects and removals of the cluster.
        A host with release 0.6.0 announces no role, and is included if the quorum counts it. Servers that were lost and
        recovered onto this computer are left to `RecoveredComputers`.
        """
        roles, here = self._servers.roles(), self._config.node
        if not (
            self._config.is_server or ((own := roles.get(here)) is not None and (own.is_server or own.is_clustered))
        ):
            return set()
        hosts = self._servers.others(self._servers.listed())
        servers = {
            node for node, role in roles.items() if (role.is_server or role.is_clustered if role else node in hosts)
        }
        return servers - {here, *map(self._members.home_of, self._recovered.carried())}

    def devices(self) -> set[NodeId]:
        """Return the ids under which these servers have written catalogs."""
        nodes = self.nodes()
        return {head.device for head in self._members.own_heads() if self._members.home_of(head.device) in nodes}

    def out_of_reach(self) -> set[NodeId]:
        """Return the servers that cannot be asked now."""
        return self.nodes().difference(self._peers.links.within_reach())

    def explain_release(self, sender: NodeId | None) -> bool:
        """Whether the catalog with the removal behind a release (unpin) is that of one of these servers.

        `sender` is the node whose command has signed the release, or None if that is unknown.
        """
        nodes = self.nodes()
        return sender in nodes or bool(nodes and nodes.issuperset(self._members.other_computers()))

    # --- what they have written

    async def fetch_heads(self, inquiry: Inquiry) -> None:
        """Learn the newest catalog heads, which show the removal behind every release that this node has so far."""
        if not self.nodes():
            return
        if not self._servers.needs_quorum(Caller.OWNER, is_write=False):
            await self._peers.gossiper.ask_all()
            return
        try:
            await self._peers.rounds.read_heads()
        except NoQuorumError as error:
            log_suppressed(error, reason="The update reports that the target may lack files.")
            inquiry.lacks_quorum = True

    async def fetch_parts(self, inquiry: Inquiry) -> None:
        """Store all claim parts that the servers have signed so far. For a silent server, its holders are asked."""
        servers = self.nodes()
        await self._ask_each(servers, inquiry)
        if not servers.isdisjoint(inquiry.silent):
            await self._ask_each(set(self._members.others()) - servers, inquiry)

    async def _ask_each(self, nodes: Iterable[NodeId], inquiry: Inquiry) -> None:
        slow, there = self._peers.disks.states, self._peers.links.within_reach()
        # Nodes with slow disks come last, because the others have most of their claim parts too.
        for node in sorted(set(nodes) - inquiry.silent, key=lambda node: (node in slow, node)):
            if node not in there or not await self._ask(node):
                inquiry.silent.add(node)

    async def _ask(self, node: NodeId) -> bool:
        """Store the claim parts of the owner's other computers that a node has; return whether it has answered."""
        store, config = self._storage.store, self._config
        known = set(await store.parts(config.owner))
        try:
            async with asyncio.timeout(_NODE_SECONDS):
                session = await self._peers.links.session(node)
                parts = fetch_parts(session, config.network, config.owner, without=known, timeout=self._timing.ask)
                async for part in parts:
                    if part.owner == config.owner and part.home != config.node:
                        await store.claim(part)
        except NoSpaceError:
            raise
        except (CapsaError, TimeoutError) as error:
            log_suppressed(error, reason="The target is not said to have the files of a server that does not answer.")
            return False
        return True

    async def fetch_releases(self, digests: Sequence[bytes]) -> None:
        """Learn the releases (unpins) of the servers' claim parts among `digests`.

        This node has missed those that were sent before it joined. Their data would stay on a target for ever.
        """
        servers, claims = self.nodes(), set[ClaimId]()
        for digest in digests if servers else ():
            if (part := await self._storage.readable_part(digest)) is not None and part.home in servers:
                claims |= {item.claim for item in part.items}.difference(
                    await self._storage.segments.released_in(digest)
                )
            if len(claims) >= LIST_MAX or digest == digests[-1]:
                for some in batched(sorted(claims), LIST_MAX):
                    await self._releases.learn_own(set(some))
                claims.clear()
