"""Files that hold a passphrase."""

from __future__ import annotations

import asyncio
import errno
import os
import stat
import sys
from typing import Final

from capsa.core.keystore.key_file import PASSPHRASE_SIZE_MAX, passphrases_in
from capsa.core.text.charsets import decode_text
from capsa.errors import NotFoundError, UsageError, from_os_error
from capsa.faces.cli.inputs import STDIN, Wakeable
from capsa.faces.cli.output import Screen
from capsa.runtime import Lane, Workers

_SIZE_MAX: Final = 2 * PASSPHRASE_SIZE_MAX + 64
"""Bytes of a file: a passphrase in UTF-16, a mark before it and blank lines around."""
_NOT_THERE: Final = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG})
_READABLE_BY_OTHERS: Final = stat.S_IRGRP | stat.S_IROTH


async def read_passphrases(path: str, screen: Screen, workers: Workers) -> tuple[str, ...]:
    """Read what may be the passphrase in a file, or on stdin for `-`, the likeliest first.

    Cancellation ends the wait for a pipe; close `workers` after that. Raises `UsageError` if it is empty, longer than
    a passphrase may be, or no text, and `NotFoundError` and the like if it cannot be read.
    """
    try:
        if path == STDIN:
            if sys.stdin is None:
                raise UsageError("Stdin is closed: no passphrase can be read.", "Name a file.")
            descriptor = os.dup(sys.stdin.fileno())
        else:
            # Without waiting for the writer of a named pipe: the reader does that, and can be called away.
            descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            if _is_open_to_others(descriptor):
                screen.note(f"Other users can read {path}: run chmod 600 on it.")
        data = await _read_all(descriptor, workers)
    except OSError as error:
        if error.errno == errno.EISDIR:
            raise UsageError(f"{path} is a folder, not a file with a passphrase.", "Check the path.") from None
        if error.errno in _NOT_THERE:  # maybe the passphrase itself: it is not repeated
            raise NotFoundError(
                "The passphrase file does not exist.", "Give the path of a file, not the passphrase itself."
            ) from None
        where = "Stdin" if path == STDIN else path
        raise from_os_error(error, f"{where} cannot be read", "Check the path.") from None
    return _passphrases(data, path)


async def _read_all(descriptor: int, workers: Workers) -> bytes:
    source = Wakeable(descriptor)
    try:
        return await workers.run(Lane.READ, _read, source, descriptor)
    except asyncio.CancelledError:
        source.wake()
        raise


def _read(source: Wakeable, descriptor: int) -> bytes:
    """Read to the end, or one byte more than is allowed, and close the descriptor."""
    data = b""
    try:
        while len(data) <= _SIZE_MAX and (piece := source.read(_SIZE_MAX + 1 - len(data))):
            data += piece
    finally:
        os.close(descriptor)
    return data


def _is_open_to_others(descriptor: int) -> bool:
    facts = os.fstat(descriptor)
    return stat.S_ISREG(facts.st_mode) and bool(facts.st_mode & _READABLE_BY_OTHERS)


def _passphrases(data: bytes, path: str) -> tuple[str, ...]:
    where = "The input on stdin" if path == STDIN else path
    if len(data) > _SIZE_MAX:
        raise UsageError(f"{where} is too long for a passphrase.", f"At most {PASSPHRASE_SIZE_MAX} bytes are allowed.")
    text = decode_text(data, where)
    if not text.strip():
        raise UsageError(f"{where} is empty, but should hold a passphrase.", "Check that it is the right file.")
    try:
        exact = data.removesuffix(b"\n").removesuffix(b"\r").decode()
    except UnicodeDecodeError:  # UTF-16, which was refused before
        exact = text
    return passphrases_in(text, exact)
