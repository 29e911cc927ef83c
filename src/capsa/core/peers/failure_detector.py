"""The failure detector: which nodes are known, and which of them are alive.

A table without I/O: it takes the monotonic time `now` (seconds) and what was heard, and returns whom to ping and what
changed. In small networks, it has every quiet node pinged, and judges by silence. In networks of more than
`Settings.direct_max` other nodes, it leaves those that take part to `capsa.core.peers.probes`: one is probed each
second, and rumours tell who does not answer.

To run many of these against each other, as the node does: call `tick` every half second, and carry out its
`TickResult`. A ping takes `rumours(target)` along, and its answer `rumours(asker)`; the receiver gives each to `take`.
Whatever comes from a node is also told to `heard`; a ping without an answer to `missed`. A node that is asked for help
pings the target in the same way, and says whether it was reached, which the asker tells `helped`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Mapping
from enum import StrEnum
from typing import Final

from msgspec import Struct, field

from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.statements import NodeRecord
from capsa.core.peers.probes import Ask, ProbeSettings, SwimDetector
from capsa.core.peers.rumours import Rumour

_HEARD_NODES_MIN: Final = 5
"""The number of nodes that must have been heard recently for this node to assume that it is not cut off.

A connected node hears that many within seconds, because it probes one node each second.
"""


class NodeState(StrEnum):
    """The state of a node, by how long it has been silent."""

    ALIVE = "alive"
    SUSPECT = "suspect"
    """The node has not answered for a short time, or has not been heard from yet."""
    GONE = "gone"


class Settings(Struct, frozen=True):
    """The timeouts and limits of the failure detector. Times are in seconds."""

    ping_after_s: float = 2.0
    """A node quiet for this long is pinged, and again at this interval."""
    suspect_after_s: float = 6.0
    gone_after_s: float = 15.0
    ping_gone_every_s: float = 10.0
    """The interval for pinging nodes that count as gone, to notice their return or the end of a partition."""
    absent_after_s: float = 12 * 3600.0
    """How long a node must be offline before placement skips it. This is long, as household computers sleep."""
    tick_gap_max_s: float = 60.0
    """After a longer gap between ticks, this computer slept itself: the gap counts as no node's absence."""
    direct_max: int = 32
    """The number of other nodes up to which every quiet node is pinged directly, rather than probed with SWIM.

    Direct pings detect failures sooner, but their cost grows with the number of nodes.
    """
    probes: ProbeSettings = ProbeSettings()


class StateChanged(Struct, frozen=True):
    """A node has a new state."""

    node: NodeId
    state: NodeState


class TickResult(Struct, frozen=True):
    """The result of a tick: nodes to ping (dialling first where there is no session), and changes."""

    pings: list[NodeId]
    events: list[StateChanged]
    asks: list[Ask] = []
    """The indirect probes to request: other nodes should try the nodes that did not answer this node."""


class NodeView(Struct, frozen=True):
    """What the failure detector knows about another node."""

    node: NodeId
    owner: OwnerId | None
    state: NodeState
    seen_age_s: float | None
    """The seconds since the node was last heard from; None if it never was."""
    record: NodeRecord | None
    known: bool = True
    """Whether the node has either answered or failed to answer since the local node started."""


class _Node(Struct):
    silent_since: float
    record: NodeRecord | None = None
    heard_at: float | None = None
    state: NodeState = NodeState.SUSPECT
    reported: NodeState = NodeState.SUSPECT
    """The state reported by the last tick."""
    lost: bool = True
    has_stopped: bool = False
    """Whether the node said that it was stopping, and has not been heard from since."""
    known: bool = False
    pinged_at: float = field(default=float("-inf"))
    may_be_probed: bool = False


class Isolation:
    """Detects that this node is cut off from the network, alone or with a few others such as those in its house.

    A node that hears only a few others asks many. If these do not answer, they count as gone, except those that it
    heard since. Once it hears enough, it trusts its network again.
    """

    def __init__(self) -> None:
        self._recent: dict[NodeId, float] = {}
        """When nodes were heard lately, the latest last."""
        self._heard: set[NodeId] = set()
        """The nodes that have answered since this node began to check whether it is cut off."""
        self._since: float | None = None
        self._cut_off = False

    def __bool__(self) -> bool:
        return self._cut_off

    def excludes(self, node: NodeId) -> bool:
        """Whether a node counts as gone because the local node is cut off and has not heard from it."""
        return self._cut_off and node not in self._heard

    def is_missing(self, node: NodeId) -> bool:
        """Whether a node should be pinged to find out whether the local node is cut off."""
        return self._since is not None and node not in self._heard

    def heard(self, node: NodeId, now: float) -> None:
        """Note that something came from a node."""
        self._recent.pop(node, None)
        self._recent[node] = now
        if self._since is not None:
            self._heard.add(node)
            if len(self._heard) >= _HEARD_NODES_MIN:
                self._since, self._cut_off = None, False

    def judge(self, now: float, patience_s: float, *, silent: bool) -> None:
        """Update whether this node is cut off, from the number of nodes heard in the last `patience_s` seconds.

        `silent` says that no node was heard in that time, although this computer did not sleep.
        """
        while self._recent and now - next(iter(self._recent.values())) >= patience_s:
            del self._recent[next(iter(self._recent))]
        if silent:
            self._heard.clear()
        elif len(self._recent) >= _HEARD_NODES_MIN:
            return
        if self._since is None:
            self._since, self._heard = now, set()
        self._cut_off = self._cut_off or silent or now - self._since >= patience_s


