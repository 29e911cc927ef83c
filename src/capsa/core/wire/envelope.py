"""The message envelope: the header before a message's body and payload, and the encoding of bodies.

16 bytes, big-endian: type (1), zero (1), the message's code (2), request id (4), length of the body (4), length
of the payload (4); then the MessagePack body, then the payload. The body is decoded once its code is known;
fields that this version does not know are ignored.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from enum import IntEnum
from functools import cache
from typing import Any, Final

import msgspec
from msgspec import Struct

from capsa.core.messages import BODY_SIZE_MAX, PAYLOAD_SIZE_MAX, Failure, Message
from capsa.errors import ProtocolError, UnknownKindError

ENVELOPE_SIZE: Final = 16
_LAYOUT: Final = struct.Struct(">BBHIII")


class Type(IntEnum):
    """Whether a message is a request or a reply."""

    REQUEST = 1
    REPLY = 2


_TYPES: Final = {int(one): one for one in Type}


class Envelope(Struct, frozen=True):
    """The parts of a message; the body is not yet decoded."""

    type: Type
    code: int
    request: int
    body: memoryview
    payload: memoryview


def parse_envelope(message: memoryview) -> Envelope:
    """Take a message apart; `ProtocolError` if its lengths do not add up or exceed their bounds."""
    if len(message) < ENVELOPE_SIZE:
        raise ProtocolError("The other side sent a message shorter than its envelope.")
    type_number, zero, code, request, body_size, payload_size = _LAYOUT.unpack_from(message)
    kind = _TYPES.get(type_number)
    if kind is None or zero:
        raise ProtocolError("The other side sent an envelope of an unknown type.")
    body_end = ENVELOPE_SIZE + body_size
    if body_size > BODY_SIZE_MAX or payload_size > PAYLOAD_SIZE_MAX or body_end + payload_size != len(message):
        raise ProtocolError("The other side sent an envelope whose lengths are wrong.")
    return Envelope(kind, code, request, message[ENVELOPE_SIZE:body_end], message[body_end:])


@cache
def _decoder(kind: type[Message]) -> msgspec.msgpack.Decoder[Any]:
    """Return the decoder of a kind of message, made on first use: a command needs few of them."""
    return msgspec.msgpack.Decoder(kind)


class Codec:
    """Encodes messages, and decodes those of the given kinds, and failures."""

    def __init__(self, messages: Sequence[type[Message]], failure: type[Failure] = Failure) -> None:
        self.failure = failure
        """The kind of message that reports errors."""
        self._encoder = msgspec.msgpack.Encoder()
        kinds: tuple[type[Message], ...] = (Failure, *messages)
        self._kinds = {kind.code: kind for kind in kinds}
        assert len(self._kinds) == len(set(kinds)), "two messages share a code"
        self._kinds[Failure.code] = failure

    def encode(self, kind: Type, request: int, body: Message, payload_size: int) -> bytearray:
        """Return envelope and body, for `payload_size` bytes to follow. `ProtocolError` if either is past its bound."""
        head = bytearray(ENVELOPE_SIZE)
        self._encoder.encode_into(body, head, ENVELOPE_SIZE)
        body_size = len(head) - ENVELOPE_SIZE
        if body_size > BODY_SIZE_MAX or payload_size > PAYLOAD_SIZE_MAX:
            raise ProtocolError(f"A message of this kind ({body.code}) is larger than the protocol allows.")
        _LAYOUT.pack_into(head, 0, kind, 0, body.code, request, body_size, payload_size)
        return head

    def decode(self, envelope: Envelope, expected: type[Message] | None = None) -> Message:
        """Return the body; `UnknownKindError` for an unknown code, `ProtocolError` if it is malformed.

        `expected` is a further kind that is known for this envelope alone, such as the reply that a request names.
        """
        kind = expected if expected and expected.code == envelope.code else self._kinds.get(envelope.code)
        if kind is None:
            raise UnknownKindError(
                f"This kind of message ({envelope.code}) is not known here.", "A newer capsa may know it."
            )
        try:
            body: Message = _decoder(kind).decode(envelope.body)
        except (msgspec.DecodeError, RecursionError) as error:
            raise ProtocolError(f"The other side sent a malformed message ({envelope.code}): {error}.") from None
        return body
