"""The oracle of the membership workload, which inspects the internal state of all nodes during and after a run."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable
from typing import Final

from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.roster import Roster
from capsa.core.members.secrets import commit, order_secrets
from capsa.core.members.statements import Revocation, digest, read_statement
from capsa.core.peers.failure_detector import NodeState
from capsa.core.signatures import Signed, encode_signed
from capsa.net.session import Session
from capsa.node.peer_stack import PeerStack
from capsa.testing.swarm.members.cluster import Cluster
from capsa.testing.swarm.members.watched import WatchedNode
from capsa.testing.swarm.violations import Invariant, violated

_LOOK_SECONDS: Final = 2.0
_ENDING_SECONDS: Final = 5.0
"""The time within which a node must close its sessions with a peer after it learns of the peer's revocation."""


class Oracle:
    """Checks the membership invariants by inspecting and comparing the internal state of all nodes."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._values: dict[bytes, None] = {}
        self._out_since: dict[tuple[int, NodeId], float] = {}
        self._newest: dict[tuple[int, NodeId], int] = {}
        self._nodes: list[WatchedNode] = []
        self._before: dict[int, tuple[Collection[bytes], Collection[Session]]] = {}
        """For each node process, the outdated secrets and the sessions that it had at the previous check."""
        self.were_in = set[str]()
        """The nodes that have at some time known themselves to be admitted."""
        self.seen_by_all: dict[str, int] = {}
        """For each node, the sequence number of its newest catalog head that all other members have had."""

    @property
    def archive(self) -> list[bytes]:
        """All node records, catalog heads and membership statements that any node has ever had, for replaying."""
        return list(self._values)

    # --- during the actions

    async def watch(self) -> None:
        """Check the invariants on all nodes periodically, until cancelled."""
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            self.check_now()

    def check_now(self) -> None:
        """Check, on all running nodes, the invariants that must hold at every moment."""
        here = [(home, peers) for home in self._cluster.homes if (peers := self._peer_state(home)) is not None]
        for home, peers in here:
            if peers.members.admitted:
                self.were_in.add(home)
            self._check_sessions(home, peers.members.roster)
            self._check_openings(home, peers)
            self._check_records(home, peers)
            self._check_outsiders(home, peers.members.roster)
        self._note_heads(here)

    def _peer_state(self, home: str) -> PeerStack | None:
        """Return a node's internal state about its peers; None if the node is not running."""
        return self._cluster.registry.peers(home) if self._cluster.runs(home) else None

    def _check_sessions(self, home: str, roster: Roster) -> None:
        """Check that a node has no session, not even a new one, with those whose revocation it knows."""
        now, node = asyncio.get_running_loop().time(), self._number(home)
        for device in map(self._cluster.device, self._cluster.homes):
            if roster.owner_of(device) is None and roster.was_admitted(device):
                self._out_since.setdefault((node, device), now)
            else:
                self._out_since.pop((node, device), None)
        watched = self._cluster.registry.node(home)
        if watched.let_in_wrongly:
            violated(Invariant.REVOKED_OUT, f"{home} lets {watched.let_in_wrongly[0]} in, and knows better")
        for session in watched.sessions():
            if now - self._out_since.get((node, session.peer.node), now) > _ENDING_SECONDS:
                violated(Invariant.REVOKED_OUT, f"{home} has a session with {session.remote}, and knows better")

    def _check_openings(self, home: str, peers: PeerStack) -> None:
        """Check that a node has not opened a member's session with a network secret that it knew to be outdated."""
        node, sessions = self._number(home), frozenset(peers.pool.sessions.values())
        older, known = self._before.get(node, ((), sessions))
        ranks = {one: peers.secrets.order.rank(commit(self._cluster.grid.network, one)) for one in peers.secrets.held}
        now_older = frozenset(one for one, rank in ranks.items() if rank < max(ranks.values()))
        if any(session.channel.secret in now_older.intersection(older) for session in sessions.difference(known)):
            violated(Invariant.NOTHING_OLD, f"{home} has a new session that an old secret opened")
        self._before[node] = now_older, sessions

    def _number(self, home: str) -> int:
        """Return a number that identifies a node's current process, and changes when the node restarts."""
        node = self._cluster.registry.node(home)
        if node not in self._nodes:
            self._nodes.append(node)
        return self._nodes.index(node)

    def _check_records(self, home: str, peers: PeerStack) -> None:
        node = self._number(home)
        for record in peers.members.gossip.records():
            self._values[record.signed] = None
            key, incarnation = (node, record.node), record.values.incarnation
            if incarnation < self._newest.get(key, 0):
                violated(Invariant.NOTHING_OLD, f"{home} went back to an older record of a node")
            self._newest[key] = incarnation
        self._values |= dict.fromkeys(map(encode_signed, peers.members.gossip.statements()))

    def _check_outsiders(self, home: str, roster: Roster) -> None:
        # An admission by a rolled-back node may be forgotten, and an admission by a revoked node may be void.
        unsure = self._cluster.restored | self._cluster.revoked
        for owner, knower in self._cluster.outsiders.items():
            # The node that knows of the invite's use may have been excluded together with the node that admitted it.
            is_in = roster.owner_of(self._cluster.device(knower)) is not None
            if roster.is_member(owner) and knower not in unsure and is_in:
                violated(Invariant.NO_STRANGER, f"{home} takes one for a member whom {knower} had to refuse")

    def _note_heads(self, here: Iterable[tuple[str, PeerStack]]) -> None:
        """Record, for each node, its newest catalog head that all other members know."""
        known: list[tuple[str, dict[NodeId, int]]] = []
        for home, peers in here:
            if home in self._cluster.revoked or not peers.members.admitted:
                continue
            newest: dict[NodeId, int] = {}
            for head in peers.members.gossip.heads():
                self._values[head.signed] = None
                newest[head.device] = max(head.sequence, newest.get(head.device, 0))
            known.append((home, newest))
        for home in self._cluster.homes:
            device = self._cluster.device(home)
            sequences = [newest.get(device, 0) for other, newest in known if other != home]
            self.seen_by_all[home] = max(self.seen_by_all.get(home, 0), min(sequences, default=0))

    # --- after healing

    def true_membership(self) -> tuple[Roster, list[str]]:
        """Return the roster that follows from all members' statements together, and the members' running nodes.

        Statements that only revoked nodes have cannot reach any member, so they do not count.
        """
        cluster = self._cluster
        everyone = {home: peers for home in cluster.homes if (peers := self._peer_state(home)) is not None}
        inside = list(everyone)
        for _ in cluster.homes:
            known: dict[bytes, Signed] = {}
            for home in inside:
                known |= {digest(one): one for one in everyone[home].members.gossip.statements()}
            roster = Roster.evaluate(cluster.grid.network, known.values())
            now = [home for home in everyone if home in self.were_in and roster.owner_of(cluster.device(home))]
            # An excluded node has revoked the last of the other members, who cannot know of that.
            if not now:
                now = [home for home in inside if home not in cluster.left]
            if now == inside:
                break
            inside = now
        return roster, inside

    def disagreement(self) -> str:
        """Describe how a node's view of the membership differs from the true state; empty if all nodes agree."""
        for home in self._cluster.homes:
            if home not in self._cluster.gone and self._peer_state(home) is None:
                return f"{home} does not run"
        roster, inside = self.true_membership()
        now = asyncio.get_running_loop().time()
        nodes = {self._cluster.device(home): home for home in inside}
        known_to_all = {digest(one) for one in roster.statements}
        order = order_secrets(roster.statements, roster, known_to_all.__contains__)
        # A statement may have spread without its secret, from a node that is now revoked or lost.
        secrets = [one for home in inside if (peers := self._peer_state(home)) for one in peers.secrets.held]
        secrets += [one.secret for one in self._cluster.secrets if one.home in {*inside} - self._cluster.restored]
        newest = max({commit(roster.network, one) for one in secrets} & order.ranks.keys(), key=order.rank, default=b"")
        for home in inside:
            peers = self._peer_state(home)
            assert peers is not None
            known = peers.members.roster
            if known.leader != roster.leader:
                return f"{home} takes another owner for the leader"
            if known.members != roster.members or known.nodes != roster.nodes:
                return f"{home} knows {len(known.members)} owners and {len(known.nodes)} devices, and there are " + (
                    f"{len(roster.members)} and {len(roster.nodes)}"
                )
            alive = {view.node for view in peers.members.table.view(now) if view.state is NodeState.ALIVE}
            if missing := nodes.keys() - alive - {self._cluster.device(home)}:
                return f"{home} does not find {', '.join(sorted(nodes[node] for node in missing))}"
            if newest and commit(roster.network, peers.secrets.held[0]) != newest:
                return f"{home} has not the network's newest secret"
        return ""

    def check_secrets(self) -> None:
        """Check that no revoked device has a secret that was made after its revocation."""
        cluster, (_, inside) = self._cluster, self.true_membership()
        for home in cluster.homes:
            peers = cluster.registry.peers(home)
            if home in inside or peers is None:
                continue
            for made in cluster.secrets:
                if cluster.device(home) in made.revoked and made.secret in peers.secrets.all:
                    violated(Invariant.REVOKED_OUT, f"{home} is out, and has a newer secret of the network")

    def check_published(self) -> None:
        """Check that no published membership statement was lost, and that the founder's revocations took effect."""
        cluster, (roster, inside) = self._cluster, self.true_membership()
        known = {digest(one) for one in roster.statements}
        for home, statement in cluster.published:
            if home in inside and home not in cluster.restored and digest(statement) not in known:
                violated(Invariant.AGREED, f"what {home} published is forgotten")
            body = read_statement(statement)
            bears = statement.signer == cluster.leader and digest(statement) in known
            if bears and isinstance(body, Revocation) and roster.is_member(OwnerId(body.subject)):
                violated(Invariant.REVOKED_OUT, f"{home} revoked an owner for the founder, who is a member still")