class FailureDetector:
    """Tracks which nodes are alive, suspect or gone. Inputs apply at once, and `tick` reports the changes."""

    def __init__(
        self,
        me: NodeId,
        settings: Settings | None = None,
        absences: Mapping[NodeId, float] | None = None,
        *,
        seed: bytes = b"",
        sign: Callable[[Rumour], Rumour] = lambda rumour: rumour,
    ):
        """Begin a table; `absences` are those that `absences()` returned before a restart.

        `seed` is any entropy, for the order of probes. `sign` signs this node's rumours (default: it does not).
        """
        self._me = me
        self._settings = settings or Settings()
        self._entries: dict[NodeId, _Node] = {}
        self._away: dict[NodeId, _Node] = {}
        """The nodes that the last tick did not report as alive."""
        self._silent: dict[NodeId, _Node] = {}
        """The nodes whose state is decided by direct pings and timeouts, rather than by SWIM probing."""
        self._heard_before: dict[NodeId, float] = {}
        self._absences: dict[NodeId, float] = dict(absences or {})
        self._ticked_at: float | None = None
        self._swim = SwimDetector(me, self._settings.probes, seed=seed, sign=sign)
        self.probing = False
        """Whether there are too many nodes to ping them all, as of the last tick."""
        self._isolation = Isolation()

    def is_probed(self, node: NodeId) -> bool:
        """Whether a node is probed now and then; others are pinged whenever they are quiet."""
        return node in self._swim

    def recall(self, absences: Mapping[NodeId, float], heard_at: Mapping[NodeId, float]) -> None:
        """Restore the state from before a restart: each node's seconds of absence, and when it was last heard."""
        self._absences.update(absences)
        self._heard_before.update(heard_at)
        for node, entry in self._entries.items():
            entry.heard_at = entry.heard_at or heard_at.get(node)

    def learn(self, node: NodeId, record: NodeRecord, now: float) -> None:
        """Add a verified node record, unless a record with the same or a higher incarnation is known.

        The local node's own record sets its incarnation, which makes older rumours about it obsolete.
        """
        if node == self._me:
            self._swim.begin(OwnerId(record.owner), record.incarnation)
            return
        entry = self._node(node, now)
        if entry.record is None or record.incarnation > entry.record.incarnation:
            entry.record = record
            if node in self._swim:
                self._swim.add(node, OwnerId(record.owner), record.incarnation, now)
            elif entry.state is not NodeState.ALIVE:
                # A new record suggests that the node is back, so it is pinged at once.
                entry.pinged_at = float("-inf")

    def heard(self, node: NodeId, now: float) -> None:
        """Note that something authenticated came from a node: it is alive, and no longer absent."""
        if node == self._me:
            return
        entry = self._node(node, now)
        entry.heard_at = entry.silent_since = now
        entry.lost = False
        entry.has_stopped = False
        entry.known = True
        self._absences.pop(node, None)
        entry.state = NodeState.ALIVE
        self._swim.heard(node, now)
        self._isolation.heard(node, now)
        if self.probing and entry.may_be_probed:
            self._probe(node, entry, now)

    def allow_probing(self, node: NodeId) -> None:
        """Let a large network check a node with SWIM probes. Until then, the node is always pinged directly."""
        entry = self._entries.get(node)
        if entry is None:
            return
        entry.may_be_probed = True
        if self.probing and entry.state is NodeState.ALIVE and entry.heard_at is not None:
            self._probe(node, entry, entry.heard_at)

    def lost(self, node: NodeId, now: float) -> None:
        """Record that the session with a node has broken, so that the node is pinged at the next tick.

        In a small network, the node is suspect until it answers. In a large network, it is only suspect once a probe
        fails.
        """
        entry = self._entries.get(node)
        if node in self._swim:
            self._swim.lost(node)
        elif entry is not None and entry.state is NodeState.ALIVE:
            entry.lost = True
            entry.pinged_at = float("-inf")
            entry.state = self._judge(node, entry, now)

    def stopped(self, node: NodeId, now: float) -> None:
        """Record that a node has closed its session after saying that it stops.

        In a small network, the node is gone at once. In a large network, it is probed next.
        """
        if (entry := self._entries.get(node)) is not None:
            entry.has_stopped = True
        self.lost(node, now)

    def missed(self, node: NodeId) -> None:
        """Note that a node was asked whether it is there, and did not answer."""
        if (entry := self._entries.get(node)) is not None:
            entry.known = True
            self._swim.missed(node)

    def helped(self, node: NodeId, *, reached: bool) -> None:
        """Record the result of an indirect probe (`TickResult.asks`): whether a helper has reached the node."""
        self._swim.helped(node, reached)

    def rumours(self, to: NodeId) -> tuple[Rumour, ...]:
        """Return the liveness rumours to piggyback on a ping to a node, or on the reply to its ping."""
        return self._swim.rumours(to)

    def news(self, rumours: Iterable[Rumour]) -> list[Rumour]:
        """Return the rumours about nodes' liveness that may be new, so that only their signatures need verifying."""
        return [rumour for rumour in rumours if self._swim.news(rumour)]

    def take(self, rumours: Iterable[Rumour], now: float) -> None:
        """Update the nodes' liveness from gossiped rumours with verified signatures, whichever node passed them on."""
        for rumour in rumours:
            self._swim.take(rumour, now)

    def forget(self, node: NodeId) -> None:
        """Drop a node that is no longer a member; a repeat does nothing."""
        for notes in (self._entries, self._absences, self._away, self._silent):
            notes.pop(node, None)
        self._swim.remove(node)

    def tick(self, now: float, connected: Collection[NodeId] = ()) -> TickResult:
        """Update the nodes' states, and return the changes and the nodes to ping. Call this about once a second.

        Connected nodes are preferred for probes, because they cost less.
        """
        pings: list[NodeId] = []
        events: list[StateChanged] = []
        elapsed = 0.0 if self._ticked_at is None else now - self._ticked_at
        self._choose_mode(now)
        asks = self._judge_probed(now, elapsed)
        for node, entry in self._to_judge(now):
            entry.state = self._judge(node, entry, now)
            if entry.state is not entry.reported:
                entry.reported = entry.state
                events.append(StateChanged(node, entry.state))
                if entry.state is NodeState.ALIVE:
                    self._away.pop(node, None)
                    # The absence is also cleared here, because a rumour may have shown the node alive without any
                    # contact.
                    self._absences.pop(node, None)
                else:
                    self._away[node] = entry
            if node not in self._swim and self._ping_due(entry, now):
                pings.append(node)
        if self.probing:
            pings = [*self._first(pings), *self._swim.probes(now, connected)]
            pings += [node for node in self._missing(now) if node not in pings]
        for node in pings:
            self._entries[node].pinged_at = now
        self._count_absence(elapsed)
        self._ticked_at = now
        return TickResult(pings, events, asks)

    def next_deadline(self, now: float) -> float:
        """Return when the next tick has work, unless a session opens or ends or a record is learnt before that."""
        if self.probing:
            return now
        return min((self._deadline_of(entry, now) for entry in self._entries.values()), default=math.inf)

    def _deadline_of(self, entry: _Node, now: float) -> float:
        settings = self._settings
        if entry.state is NodeState.ALIVE:
            ping_at = max(entry.silent_since, entry.pinged_at) + settings.ping_after_s
            return min(ping_at, entry.silent_since + settings.suspect_after_s)
        return entry.pinged_at + settings.ping_gone_every_s if self._is_long_gone(entry, now) else now

    def view(self, now: float) -> list[NodeView]:
        """Return every known node except this one, by id."""
        return [
            NodeView(
                node=node,
                owner=OwnerId(entry.record.owner) if entry.record else None,
                state=self._judge(node, entry, now),
                seen_age_s=self._seen_age(node, entry, now),
                record=entry.record,
                known=entry.known,
            )
            for node, entry in sorted(self._entries.items())
        ]

    def absent(self) -> set[NodeId]:
        """Return the nodes that placement skips: absent for `absent_after_s`, counted while others answered."""
        return {node for node, seconds in self._absences.items() if seconds > self._settings.absent_after_s}

    def absences(self) -> dict[NodeId, float]:
        """Return the seconds of absence by node, to be kept across restarts."""
        return dict(self._absences)

    # --- judging

    def _node(self, node: NodeId, now: float) -> _Node:
        entry = self._entries.get(node)
        if entry is None:
            entry = self._entries[node] = _Node(silent_since=now, heard_at=self._heard_before.get(node))
            self._silent[node] = self._away[node] = entry
        return entry

    def _judge(self, node: NodeId, entry: _Node, now: float) -> NodeState:
        if node in self._swim:
            if self._isolation.excludes(node) or self._swim.gone(node):
                return NodeState.GONE
            return NodeState.SUSPECT if self._swim.suspected(node) else NodeState.ALIVE
        if self.probing and not entry.known:
            # In a large network, the node may not have been pinged yet, so its silence does not show that it is gone.
            return NodeState.SUSPECT
        silence, patience = now - entry.silent_since, self._timeout_factor()
        if entry.has_stopped or silence >= self._settings.gone_after_s * patience:
            return NodeState.GONE
        if silence >= self._settings.suspect_after_s * patience or entry.lost:
            return NodeState.SUSPECT
        return NodeState.ALIVE

    def _seen_age(self, node: NodeId, entry: _Node, now: float) -> float | None:
        if node in self._swim:
            return now - self._swim.seen_at(node)
        return None if entry.heard_at is None else now - entry.heard_at

    def _to_judge(self, now: float) -> list[tuple[NodeId, _Node]]:
        """Return the nodes whose state must be evaluated again: all, or in a large network only the doubtful ones."""
        if self.probing:
            patience = self._settings.gone_after_s
            self._isolation.judge(now, patience, silent=now - self._swim.heard_at >= patience)
        if self._isolation or not self.probing:
            return list(self._entries.items())
        doubted = {node: self._entries[node] for node in self._swim.doubted}
        some = {**self._silent, **self._away, **doubted}
        return [(node, e) for node, e in some.items() if e.reported is not NodeState.GONE or not self._swim.gone(node)]

    def _count_absence(self, elapsed: float) -> None:
        connected = len(self._away) < len(self._entries)
        if not connected or not 0.0 < elapsed <= self._settings.tick_gap_max_s:
            return
        for node in self._away:
            self._absences[node] = self._absences.get(node, 0.0) + elapsed

    # --- pinging

    def _ping_due(self, entry: _Node, now: float) -> bool:
        settings, patience = self._settings, self._timeout_factor()
        if self._is_long_gone(entry, now):
            interval = settings.ping_gone_every_s * max(1.0, len(self._entries) / settings.direct_max)
        else:
            interval = settings.ping_after_s * patience
        quiet = entry.lost or now - entry.silent_since >= settings.ping_after_s * patience
        return quiet and now - entry.pinged_at >= interval

    def _is_long_gone(self, entry: _Node, now: float) -> bool:
        """Whether a node is gone, and has not announced its stop just now.

        A node that has just stopped may be restarting. It is still pinged, because it may be unable to dial this node.
        """
        has_just_stopped = entry.has_stopped and now - entry.silent_since < self._settings.gone_after_s
        return entry.state is NodeState.GONE and not has_just_stopped

    def _timeout_factor(self) -> float:
        """Return the factor by which timeouts are stretched when too many nodes have to be pinged directly."""
        return max(1.0, len(self._silent) / self._settings.direct_max) if self.probing else 1.0

    def _first(self, due: list[NodeId]) -> list[NodeId]:
        """Select the due nodes to ping in this tick, least recently pinged first. Each node breaks ties differently."""
        mine = int.from_bytes(self._me[:8], "big")
        due.sort(key=lambda node: (self._entries[node].pinged_at, int.from_bytes(node[:8], "big") ^ mine))
        return due[: max(1, self._settings.direct_max // 2)]

    def _missing(self, now: float) -> list[NodeId]:
        """Return a few nodes to ping to test whether this node is cut off. Each unanswered dial ties up a socket."""
        since = now - self._settings.ping_gone_every_s
        due = [node for node, entry in self._entries.items() if entry.pinged_at <= since and node in self._swim]
        return self._first([node for node in due if self._isolation.is_missing(node)])[: self._settings.direct_max // 4]

    # --- probing

    def _choose_mode(self, now: float) -> None:
        """Switch between direct pings and SWIM probing, according to the number of known nodes."""
        probing = len(self._entries) > self._settings.direct_max
        if probing is self.probing:
            return
        self.probing = probing
        for node, entry in self._entries.items():
            if probing and entry.may_be_probed and entry.state is NodeState.ALIVE:
                self._probe(node, entry, now)
            elif not probing and node in self._swim:
                if entry.state is NodeState.ALIVE:
                    entry.silent_since = max(entry.silent_since, now - self._settings.ping_after_s)
                self._swim.remove(node)
                self._silent[node] = entry

    def _probe(self, node: NodeId, entry: _Node, now: float) -> None:
        """Switch a node that has answered from direct pings to SWIM probing."""
        if entry.record is not None and node not in self._swim:
            self._swim.add(node, OwnerId(entry.record.owner), entry.record.incarnation, now)
            self._silent.pop(node, None)

    def _judge_probed(self, now: float, elapsed: float) -> list[Ask]:
        if not self.probing:
            return []
        if elapsed > self._settings.tick_gap_max_s:
            self._swim.slept(elapsed)
        return self._swim.judge(now)
