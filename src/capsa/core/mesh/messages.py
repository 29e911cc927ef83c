"""The messages between two instances of `capsa.net.Peer`. docs/specifications/peers.md specifies them."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from capsa.core.mesh.records import RECORD_SIZE_MAX
from capsa.core.messages import Count, Id, Message, Ping, Request

PEERS_MAX: Final = 256
"""The maximum number of other peers that one peer is connected to."""

NEW_ADDRESSES: Final = "new-addresses"
"""The feature flag of peers that do not take a changed record with the same `boot` for a restart.

The previous release tells its new addresses only to such peers.
"""

SignedRecord: TypeAlias = Annotated[bytes, Meta(max_length=RECORD_SIZE_MAX)]
StreamId: TypeAlias = Annotated[bytes, Meta(max_length=16)]


class Accepted(Message, frozen=True, array_like=True):
    """A reply without fields. In reply to a request of the application, its payload is the encoded answer."""

    code = 900


# --- membership


class Introduce(Request["Introduce"], frozen=True, array_like=True):
    """Give the sender's own record. The dialling peer sends this first, and the reply has the same shape."""

    code = 901
    record: SignedRecord


class GetPeers(Request["PeerList"], frozen=True, array_like=True):
    """Ask for the records of the receiver's peers, apart from those that the sender is `connected` to."""

    code = 902
    connected: Annotated[tuple[Id, ...], Meta(max_length=PEERS_MAX)]


class PeerList(Message, frozen=True, array_like=True):
    code = 903
    records: Annotated[tuple[SignedRecord, ...], Meta(max_length=PEERS_MAX)]


class Goodbye(Request[Accepted], frozen=True, array_like=True):
    """Say that the sender is stopping."""

    code = 904


# --- the application's messages


class Purpose(IntEnum):
    """How an application's message was sent."""

    SEND = 0
    BROADCAST = 1
    REQUEST = 2
    STREAM = 3


class Deliver(Request[Accepted], frozen=True, array_like=True):
    """Put the value in the payload into the receiver's inbox."""

    code = 905
    number: Count
    """An id for this message that is unique among the sender's messages."""
    purpose: Purpose
    stream: StreamId = b""


class Withdraw(Request[Accepted], frozen=True, array_like=True):
    """Say that the sender no longer waits for the reply to its `Deliver` with this number."""

    code = 906
    number: Count


# --- streams; a repeat of any of these messages changes nothing


class StreamPiece(Request[Accepted], frozen=True, array_like=True):
    """Carry the piece of a stream with this index in the payload. An empty piece is the end of the data."""

    code = 907
    stream: StreamId
    index: Count


class StreamCredit(Request[Accepted], frozen=True, array_like=True):
    """Say how many pieces the application has read, which lets the writer send further ones."""

    code = 908
    stream: StreamId
    read: Count
    is_closed: bool
    """Whether the application will read no more."""


class StreamReset(Request[Accepted], frozen=True, array_like=True):
    """Say that a stream has failed, in both directions."""

    code = 909
    stream: StreamId


MESH_REQUESTS: Final = (Ping, Introduce, GetPeers, Goodbye, Deliver, Withdraw, StreamPiece, StreamCredit, StreamReset)
