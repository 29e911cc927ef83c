"""Reading a passphrase from a file or from stdin."""

from __future__ import annotations

import asyncio
import errno
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.core.keystore.key_file import (
    PASSPHRASE_FILE_SIZE_MAX,
    passphrases_in_file,
)
from capsa.errors import NotFoundError, UsageError, from_os_error
from capsa.frontends.cli.inputs import STDIN
from capsa.frontends.cli.output import Screen
from capsa.platform.files import open_file
from capsa.platform.pipes import InterruptibleReader
from capsa.platform.privacy import how_to_make_private, is_readable_by_others
from capsa.runtime import Lane, Workers

_NOT_THERE: Final = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG})


async def read_passphrases(path: str, screen: Screen, workers: Workers) -> tuple[str, ...]:
    """Read a passphrase from a file, or from stdin for `-`, and return its possible decodings, the likeliest first.

    Cancellation stops waiting for a pipe; close `workers` afterwards. Raises `UsageError` if the input is empty, too
    long or not text, and errors such as `NotFoundError` if it cannot be read.
    """
    try:
        if path == STDIN:
            if sys.stdin is None:
                raise UsageError("Stdin is closed: no passphrase can be read.", "Name a file.")
            descriptor = os.dup(sys.stdin.fileno())
        else:
            # Opening does not wait for the writer of a named pipe. The read waits instead, because it can be cancelled.
            descriptor = open_file(path)
            # The file is readable, so a failure to check its permissions must not end the command.
            with suppress(OSError):
                if is_readable_by_others(Path(path)):
                    screen.note(f"Other users can read {path}: {how_to_make_private(Path(path))}.")
        data = await _read_all(descriptor, workers)
    except OSError as error:
        if error.errno == errno.EISDIR:
            raise UsageError(f"{path} is a folder, not a file with a passphrase.", "Check the path.") from None
        # The user may have typed the passphrase instead of a path, so the message must not repeat it.
        if error.errno in _NOT_THERE:
            raise NotFoundError(
                "The passphrase file does not exist.", "Give the path of a file, not the passphrase itself."
            ) from None
        where = "Stdin" if path == STDIN else path
        raise from_os_error(error, f"{where} cannot be read", "Check the path.") from None
    return passphrases_in_file(data, "The input on stdin" if path == STDIN else path)


async def _read_all(descriptor: int, workers: Workers) -> bytes:
    source = InterruptibleReader(descriptor)
    try:
        return await workers.run(Lane.READ, _read, source, descriptor)
    except asyncio.CancelledError:
        source.wake()
        raise


def _read(source: InterruptibleReader, descriptor: int) -> bytes:
    """Read a passphrase file up to one byte beyond its size limit, and close the descriptor."""
    data = b""
    try:
        while len(data) <= PASSPHRASE_FILE_SIZE_MAX and (
            piece := source.read(PASSPHRASE_FILE_SIZE_MAX + 1 - len(data))
        ):
            data += piece
    finally:
        os.close(descriptor)
    return data
