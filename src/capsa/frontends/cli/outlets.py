"""Streaming of downloaded content to stdout, pipes, devices and inherited file descriptors."""

from __future__ import annotations

import errno
import os
import stat
import sys
from pathlib import Path
from typing import Final

from capsa.advice import at_terminal
from capsa.errors import RefusedError, from_os_error
from capsa.frontends.cli.output import OutputClosedError
from capsa.platform.pipes import copy_inherited, descriptor_of, is_reader_gone, is_text_pipe, open_device

STDOUT: Final = 1
DASH: Final = "-"
"""The output path that means stdout."""


class Outlet:
    """A blocking writer that sends decrypted content to an open file descriptor. It is used on a worker thread."""

    def __init__(self, descriptor: int, name: str) -> None:
        self._descriptor = descriptor
        self._name = name

    def write(self, data: memoryview, /) -> None:
        """Write all the data; raise `OutputClosedError` if the reader has closed the pipe."""
        try:
            while data:
                data = data[os.write(self._descriptor, data) :]
        except OSError as error:
            if is_reader_gone(error):
                raise OutputClosedError from None
            raise from_os_error(error, f"{self._name} cannot be written") from None

    def close(self) -> None:
        """Close the file descriptor."""
        os.close(self._descriptor)


def is_stdout(path: str) -> bool:
    """Whether an output path refers to this process's stdout, in which case nothing else may be printed there.

    That is true for `-`, for paths such as /dev/stdout, and for the file or pipe to which stdout is redirected.
    """
    if path == DASH or descriptor_of(path) == STDOUT:
        return True
    try:
        there, ours = Path(path).stat(), os.fstat(STDOUT)
    except OSError:
        return False
    # A character device, such as a terminal or /dev/null, does not count: messages cannot corrupt a file there.
    return os.path.samestat(there, ours) and not stat.S_ISCHR(there.st_mode)


def check_binary_pipe(descriptor: int, alternative: str) -> None:
    """Raise `RefusedError` if a descriptor is a pipe of Windows PowerShell, which would corrupt binary data.

    The error recommends the option in `alternative`.

    The user can overrule this, because a pipe does not show whether PowerShell itself or a .NET program is at its end.
    """
    if os.environ.get("CAPSA_TRUST_PIPES") != "1" and is_text_pipe(descriptor):
        raise RefusedError(
            "Windows PowerShell treats piped and redirected data as text, which would damage it.",
            at_terminal(
                "Use {alternative}, or run the command in cmd.exe or in PowerShell 7.4 or later. If the data is text "
                "that may be re-encoded, or your script handles the raw bytes, first run: $env:CAPSA_TRUST_PIPES = 1",
                alternative=alternative,
            ),
        )


def open_stdout() -> Outlet:
    """Open stdout for binary data. Raises `RefusedError` if the shell would change that data."""
    check_binary_pipe(STDOUT, "-o with a path")
    sys.stdout.flush()
    try:
        return Outlet(copy_inherited(STDOUT), "Stdout")
    except OSError as error:
        raise from_os_error(error, "Stdout cannot be written") from None


def open_outlet(path: str) -> Outlet | None:
    """Open an output path that is a pipe, a character device or an inherited descriptor.

    Returns None for a regular file, a folder or a missing path. Raises `RefusedError` for a block device or a socket.
    """
    try:
        number = descriptor_of(path)
        # Only inherited descriptors are allowed: plaintext must not go to a file that capsa opened, such as its
        # database.
        if number is not None:
            return Outlet(copy_inherited(number), path)
        try:
            mode = Path(path).stat().st_mode
        except OSError:
            return None
        if stat.S_ISREG(mode) or stat.S_ISDIR(mode):
            return None
        if stat.S_ISBLK(mode) or stat.S_ISSOCK(mode):
            raise RefusedError(f"{path} is not a regular file.", "Choose another place with -o; - is stdout.")
        return Outlet(open_device(path), path)
    except OSError as error:
        hint = "Start its reader first." if error.errno == errno.ENXIO else "Choose another place with -o."
        raise from_os_error(error, f"{path} cannot be written", hint) from None
