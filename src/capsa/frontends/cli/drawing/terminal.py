"""Terminal control for live displays: the window's size and capabilities, and redrawing lines in place.

Output to a closed terminal is discarded without an error.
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
_ALTERNATE_SCREEN: Final = "\x1b[?1049h"
_MAIN_SCREEN: Final = "\x1b[?1049l"
_HIDE_CURSOR: Final = "\x1b[?25l"
_SHOW_CURSOR: Final = "\x1b[?25h"
_CUT_LINES: Final = "\x1b[?7l"
_WRAP_LINES: Final = "\x1b[?7h"
"""The escape sequence that turns automatic line wrapping on again after a redraw.

Wrapping is off during a redraw. Just after a window has become narrower, the system still reports the old width, and
wrapped lines would push the display down repeatedly.
"""
_COLUMNS: Final = 80
_COLUMNS_MIN: Final = 20
_DUMB_TERMINALS: Final = {"", "dumb"}
"""Values of TERM with which the cursor cannot be moved."""


def columns_of(stream: TextIO) -> int:
    """Return the width of the stream's terminal; 80 if the stream is not a terminal or the width is unknown."""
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
        if stream is None or not is_terminal(stream) or terminal_type(stream) in _DUMB_TERMINALS:
            return None
        encoding = (getattr(stream, "encoding", None) or "ascii").lower().replace("-", "")
        return cls(stream, Style(colour=wants_colour(stream), drawn=encoding == "utf8"))

    @property
    def open(self) -> bool:
        """Whether the terminal is still usable, which means that no write has failed."""
        return self._open

    def size(self) -> tuple[int, int]:
        """Return the terminal's current numbers of columns and lines."""
        try:
            columns, lines = os.get_terminal_size(self._stream.fileno())
        except OSError:
            columns, lines = 0, 0
        if columns > 0 and lines > 0:
            return columns, lines
        fallback = shutil.get_terminal_size()
        return fallback.columns, fallback.lines

    @contextmanager
    def alternate_screen(self) -> Iterator[None]:
        """Switch to the terminal's alternate screen and hide the cursor within the block."""
        self.write(_ALTERNATE_SCREEN + _TO_TOP + _HIDE_CURSOR)
        try:
            yield
        finally:
            self.write(_SHOW_CURSOR + _MAIN_SCREEN)

    def write(self, text: str) -> None:
        """Write and flush text. After a failed write, all further text is discarded."""
        if not self._open:
            return
        try:
            self._stream.write(text)
            self._stream.flush()
        except OSError, ValueError:  # The terminal or the stream is closed.
            self._open = False


class Region:
    """The lowest lines of a terminal, redrawn in place. Between drawings the cursor is at the end of the last one."""

    def __init__(self, terminal: Terminal) -> None:
        self.style = terminal.style
        self._terminal = terminal
        self._drawn: list[int] = []
        """The width of each line that is currently on the screen, in terminal cells."""

    @property
    def drawn(self) -> bool:
        """Whether the region currently has lines on the screen."""
        return bool(self._drawn)

    def room(self) -> tuple[int, int]:
        """Return the maximum width and height of the region.

        The last column is not used, because some terminals wrap there. One line is left for the preceding output.
        """
        columns, lines = self._terminal.size()
        return max(1, columns - 1), max(1, lines - 1)

    def draw(self, lines: Sequence[str]) -> None:
        """Replace the previously drawn lines with new lines."""
        shown = lines[: self.room()[1]]
        text = "\n".join(f"{line}{_TO_END_OF_LINE}" for line in shown)
        self._terminal.write(f"{_CUT_LINES}{self._back()}{text}{_TO_END_OF_SCREEN}{_WRAP_LINES}")
        self._drawn = [cells(plain(line)) for line in shown]

    def erase(self) -> None:
        """Erase the region's lines from the terminal, if any are drawn."""
        if self._drawn:
            self._terminal.write(f"{self._back()}{_TO_END_OF_SCREEN}")
            self._drawn = []

    def _back(self) -> str:
        """Return the escape sequence that moves the cursor to the region's start.

        It allows for lines that wrapped when the window became narrower.
        """
        columns, lines = self._terminal.size()
        rows = sum(max(1, -(-width // columns)) for width in self._drawn)
        up = min(rows - 1, lines - 1)
        return f"\r\x1b[{up}A" if up > 0 else "\r"
