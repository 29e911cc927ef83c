"""Compute the two parities of RAID-6, and recover up to two lost rows from them.

This is a Reed-Solomon code over GF(256) with the polynomial 0x11d and the generator 2. For each byte position, P is the
sum of all rows, and Q is the sum of row r times 2**r. There are at most 255 rows. A short row counts as padded with
zeros.

numpy only makes the encoding of large inputs faster. So a small backup does not pay for importing it, and a recovery
never depends on it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache
from itertools import accumulate
from typing import Final

from capsa.core.ids import Buffer

_POLYNOMIAL: Final = 0x11D
_POWERS: Final = bytes(
    list[int](accumulate(range(254), lambda x, _: x << 1 ^ (_POLYNOMIAL if x & 0x80 else 0), initial=1))
)
"""The powers of the generator. They are all elements of the field except zero."""
_NUMPY_ROW_SIZE_MIN: Final = 64 * 1024
"""The row size in bytes from which parity is computed with numpy. Such rows belong to objects of about 3 MB.

Importing numpy takes as long as encoding 14 MB without it.
"""


def compute_parities(last_row_first: Iterable[Buffer], row_size: int) -> tuple[bytes, bytes]:
    """Compute the two RAID-6 parity rows, P and Q, of `row_size` bytes each.

    The data rows must come in reverse order, as Horner's rule needs them.
    """
    if row_size >= _NUMPY_ROW_SIZE_MIN and _has_numpy():
        return _compute_with_numpy(last_row_first, row_size)
    p = q = 0
    for row in map(_to_number, last_row_first):
        p, q = p ^ row, _multiply(q, 1, row_size) ^ row
    return p.to_bytes(row_size, "little"), q.to_bytes(row_size, "little")


def recover_rows(rows: Sequence[bytes | None], p: bytes | None, q: bytes | None, row_size: int) -> dict[int, bytes]:
    """Return the lost rows by their numbers. None stands for a lost row or parity, and at most two may be lost."""
    assert [*rows, p, q].count(None) <= 2
    if not (lost := [number for number, row in enumerate(rows) if row is None]):
        return {}
    # The stored parities differ from those of the remaining rows by the parities of the lost rows.
    p_rest, q_rest = compute_parities((row or b"" for row in reversed(rows)), row_size)
    p_lost, q_lost = _to_number(p or b"") ^ _to_number(p_rest), _to_number(q or b"") ^ _to_number(q_rest)
    if len(lost) == 1:
        found = [p_lost if p is not None else _multiply(q_lost, -lost[0], row_size)]
    else:  # from P = X + Y and Q = 2**x X + 2**y Y follows X = (Q + 2**y P) / (2**x + 2**y)
        x, y = lost
        first = _multiply(q_lost ^ _multiply(p_lost, y, row_size), -_POWERS.index(_POWERS[x] ^ _POWERS[y]), row_size)
        found = [first, first ^ p_lost]
    return {number: row.to_bytes(row_size, "little") for number, row in zip(lost, found, strict=True)}


def _to_number(row: Buffer) -> int:
    """Return a row as one integer, because Python can XOR integers in one step, but not bytes."""
    return int.from_bytes(row, "little")


def _multiply(row: int, exponent: int, row_size: int) -> int:
    """Multiply each byte of a row by 2**exponent."""
    return _to_number(row.to_bytes(row_size, "little").translate(_products(exponent % len(_POWERS))))


@cache
def _products(exponent: int) -> bytes:
    return bytes.maketrans(_POWERS, _POWERS[exponent:] + _POWERS[:exponent])


@cache
def _has_numpy() -> bool:
    try:
        import numpy as np  # noqa: F401
    # numpy raises `RuntimeError` on a processor that is too old for its wheels.
    except ImportError, RuntimeError:
        return False
    return True


def _compute_with_numpy(last_row_first: Iterable[Buffer], row_size: int) -> tuple[bytes, bytes]:
    # numpy needs five passes over each row for Q, where compiled code would need one. Strips that fit into the
    # processor's cache are no faster.
    import numpy as np

    p, q, overflow = np.zeros((3, row_size), np.uint8)
    for data in last_row_first:
        row = np.frombuffer(data, np.uint8)
        np.greater(q, 0x7F, out=overflow.view(np.bool_))
        overflow *= _POLYNOMIAL & 0xFF
        q += q
        q ^= overflow
        q[: len(row)] ^= row
        p[: len(row)] ^= row
    return p.tobytes(), q.tobytes()
