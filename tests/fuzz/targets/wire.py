"""What a node reads from whoever reaches it: the handshake and its payload, frames, messages, and what peers sync."""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from itertools import count
from typing import Final

import msgspec

from capsa.core.gossip.sync import Gossip
from capsa.core.keys import DeviceKey
from capsa.core.members.roster import Roster
from capsa.core.mesh.records import PeerFacts, parse_record, sign_record
from capsa.core.messages import Message, Sync
from capsa.core.peers.announcements import Announcer
from capsa.core.signatures import encode_signed
from capsa.core.wire.envelope import Codec, Type, parse_envelope
from capsa.core.wire.frames import FrameReader, FrameWriter, Outgoing
from capsa.core.wire.records import PLAINTEXT_SIZE_MAX, NoiseSealer
from capsa.errors import ProtocolError
from capsa.net.identity import Role
from capsa.net.memory import BulkMemory
from capsa.net.mesh.values import decode_value, encode_value
from capsa.net.noise import Handshake
from capsa.net.secure import RecordDecryptor
from capsa.testing.transports import pattern
from tests.core.cast import seed
from tests.core.genuine import CAST, HEAD, RECORD
from tests.fuzz.mutations import odd_fields
from tests.fuzz.target import Target
from tests.messages import COMMAND_MESSAGES, MESH_MESSAGES, PEER_MESSAGES
from tests.node.proofs import STATIC, judge, proofs

_ENVELOPE: Final = struct.Struct(">BBHIII")
_HANDSHAKE_MESSAGES: Final = 3
_KEY_SIZE: Final = 32
_PAYLOAD: Final = b"payload"
_BULK_MAX: Final = 64 * 1024
_PORTION: Final = 7
_ANNOUNCER: Final = Announcer(seed("network"))
_PEER: Final = sign_record(DeviceKey(seed("peer")), seed("network"), PeerFacts(bytes(16), "Ann", ("tcp://ann:1",)))
_SYNCS: Final = Codec((Sync,))


# --- the handshake ---------------------------------------------------------------------------------


def _handshake_payload(data: bytes) -> None:
    """Nobody is taken for somebody else."""
    assert judge().check(Role.INITIATOR, STATIC, data) in proofs().values()


def _handshake_message(data: bytes) -> None:
    """Any message of a handshake, from whoever knows the network's secret."""
    number = data[0] % _HANDSHAKE_MESSAGES if data else 0
    reader, _ = _handshake_until(number)
    assert reader.read(data[1:]) == _PAYLOAD


def _handshake_messages() -> list[bytes]:
    """Genuine ones, and with a key that makes every secret zero in front."""
    messages = [bytes([number]) + _handshake_until(number)[1] for number in range(_HANDSHAKE_MESSAGES)]
    return [*messages, *(message[:1] + bytes(_KEY_SIZE) + message[1 + _KEY_SIZE :] for message in messages)]


def _handshake_until(number: int) -> tuple[Handshake, bytes]:
    """Who is to read the message of this number, and that message."""
    sides = [
        Handshake(
            initiator,
            static_private=seed(f"static {initiator}"),
            ephemeral_private=seed(f"ephemeral {initiator}"),
            secret=seed("secret"),
            prologue=b"",
        )
        for initiator in (True, False)
    ]
    for earlier in count():
        writer, reader = sides if earlier % 2 == 0 else sides[::-1]
        message = writer.write(_PAYLOAD)
        if earlier == number:
            break
        reader.read(message)
    return reader, message


# --- frames and messages ---------------------------------------------------------------------------


def _records(data: bytes) -> None:
    """Before and after the switch to large records, nothing comes out but what was sealed."""
    messages: list[bytes] = []
    inbound = RecordDecryptor(seed("key"), FrameReader(lambda message: messages.append(bytes(message))), BulkMemory())
    for at in range(len(data)):
        inbound.room()[0] = data[at]
        inbound.landed(1)
    assert messages in ([], [b"x"], [b"x", b"x"])


def _switching() -> list[bytes]:
    sealer, out, frame = NoiseSealer(seed("key")), memoryview(bytearray(100)), memoryview(b"\1\0\0\1x")
    at = sealer.seal_into(out, frame)
    at += sealer.switch_into(out[at:])
    at += sealer.seal_into(out[at:], frame)
    return [bytes(out[:at])]


def _frames(data: bytes) -> None:
    """However the stream is cut, the same messages come out of it, and the same end."""
    whole = _read_frames(data, len(data) or 1)
    assert _read_frames(data, _PORTION) == whole
    assert sum(map(len, whole[0])) <= len(data)


def _read_frames(data: bytes, portion: int) -> tuple[list[bytes], bool]:
    """The messages, and whether the rules were kept."""
    messages: list[bytes] = []
    reader = FrameReader(lambda message: messages.append(bytes(message)), size_max=_BULK_MAX)
    try:
        for at in range(0, len(data), portion):
            reader.feed(memoryview(data)[at : at + portion])
    except ProtocolError:
        return messages, False
    return messages, True


def _streams() -> list[bytes]:
    writer = FrameWriter()
    for size in (5, 20_000, 300):
        writer.send(Outgoing([pattern(size)]))
    bulk = bytes.fromhex("02000003 00000006 616263 01000001 78 03000003 646566")  # with a small one between its frames
    return [bytes(writer.next(PLAINTEXT_SIZE_MAX)), bulk]


