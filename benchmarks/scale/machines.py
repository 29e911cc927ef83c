"""Machines that find out who is there and pass on news, as `capsa.node.gossip.gossiper` does, on a heap of events.

Messages take their time, and are counted in the size in which nodes send them. Sessions open on demand; beyond the
pool's limit, the longest idle end. Nobody waits for a disk, and no message waits for another one.
"""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from benchmarks.scale.knowledge import Knowledge, Library, Member, size_of
from capsa.core.ids import NodeId
from capsa.core.members.features import ABILITIES
from capsa.core.messages import Hello, Sync
from capsa.core.peers.failure_detector import FailureDetector, NodeState
from capsa.core.peers.rumours import RUMOURS_MAX, ProbedFor, ProbeFor, ProbePing, ProbePong, Rumour
from capsa.net.pool import SESSIONS_MAX
from capsa.node.gossip.gossiper import FANOUT
from capsa.node.peers.prober import IDLE_MAX, IDLE_SECONDS, NONCE_SIZE
from capsa.node.settings import Timing

LATENCY_S: Final = (0.0005, 0.08)
"""One way, at random."""
_TIMING: Final = Timing()
_LOOKED_AT: Final = 0.1
"""Part of the ticks at which idle sessions are looked for: it takes long."""
_SIGNATURE: Final = bytes(64)
_NOISE: Final = (2 + 48, 2 + 32 + 48 + 16, 2 + 48 + 16)
"""Bytes of the handshake's messages, but for the proofs in the second and third one."""
_PROOF: Final = 110
"""Bytes of a proof, but for its statements."""
_HELLO: Final = size_of(Hello(1, 1.8e9, bytes(16), ABILITIES, "tcp://192.168.0.1:50000"))
_RUMOUR: Final = Rumour(bytes(32), 1_800_000_000, bytes(32), _SIGNATURE)
_PING: Final = [size_of(ProbePing((_RUMOUR,) * count)) for count in range(RUMOURS_MAX + 1)]
_PONG: Final = [size_of(ProbePong((_RUMOUR,) * count)) for count in range(RUMOURS_MAX + 1)]
_ASK: Final = size_of(ProbeFor(bytes(32), bytes(NONCE_SIZE)))
_HELPED: Final = size_of(ProbedFor(True, _SIGNATURE))


class Session(Struct, eq=False):
    """The connection of two machines."""

    dialled_by: NodeId
    used_at: float


class Machine:
    """One node: its membership table, what it knows, and with whom it has a session."""

    def __init__(self, member: Member, knowledge: Knowledge, seed: bytes) -> None:
        self.member = member
        self.node = member.node
        self.table = FailureDetector(member.node, seed=seed, sign=lambda rumour: replace(rumour, signature=_SIGNATURE))
        self.knowledge = knowledge
        self.sessions: dict[NodeId, Session] = {}
        self.compared: set[NodeId] = set()
        """Those with which lists were exchanged."""
        self.learnt_at = 0.0
        """When anything new came last."""
        self.doubts: dict[NodeId, NodeState] = {}
        """The nodes that it does not count as alive."""
        self.up = True
        self.side = 0
        """Machines of different sides cannot reach each other."""


