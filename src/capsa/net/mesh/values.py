"""Encode the values that applications send, as MessagePack."""

from __future__ import annotations

from typing import Any

import msgspec

from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.errors import ProtocolError, UsageError


def encode_value(value: object) -> bytes:
    """Return the payload for a value. Raises `UsageError` if it has an unsupported type, or is too large."""
    try:
        payload = msgspec.msgpack.encode(value)
    except (TypeError, ValueError, OverflowError, RecursionError, msgspec.EncodeError) as error:
        raise UsageError(
            f"This value cannot be sent: {error}.", "Send bytes, text, numbers, or lists and dictionaries of these."
        ) from None
    if len(payload) > PAYLOAD_SIZE_MAX:
        raise UsageError(
            f"This message has {len(payload):,} bytes, and the limit is {PAYLOAD_SIZE_MAX:,}.",
            "Send it through open_stream().",
        )
    return payload


def decode_value(payload: memoryview) -> Any:
    """Return the value in a payload. Raises `ProtocolError` if it is malformed."""
    try:
        return msgspec.msgpack.decode(payload)
    except TypeError, ValueError, RecursionError, msgspec.DecodeError:
        raise ProtocolError("A message has a value that cannot be decoded.") from None
