"""Frames in every order: whatever is sent and taken back when, each message arrives once, whole, and in its turn.

Frames are made so small that all interleavings of a few messages can be tried.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import combinations_with_replacement, product

import pytest

from capsa.core.wire import frames
from capsa.core.wire.frames import FIRST_HEADER_SIZE, FrameReader, FrameWriter, Outgoing
from capsa.testing.transports import pattern
from tests.variants import few

SMALL = 20
FRAME = 60
LIMIT = 64
"""Bytes of a plaintext: a frame and its header, so that frames and plaintexts hardly ever begin together."""
SHORT = FRAME
SIZES = (1, SMALL, SMALL + 1, 2 * FRAME + 1)
WRITES_MAX = 9
"""Plaintexts that three of the largest messages take, and one more."""


@pytest.fixture(autouse=True)
def small_frames(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frames, "SMALL_SIZE_MAX", SMALL)
    monkeypatch.setattr(frames, "SHORT_SIZE_MAX", SHORT)
    monkeypatch.setattr(frames, "FRAME_SIZE_MAX", FRAME)


@dataclass
class Sent:
    """A message, in a buffer that its owner uses for something else as soon as it may."""

    number: int
    data: bytes
    buffer: bytearray = field(init=False)
    outgoing: Outgoing = field(init=False)
    left: bool = False
    withdrawn: bool = False

    def __post_init__(self) -> None:
        self.buffer = bytearray(self.data)
        half = memoryview(self.buffer)[: len(self.data) // 2]
        self.outgoing = Outgoing([half, memoryview(self.buffer)[len(half) :]], self.on_sent)

    @property
    def small(self) -> bool:
        return len(self.data) <= SMALL

    def on_sent(self) -> None:
        assert not self.left
        self.left = True


class Line:
    """A writer and, at the end of its stream, a reader, which gets each plaintext at once."""

    def __init__(self) -> None:
        self.writer = FrameWriter()
        self.arrived: list[bytes] = []
        self.position = 0
        self.due: dict[bytes, int] = {}
        """By message: where in the stream it must have ended, if it is small."""
        self._reader = FrameReader(self._deliver, memory=self._memory)
        self._lent = 0

    def send(self, message: Sent, waiting: Sequence[Sent]) -> None:
        """`waiting` are those sent before that have not left."""
        ahead = sum(len(one.data) + FIRST_HEADER_SIZE for one in waiting if one.small)
        self.due[message.data] = self.position + ahead + FRAME + 2 * FIRST_HEADER_SIZE + len(message.data)
        self.writer.send(message.outgoing)

    def write(self) -> bool:
        """Move one plaintext; whether there was one."""
        pending = self.writer.pending
        plaintext = bytes(self.writer.next(LIMIT))
        assert bool(plaintext) == pending and len(plaintext) <= LIMIT
        self.position += len(plaintext)
        self._reader.feed(memoryview(plaintext))
        return pending

    def _deliver(self, message: memoryview) -> None:
        if len(message) > SMALL:
            self._lent -= 1
        else:
            assert self.position <= self.due[bytes(message)] + LIMIT, "a small message waits for one frame of bulk"
        self.arrived.append(bytes(message))

    def _memory(self, size: int) -> memoryview:
        self._lent += 1
        assert self._lent == 1, "one bulk message at a time takes memory"
        return memoryview(bytearray(size))


def play(sizes: Sequence[int], moments: Sequence[int], taken_back: tuple[int, int] | None = None) -> None:
    """Send messages of these sizes after so many writes each; take one back after so many."""
    line = Line()
    messages = [Sent(number, pattern(size + number)[number:]) for number, size in enumerate(sizes)]
    for turn in range(max(moments) + WRITES_MAX * len(sizes)):
        for message, moment in zip(messages, moments, strict=True):
            if moment == turn:
                line.send(message, [one for one in messages[: message.number] if not one.left])
        if taken_back is not None and taken_back[1] == turn and not messages[taken_back[0]].left:
            message = messages[taken_back[0]]
            message.withdrawn = line.writer.withdraw(message.outgoing)
            message.buffer[:] = bytes(len(message.buffer))
        if not line.write() and turn > max(moments):
            break
    assert not line.writer.pending
    expected = [message for message in messages if not message.withdrawn]
    for kind in range(3):
        arrived = [data for data in line.arrived if _kind(data) == kind]
        assert arrived == [message.data for message in expected if _kind(message.data) == kind]
    assert [message.left for message in messages] == [not message.withdrawn for message in messages]


def _kind(data: bytes) -> int:
    """Small, short or long: none is overtaken by its like."""
    return (len(data) > SMALL) + (len(data) > SHORT)


def schedules(count: int) -> Iterator[tuple[int, ...]]:
    """After how many writes each of so many messages is sent: all ways that differ."""
    return combinations_with_replacement(range(WRITES_MAX), count)


@pytest.mark.gate
@pytest.mark.parametrize("first", few(SIZES))
def test_all_interleavings_of_three_messages(first: int) -> None:
    for sizes in product([first], SIZES, SIZES):
        for moments in schedules(3):
            play(sizes, moments)


@pytest.mark.full
@pytest.mark.parametrize("number", range(3))
def test_a_message_taken_back_at_any_moment(number: int) -> None:
    """Its buffer is its owner's again at once, whether or not it had begun."""
    for sizes in product((SMALL, 2 * FRAME + 1), repeat=3):
        for moments in schedules(3):
            for turn in range(moments[number], moments[number] + 4):
                play(sizes, moments, (number, turn))
