"""The strict encoding of everything that is stored or signed.

Values are `msgspec.Struct`s with `array_like=True`, in MessagePack. One value has exactly one
encoding: what does not re-encode to the same bytes (extra items, wide integers, duplicate keys) is
refused. Values that grow may have further items at the end of an array, in their one encoding, too. Wire messages are
decoded by `capsa.core.messages` instead.
"""

from __future__ import annotations

from typing import Any

import msgspec

from capsa.core.ids import Buffer
from capsa.errors import FormatError

_DEPTH_MAX = 256
_encoder = msgspec.msgpack.Encoder(order="deterministic")


def encode(value: msgspec.Struct | tuple[object, ...]) -> bytes:
    """Return the canonical MessagePack encoding of a value."""
    return _encoder.encode(value)


def without_added(value: msgspec.Struct, count: int) -> tuple[object, ...]:
    """Return a struct's fields for encoding, omitting the last `count` fields if they all have their defaults.

    So a value that does not use these newer fields has the same bytes as in earlier releases. Decode it with
    `grown=True`.
    """
    fields = msgspec.structs.astuple(value)
    defaults = tuple(field.default for field in msgspec.structs.fields(value)[-count:])
    return fields[:-count] if fields[-count:] == defaults else fields


def decode[T](kind: type[T], data: Buffer, *, size_max: int, grows: bool = False, grown: bool = False) -> T:
    """Decode a value. Raises `FormatError` if the data is larger than `size_max`, malformed or not canonical.

    `grows` allows fields that a later release has appended to any struct. They are not returned, so keep the original
    bytes to pass the value on. `grown` allows that an earlier release has omitted trailing fields with defaults.
    """
    if len(data) > size_max:
        raise FormatError(f"A stored value has {len(data)} bytes where at most {size_max} are allowed.")
    try:
        value = msgspec.msgpack.decode(data, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise FormatError(f"A stored value is malformed: {error}.") from None
    known = _encoder.encode(value)
    # The data is converted to bytes, because comparing a memoryview is fifty times slower.
    if known == bytes(data):
        return value
    if not (grows or grown) or not _agrees(bytes(data), known, longer=grows, shorter=grown):
        raise FormatError("A stored value is not in its canonical form.")
    return value


def _agrees(data: bytes, known: bytes, *, longer: bool, shorter: bool) -> bool:
    """Whether `data` is canonical and equals `known`, apart from allowed extra or missing trailing items."""
    try:
        whole = msgspec.msgpack.decode(data)
        return (
            _is_shallow(whole)
            and _encoder.encode(whole) == data
            and _begins_alike(whole, msgspec.msgpack.decode(known), longer, shorter)
        )
    except ValueError, TypeError, OverflowError, RecursionError:  # msgspec's errors are `ValueError`s
        return False


def _is_shallow(whole: Any) -> bool:
    """Whether arrays and maps are nested `_DEPTH_MAX` deep at most: how deep Python can go differs by version."""
    level = [whole]
    for _ in range(_DEPTH_MAX):
        level = [
            item
            for one in level
            if isinstance(one, (list, dict))
            for item in (one if isinstance(one, list) else one.values())
        ]
        if not level:
            return True
    return False


def _begins_alike(whole: Any, known: Any, longer: bool, shorter: bool) -> bool:
    """Whether two decoded values are equal, except that the first's arrays may be longer or shorter as allowed."""
    if type(whole) is not type(known):
        return False
    if isinstance(whole, list):
        fits = len(whole) == len(known) or (longer if len(whole) > len(known) else shorter)
        return fits and all(
            _begins_alike(one, other, longer, shorter) for one, other in zip(whole, known, strict=False)
        )
    return bool(whole == known)
