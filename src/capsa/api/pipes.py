"""Stdin, and the output of a command, as streams that a put can read."""

from __future__ import annotations

import os
import re
import stat
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from capsa.advice import at_terminal
from capsa.errors import CapsaError, UsageError, from_os_error
from capsa.platform.pipes import InterruptibleReader
from capsa.platform.processes import start_command, terminate

_ENDING_SECONDS: Final = 1.0
EMPTY_OUTPUT: Final = re.compile(
    rb"|\x1f\x8b\x08(?:\0.{6}|\x08.{6}[^\0]*\0)\x03\0{9}"  # gzip with or without a name, RFC 1952
    rb"|BZh\d\x17\x72\x45\x38\x50\x90\0{4}"  # bzip2
    rb"|\xfd7zXZ\0.{24}YZ"  # xz: a header, an index without blocks, and a footer
    rb"|\x28\xb5\x2f\xfd..\x01\0\0(?:.{4})?",  # Zstandard, RFC 8878
    re.DOTALL,
)
"""No output, or what a compressor writes when its input is empty, as it is when the stage before it has failed."""
EMPTY_OUTPUT_SIZE_MAX: Final = 512
"""How many leading bytes of a command's output are kept to detect that it is empty, even if compressed.

No empty compressed stream is this long.
"""


class Stdin:
    """A reader of stdin that can be interrupted: calling `close` from another thread makes `read` return EOF.

    Without this, a cancelled put would hang until something is typed.
    """

    def __init__(self) -> None:
        """Raise `UsageError` if the process has no stdin, or if stdin is a file whose content was all read."""
        if sys.stdin is None:
            raise UsageError("Stdin is closed.", "Name a file, or use a pipe.")
        if _is_at_end_of_file(sys.stdin.fileno()):
            raise UsageError(
                "Stdin is a file that stands at its end, so none of its content would be stored.",
                "Name the file instead, or rewind it.",
            )
        stdin = InterruptibleReader(sys.stdin.fileno())
        self.read, self.close = stdin.read, stdin.wake


def _is_at_end_of_file(descriptor: int) -> bool:
    status = os.fstat(descriptor)
    return stat.S_ISREG(status.st_mode) and 0 < status.st_size <= os.lseek(descriptor, 0, os.SEEK_CUR)


class CommandOutput:
    """A readable stream of a child process's stdout.

    The process inherits stdin, stderr and the terminal. It runs in the shell only if the command is a string. At the
    end of the stream, `read` raises `CapsaError` if the exit status is not 0, so that truncated output is never stored.
    """

    def __init__(self, words: Sequence[str], name: str = "", *, may_be_empty: bool = True, **options: Any) -> None:
        """Start the command, or raise `CapsaError`. `name` is used in errors, and `options` are passed to `Popen`."""
        self._name = name or words[0]
        self._may_be_empty = may_be_empty
        self._start = b""
        try:
            self._process = start_command(words, stdout=subprocess.PIPE, bufsize=0, **options)
        except OSError as error:
            hint = "It runs without a shell: write each argument as its own word, or use sh -c '…'."
            raise from_os_error(error, f"{self._name} cannot be run", hint) from None
        assert self._process.stdout is not None
        self._output = InterruptibleReader(self._process.stdout.fileno())

    def read(self, size: int, /) -> bytes:
        """Block until output is available, and return up to `size` bytes; empty at the end of the output."""
        data = self._output.read(size)
        if not data and (code := self._process.wait()):
            how = f"exited with status {code}" if code > 0 else f"was killed by signal {-code}"
            hint = "Run the command by itself to see why."
            raise CapsaError(f"{self._name} {how}: its output is not stored.", hint)
        self._start += data[: EMPTY_OUTPUT_SIZE_MAX - len(self._start)]
        if not (data or self._may_be_empty) and EMPTY_OUTPUT.fullmatch(self._start):
            what = "only an empty compressed stream" if self._start else "nothing"
            raise CapsaError(
                f"{self._name} printed {what}, so nothing is stored.",
                at_terminal("If that is intended, add --acknowledge."),
            )
        return data

    def close(self) -> None:
        """Terminate the command if it is still running, and wake up a blocked `read`."""
        if self._process.stdout is None or self._process.stdout.closed:
            return
        if self._process.poll() is None:
            terminate(self._process)
            self._output.wake()
            with suppress(subprocess.TimeoutExpired):
                self._process.wait(_ENDING_SECONDS)
        self._process.stdout.close()
