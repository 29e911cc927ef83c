"""Envelopes around given bytes."""

from __future__ import annotations

from capsa.core.wire.envelope import Envelope, Type


def body(code: int, data: bytes) -> Envelope:
    return Envelope(Type.REQUEST, code, 0, memoryview(data), memoryview(b""))
