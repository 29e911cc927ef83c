"""Keep some space on a target, so that releases can be written and objects compacted when it is full."""

from __future__ import annotations

from contextlib import suppress
from itertools import count
from typing import Final

from blake3 import blake3

from capsa.core.targets.layout import RESERVE, prefix_of
from capsa.errors import NoSpaceError
from capsa.stores.bucket.base import BucketRefusedError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import delete_files

_PIECES: Final = 4
"""The reserve grows once it lacks one of so many pieces."""
_PIECE_SIZE_MIN: Final = 512
_PIECE_SIZE_MAX: Final = 4 * 1024 * 1024
_UPLOAD_RATE_MIN: Final = 50_000


async def fill_reserve(requests: Requests, prefix: str, size: int) -> None:
    """Bring the reserve of a prefix to about `size` bytes, as far as the target takes them."""
    folder, piece_size = f"{prefix}/{RESERVE}", min(_PIECE_SIZE_MAX, size // _PIECES)
    sizes = {one.name: one.size for one in await requests.page(folder) if prefix_of(one.name)}
    names = (name for number in count() if (name := f"{folder}/{number}") not in sizes)
    lacking = size - sum(sizes.values())
    with suppress(BucketRefusedError):  # the update reports it, if it has anything to write
        while lacking >= piece_size >= _PIECE_SIZE_MIN:
            noise = blake3((name := next(names)).encode()).digest(piece_size)  # a file system may compress zeros
            try:
                await requests.send(name, [noise], piece_size / _UPLOAD_RATE_MIN)
                lacking -= piece_size
            except NoSpaceError:  # take the rest, or each use would leave a whole piece to new content
                piece_size //= 4
        await requests.wait_until_listed(folder)  # or the next call would write the same pieces again


async def free_reserve(requests: Requests, prefix: str) -> None:
    """Delete the reserve of a prefix."""
    await delete_files(requests, f"{prefix}/{RESERVE}")
