"""Where the blocks of a file lie that a later capsa stored: what can be told of it counts, and it is not lost."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.client.copies.verification import find_holdings
from capsa.client.files import blocks
from capsa.client.files.blocks import block_ids
from capsa.errors import FormatError
from tests.node.network import SMALL, live, noise, write


@pytest.mark.gate
async def test_a_file_of_a_later_version_counts_by_its_root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = write(tmp_path / "film.bin", noise(3 * SMALL.chunk_size))

    def later(*_: object) -> None:
        raise FormatError("A file is stored in the unknown version 3.")

    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        cap = (await ann.put(source, "film.bin")).cap
        assert cap is not None
        assert (await find_holdings(ann.link, cap, shape=SMALL)).blocks == 4
        monkeypatch.setattr(blocks, "open_root", later)
        found = await find_holdings(ann.link, cap, shape=SMALL)
        assert (found.blocks, found.least) == (1, 1)
        with pytest.raises(FormatError):
            assert [block async for block in block_ids(ann.link, cap, shape=SMALL, whole=True)]
