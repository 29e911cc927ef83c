"""Cut bytes where their content says so (FastCDC), so that an insertion changes only the chunks around it.

The lengths of such chunks would identify a known file. So they are stored only in packs, which show none; the owner's
seed is a second defence. Readers take any cuts: another chunker costs room once, and nothing else.
"""

from __future__ import annotations

from capsa.core.files.pages import Shape
from capsa.core.keys import Label, derive


class Cutter:
    """Cuts one file, which comes in portions of any size."""

    def __init__(self, secret: bytes, shape: Shape) -> None:
        """Seed the cuts from the owner's convergence key."""
        # Here, since few commands cut. Without its extension, the package warns, and makes the same cuts at 3 MB/s.
        from pyfastcdc import FastCDC

        seed = int.from_bytes(derive(secret, Label.CUTS)[:8], "big") >> 1  # the library takes 63 bits
        self._cdc = FastCDC(shape.cut_size, min_size=shape.cut_size // 4, max_size=shape.cut_size_max, seed=seed)
        self._rest = b""

    def cut(self, more: bytes | memoryview, *, last: bool) -> list[memoryview]:
        """Return the chunks that end within the bytes so far; after the `last` ones, all."""
        data = memoryview(self._rest + more)
        chunks = [data[one.offset : one.offset + one.length] for one in self._cdc.cut_buf(data)] if data else []
        self._rest = b"" if last or not chunks else bytes(chunks.pop())
        return chunks
