"""A connection between two channels whose bytes move when somebody moves them, and only so far."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Final

from capsa.core.wire.frames import Outgoing
from capsa.errors import CapsaError
from capsa.net.base import Connection, Receiver
from capsa.net.channel import Channel, PlainChannel
from capsa.net.identity import Peer, Role, SharedSecret
from capsa.net.memory import BulkMemory
from capsa.net.secure import SecureChannel
from tests.net.cast import NETWORK, SECRET, CountedEntropy, device

_TURNS: Final = 3
"""Of the loop, after which a channel has written what it will."""


@dataclass
class Side:
    """The owner of a channel: it notes all that it is told."""

    name: str
    peer: Peer | None = None
    arrived: list[bytes] = field(default_factory=list)
    over: bool = False
    error: CapsaError | None = None
    channel: Channel = field(init=False)
    end: End = field(init=False)

    def proven(self, peer: Peer) -> None:
        assert self.peer is None
        self.peer = peer

    def received(self, message: memoryview) -> None:
        assert self.peer is not None and not self.over
        self.arrived.append(bytes(message))

    def worn(self) -> None:
        raise AssertionError("no key is used up here")

    def ended(self, error: CapsaError | None) -> None:
        assert not self.over
        self.over, self.error = True, error

    def send(self, data: bytes) -> Outgoing:
        return self.channel.send([data[:3], data[3:]])


class End:
    """One side's `Connection`. What is written lies on the way, at most `room` bytes, until `carry` takes it over."""

    other: End
    remote = local = ""

    def __init__(self, receiver: Receiver, room: int) -> None:
        self.way = bytearray()
        self._receiver = receiver
        self._room = room
        self._kept = memoryview(b"")
        self._paused = False
        self._closing = False
        self._over = False

    def write(self, data: memoryview) -> bool:
        if self._over or self._closing:
            return True
        assert not self._kept, "written to while clogged"
        self._kept = data
        self._fill()
        return not self._kept

    def pause_reading(self) -> None:
        self._paused = True

    def resume_reading(self) -> None:
        self._paused = False

    def close(self) -> None:
        self._closing = True

    def abort(self) -> None:
        if not self._over:
            self._end(None)
            self.other._end(ConnectionResetError("the other side aborted"))

    def carry(self, size: int) -> bool:
        """Let the other side have up to so many bytes; whether anything happened."""
        if self._over or self.other._paused:
            return False
        if not self.way:
            if not self._closing:
                return False
            self._end(None)
            self.other._end(None)
            return True
        buffer = self.other._receiver.get_buffer()
        taken = self.way[: min(size, len(buffer))]
        buffer[: len(taken)] = taken
        del self.way[: len(taken)]
        self.other._receiver.buffer_updated(len(taken))
        if self._kept and not self._over:
            self._fill()
            if not self._kept:
                self._receiver.writable()
        return True

    def _fill(self) -> None:
        size = max(0, self._room - len(self.way))
        self.way += self._kept[:size]
        self._kept = self._kept[size:]

    def _end(self, error: Exception | None) -> None:
        if not self._over:
            self._over = True
            self._receiver.disconnected(error)


def join(near: Side, far: Side, *, secure: bool, room: int) -> None:
    """Give two sides a channel each, and a connection between them, on which nothing has moved yet."""
    for side, role in ((near, Role.INITIATOR), (far, Role.RESPONDER)):
        side.channel = _channel(side, role) if secure else PlainChannel(side, BulkMemory())
        side.end = End(side.channel, room)
    near.end.other, far.end.other = far.end, near.end
    for side in (far, near):
        connection: Connection = side.end
        side.channel.connected(connection)


async def settle(*sides: Side, portion: int = 30_000) -> None:
    """Move everything, in such portions, until nothing moves any more."""
    quiet = 0
    while quiet < _TURNS:
        moved = [side.end.carry(portion) for side in sides]
        quiet = 0 if any(moved) else quiet + 1
        await asyncio.sleep(0)


def _channel(side: Side, role: Role) -> SecureChannel:
    entropy = CountedEntropy(side.name)
    return SecureChannel(
        side,
        role,
        SharedSecret(device(side.name), NETWORK, SECRET),
        BulkMemory(),
        static_private=entropy.take(32),
        ephemeral_private=entropy.take(32),
    )
