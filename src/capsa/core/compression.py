"""Compress data into one zstd frame, and decompress a frame with a limit on the size of the result.

Different versions of zstd compress the same data differently. So a value that must correspond to the compressed bytes,
such as an encryption key, must never be derived from the uncompressed bytes.
"""

from __future__ import annotations

from compression import zstd
from typing import Final

from capsa.core.ids import Buffer
from capsa.errors import FormatError

QUICK_LEVEL: Final = 3
THOROUGH_LEVEL: Final = 6
"""The slower zstd level. On source code, it takes three times as long as `QUICK_LEVEL`, and saves up to 9 %."""
_WINDOW_LOG_MAX: Final = 21
"""The base-2 logarithm of the largest zstd window that decompression accepts, which is 2 MiB."""
_DECOMPRESSION: Final[dict[int, int]] = {zstd.DecompressionParameter.window_log_max: _WINDOW_LOG_MAX}
_SAVED_PERCENT_MIN: Final = 3
_SAMPLE_SIZE: Final = 4096
_SAMPLES: Final = 3


class Compressor:
    """A reusable zstd compressor that skips incompressible data. It is not thread-safe."""

    def __init__(self, level: int = QUICK_LEVEL) -> None:
        self._zstd = zstd.ZstdCompressor(level)

    def shrink(self, plain: Buffer) -> bytes | None:
        """Compress data into one zstd frame; None if that would save too little."""
        if len(plain) > 4 * _SAMPLES * _SAMPLE_SIZE and not self.may_shrink(plain):
            return None
        frame = self._zstd.compress(plain, zstd.ZstdCompressor.FLUSH_FRAME)
        return frame if 100 * len(frame) <= (100 - _SAVED_PERCENT_MIN) * len(plain) else None

    def may_shrink(self, plain: Buffer) -> bool:
        """Whether data looks compressible, judged by samples. These avoid the start, where media files have headers."""
        step, view = len(plain) // (_SAMPLES + 1), memoryview(plain)
        size = min(step, _SAMPLE_SIZE)
        samples = b"".join(view[step * place :][:size] for place in range(1, _SAMPLES + 1))
        return self.shrink(samples) is not None


def decompress(frame: Buffer, size_max: int) -> bytes:
    """Return the bytes of exactly one frame; `FormatError` if it is malformed, or they are more than `size_max`."""
    decompressor = zstd.ZstdDecompressor(options=_DECOMPRESSION)
    try:
        plain = decompressor.decompress(frame, max_length=size_max + 1)
    except zstd.ZstdError:
        raise FormatError("Compressed data is malformed.") from None
    if len(plain) > size_max:
        raise FormatError("Compressed data is longer than it may be.")
    if not decompressor.eof or decompressor.unused_data:
        raise FormatError("Compressed data is not one whole frame.")
    return plain
