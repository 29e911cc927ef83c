"""The messages by which servers exchange catalog heads and take turns, and by which commands ask about the quorum."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from capsa.core.catalog.heads import Head, SeenHead
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, Blobs, Count, Done, Ids, Pong, Request
from capsa.core.quorum.hosts import HostSet
from capsa.core.quorum.votes import Vote

HEADS_SIZE_MAX: Final = 256 * 1024
"""The maximum bytes of catalog heads in one message. Further heads follow in the next exchange."""
TURN_MILLISECONDS_MAX: Final = 120_000

Sequences: TypeAlias = Mapping[NodeId, int]
"""The sequence number of the newest catalog head of each of the owner's devices."""


class ExchangeHeads(Request["ExchangeHeads"], frozen=True, array_like=True):
    """Exchange the newest catalog heads with another host of the same owner. The reply is also an `ExchangeHeads`.

    The sender has saved everything that the message names.
    """

    code = 85
    listed: HostSet
    confirmed: HostSet
    sequences: Annotated[tuple[SeenHead, ...], Meta(max_length=LIST_MAX)]
    """The sequence number of the sender's newest catalog head of each of the owner's devices."""
    heads: Blobs
    """Those of these heads that the receiver may lack."""
    vote: Vote | None = None
    """The sender's vote; None if it runs release 0.6.0."""
    is_restored: bool = False
    """Whether the sender may have forgotten what it has acknowledged, and so counts in no majority."""

    @property
    def sequence_by_device(self) -> Sequences:
        return {one.device: one.sequence for one in self.sequences}


class TakeTurn(Request[Pong], frozen=True, array_like=True):
    """Wait until the servers that asked earlier have ended their turns to commit, or have run out of time."""

    code = 86
    number: Count
    """A number by which the sender tells its turns apart."""
    milliseconds: Annotated[int, Meta(ge=0, le=TURN_MILLISECONDS_MAX)]
    """How long the turn may last."""


class EndTurn(Request[Pong], frozen=True, array_like=True):
    """End a turn, or stop waiting for it."""

    code = 87
    number: Count


class CheckQuorum(Request[Done], frozen=True, array_like=True):
    """Ask the local node whether a quorum would answer after the given computers were revoked.

    The reply is `Done`, or a `NoQuorumError`. A node that does not require a quorum always replies `Done`.
    """

    code = 360
    without: Ids


class OverrideQuorum(Request[Done], frozen=True, array_like=True):
    """Tell the local node to confirm the listed hosts without a majority of the former hosts.

    The reply is `Done`, or a `NoQuorumError` unless all listed hosts answer.
    """

    code = 361


def covers(ours: Sequences, theirs: Sequences) -> bool:
    """Whether the first host has all catalog heads of the second host, or later ones."""
    return all(ours.get(device, 0) >= sequence for device, sequence in theirs.items())


def heads_beyond(heads: Iterable[Head], theirs: Sequences) -> tuple[bytes, ...]:
    """Return the signed catalog heads that are later than another host's, as many as fit into one message."""
    later, size = list[bytes](), 0
    for head in heads:
        if head.sequence > theirs.get(head.device, 0) and size + len(head.signed) <= HEADS_SIZE_MAX:
            later.append(head.signed)
            size += len(head.signed)
    return tuple(later)
