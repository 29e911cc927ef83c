"""Inputs from genuine ones, the same in every run.

By chance: bits flipped, bytes replaced, runs cut out, doubled and put together. By structure: a field that is odd.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

_TELLING: Final = (0, 1, 0x7F, 0x80, 0xFF)
_CHANGES_MAX: Final = 4
_ODD: Final[tuple[object, ...]] = (
    None,
    True,
    0,
    2**31,
    2**63,
    2**64 - 1,
    -1,
    -(2**63),
    float("nan"),
    "",
    "\0",
    "x" * 2000,
    b"",
    [],
)


def mutations(seeds: Sequence[bytes], count: int, seed: int) -> Iterator[bytes]:
    """The seeds themselves, nothing, and `count` inputs made from them."""
    rng = random.Random(seed)
    yield b""
    yield from seeds
    for _ in range(count):
        data = bytearray(rng.choice(seeds))
        for _ in range(rng.randint(1, _CHANGES_MAX)):
            _change(data, rng, seeds)
        yield bytes(data)


def _change(data: bytearray, rng: random.Random, seeds: Sequence[bytes]) -> None:
    start = rng.randrange(len(data) + 1)
    stop = min(len(data), start + rng.choice((1, 2, 4, 8, 64)))
    match rng.randrange(7):
        case 0 if start < len(data):
            data[start] ^= 1 << rng.randrange(8)
        case 1:
            data[start:stop] = bytes([rng.choice(_TELLING)]) * (stop - start)
        case 2:
            data[start:stop] = rng.randbytes(stop - start)
        case 3:
            del data[start:stop]
        case 4:
            data[start:start] = data[start:stop]
        case 5:
            other = rng.choice(seeds)
            at = rng.randrange(len(other) + 1)
            data[start:] = other[at:]
        case _:
            del data[start:]


def odd_fields(encoded: bytes) -> list[bytes]:
    """A MessagePack value with each of its fields, one at a time, of another type or size, or next to what it was.

    Chance hardly ever changes a length together with what it counts.
    """
    return [msgspec.msgpack.encode(value) for value in _odd(msgspec.msgpack.decode(encoded))]


def _odd(value: object) -> Iterator[object]:
    yield from _ODD
    if isinstance(value, int):
        yield from (value + 1, value - 1)
    elif isinstance(value, bytes | str | list):
        yield from (value[:-1], value * 2, value[::-1])
    if isinstance(value, list):
        for place, field in enumerate(value):
            yield from ([*value[:place], odd, *value[place + 1 :]] for odd in _odd(field))