class Network:
    """All machines, and the events that are still to come."""

    def __init__(self, size: int, seed: int) -> None:
        self.rng = random.Random(seed)
        self.library = Library(size)
        self.now = 0.0
        self.loss = 0.0
        """The part of probes that gets lost, or whose answer does."""
        self.messages = 0
        self.bytes = 0
        self.opened = 0
        """Sessions that were opened."""
        self.judged: Counter[tuple[NodeId, NodeState]] = Counter()
        """How often a node was judged anew, by its new state."""
        self._events: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._count = 0
        self.machines: dict[NodeId, Machine] = {}
        for member in self.library.members:
            self._add(member, self.library.first)
        self._introduce()

    # --- time

    def run(self, seconds: float, until: Callable[[], bool] | None = None) -> float | None:
        """Let time pass; return after how many seconds `until` held (looked at twice a second), None if it did not."""
        begun = self.now
        while self.now < begun + seconds:
            step = self.now + 0.5
            while self._events and self._events[0][0] <= step:
                self.now, _, act, given = heappop(self._events)
                act(*given)
            self.now = step
            if until is not None and until():
                return self.now - begun
        return None

    def _after(self, seconds: float, act: Callable[..., None], *given: Any) -> None:
        self._count += 1
        heappush(self._events, (self.now + seconds, self._count, act, given))

    # --- machines

    @property
    def up(self) -> list[Machine]:
        """The machines that run."""
        return [machine for machine in self.machines.values() if machine.up]

    def join(self) -> Machine:
        """Have a new member admitted by its inviter's node, from which it learns all."""
        member, said = self.library.admit()
        inviter = self.up[0]
        new = self._add(member, inviter.knowledge.after(tuple(said)))
        self._open(new, inviter)
        for other in self.machines.values():
            new.table.learn(other.node, self.library.record_of(other.member), self.now)
        self.learn(inviter, tuple(said))
        return new

    def learn(self, machine: Machine, blobs: tuple[bytes, ...], source: NodeId | None = None) -> None:
        """Take in signed values; pass on those that are new."""
        before = machine.knowledge
        machine.knowledge = before.after(blobs)
        if machine.knowledge is before:
            return
        machine.learnt_at = self.now
        news = tuple(blob for blob in blobs if blob not in before.blobs)
        for record in self.library.records(news):
            machine.table.learn(record.node, record.values, self.now)
        size = size_of(Sync(statements=news, others=()))
        told = list(machine.sessions)
        if machine.table.probing and len(told) > FANOUT:
            told = self.rng.sample(told, FANOUT)
        for node in told:
            if node != source and self._send(machine, self.machines[node], size):
                self._after(self._latency(), self._hear_news, self.machines[node], machine, news)

    def _hear_news(self, machine: Machine, source: Machine, news: tuple[bytes, ...]) -> None:
        if machine.up:
            machine.table.heard(source.node, self.now)
            self.learn(machine, news, source.node)
            self._send(machine, source, size_of(Sync()))

    def _add(self, member: Member, knowledge: Knowledge) -> Machine:
        machine = self.machines[member.node] = Machine(member, knowledge, self.rng.randbytes(8))
        machine.table.learn(member.node, self.library.record_of(member), self.now)
        self._after(self.rng.uniform(0, _TIMING.tick), self._tick, machine)
        self._after(self.rng.uniform(0, _TIMING.sync), self._exchange_with_random, machine)
        return machine

    def _introduce(self) -> None:
        """Begin with a network that has run for a while: all know each other, and have idle sessions."""
        records = {node: self.library.record_of(machine.member) for node, machine in self.machines.items()}
        for machine in self.machines.values():
            for node, values in records.items():
                if node != machine.node:
                    machine.table.learn(node, values, self.now)
                    machine.table.heard(node, self.now)
                    machine.table.allow_probing(node)
            machine.compared = records.keys() - {machine.node}
        nodes = list(self.machines)
        for machine in self.machines.values():
            for node in self.rng.sample(nodes, min(len(nodes), IDLE_MAX + 1)):
                if node != machine.node and node not in machine.sessions:
                    session = Session(machine.node, self.now)
                    machine.sessions[node] = self.machines[node].sessions[machine.node] = session

    # --- messages

    def _latency(self) -> float:
        return self.rng.uniform(*LATENCY_S)

    def _reaches(self, one: Machine, other: Machine) -> bool:
        return one.up and other.up and one.side == other.side

    def _send(self, one: Machine, other: Machine, size: int) -> bool:
        """Count a message; whether it arrives."""
        self.messages += 1
        self.bytes += size
        if (session := one.sessions.get(other.node)) is not None:
            session.used_at = self.now
        return self._reaches(one, other)

    def _open(self, one: Machine, other: Machine) -> float | None:
        """Use the session of two machines; return the seconds until it is there, None if it cannot be opened."""
        if other.node in one.sessions:
            return 0.0
        if not self._send(one, other, _NOISE[0]):
            return None
        one.sessions[other.node] = other.sessions[one.node] = Session(one.node, self.now)
        self.opened += 1
        for size in (_NOISE[1] + self._proof(other), _NOISE[2] + self._proof(one), _HELLO, _HELLO):
            self._send(one, other, size)
        for machine, peer in ((one, other), (other, one)):
            self._close_idle(machine, SESSIONS_MAX, list(machine.sessions))
            if peer.node not in machine.compared or not machine.table.probing:
                machine.compared.add(peer.node)
                self._after(5 * LATENCY_S[1], self._exchange, machine, peer)
        return 5 * self._latency()

    def _close_idle(self, machine: Machine, most: int, among: list[NodeId]) -> None:
        if len(among) > most:
            among.sort(key=lambda node: machine.sessions[node].used_at)
            for node in among[: len(among) - most]:
                self._close(machine, node)

    def _close(self, machine: Machine, node: NodeId) -> None:
        if machine.sessions.pop(node, None) is not None:
            self.machines[node].sessions.pop(machine.node, None)

    def _proof(self, machine: Machine) -> int:
        return _PROOF + self.library.proof_size(machine.node, machine.knowledge)

    # --- finding out who is there

    def _tick(self, machine: Machine) -> None:
        if not machine.up:
            return
        self._after(_TIMING.tick, self._tick, machine)
        step = machine.table.tick(self.now, machine.sessions)
        for event in step.events:
            self.judged[event.node, event.state] += 1
            machine.doubts[event.node] = event.state
            if event.state is NodeState.ALIVE:
                del machine.doubts[event.node]
            if event.state is NodeState.GONE:
                self._close(machine, event.node)
        for node in step.pings:
            self._ping(machine, self.machines[node])
        for ask in step.asks:
            for helper in map(self.machines.__getitem__, ask.through):
                wait = self._open(machine, helper)
                if wait is not None and self._send(machine, helper, _ASK) and not self._lost():
                    self._after(wait + self._latency(), self._help, helper, machine, self.machines[ask.target])
        if machine.table.probing and self.rng.random() < _LOOKED_AT:
            since = self.now - IDLE_SECONDS
            idle = [n for n, one in machine.sessions.items() if one.dialled_by == machine.node and one.used_at < since]
            self._close_idle(machine, IDLE_MAX, idle)

    def _lost(self) -> bool:
        return self.rng.random() > math.sqrt(1 - self.loss)

    def _ping(self, one: Machine, other: Machine, told: Callable[[bool], None] | None = None) -> None:
        wait = self._open(one, other)
        if wait is None:
            self._after(_TIMING.ask, self._missed, one, other, told)
            return
        rumours = one.table.rumours(other.node)
        if self._send(one, other, _PING[len(rumours)]) and not self._lost():
            self._after(wait + self._latency(), self._pinged, other, one, rumours, told)
        else:
            self._after(_TIMING.ask, self._missed, one, other, told)

    def _pinged(
        self,
        machine: Machine,
        asker: Machine,
        rumours: tuple[Rumour, ...],
        told: Callable[[bool], None] | None,
    ) -> None:
        if machine.up:
            self._hear(machine, asker, rumours)
            answer = machine.table.rumours(asker.node)
            if self._send(machine, asker, _PONG[len(answer)]) and not self._lost():
                self._after(self._latency(), self._answered, asker, machine, answer, told)
                return
        self._after(_TIMING.ask, self._missed, asker, machine, told)

    def _answered(
        self, machine: Machine, other: Machine, rumours: tuple[Rumour, ...], told: Callable[[bool], None] | None
    ) -> None:
        if machine.up:
            self._hear(machine, other, rumours)
            if told is not None:
                told(True)

    def _hear(self, machine: Machine, other: Machine, rumours: tuple[Rumour, ...]) -> None:
        machine.table.heard(other.node, self.now)
        machine.table.allow_probing(other.node)
        if rumours:
            machine.table.take(machine.table.news(rumours), self.now)

    def _missed(self, machine: Machine, other: Machine, told: Callable[[bool], None] | None) -> None:
        if machine.up:
            machine.table.missed(other.node)
            if told is not None:
                told(False)

    def _help(self, helper: Machine, asker: Machine, target: Machine) -> None:
        def told(reached: bool) -> None:
            if self._send(helper, asker, _HELPED) and not self._lost():
                self._after(self._latency(), self._helped, asker, helper, target, reached)

        if helper.up:
            self._hear(helper, asker, ())
            self._ping(helper, target, told)

    def _helped(self, machine: Machine, helper: Machine, target: Machine, reached: bool) -> None:
        if machine.up:
            machine.table.heard(helper.node, self.now)
            machine.table.helped(target.node, reached=reached)

    # --- comparing what is known

    def _exchange_with_random(self, machine: Machine) -> None:
        if not machine.up:
            return
        self._after(_TIMING.sync, self._exchange_with_random, machine)
        if machine.sessions:
            self._exchange(machine, self.machines[self.rng.choice(list(machine.sessions))])

    def _exchange(self, one: Machine, other: Machine) -> None:
        if other.node not in one.sessions or not one.up:
            return
        talk = one.knowledge.talk(other.knowledge)
        if not self._reaches(one, other):
            self._send(one, other, talk.sizes[0])
            return
        for size in talk.sizes:
            self._send(one, other, size)
        delay = len(talk.sizes) * self._latency()
        self._after(delay, self._compared, one, other, talk.asker_learns)
        self._after(delay, self._compared, other, one, talk.other_learns)

    def _compared(self, machine: Machine, other: Machine, blobs: tuple[bytes, ...]) -> None:
        if machine.up:
            machine.table.heard(other.node, self.now)
            if blobs:
                self.learn(machine, blobs, other.node)
