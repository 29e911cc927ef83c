"""Questions and single keys at a POSIX terminal."""

from __future__ import annotations

import sys

assert sys.platform != "win32"

import asyncio
import os
import signal
import termios
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from capsa.platform.pipes import InterruptibleReader

_LOCAL_FLAGS: Final = 3
"""The index of the flags for echo and line editing in the result of `tcgetattr`."""
_KEYS: Final = 6
"""The index of the control characters, including VMIN and VTIME, in the result of `tcgetattr`."""
_KEYS_MAX: Final = 64


class TtyDialogue(InterruptibleReader):
    """Prompts the user and reads the answers through `/dev/tty`, even if the standard streams are redirected."""

    def __init__(self) -> None:
        super().__init__(-1)
        self._descriptor = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)

    @contextmanager
    def asking(self, *, hidden: bool, edited: bool) -> Iterator[None]:
        try:
            before = termios.tcgetattr(self._descriptor)
            during = [*before]
            if hidden:
                during[_LOCAL_FLAGS] &= ~termios.ECHO
            if not edited:
                during[_LOCAL_FLAGS] &= ~termios.ICANON
                during[_KEYS] = [*before[_KEYS]]
                during[_KEYS][termios.VMIN], during[_KEYS][termios.VTIME] = 1, 0
            try:
                # Input that was typed before the question is discarded, unless the answer is expected to be pasted.
                termios.tcsetattr(self._descriptor, termios.TCSAFLUSH if edited else termios.TCSADRAIN, during)
                yield
            finally:
                # Unread lines of a pasted secret are discarded, because the shell would echo them and save them in its
                # history.
                termios.tcsetattr(self._descriptor, termios.TCSAFLUSH if hidden else termios.TCSADRAIN, before)
        except termios.error as error:
            raise OSError(*error.args) from None

    def write(self, data: bytes, /) -> None:
        os.write(self._descriptor, data)

    def close(self) -> None:
        os.close(self._descriptor)


@contextmanager
def watch_keys(pressed: Callable[[bytes], None]) -> Iterator[None]:
    """Within the context, pass each key press on stdin to `pressed`, including Ctrl-C, without echoing it."""
    keyboard = sys.stdin.fileno()
    loop = asyncio.get_running_loop()

    def read() -> None:
        try:
            data = os.read(keyboard, _KEYS_MAX)
        except OSError:
            data = b""
        if not data:
            loop.remove_reader(keyboard)
        pressed(data)

    before = termios.tcgetattr(keyboard)
    changed = termios.tcgetattr(keyboard)
    changed[_LOCAL_FLAGS] &= ~(termios.ICANON | termios.ECHO | termios.ISIG)
    termios.tcsetattr(keyboard, termios.TCSADRAIN, changed)
    loop.add_reader(keyboard, read)
    try:
        yield
    finally:
        loop.remove_reader(keyboard)
        with suppress(termios.error):  # The terminal is closed.
            termios.tcsetattr(keyboard, termios.TCSADRAIN, before)


@contextmanager
def watch_size(resized: Callable[[], None]) -> Iterator[None]:
    """Within the context, call `resized` whenever the terminal's window changes its size."""
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGWINCH, resized)
    try:
        yield
    finally:
        loop.remove_signal_handler(signal.SIGWINCH)
