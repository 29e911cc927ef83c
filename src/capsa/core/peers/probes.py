"""Find out which of many nodes are there, at a cost for each node that does not grow with their number.

SWIM (Das, Gupta, Motivala, 2002) with the refinements of Lifeguard (Dadgar, Phillips, Currey, 2018): each period, a
node probes one other, in a random order that reaches all, though mostly one that is connected. If that one does not
answer, some others are asked to try. If they do not reach it either, it is suspected, and a signed rumour says so. It
is gone unless it answers in time, or says itself, signed and with a higher incarnation, that it is there. The more
owners' nodes suspect it, the sooner.

What differs, since a member may lie: others' word counts only from several owners; only the node itself can say
that it is there.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Collection
from math import log
from typing import Final

from msgspec import Struct, field

from capsa.core.ids import NodeId, OwnerId
from capsa.core.peers.rumours import RUMOURS_MAX, Rumour, RumourQueue
from capsa.core.seeded_random import SeededRandom

ACCUSERS_NEEDED: Final = 3
"""The number of different owners whose nodes must suspect a node before others believe that it is down.

A network with fewer owners needs fewer.
"""
NEVER: Final = float("-inf")
LAST_CALL_S: Final = 5.0
"""For how many seconds a node that only others suspect is pinged directly, before it is declared gone."""
_CALL_EVERY_S: Final = 1.2
_CALLS_MAX: Final = 8
"""The maximum number of suspects to ping directly in one tick. If there are many, most really are down."""
_SLOWNESS_MAX: Final = 7
_AGAIN_AFTER: Final = 5
"""The number of other nodes to probe before retrying a node that just failed, perhaps through no fault of its own."""
_ANY_EVERY: Final = 32
"""One in this many probes goes to an arbitrary node. The other probes prefer connected nodes."""


class ProbeSettings(Struct, frozen=True):
    """The timing of SWIM probing, in seconds.

    Probes slow down if this node seems unhealthy (`SwimDetector.slowness`).
    """

    every_s: float = 1.0
    """The interval between probes, each of which goes to one node."""
    answer_s: float = 2.0
    """How long to wait for the answer to a probe before other nodes are asked to probe indirectly."""
    helped_s: float = 3.0
    """How long to wait for the results of the indirect probes."""
    helpers: int = 3
    recent_s: float = 10.0
    """How long after hearing from a node rumours that it is down are ignored."""
    suspected: float = 5.0
    """The minimum time that a suspect has to answer, in probe intervals times log10 of the number of nodes.

    It applies if the nodes of several owners suspect it.
    """
    alone: float = 6.0
    """The factor by which a suspect's time to answer grows if only the local node suspects it."""
    refute_every_s: float = 2.0
    """The minimum seconds between this node's denials of rumours that it is down.

    Each denial raises its SWIM incarnation number, which must stay below the Unix time.
    """


class Ask(Struct, frozen=True):
    """A request for an indirect probe, in which other nodes try to reach a node that did not answer.

    Their answers must be passed to `SwimDetector.helped`.
    """

    target: NodeId
    through: tuple[NodeId, ...]


class ProbedPeer(Struct):
    """The SWIM failure detector's state for one other node."""

    owner: OwnerId
    incarnation: int
    heard_at: float = NEVER
    asked_at: float | None = None
    """When the probe began that is not answered yet."""
    missed: bool = False
    """Whether a liveness probe of the peer has failed, or its session has broken, since it was last heard."""
    asked_others: bool = False
    answers: int = 0
    """The number of helpers that have reported on the current indirect probe, with any result."""
    failed_at: float | None = None
    """The time at which the local node's own probe of this peer failed; None if it has not."""
    accusers: dict[OwnerId, Rumour] = field(default_factory=dict)
    accused_at: float | None = None
    """The time at which enough owners' nodes had reported this peer as down to be believed; otherwise None."""
    word: Rumour | None = None
    """The newest signed rumour in which the peer itself says that it is alive."""
    suspected_at: float | None = None
    gone: bool = False


