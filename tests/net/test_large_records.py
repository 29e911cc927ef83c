"""Records of a megabyte: only on a fast line, and only between nodes that both take them."""

from __future__ import annotations

import json
import random
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from capsa.core.members.features import LARGE_RECORDS
from capsa.core.messages import Hello, Message, Ping, Pong
from capsa.core.wire import records
from capsa.core.wire.frames import FrameReader, FrameWriter, Outgoing
from capsa.core.wire.records import LARGE_PLAINTEXT_SIZE_MAX, PLAINTEXT_SIZE_MAX, NoiseOpener, NoiseSealer
from capsa.errors import ProtocolError
from capsa.net import secure
from capsa.net.memory import BulkMemory
from capsa.net.pool import VERSION, Pool
from capsa.net.rpc import Answer
from capsa.net.secure import RecordDecryptor, RecordEncryptor
from capsa.net.session import Session
from capsa.net.transports.tcp import TcpTransport
from tests.net.cast import make_pool, running

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[1] / "vectors" / "large_records.json").read_text())
KEY = bytes.fromhex(VECTORS["key"])
MIB = 1024 * 1024
BULK = random.Random(0).randbytes(3 * MIB)


class Direction:
    """Both ends of one direction of a session."""

    def __init__(self, size_max: int | None = None) -> None:
        self.arrived: list[bytes] = []
        self.writer = FrameWriter()
        self.outbound = RecordEncryptor(KEY, self.writer, BulkMemory(), SimpleNamespace(write_size_max=size_max))
        self.outbound.may_switch = True
        self.inbound = RecordDecryptor(
            KEY, FrameReader(lambda message: self.arrived.append(bytes(message))), BulkMemory()
        )
        self.now = 0.0

    def feed(self, data: bytes | memoryview, portion: int = MIB) -> None:
        while data:
            room = self.inbound.room()[: min(portion, len(data))]
            assert room
            room[:] = data[: len(room)]
            data = data[len(room) :]
            self.inbound.landed(len(room))

    def carry(self, rate: float, portion: int = MIB) -> list[int]:
        """Send 12 MiB at so many bytes a second, with small messages between; return the sizes of the writes."""
        self.arrived.clear()
        for _ in range(4):
            self.writer.send(Outgoing([BULK[:100], BULK[100:MIB], BULK[MIB:]]))
        writes = []
        while self.writer.bulky:
            self.writer.send(Outgoing([b"small"]))
            writes.append(len(data := self.outbound.next(self.now)))
            self.now += len(data) / rate
            self.feed(data, portion)
        self.feed(self.outbound.next(self.now))
        assert sorted(self.arrived, key=len) == [b"small"] * len(writes) + [BULK] * 4
        return writes


@pytest.mark.parametrize("portion", [4_099, 300_000, 2 * MIB])
def test_records_are_large_while_the_line_is_fast(portion: int) -> None:
    way = Direction()
    assert max(way.carry(12.5e6, portion)) < MIB / 3
    assert max(way.carry(100e6, portion)) > MIB
    assert max(way.carry(1e6, portion)[2:]) < MIB / 3
    assert len(way.inbound.room()) <= MIB / 4, "an idle session keeps no megabyte"


def test_a_limit_on_uploads_keeps_writes_small() -> None:
    assert max(Direction(50_000).carry(100e6)) <= 50_000


def test_large_records_are_frozen() -> None:
    sealer, out = NoiseSealer(KEY), memoryview(bytearray(100))
    at = sealer.switch_into(out)
    at += sealer.seal_into(out[at:], memoryview(bytes.fromhex(VECTORS["plaintext"])))
    assert out[:at].hex() == VECTORS["stream"]
    way = Direction()
    way.feed(out[:at], 1)
    assert way.arrived == [b"capsa"]


@pytest.mark.parametrize("why", VECTORS["must_fail"])
def test_streams_that_must_not_open(why: str) -> None:
    with pytest.raises(ProtocolError):
        Direction().feed(bytes.fromhex(VECTORS["must_fail"][why]))


def test_an_empty_record_means_nothing_from_a_node_without_the_feature() -> None:
    way = Direction()
    way.inbound.may_switch = False
    way.feed(bytes.fromhex(VECTORS["must_fail"]["a short length after the switch"]))
    assert way.arrived == [b"capsa"]


def test_a_key_protects_no_more_bytes_in_large_records(monkeypatch: pytest.MonkeyPatch) -> None:
    sealer, opener = NoiseSealer(KEY), NoiseOpener(KEY)
    plain, out = memoryview(bytearray(LARGE_PLAINTEXT_SIZE_MAX)), memoryview(bytearray(2 * MIB))
    opener.open_into(plain[:0], out[2 : sealer.switch_into(out)])
    size = sealer.seal_into(out, plain)
    monkeypatch.setattr(records, "RECORDS_MAX", 17)
    with pytest.raises(ProtocolError, match="used up"):
        opener.open_into(plain, out[4:size])
    with pytest.raises(ProtocolError, match="used up"):
        sealer.seal_into(out, plain[:1])


@pytest.mark.parametrize("able", ["near far", "near", "far"])
async def test_both_hellos_must_name_the_feature(monkeypatch: pytest.MonkeyPatch, able: str) -> None:
    seal_into, large = NoiseSealer.seal_into, set[NoiseSealer]()

    def watched(sealer: NoiseSealer, out: memoryview, plaintext: memoryview) -> int:
        large.update([sealer] if len(plaintext) > PLAINTEXT_SIZE_MAX else [])
        return seal_into(sealer, out, plaintext)

    async def echo(session: Session, message: Message, payload: memoryview) -> Answer:
        return Pong(), [payload]

    def pool(name: str) -> Pool:
        hello = Hello(VERSION, 0.0, bytes(16), (LARGE_RECORDS,) if name in able else ())
        return make_pool(name, TcpTransport(), echo, greet=lambda session: hello)

    monkeypatch.setattr(NoiseSealer, "seal_into", watched)
    monkeypatch.setattr(secure, "FAST_RATE", 0)
    near, far = pool("near"), pool("far")
    async with running(near, far):
        session = await near.dial((await far.listen("tcp://127.0.0.1:0")).address)
        assert bytes((await session.call(Ping(), [BULK], timeout=60)).payload) == BULK
    assert len(large) == (2 if able == "near far" else 0)
