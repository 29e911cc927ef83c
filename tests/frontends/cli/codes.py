"""Reads a QR code as a telephone would (ISO/IEC 18004), from a page that was printed without a flaw.

Only what a kit prints: letters and digits, at the lowest level of error correction, of which nothing is needed here.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import chain, zip_longest

Dots = Sequence[Sequence[bool]]
"""Rows of dots, dark ones true, without a margin."""

_LETTERS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ $%*+-./:"
_FORMAT_MASK = 0b101010000010010
_ALPHANUMERIC = 0b0010
_BLOCKS = (0, 1, 1, 1, 1, 1, 2, 2, 2, 2, 4, 4, 4, 4, 4, 6, 6, 6, 6, 7, 8)
"""By version, for level L: into how many blocks its bytes are dealt; and how many of each block correct errors."""
_CORRECTING = (0, 7, 10, 15, 20, 26, 18, 20, 24, 30, 18, 20, 24, 26, 30, 22, 24, 28, 30, 28, 28)
_MASKS = (
    lambda row, column: (row + column) % 2,
    lambda row, column: row % 2,
    lambda row, column: column % 3,
    lambda row, column: (row + column) % 3,
    lambda row, column: (row // 2 + column // 3) % 2,
    lambda row, column: row * column % 2 + row * column % 3,
    lambda row, column: (row * column % 2 + row * column % 3) % 2,
    lambda row, column: ((row + column) % 2 + row * column % 3) % 2,
)


def dots_of_text(text: str) -> Dots:
    """The code in a text, drawn in half blocks."""
    lines = [line for line in text.splitlines() if re.fullmatch(r"[ ▀▄█]*[▀▄█][ ▀▄█]*", line)]
    width = max(map(len, lines))
    return _cut([[char in dark for char in line.ljust(width)] for line in lines for dark in ("▀█", "▄█")])


def dots_of_page(page: str) -> Dots:
    """The code in a page, drawn as a path of strokes: moves, and dark dots to the right."""
    [size] = re.findall(r'viewBox="0 0 (\d+) \1"', page)
    [path] = re.findall(r'<path[^>]* stroke="#000" d="([^"]+)"', page)
    dots = [[False] * int(size) for _ in range(int(size))]
    x = y = 0.0
    for kind, one, _, other in re.findall(r"([Mmh])(-?[\d.]+)( (-?[\d.]+))?", path):
        if kind == "h":
            dots[int(y)][int(x) : int(x + float(one))] = [True] * int(one)
            x += float(one)
        else:
            x, y = (float(one), float(other)) if kind == "M" else (x + float(one), y + float(other))
    return _cut(dots)


def read_code(dots: Dots) -> str:
    """The text that a code holds."""
    size = len(dots)
    version = (size - 17) // 4
    assert all(len(row) == size == 17 + 4 * version for row in dots)
    bits = "".join(str(int(dots[row][column])) for row, column in _format_places())
    level, mask = divmod((int(bits, 2) ^ _FORMAT_MASK) >> 10, 8)
    assert level == 1, "L"
    read = [dots[row][column] != (not _MASKS[mask](row, column)) for row, column in _places(size, version)]
    dealt = [_number(read[at : at + 8]) for at in range(0, len(read) - 7, 8)]
    return _letters("".join(f"{byte:08b}" for byte in _gathered(dealt, version)), version)


def _cut(dots: Dots) -> Dots:
    """Without the margin."""
    rows = [number for number, row in enumerate(dots) if any(row)]
    columns = [number for number in range(len(dots[0])) if any(row[number] for row in dots)]
    return [row[columns[0] : columns[-1] + 1] for row in dots[rows[0] : rows[-1] + 1]]


def _format_places() -> Iterator[tuple[int, int]]:
    """Where it is told, around the first corner, how the rest is to be read."""
    yield from ((8, column) for column in (0, 1, 2, 3, 4, 5, 7, 8))
    yield from ((row, 8) for row in (7, 5, 4, 3, 2, 1, 0))


def _places(size: int, version: int) -> Iterator[tuple[int, int]]:
    """Where the bits lie, in their order: two columns at a time from the right, up and down in turn."""
    taken = set(_taken(size, version))
    upwards = True
    for right in (*range(size - 1, 6, -2), 5, 3, 1):
        for row in range(size - 1, -1, -1) if upwards else range(size):
            yield from ((row, column) for column in (right, right - 1) if (row, column) not in taken)
        upwards = not upwards


def _taken(size: int, version: int) -> Iterator[tuple[int, int]]:
    """Where there are none: what readers find the code by, and what says how to read it."""
    far = size - 8
    for number in range(size):
        yield from ((6, number), (number, 6))
    for top, left, height, width in ((0, 0, 9, 9), (far, 0, 8, 9), (0, far, 9, 8)):
        yield from ((top + row, left + column) for row in range(height) for column in range(width))
    if version >= 7:
        for along in range(6):
            yield from chain.from_iterable(((along, far - 3 + by), (far - 3 + by, along)) for by in range(3))
    marks = _marks(size, version)
    for row, column in ((row, column) for row in marks for column in marks):
        if (row, column) not in {(6, 6), (6, marks[-1]), (marks[-1], 6)}:
            yield from ((row + down, column + along) for down in range(-2, 3) for along in range(-2, 3))


def _marks(size: int, version: int) -> list[int]:
    """The rows, and columns, at which the small squares have their middles."""
    if version == 1:
        return []
    count = version // 7 + 2
    step = (version * 4 + count * 2 + 1) // (count * 2 - 2) * 2
    return [6, *sorted(size - 7 - step * number for number in range(count - 1))]


def _gathered(dealt: list[int], version: int) -> list[int]:
    """The bytes in their order, without those that correct errors."""
    count = _BLOCKS[version]
    short, longer = divmod(len(dealt) - _CORRECTING[version] * count, count)
    lengths = [short + (number >= count - longer) for number in range(count)]
    blocks: list[list[int]] = [[] for _ in lengths]
    order = zip_longest(*([number] * length for number, length in enumerate(lengths)))
    for byte, number in zip(dealt, (one for turn in order for one in turn if one is not None), strict=False):
        blocks[number].append(byte)
    return list(chain.from_iterable(blocks))


def _letters(bits: str, version: int) -> str:
    assert int(bits[:4], 2) == _ALPHANUMERIC
    start = 4 + (9 if version < 10 else 11)
    count = int(bits[4:start], 2)
    text = ""
    for _ in range(count // 2):
        text += "".join(_LETTERS[place] for place in divmod(int(bits[start : start + 11], 2), 45))
        start += 11
    return text + (_LETTERS[int(bits[start : start + 6], 2)] if count % 2 else "")


def _number(bits: Sequence[bool]) -> int:
    return int("".join(str(int(bit)) for bit in bits), 2)
