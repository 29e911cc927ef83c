"""Rumours, which are signed statements that a node is alive or suspected, and the probe messages that carry them.

A node's rumour about itself proves that it is alive. A rumour about another node says that it did not answer, and
counts as the vote of one owner. `capsa.core.peers.probes` decides what follows from them.
"""

from __future__ import annotations

from itertools import chain, islice
from typing import Annotated, Final, TypeAlias

from msgspec import Meta, Struct

from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import Label, SigningKey, length_prefixed, verify
from capsa.core.messages import Count, Id, Message, Request
from capsa.errors import SignatureError

RUMOURS_MAX: Final = 12
"""The maximum number of liveness rumours in one message. They take about 1,800 bytes."""
_TIMES: Final = 4
"""The retransmission factor: each node forwards a rumour this many times log10 of the number of nodes."""


class Rumour(Struct, frozen=True, array_like=True):
    """A signed liveness statement: that the signer (`by`) itself is alive, or that another node does not answer."""

    node: Id
    incarnation: Count
    by: Id
    signature: Annotated[bytes, Meta(max_length=64)] = b""

    @property
    def alive(self) -> bool:
        """Whether this is a node's own announcement that it is alive, rather than another node's suspicion about it."""
        return self.by == self.node


Rumours: TypeAlias = Annotated[tuple[Rumour, ...], Meta(max_length=RUMOURS_MAX)]
ProbeNonce: TypeAlias = Annotated[bytes, Meta(min_length=16, max_length=16)]
Proof: TypeAlias = Annotated[bytes, Meta(max_length=64)]


class ProbePing(Request["ProbePong"], frozen=True, array_like=True):
    """A liveness probe with piggybacked rumours.

    In an indirect probe, the receiver must sign the nonce, as proof for the node that asked.
    """

    code = 64
    rumours: Rumours = ()
    nonce: Annotated[bytes, Meta(max_length=16)] = b""


class ProbePong(Message, frozen=True, array_like=True):
    """The reply to `ProbePing`: the receiver's own rumours, and its signature of the nonce if the probe had one."""

    code = 65
    rumours: Rumours = ()
    proof: Proof = b""


class ProbeFor(Request["ProbedFor"], frozen=True, array_like=True):
    """Ask a node to probe another one, which did not answer the sender."""

    code = 66
    target: Id
    nonce: ProbeNonce


class ProbedFor(Message, frozen=True, array_like=True):
    """The reply to `ProbeFor`: whether the probed node answered, and its signed proof."""

    code = 67
    reached: bool
    proof: Proof = b""


class Stopping(Request[ProbePong], frozen=True, array_like=True):
    """Tell a node that the sender is stopping, and is gone once this session ends."""

    code = 97


def sign_rumour(device: SigningKey, network: NetworkId, rumour: Rumour) -> Rumour:
    """Return a rumour with the signature of `rumour.by`, whose key this is."""
    return Rumour(rumour.node, rumour.incarnation, rumour.by, device.sign(_message(network, rumour)))


def is_genuine(network: NetworkId, rumour: Rumour) -> bool:
    """Whether a rumour has a valid signature of the node that it claims to come from."""
    return _is_signed(rumour.by, _message(network, rumour), rumour.signature)


def prove_alive(device: SigningKey, network: NetworkId, nonce: bytes) -> bytes:
    """Prove that this node is alive, by signing the nonce of a node that could not reach it directly."""
    return device.sign(length_prefixed(Label.SIGN_RUMOUR.encode(), network, nonce, b""))


def is_proven_alive(node: NodeId, network: NetworkId, nonce: bytes, proof: bytes) -> bool:
    """Whether a node signed this nonce: it was there after the nonce was drawn."""
    return _is_signed(node, length_prefixed(Label.SIGN_RUMOUR.encode(), network, nonce, b""), proof)


def _message(network: NetworkId, rumour: Rumour) -> bytes:
    """Return the bytes that a rumour's signature covers.

    They cannot be mistaken for another signed value, which has fewer than four parts, or for a proof, whose last part
    is empty.
    """
    incarnation = rumour.incarnation.to_bytes(8, "big")
    return length_prefixed(Label.SIGN_RUMOUR.encode(), network, rumour.node, incarnation)


def _is_signed(by: bytes, message: bytes, signature: bytes) -> bool:
    try:
        verify(by, message, signature)
    except SignatureError:
        return False
    return True


class RumourQueue:
    """The gossip about which nodes are alive or suspected (rumours) that this node must still forward.

    Each rumour is sent a limited number of times, and the least sent go first.
    """

    def __init__(self) -> None:
        self._by_times: list[dict[tuple[bytes, bytes], Rumour]] = [{}]
        """The queued rumours, grouped by how often they have been sent."""
        self._about: dict[bytes, dict[bytes, int]] = {}
        """How often each queued rumour has been sent, keyed by its subject and then by its signer."""

    def __len__(self) -> int:
        return sum(map(len, self._about.values()))

    def add(self, rumour: Rumour) -> None:
        """Queue a report that a node is alive or suspected, to be gossiped to other nodes.

        Its send count starts at zero. A node's own report that it is alive replaces all suspicions about it.
        """
        if rumour.alive:
            self.drop(NodeId(rumour.node))
        self._remove(rumour.node, rumour.by)
        self._put(rumour, 0)

    def drop(self, node: NodeId) -> None:
        """Discard all queued liveness reports about a node, so that they are no longer gossiped."""
        for by in list(self._about.get(node, ())):
            self._remove(node, by)

    def take(self, count: int, nodes: int) -> list[Rumour]:
        """Return up to `count` rumours for one message, and count them as sent. `nodes` is the network's size."""
        chosen = list(islice(chain.from_iterable(told.values() for told in self._by_times), count))
        limit = retransmit_limit(nodes)
        for rumour in chosen:
            times = self._remove(rumour.node, rumour.by) + 1
            if times < limit:
                self._put(rumour, times)
        return chosen

    def _put(self, rumour: Rumour, times: int) -> None:
        while len(self._by_times) <= times:
            self._by_times.append({})
        self._by_times[times][rumour.node, rumour.by] = rumour
        self._about.setdefault(rumour.node, {})[rumour.by] = times

    def _remove(self, node: bytes, by: bytes) -> int:
        """Unqueue the liveness report that `by` signed about `node`; return how often it was sent, or 0 if absent."""
        sayers = self._about.get(node, {})
        times = sayers.pop(by, None)
        if times is None:
            return 0
        if not sayers:
            del self._about[node]
        del self._by_times[times][node, by]
        return times


def retransmit_limit(nodes: int) -> int:
    """Return how often each node forwards a rumour, in a network with the given number of nodes."""
    return _TIMES * len(str(nodes))
