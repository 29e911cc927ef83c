"""What a reader remembers of the pages that it has opened."""

from __future__ import annotations

import io
from contextlib import closing

import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.client.gets.blocks import PAGES_KEPT_MAX, PageCache
from capsa.client.gets.reader import FileReader
from capsa.core.files.caps import Cap
from capsa.errors import IntegrityError
from tests.client.vault import Vault
from tests.node.network import SMALL, noise


async def test_who_reads_a_file_here_and_there_asks_for_its_pages_once() -> None:
    vault = Vault()
    content = noise(3 * SMALL.fanout * SMALL.chunk_size)
    cap = vault.file("film", content).cap
    with closing(ThreadWorkers()) as workers:
        reader = FileReader(vault, workers=workers, shape=SMALL)
        asked = []
        for start in (0, 1, len(content) - 1, len(content) - 2, 0):
            vault.fetched, out = 0, io.BytesIO()
            await reader.read(await reader.open(cap), out, start=start, stop=start + 1)
            assert out.getvalue() == content[start : start + 1]
            asked.append(vault.fetched)
    assert asked == [3, 1, 2, 1, 1]  # root, page and chunk, of which the chunk is not kept


async def test_a_page_that_was_opened_is_not_open_to_another_key() -> None:
    vault = Vault()
    cap = vault.file("note", b"a secret").cap
    pages = PageCache(vault)
    await pages.open(cap.root, cap.key)
    with pytest.raises(IntegrityError):
        await pages.open(cap.root, bytes(32))


async def test_the_oldest_page_is_forgotten_first() -> None:
    vault = Vault()
    caps: list[Cap] = [vault.file(f"{number}", noise(number + 1)).cap for number in range(PAGES_KEPT_MAX + 1)]
    pages = PageCache(vault)
    for cap in (*caps[:-1], caps[0], caps[-1]):
        await pages.open(cap.root, cap.key)
    vault.fetched = 0
    await pages.open(caps[0].root, caps[0].key)
    assert vault.fetched == 0
    await pages.open(caps[1].root, caps[1].key)
    assert vault.fetched == 1