def time_to_answer(settings: ProbeSettings, voices: int, *, nodes: int) -> float:
    """Return a suspect's seconds to answer, by Lifeguard's formula. `voices` counts the owners who suspect it."""
    least = settings.suspected * settings.every_s * max(1.0, log(nodes, 10))
    most = settings.alone * least
    confirmed = min(1.0, log(max(1, voices)) / log(ACCUSERS_NEEDED))
    return most - (most - least) * confirmed


class _Call(Struct):
    since: float
    next_at: float


class LastCalls:
    """Schedules direct pings to suspects just before they are declared gone, since rumours may be late or false."""

    def __init__(self) -> None:
        self._calls: dict[NodeId, _Call] = {}

    def is_over(self, node: NodeId, left_s: float, now: float) -> bool:
        """Whether a suspect may be declared gone: its time is up, and it was pinged directly for long enough.

        `left_s` is its remaining time. When that is nearly over, this call starts the pings.
        """
        if left_s > LAST_CALL_S:
            return False
        call = self._calls.setdefault(node, _Call(now, now))
        if left_s > 0 or now - call.since < LAST_CALL_S:
            return False
        del self._calls[node]
        return True

    def end(self, node: NodeId) -> None:
        """Stop the direct pings to a suspect, because it has answered or is no longer monitored."""
        self._calls.pop(node, None)

    def due(self, now: float) -> list[NodeId]:
        """Return the suspects to ping directly now, the most overdue first."""
        due = sorted((call.next_at, node) for node, call in self._calls.items() if call.next_at <= now)[:_CALLS_MAX]
        for _, node in due:
            self._calls[node].next_at = now + _CALL_EVERY_S
        return [node for _, node in due]


