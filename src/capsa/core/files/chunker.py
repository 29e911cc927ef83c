"""Content-defined chunking (FastCDC), with which an insertion changes only the chunks around it.

The lengths of such chunks would identify a known file. So they are stored only in packs, which hide the lengths, and
the owner's secret seed is a second defence. Readers accept any chunk boundaries: changing the chunker would only lose
deduplication once.
"""

from __future__ import annotations

from capsa.core.files.pages import Shape
from capsa.core.keys import Label, derive


class Chunker:
    """Splits one file into content-defined chunks. The file may be passed in portions of any size."""

    def __init__(self, secret: bytes, shape: Shape) -> None:
        """Create a chunker whose boundaries are seeded from the owner's convergence key."""
        # Imported late, since few commands need it. Without its C extension, the package warns, and finds the same
        # boundaries at 3 MB/s.
        from pyfastcdc import FastCDC

        # The library accepts a seed of at most 63 bits.
        seed = int.from_bytes(derive(secret, Label.CUTS)[:8], "big") >> 1
        self._cdc = FastCDC(shape.cut_size, min_size=shape.cut_size // 4, max_size=shape.cut_size_max, seed=seed)
        self._rest = b""

    def cut(self, more: bytes | memoryview, *, last: bool) -> list[memoryview]:
        """Add more of the file, and return the chunks that are now complete.

        If `last` is true, include the remainder.
        """
        data = memoryview(self._rest + more)
        chunks = [data[one.offset : one.offset + one.length] for one in self._cdc.cut_buf(data)] if data else []
        self._rest = b"" if last or not chunks else bytes(chunks.pop())
        return chunks
