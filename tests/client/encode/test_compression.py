"""Which chunks are worth the slower level of compression."""

from __future__ import annotations

import argparse
import inspect
from contextlib import closing

from capsa.api.runtime import ThreadWorkers
from capsa.client.encode.compression import ParallelCompressor
from capsa.core.files.packs import expand


async def test_only_long_chunks_are_compressed_thoroughly():
    source_code = inspect.getsource(argparse).encode()
    chunks = {b"short": source_code[:10_000], b"long": source_code[:60_000]}
    with closing(ThreadWorkers()) as workers:
        compressor = ParallelCompressor(workers)
        usual, quick = await compressor.compress(chunks), await compressor.compress(chunks, quickly=True)
    assert usual[b"short"] == quick[b"short"]
    assert len(usual[b"long"]) < 0.97 * len(quick[b"long"])
    assert {name: expand(content, 60_000) for name, content in usual.items()} == chunks
