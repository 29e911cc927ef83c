"""A large download is written by a second thread. After any failure, its part file has only right bytes, in order."""

from __future__ import annotations

import asyncio
import errno
import threading
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.api.runtime import ThreadWorkers
from capsa.client.gets import target_file
from capsa.client.gets.reader import FileReader
from capsa.client.gets.target_file import part_path
from capsa.errors import IntegrityError, NoSpaceError, NotFoundError
from tests.client.vault import Vault
from tests.node.network import SMALL, noise

CONTENT = noise(80 * SMALL.chunk_size - 1001)


class Download:
    """The download of one file. `before_write` is called with the offset of each direct write."""

    def __init__(self, folder: Path, workers: ThreadWorkers, monkeypatch: pytest.MonkeyPatch) -> None:
        self.vault = Vault()
        self.cap = self.vault.file("film", CONTENT).cap
        self.target = folder / "film"
        self.part = part_path(self.target, self.cap.root)
        self.reader = FileReader(self.vault, workers=workers, shape=SMALL)
        self.before_write = lambda offset: None
        self.write_direct = target_file.write_direct
        monkeypatch.setattr(target_file, "_is_safe", lambda device: True)
        monkeypatch.setattr(target_file, "write_direct", self._write)

    def _write(self, descriptor: int, offset: int, data: memoryview) -> int:
        self.before_write(offset)
        return self.write_direct(descriptor, offset, data)

    async def run(self, **changes) -> None:
        await self.reader.fetch_to(self.cap, replace(await self.reader.open(self.cap), **changes), self.target)

    async def check_resumes(self) -> None:
        kept = self.part.read_bytes()
        assert kept and CONTENT.startswith(kept) and not self.target.exists()
        self.vault.fetched = 0
        await self.run()
        assert self.target.read_bytes() == CONTENT
        assert self.vault.fetched <= 80 - len(kept) // SMALL.chunk_size + 80 // SMALL.fanout + 2


@pytest.fixture
def download(tmp_path, monkeypatch):
    with closing(ThreadWorkers()) as workers:
        yield Download(tmp_path, workers, monkeypatch)


@pytest.mark.parametrize("taken", [0, 4096, 2**20], ids=["refused", "short", "whole"])
async def test_what_a_direct_write_leaves_is_written_as_usual(download, taken) -> None:
    write, offsets = download.write_direct, []
    download.before_write = offsets.append
    download.write_direct = lambda descriptor, offset, data: write(descriptor, offset, data[:taken])
    await download.run()
    assert offsets and download.target.read_bytes() == CONTENT


@pytest.mark.safety
@pytest.mark.parametrize("chunk", [20, 77])
async def test_after_a_full_disk_no_later_write_lands_and_the_next_get_resumes(download, chunk) -> None:
    def fail_once(offset: int) -> None:
        if offset >= chunk * SMALL.chunk_size:
            download.before_write = lambda offset: None
            raise OSError(errno.ENOSPC, "No space left on device")

    download.before_write = fail_once
    with pytest.raises(NoSpaceError):
        await download.run()
    await download.check_resumes()


@pytest.mark.safety
async def test_a_cancelled_get_closes_its_file_only_after_its_writes(download) -> None:
    loop, writing, may_write = asyncio.get_running_loop(), asyncio.Event(), threading.Event()

    def hang(offset: int) -> None:
        loop.call_soon_threadsafe(writing.set)
        may_write.wait()

    download.before_write = hang
    getting = asyncio.create_task(download.run())
    try:
        await writing.wait()
        getting.cancel()
        # These reads use the lane that closes the file, so a get that did not wait would have ended after them.
        for _ in range(20):
            await download.reader.read_range(await download.reader.open(download.cap), 0, 1)
        assert not getting.done()
    finally:
        may_write.set()
    await asyncio.wait([getting])
    assert getting.cancelled()
    await download.check_resumes()


async def test_a_lost_block_leaves_the_earlier_chunks_for_the_next_get(download) -> None:
    lost = [block for block, data in download.vault.blocks.items() if len(data) > SMALL.chunk_size][60]
    data = download.vault.blocks.pop(lost)
    with pytest.raises(NotFoundError):
        await download.run()
    download.vault.blocks[lost] = data
    await download.check_resumes()


@pytest.mark.safety
async def test_a_file_with_a_wrong_digest_does_not_get_its_name(download) -> None:
    with pytest.raises(IntegrityError):
        await download.run(digest=bytes(32))
    assert not download.target.exists()
