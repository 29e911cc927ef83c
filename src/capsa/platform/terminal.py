"""The standard streams, and the terminal: questions, single keys, and ANSI sequences."""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Final, Protocol, TextIO

if sys.platform == "win32":
    from capsa.platform.windows import console

_STANDARD: Final = (0, 1, 2)


class Dialogue(Protocol):
    """Prompts the user at the terminal, even if the standard streams are redirected.

    Text is encoded as UTF-8, and failures raise `OSError`.
    """

    def asking(self, *, hidden: bool, edited: bool) -> AbstractContextManager[None]:
        """Prepare the terminal for a question, and restore it afterwards.

        A `hidden` answer is not shown, and its unread rest is discarded. An `edited` answer is read by lines, in which
        Backspace works, and what was typed before the question is discarded.
        """

    def write(self, data: bytes, /) -> None:
        """Show a text."""

    def read(self, size: int, /) -> bytes:
        """Wait for input, in which Enter is a line feed; return nothing at the end of the input, or after `wake`."""

    def is_ready(self, seconds: float) -> bool:
        """Wait up to `seconds` for more input, and return whether there is some."""

    def wake(self) -> None:
        """End a read that waits on another thread, and every later one."""

    def close(self) -> None:
        """Release the terminal."""


def open_dialogue() -> Dialogue:
    """Open the terminal of this process; raise `OSError` if it has none."""
    if sys.platform == "win32":
        return console.ConsoleDialogue()
    else:
        # Imported lazily, because every command loads this module.
        from capsa.platform.posix.terminal import TtyDialogue

        return TtyDialogue()


def watch_keys(pressed: Callable[[bytes], None]) -> AbstractContextManager[None]:
    """Within the context, let the event loop call `pressed` with the keys of stdin, a terminal, including Ctrl-C.

    It is called with no bytes when the terminal is closed. Afterwards the terminal is as it was before.
    """
    if sys.platform == "win32":
        return console.watch_keys(pressed)
    else:
        from capsa.platform.posix import terminal

        return terminal.watch_keys(pressed)


def watch_size(resized: Callable[[], None]) -> AbstractContextManager[object]:
    """Within the context, let the event loop call `resized` when the terminal's window has changed its size."""
    if sys.platform == "win32":
        return console.watch_size(resized)
    else:
        from capsa.platform.posix import terminal

        return terminal.watch_size(resized)


def is_terminal(stream: TextIO | None) -> bool:
    """Whether this stream is a terminal. Windows' `isatty` also says so of NUL."""
    if stream is None or not stream.isatty():
        return False
    if sys.platform == "win32":
        return console.is_console(stream.fileno())
    else:
        return True


def is_null_device(stream: TextIO) -> bool:
    """Whether what is written to a stream is discarded. Raises `OSError` or `ValueError` for one that is no file."""
    # `samestat` does not work on Windows, where consoles, pipes and NUL all have the same identity.
    if sys.platform == "win32":
        return os.isatty(stream.fileno()) and not is_terminal(stream)
    else:
        return os.path.samestat(os.fstat(stream.fileno()), Path(os.devnull).stat())


def terminal_type(stream: TextIO) -> str:
    """Return the type of the terminal behind a stream, as `TERM` names it: "dumb" if it knows no ANSI sequences."""
    if sys.platform == "win32":
        return os.environ.get("TERM", "xterm") if console.enable_ansi(stream.fileno()) else "dumb"
    else:
        return os.environ.get("TERM", "")


def without_window() -> dict[str, Any]:
    """Return the options of `Popen` with which a child shares our console, or gets an invisible one if we have none."""
    if sys.platform == "win32":
        return {"creationflags": console.creation_flags()}
    else:
        return {}


def may_be_started_by_hand() -> bool:
    """Whether an interactive shell may have started this process, rather than a script. Windows does not tell.

    A script may have the terminal, too, but only an interactive shell gives each command its own process group.
    """
    if sys.platform == "win32":
        return True
    else:
        return os.getpgrp() == os.getpid()


def prepare_streams() -> None:
    """Open the null device for every closed standard stream. On Windows, also select UTF-8 and plain line feeds.

    Otherwise the next file that is opened, such as a database, would get the stream's descriptor and receive its
    output. Python would also print errors on stdout if stderr is missing.
    """
    for number in _STANDARD:
        try:
            os.fstat(number)
        except OSError:
            _redirect_to_null(number)
    if sys.stdout is None:
        sys.stdout = Path(os.devnull).open("w", encoding="utf-8")  # noqa: SIM115 - it stays open
    if sys.stderr is None:
        sys.stderr = Path(os.devnull).open("w", encoding="utf-8")  # noqa: SIM115 - it stays open
    if sys.platform == "win32":
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper) and not is_terminal(stream):
                encoding = None if os.environ.get("PYTHONIOENCODING") else "utf-8"
                stream.reconfigure(encoding=encoding, errors=stream.errors, newline="\n")


def discard_output(stream: TextIO) -> None:
    """Redirect a stream to the null device, so that Python's flush at exit discards any buffered output."""
    _redirect_to_null(stream.fileno())


def _redirect_to_null(number: int) -> None:
    nowhere = os.open(os.devnull, os.O_RDWR)
    if nowhere != number:
        os.dup2(nowhere, number)
        os.close(nowhere)
    if sys.platform == "win32":
        console.pass_to_children(number)
