"""Compress the chunks of a put on all cores."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from typing import Final

from capsa.core.batches import batched
from capsa.core.compression import Compressor
from capsa.core.files.packs import content_of
from capsa.core.ids import Buffer
from capsa.runtime import Lane, Workers, in_parallel

_JOB_SIZE: Final = 256 * 1024
"""The bytes of one job. They take some milliseconds, which is far longer than handing them to a thread."""


class ParallelCompressor:
    """Divides chunks into jobs that do nothing but compress, and so hardly need the interpreter's lock."""

    def __init__(self, workers: Workers) -> None:
        self._workers = workers
        self._idle = deque[Compressor]()

    async def compress(self, chunks: Mapping[bytes, Buffer]) -> dict[bytes, bytes]:
        """Return the content that a pack stores for each of some named chunks."""
        jobs = list(batched(chunks.values(), size_max=_JOB_SIZE, size=len))
        done = await in_parallel(lambda job: self._workers.run(Lane.PARALLEL, self._compress, job), jobs, len(jobs))
        return dict(zip(chunks, (content for contents in done for content in contents), strict=True))

    def _compress(self, chunks: Sequence[Buffer]) -> list[bytes]:
        try:
            compressor = self._idle.pop()
        except IndexError:
            compressor = Compressor()
        contents = [content_of(plain, compressor) for plain in chunks]
        self._idle.append(compressor)
        return contents
