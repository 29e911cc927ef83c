"""Reserve space on a backup target with filler files, so that a full target can still record deletions and compact."""

from __future__ import annotations

from contextlib import suppress
from itertools import count, islice
from typing import Final

from blake3 import blake3

from capsa.core.targets.layout import RESERVE, prefix_of
from capsa.errors import NoSpaceError
from capsa.runtime import in_parallel
from capsa.stores.bucket.base import BucketRefusedError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import delete_files

_PIECES: Final = 4
"""The minimum number of filler files that reserve emergency space on a backup target.

The reserve is refilled once a whole file is missing.
"""
_CLOUD_PIECES_AT_ONCE: Final = 5
"""The number of reserve files that are uploaded in parallel to a cloud drive, where each takes many round trips."""
_PIECE_SIZE_MIN: Final = 512
_PIECE_SIZE_MAX: Final = 4 * 1024 * 1024
_TRIAL_NUMBER: Final = 999_999
_TRIAL_SIZE_MAX: Final = 64 * 1024 * 1024


async def fill_reserve(requests: Requests, prefix: str, size: int) -> None:
    """Write filler files below a computer's prefix until they reserve about `size` bytes, or the target is full."""
    folder, piece_size = f"{prefix}/{RESERVE}", min(_PIECE_SIZE_MAX, size // _PIECES)
    sizes = {one.name: one.size for one in await requests.page(folder) if prefix_of(one.name)}
    names = (name for number in count() if (name := f"{folder}/{number}") not in sizes)
    lacking = size - sum(sizes.values())
    at_once = _CLOUD_PIECES_AT_ONCE if requests.may_lag else 1

    async def try_to_write(name: str) -> bool:
        # The content is pseudorandom, because a file system may compress zeros.
        noise = blake3(name.encode()).digest(piece_size)
        with suppress(NoSpaceError):
            await requests.send(name, [noise])
            return True
        return False

    # A refusal is left to the target's update, which reports it if it has anything to write.
    with suppress(BucketRefusedError):
        while lacking >= piece_size >= _PIECE_SIZE_MIN:
            written = await in_parallel(try_to_write, list(islice(names, min(at_once, lacking // piece_size))), at_once)
            lacking -= sum(written) * piece_size
            # Smaller files claim the remaining space. Otherwise, the reserve could lose almost a whole file's space to
            # new data each time it is freed and filled again.
            if not all(written):
                piece_size //= 4
        # Unless the new files are listed, the next call would write them again.
        await requests.wait_until_listed(folder)


async def try_to_fill(requests: Requests, prefix: str, size: int) -> None:
    """Write and delete a filler file of `size` bytes, or of 64 MiB at most. Raises if the target refuses it.

    After a crash, the file counts as a part of the reserve.
    """
    name, size = f"{prefix}/{RESERVE}/{_TRIAL_NUMBER}", min(size, _TRIAL_SIZE_MAX)
    await requests.put(name, [blake3(name.encode()).digest(size)])
    await requests.delete(name)


async def free_reserve(requests: Requests, prefix: str) -> None:
    """Delete the filler files below a computer's prefix, which frees the reserved space."""
    await delete_files(requests, f"{prefix}/{RESERVE}")