class SwimDetector:
    """The SWIM failure detector as a state machine: it takes events and monotonic times, and returns probes.

    It judges the nodes that were added, each of which was heard since this node started. `sign` signs a rumour of this
    node's (default: not at all, for simulations); those of others must be verified before `take` gets them.
    """

    def __init__(
        self,
        me: NodeId,
        settings: ProbeSettings | None = None,
        *,
        seed: bytes = b"",
        sign: Callable[[Rumour], Rumour] = lambda rumour: rumour,
    ) -> None:
        self._me = me
        self._settings = settings or ProbeSettings()
        self._random = SeededRandom(seed or me)
        self._sign = sign
        self._peers: dict[NodeId, ProbedPeer] = {}
        self._owners: Counter[OwnerId] = Counter()
        self._queue = RumourQueue()
        self._order: deque[NodeId] = deque()
        self._near_order: deque[NodeId] = deque()
        """The order in which the connected nodes are probed."""
        self._gone_order: deque[NodeId] = deque()
        self._open: dict[NodeId, ProbedPeer] = {}
        self._doubted: dict[NodeId, ProbedPeer] = {}
        self._last_calls = LastCalls()
        self._next_at = NEVER
        self._turn = 0
        self._heard_at = NEVER
        self._owner: OwnerId | None = None
        self._word: Rumour | None = None
        self._accused = False
        self._refuted_at = NEVER
        self.incarnation = 0
        """The local node's incarnation number, from its newest node record or its latest refutation of a rumour."""
        self.slowness = 0
        """Lifeguard's local health score, from 0 (healthy) to 7. Probe times are multiplied by one plus this score."""

    def __contains__(self, node: NodeId) -> bool:
        return node in self._peers

    def __len__(self) -> int:
        return len(self._peers)

    # --- who is known

    def begin(self, owner: OwnerId, incarnation: int) -> None:
        """Set the local node's owner and incarnation, which must exceed all earlier ones, as a Unix time does."""
        self._owner = owner
        if incarnation > self.incarnation:
            self.incarnation = incarnation
            self._announce_alive()

    def add(self, node: NodeId, owner: OwnerId, incarnation: int, now: float) -> None:
        """Start monitoring a node that was just heard, or record a higher incarnation of a monitored node."""
        peer = self._peers.get(node)
        if peer is None:
            self._peers[node] = ProbedPeer(owner, incarnation, heard_at=now)
            self._owners[owner] += 1
            self._order.insert(self._random.draw(len(self._order) + 1), node)
        elif incarnation > peer.incarnation:
            peer.incarnation = incarnation
            self._clear(node, peer)

    def remove(self, node: NodeId) -> None:
        """Stop monitoring a node. This does nothing if the node is not monitored."""
        peer = self._peers.pop(node, None)
        if peer is not None:
            self._owners -= Counter((peer.owner,))
            self._open.pop(node, None)
            self._doubted.pop(node, None)
            self._last_calls.end(node)
            self._queue.drop(node)

    # --- what is heard

    def heard(self, node: NodeId, now: float) -> None:
        """Note that something authenticated came from a node."""
        self._heard_at = now
        peer = self._peers.get(node)
        if peer is None:
            return
        peer.heard_at, peer.missed = now, False
        if peer.asked_at is not None:
            self._close(node, peer)
            self.slowness = max(0, self.slowness - 1)
        if peer.failed_at is not None or peer.suspected_at is not None:
            peer.failed_at = peer.suspected_at = None
            peer.gone = False
            self._last_calls.end(node)
            if not peer.accusers:
                self._doubted.pop(node, None)

    def missed(self, node: NodeId) -> None:
        """Note that a node did not answer, or the session with it broke: others are asked at the next tick."""
        peer = self._peers.get(node)
        if peer is not None and peer.asked_at is not None:
            peer.missed = True

    def lost(self, node: NodeId) -> None:
        """Note that the session with a node broke: it is probed next."""
        peer = self._peers.get(node)
        if peer is not None and not peer.missed:
            peer.missed = True
            if peer.asked_at is None:
                self._put_first(node, 0)

    def helped(self, node: NodeId, reached: bool) -> None:
        """Record the result of an indirect probe: whether a helper got proof that the node is alive."""
        peer = self._peers.get(node)
        if peer is not None and peer.asked_at is not None:
            peer.answers += 1
            if reached:
                self._close(node, peer)

    def news(self, rumour: Rumour) -> bool:
        """Whether a rumour may change this node's state, so that its signature is worth verifying."""
        node = NodeId(rumour.node)
        if node == self._me:
            # A newer rumour than our own was signed before a restart, which has reset the incarnation number.
            if rumour.alive:
                return rumour.incarnation >= self.incarnation and rumour != self._word
            return rumour.incarnation <= self.incarnation
        peer = self._peers.get(node)
        if peer is None:
            return False
        if rumour.alive:
            return rumour.incarnation > peer.incarnation
        if rumour.incarnation < peer.incarnation:
            return peer.word is not None
        owner = self._owner_of(NodeId(rumour.by))
        known = len(peer.accusers) >= ACCUSERS_NEEDED or owner is None or owner in peer.accusers
        return rumour.incarnation == peer.incarnation and not known

    def take(self, rumour: Rumour, now: float) -> None:
        """Apply a verified gossip report that a node is alive or suspected, and pass the report on if it is new."""
        if not self.news(rumour):
            return
        node = NodeId(rumour.node)
        if node == self._me:
            self._refute(rumour)
            return
        peer = self._peers[node]
        if rumour.alive:
            peer.incarnation, peer.word = rumour.incarnation, rumour
            self._clear(node, peer)
            self._queue.add(rumour)
        elif rumour.incarnation < peer.incarnation:
            assert peer.word is not None
            # The accuser has not heard the peer's refutation yet, so spread it again.
            self._queue.add(peer.word)
        else:
            self._accuse(node, peer, rumour, now)

    def rumours(self, to: NodeId) -> tuple[Rumour, ...]:
        """Return the rumours to piggyback on a message to a node. Suspicions about that node itself come first."""
        peer = self._peers.get(to)
        about = list(peer.accusers.values()) if peer is not None else []
        if peer is not None and about and peer.word is not None:
            about.append(peer.word)
        if peer is not None and peer.suspected_at is not None:
            # A suspect probably will not receive this, so other rumours would wrongly count as sent.
            return tuple(about)
        others = self._queue.take(RUMOURS_MAX - len(about), len(self._peers) + 1)
        return (*about, *(rumour for rumour in others if rumour not in about))

    # --- judging

    def gone(self, node: NodeId) -> bool:
        """Whether a node is monitored by this detector, and has been declared gone."""
        peer = self._peers.get(node)
        return peer is not None and peer.gone

    def suspected(self, node: NodeId) -> bool:
        """Whether a node is suspected, or gone."""
        return self._peers[node].suspected_at is not None

    def seen_at(self, node: NodeId) -> float:
        """Return the last time at which a node is believed to have been alive.

        For a node that is not suspected, this is the last time at which any node was heard.
        """
        peer = self._peers[node]
        until = self._heard_at if peer.suspected_at is None else peer.suspected_at
        return max(peer.heard_at, until)

    @property
    def doubted(self) -> list[NodeId]:
        """The nodes that may be suspected or gone."""
        return list(self._doubted)

    @property
    def heard_at(self) -> float:
        """When any node was heard last."""
        return self._heard_at

    def slept(self, seconds: float) -> None:
        """Note that this computer slept: that time counts against no node."""
        self._heard_at += seconds
        for node, peer in list(self._open.items()):
            self._close(node, peer)
        for peer in self._doubted.values():
            peer.failed_at = None if peer.failed_at is None else peer.failed_at + seconds
            peer.accused_at = None if peer.accused_at is None else peer.accused_at + seconds
            peer.suspected_at = None if peer.suspected_at is None else peer.suspected_at + seconds

    def judge(self, now: float) -> list[Ask]:
        """Process timeouts and suspicions, and return the indirect probes to request. Call this about once a second."""
        if self._accused and now - self._refuted_at >= self._settings.refute_every_s:
            self._accused, self._refuted_at = False, now
            self.incarnation += 1
            self.slowness = min(_SLOWNESS_MAX, self.slowness + 1)
            self._announce_alive()
        asks = [ask for node, peer in list(self._open.items()) if (ask := self._advance_probe(node, peer, now))]
        for node, peer in self._doubted.items():
            if not peer.gone:
                self._update_suspicion(node, peer, now)
        return asks

    def probes(self, now: float, connected: Collection[NodeId] = ()) -> list[NodeId]:
        """Return whom to probe now: suspects whose time is nearly up; each period also one other, and one that is gone.

        Mostly a connected one: a handshake takes fifty times the bytes of a probe, and each node is connected to some.
        """
        chosen = self._last_calls.due(now)
        if now < self._next_at:
            return chosen
        self._next_at = now + self._settings.every_s * (1 + self.slowness)
        self._turn += 1
        node = self._next(self._near_order, connected, now) if self._turn % _ANY_EVERY else None
        if (node := node or self._next(self._order, self._peers, now)) is not None:
            peer = self._open[node] = self._peers[node]
            peer.asked_at, peer.missed, peer.asked_others, peer.answers = now, False, False, 0
            chosen.append(node)
        if (node := self._next_gone()) is not None:
            chosen.append(node)
        return chosen

    def _advance_probe(self, node: NodeId, peer: ProbedPeer, now: float) -> Ask | None:
        assert peer.asked_at is not None
        settings, patience = self._settings, 1 + self.slowness
        waited = now - peer.asked_at
        if not peer.asked_others and (peer.missed or waited >= settings.answer_s * patience):
            peer.asked_others = True
            through = self._helpers(node)
            return Ask(node, through) if through else None
        if waited >= (settings.answer_s + settings.helped_s) * patience:
            self._failed(node, peer, now)
        return None

    def _failed(self, node: NodeId, peer: ProbedPeer, now: float) -> None:
        """Handle a probe that failed directly and indirectly: suspect the node, unless this node has heard nobody."""
        assert peer.asked_at is not None
        if not peer.answers:
            self.slowness = min(_SLOWNESS_MAX, self.slowness + 1)
        alone = self._heard_at <= peer.asked_at
        self._close(node, peer)
        if alone or peer.failed_at is not None:
            return
        peer.failed_at = now
        self._doubted[node] = peer
        self._put_first(node, _AGAIN_AFTER)
        if self._owner is not None and self._owner not in peer.accusers and len(peer.accusers) < ACCUSERS_NEEDED:
            self._accuse(node, peer, self._sign(Rumour(node, peer.incarnation, self._me)), now)

    def _accuse(self, node: NodeId, peer: ProbedPeer, rumour: Rumour, now: float) -> None:
        owner = self._owner_of(NodeId(rumour.by))
        assert owner is not None
        peer.accusers[owner] = rumour
        if peer.accused_at is None and len(peer.accusers) >= self._needed():
            peer.accused_at = now
        self._doubted[node] = peer
        self._queue.add(rumour)

    def _update_suspicion(self, node: NodeId, peer: ProbedPeer, now: float) -> None:
        """Decide whether a node is suspected, and whether its time is up."""
        if peer.suspected_at is None:
            believed = peer.accused_at is not None and now - peer.heard_at >= self._settings.recent_s
            if peer.failed_at is None and not believed:
                return
            peer.suspected_at = now
        time = time_to_answer(self._settings, len(peer.accusers), nodes=len(self._peers) + 1)
        left = peer.suspected_at + time - now
        peer.gone = left <= 0 if peer.failed_at is not None else self._last_calls.is_over(node, left, now)

    def _clear(self, node: NodeId, peer: ProbedPeer) -> None:
        """Drop all suspicion of a node, because it has signed a higher incarnation."""
        self._close(node, peer)
        peer.accusers = {}
        peer.failed_at = peer.accused_at = peer.suspected_at = None
        peer.gone = False
        self._doubted.pop(node, None)
        self._last_calls.end(node)
        self._queue.drop(node)

    def _close(self, node: NodeId, peer: ProbedPeer) -> None:
        peer.asked_at = None
        self._open.pop(node, None)

    # --- this node itself

    def _refute(self, rumour: Rumour) -> None:
        if rumour.alive:
            self.incarnation, self._accused = rumour.incarnation, True
        elif rumour.incarnation == self.incarnation:
            self._accused = True
        elif self._word is not None:
            self._queue.add(self._word)

    def _announce_alive(self) -> None:
        self._word = self._sign(Rumour(self._me, self.incarnation, self._me))
        self._queue.add(self._word)

    # --- choosing

    def _put_first(self, node: NodeId, place: int) -> None:
        """Schedule an early liveness probe of a node, connected or not, at index `place` of the probe queues."""
        for order in (self._order, self._near_order):
            order.insert(min(place, len(order)), node)

    def _next(self, order: deque[NodeId], nodes: Collection[NodeId], now: float) -> NodeId | None:
        """Return the next node to probe from a shuffled queue, skipping nodes that were just heard or are gone."""
        for _ in range(len(nodes)):
            if not order:
                order.extend(self._random.shuffled(list(nodes)))
            node = order.popleft()
            peer = self._peers.get(node)
            if peer is None or peer.gone or node in self._open:
                continue
            if node not in nodes and not peer.missed and peer.failed_at is None:
                continue
            if peer.missed or now - peer.heard_at >= self._settings.every_s:
                return node
        return None

    def _next_gone(self) -> NodeId | None:
        if not self._gone_order:
            self._gone_order.extend(self._random.shuffled([node for node, peer in self._doubted.items() if peer.gone]))
        while self._gone_order:
            node = self._gone_order.popleft()
            if node in self._peers and self._peers[node].gone:
                return node
        return None

    def _helpers(self, target: NodeId) -> tuple[NodeId, ...]:
        """Choose random healthy nodes to probe a target indirectly."""
        nodes = list(self._peers)
        found: list[NodeId] = []
        for _ in range(4 * self._settings.helpers):
            node = nodes[self._random.draw(len(nodes))]
            if node != target and node not in self._doubted and node not in self._open and node not in found:
                found.append(node)
            if len(found) == self._settings.helpers:
                break
        return tuple(found)

    def _needed(self) -> int:
        """Return how many owners' nodes must suspect a node before this one believes it."""
        owners = len(self._owners) + (self._owner is not None and self._owner not in self._owners)
        return min(ACCUSERS_NEEDED, owners)

    def _owner_of(self, node: NodeId) -> OwnerId | None:
        if node == self._me:
            return self._owner
        peer = self._peers.get(node)
        return None if peer is None else peer.owner
