"""Files of later versions: what can be understood comes back whole, the rest fails alone."""

from __future__ import annotations

from io import BytesIO
from pathlib import Path

import msgspec
import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.client.gets.reader import FileReader
from capsa.client.gets.target_file import part_path
from capsa.core.catalog.entries import VersionEntry
from capsa.core.encoding import encode
from capsa.core.encryption import seal, unseal
from capsa.core.files.pages import BlockRef, parse_root
from capsa.core.ids import block_id
from capsa.core.keys import Label
from tests.client.vault import SECRET, Vault
from tests.node.network import SMALL, noise

LENGTHS = [1000, 1, 1024, 700]


def rewritten(vault: Vault, old: VersionEntry, /, *more: object, **fields: object) -> VersionEntry:
    """The same version with another root page, which may be none that this capsa would write."""
    root = parse_root(unseal(old.root_key, Label.SEAL_PAGE, vault.blocks[old.root]), SMALL)
    root = msgspec.structs.replace(root, **fields)
    data = msgspec.msgpack.encode([*msgspec.msgpack.decode(encode(root)), *more])
    block, key = seal(SECRET, Label.SEAL_PAGE, len(data).to_bytes(4, "big") + data)
    vault.blocks[block_id(block)] = block
    changed = msgspec.structs.replace(old, root=block_id(block), root_key=key)
    vault.versions[vault.versions.index(old)] = changed
    return changed


def cut(vault: Vault, path: str, data: bytes, lengths: list[int]) -> VersionEntry:
    """A file whose chunks have these lengths."""
    assert sum(lengths) == len(data) and len(lengths) <= SMALL.fanout
    entries, at = [], 0
    for length in lengths:
        block, opener = seal(SECRET, Label.SEAL_CHUNK, data[at : at + length])
        vault.blocks[block_id(block)] = block
        entries.append(BlockRef(block_id(block), opener, length))
        at += length
    return rewritten(vault, vault.file(path, data), height=0, entries=tuple(entries))


async def test_one_file_of_a_later_version_spoils_no_other(tmp_path: Path) -> None:
    vault, data = Vault(), noise(sum(LENGTHS))
    cut(vault, "all/cut.bin", data, LENGTHS)
    rewritten(vault, vault.file("all/longer.txt", b"with more"), "two", "later")
    rewritten(vault, vault.file("all/version.txt", b"x"), version=3)
    rewritten(vault, vault.file("all/kind.txt", b"x"), kind=9)
    coded = vault.file("all/codec.bin", noise(3000))
    root = parse_root(unseal(coded.root_key, Label.SEAL_PAGE, vault.blocks[coded.root]), SMALL)
    rewritten(vault, coded, entries=tuple(msgspec.structs.replace(entry, codec=7) for entry in root.entries))
    vault.file("all/plain.bin", noise(3000))
    vault.file("all/plain.txt", b"plain")
    outcomes = await vault.restore(tmp_path)
    failed = {stored_path: outcome.error for stored_path, outcome in outcomes.items() if outcome.error}
    assert sorted(failed) == ["all/codec.bin", "all/kind.txt", "all/version.txt"]
    assert all("newer capsa" in (error.hint or "") for error in failed.values())
    assert {path.name: path.read_bytes() for path in (tmp_path / "all").iterdir()} == {
        "cut.bin": data,
        "longer.txt": b"with more",
        "plain.bin": noise(3000),
        "plain.txt": b"plain",
    }


@pytest.mark.parametrize(("start", "stop"), [(0, 2725), (999, 1002), (1001, 1001), (1001, 2025), (2725 - 1, 2725)])
async def test_a_range_goes_by_the_lengths_that_are_there(start: int, stop: int) -> None:
    vault, data = Vault(), noise(sum(LENGTHS))
    version = cut(vault, "cut.bin", data, LENGTHS)
    workers = ThreadWorkers()
    try:
        reader, out = FileReader(vault, workers=workers, shape=SMALL), BytesIO()
        await reader.read(await reader.open(version.cap), out, start=start, stop=stop)
    finally:
        workers.close()
    assert out.getvalue() == data[start:stop]


async def test_a_get_of_such_a_file_goes_on_where_it_stopped(tmp_path: Path) -> None:
    vault, data = Vault(), noise(sum(LENGTHS))
    version = cut(vault, "cut.bin", data, LENGTHS)
    part_path(tmp_path / "out", version.root).write_bytes(data[:1500])
    workers = ThreadWorkers()
    reports: list[int] = []
    try:
        reader = FileReader(vault, workers=workers, shape=SMALL)
        root = await reader.open(version.cap)
        await reader.fetch_to(version.cap, root, tmp_path / "out", progress=reports.append)
    finally:
        workers.close()
    assert (tmp_path / "out").read_bytes() == data
    assert reports[0] == 1001, "two whole chunks were there"