def _messages(kinds: Sequence[type[Message]]) -> Callable[[bytes], None]:
    """A message's code and body; what is read can be written, and then is read as the same."""
    codec = Codec(kinds)

    def run(data: bytes) -> None:
        code, body = int.from_bytes(data[:2], "big"), data[2:]
        envelope = parse_envelope(memoryview(_ENVELOPE.pack(Type.REQUEST, 0, code, 1, len(body), 0) + body))
        written = codec.encode(Type.REQUEST, 1, codec.decode(envelope), 0)
        again = codec.decode(parse_envelope(memoryview(written)))
        assert codec.encode(Type.REQUEST, 1, again, 0) == written

    return run


def _envelope(data: bytes) -> None:
    envelope = parse_envelope(memoryview(data))
    sizes = (len(envelope.body), len(envelope.payload))
    assert _ENVELOPE.pack(envelope.type, 0, envelope.code, envelope.request, *sizes) == data[: _ENVELOPE.size]


def _envelopes() -> list[bytes]:
    codec = Codec((Sync,))
    return [bytes(codec.encode(kind, 7, Sync(), 3)) + b"abc" for kind in Type]


def _one_of_each(kinds: Sequence[type[Message]]) -> list[bytes]:
    """A genuine one of each kind, and those with an odd field."""
    seeds = []
    for kind in kinds:
        body = msgspec.msgpack.encode(sample(msgspec.inspect.type_info(kind)))
        seeds += [kind.code.to_bytes(2, "big") + each for each in (body, *odd_fields(body))]
    return seeds


def sample(kind: msgspec.inspect.Type, *further: object) -> object:
    """Return the least that a field of this type takes, with `further` fields in each struct."""
    match kind:
        case msgspec.inspect.StructType(fields=fields):
            return [*(sample(field.type, *further) for field in fields), *further]
        case msgspec.inspect.VarTupleType(item_type=item):
            return [sample(item, *further)]
        case msgspec.inspect.BytesType(min_length=least):
            return bytes(least or 1)
        case msgspec.inspect.IntType(ge=least):
            return least or 0
        case msgspec.inspect.FloatType():
            return 0.5
        case msgspec.inspect.BoolType():
            return True
        case msgspec.inspect.StrType():
            return "word"
        case msgspec.inspect.EnumType(cls=steps):
            return next(iter(steps)).value
        case msgspec.inspect.UnionType(types=types):
            return sample(types[0], *further)
        case _:
            raise TypeError(kind)


def _sync(data: bytes) -> None:
    """Whatever a peer says that it has, and passes on: it has its answer, and nothing is learnt that does not hold."""
    body = _SYNCS.decode(parse_envelope(memoryview(_ENVELOPE.pack(Type.REQUEST, 0, Sync.code, 1, len(data), 0) + data)))
    assert isinstance(body, Sync)
    gossip = _newcomer()
    gossip.answer(body)
    gossip.absorb(body)
    assert {encode_signed(signed) for signed in gossip.statements()} <= {
        encode_signed(each) for each in CAST.statements
    }


def _newcomer() -> Gossip[Roster]:
    return Gossip(encode_signed(CAST.founding), Roster.evaluate)


def _syncs() -> list[bytes]:
    knowing = _newcomer()
    knowing.learn(statements=[encode_signed(each) for each in CAST.statements])
    knowing.learn(records=[encode_signed(RECORD)], heads=[HEAD.signed])
    syncs = [msgspec.msgpack.encode(sync) for sync in (knowing.offer(), knowing.answer(_newcomer().offer()))]
    return [*syncs, *odd_fields(syncs[0])]


def _announced(nonce: bytes) -> str:
    return _ANNOUNCER.name(bytes(16), 4747, nonce=nonce, now=0.0)


def _announcement(data: bytes) -> None:
    """Only what a member made is read."""
    name = data.decode("latin-1").lower()
    assert _ANNOUNCER.read(name, 0.0) is None or name[:-1] == _announced(b"n" * 8)[:-1]


def _peer_record(data: bytes) -> None:
    assert parse_record(data, seed("network")).facts == _PEER.facts


def _peer_value(data: bytes) -> None:
    decode_value(memoryview(data))


TARGETS: Final = [
    Target("handshake payload", _handshake_payload, lambda: list(proofs()), 200),
    Target("handshake message", _handshake_message, _handshake_messages, 200),
    Target("records", _records, _switching, 500),
    Target("frames", _frames, _streams, 2_000),
    Target("envelope of a message", _envelope, _envelopes, 2_000),
    Target("message between nodes", _messages(PEER_MESSAGES), lambda: _one_of_each(PEER_MESSAGES), 4_000),
    Target("message of a command", _messages(COMMAND_MESSAGES), lambda: _one_of_each(COMMAND_MESSAGES), 4_000),
    Target("sync", _sync, _syncs, 500),
    Target("name in a local network", _announcement, lambda: [_announced(b"n" * 8).encode()], 2_000),
    Target("mesh message", _messages(MESH_MESSAGES), lambda: _one_of_each(MESH_MESSAGES), 300),
    Target("mesh record", _peer_record, lambda: [_PEER.signed], 300),
    Target("mesh value", _peer_value, lambda: [encode_value({"a": [1, 2.5, b"b", None], (1,): "ä"})], 1000),
]
