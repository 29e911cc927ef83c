"""Compress the chunks of a put on all cores."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from capsa.core.batches import batched
from capsa.core.compression import THOROUGH_LEVEL, Compressor
from capsa.core.files.packs import content_of
from capsa.core.ids import Buffer
from capsa.runtime import Lane, Workers, in_parallel

_JOB_SIZE: Final = 256 * 1024
"""The number of bytes that one job compresses. That takes milliseconds, far longer than the handover to a thread."""
_THOROUGH_SIZE_MIN: Final = 24 * 1024
"""The smallest chunk, in bytes, for which the slower compression level saves enough space."""


class ParallelCompressor:
    """Compresses chunks in parallel on worker threads. The jobs do nothing else, so they hardly need the GIL."""

    def __init__(self, workers: Workers) -> None:
        self._workers = workers
        self._idle = deque[tuple[Compressor, Compressor]]()

    async def compress(self, chunks: Mapping[bytes, Buffer], *, quickly: bool = False) -> dict[bytes, bytes]:
        """Compress chunks in parallel, and return their stored forms under the same names.

        `quickly` selects the faster compression level. Large files use it, because compression is most of their cost.
        """

        async def run(job: Sequence[Buffer]) -> list[bytes]:
            return await self._workers.run(Lane.PARALLEL, self.compress_now, job, quickly=quickly)

        jobs = list(batched(chunks.values(), size_max=_JOB_SIZE, size=len))
        done = await in_parallel(run, jobs, len(jobs))
        return dict(zip(chunks, (content for contents in done for content in contents), strict=True))

    def compress_now(self, chunks: Iterable[Buffer], *, quickly: bool) -> list[bytes]:
        """Compress chunks in the calling thread, and return their stored forms in order."""
        try:
            quick, thorough = self._idle.pop()
        except IndexError:
            quick, thorough = Compressor(), Compressor(THOROUGH_LEVEL)
        contents = [content_of(one, quick if quickly or len(one) < _THOROUGH_SIZE_MIN else thorough) for one in chunks]
        self._idle.append((quick, thorough))
        return contents
