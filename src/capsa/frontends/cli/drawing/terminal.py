"""A terminal to draw on: its size, what it can show, and lines that are redrawn in place.

A terminal that is closed raises no error: what is drawn then goes nowhere.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final, Self, TextIO

from capsa.frontends.cli.drawing.cells import cells
from capsa.frontends.cli.drawing.style import Style, plain
from capsa.frontends.cli.output import is_terminal, wants_colour
from capsa.platform.terminal import terminal_type

_TO_END_OF_LINE: Final = "\x1b[K"
_TO_END_OF_SCREEN: Final = "\x1b[J"
_TO_TOP: Final = "\x1b[H"
_SECOND_SCREEN: Final = "\x1b[?1049h"
_FIRST_SCREEN: Final = "\x1b[?1049l"
_HIDE_CURSOR: Final = "\x1b[?25l"
_SHOW_CURSOR: Final = "\x1b[?25h"
_CUT_LINES: Final = "\x1b[?7l"
_WRAP_LINES: Final = "\x1b[?7h"
"""While lines are drawn, they are cut and not wrapped: for a moment after a window became narrower, the system still
returns its old width, and lines that wrapped then would push the drawing down again and again."""
_COLUMNS: Final = 80
_COLUMNS_MIN: Final = 20
_UNABLE: Final = {"", "dumb"}
"""Values of TERM with which the cursor cannot be moved."""


def columns_of(stream: TextIO) -> int:
    """Return how many cells a line of this stream has; 80 if it is no terminal, or one of unknown size."""
    try:
        return max(_COLUMNS_MIN, os.get_terminal_size(stream.fileno()).columns) if is_terminal(stream) else _COLUMNS
    except OSError:
        return _COLUMNS


class Terminal:
    """A stream that leads to a terminal which can move its cursor."""

    def __init__(self, stream: TextIO, style: Style) -> None:
        self._stream = stream
        self._open = True
        self.style = style

    @classmethod
    def on(cls, stream: TextIO | None) -> Self | None:
        """Return the terminal behind a stream, or None if nothing can be drawn on it."""
        if stream is None or not is_terminal(stream) or terminal_type(stream) in _UNABLE:
            return None
        encoding = (getattr(stream, "encoding", None) or "ascii").lower().replace("-", "")
        return cls(stream, Style(colour=wants_colour(stream), drawn=encoding == "utf8"))

    @property
    def open(self) -> bool:
        """Return whether all that was written was taken."""
        return self._open

    def size(self) -> tuple[int, int]:
        """Return how many columns and lines it has now: windows are resized while we draw."""
        try:
            columns, lines = os.get_terminal_size(self._stream.fileno())
        except OSError:
            columns, lines = 0, 0
        if columns > 0 and lines > 0:
            return columns, lines
        fallback = shutil.get_terminal_size()
        return fallback.columns, fallback.lines

    @contextmanager
    def second_screen(self) -> Iterator[None]:
        """Within, there is an empty window without a cursor; afterwards the terminal is as it was before."""
        self.write(_SECOND_SCREEN + _TO_TOP + _HIDE_CURSOR)
        try:
            yield
        finally:
            self.write(_SHOW_CURSOR + _FIRST_SCREEN)

    def write(self, text: str) -> None:
        """Write at once; after a failure, nothing more is written."""
        if not self._open:
            return
        try:
            self._stream.write(text)
            self._stream.flush()
        except (OSError, ValueError):  # the terminal or the stream is closed
            self._open = False


class Region:
    """The lowest lines of a terminal, redrawn in place. Between drawings the cursor is at the end of the last one."""

    def __init__(self, terminal: Terminal) -> None:
        self.style = terminal.style
        self._terminal = terminal
        self._drawn: list[int] = []
        """How many cells each drawn line has."""

    @property
    def drawn(self) -> bool:
        """Return whether anything is drawn."""
        return bool(self._drawn)

    def room(self) -> tuple[int, int]:
        """Return how many cells a line may have, and how many lines may be drawn.

        The last column stays free, because some terminals wrap there, and one line, to keep what is above.
        """
        columns, lines = self._terminal.size()
        return max(1, columns - 1), max(1, lines - 1)

    def draw(self, lines: Sequence[str]) -> None:
        """Draw these lines in place of the last ones."""
        shown = lines[: self.room()[1]]
        text = "\n".join(f"{line}{_TO_END_OF_LINE}" for line in shown)
        self._terminal.write(f"{_CUT_LINES}{self._back()}{text}{_TO_END_OF_SCREEN}{_WRAP_LINES}")
        self._drawn = [cells(plain(line)) for line in shown]

    def erase(self) -> None:
        """Remove what is drawn; a repeat does nothing."""
        if self._drawn:
            self._terminal.write(f"{self._back()}{_TO_END_OF_SCREEN}")
            self._drawn = []

    def _back(self) -> str:
        """Return what moves the cursor to the first drawn cell: a window that became narrower has wrapped lines."""
        columns, lines = self._terminal.size()
        rows = sum(max(1, -(-width // columns)) for width in self._drawn)
        up = min(rows - 1, lines - 1)
        return f"\r\x1b[{up}A" if up > 0 else "\r"
