"""Pages of a file's tree and of a catalog, as somebody with the keys may have sealed them: only one form is taken."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

import msgspec

from capsa.api.home.backup_settings import folder_table
from capsa.core.backup.records import SettingsRecord, describe_backup
from capsa.core.catalog import pages as catalog
from capsa.core.catalog.entries import NewerEntry, RemovalEntry, order_of
from capsa.core.encryption import pad, unseal
from capsa.core.files.attributes import Attributes, renumbered, without_acl
from capsa.core.files.names import is_valid_path
from capsa.core.files.pages import BlockRef, Root, Shape, encode_page, parse_page, parse_root
from capsa.core.files.tree import (
    Metadata,
    SealedPage,
    TreeBuilder,
    TreeWalk,
    WantedChunk,
    WantedPage,
    folder_root,
    inline_root,
    link_root,
)
from capsa.core.keys import Label
from capsa.core.search.lines import ROW_SIZE, Part
from capsa.core.search.sealed_index import PartRef, Table, open_part, open_table, seal_part, seal_table
from capsa.core.snapshots.record import SnapshotRecord
from capsa.core.targets.record import TargetsRecord, advise_on_target
from capsa.errors import CapsaError
from tests.core.cast import seed
from tests.core.catalog.samples import SECRET, later, longer, removal, version
from tests.core.genuine import CLAIMS, IDS, KEYS
from tests.core.sample_backups import RECORD
from tests.core.targets.samples import RECORD as USED
from tests.fuzz.mutations import odd_fields
from tests.fuzz.target import Target

_SHAPE: Final = Shape(chunk_size=1024, fanout=4, inline_max=64)
_METADATA: Final = Metadata("sea.jpg", "image/jpeg", 1_700_000_000_000_000_000, 0o640)
_PREFIX_SIZE: Final = 4
_INDEX_PART: Final = Part("beach/sea.jpg", "", bytes(ROW_SIZE))
_INDEX_TABLE: Final = Table(types=("image/jpeg",), leaves=frozenset(IDS[:2]))


@cache
def _tree() -> tuple[Root, list[SealedPage]]:
    """A file of six chunks and a half, which need two pages below the root."""
    builder = TreeBuilder(SECRET, shape=_SHAPE)
    pages = [page for length in (1024,) * 6 + (500,) for page in builder.add(BlockRef(IDS[0], seed("key"), length))]
    root, rest = builder.finish(_METADATA, seed("digest"))
    return root, pages + rest


def _both_ways(read: Callable[[bytes], None]) -> Callable[[bytes], None]:
    """As it comes; and framed as pages are, so that length and padding need not be right by chance."""

    def run(data: bytes) -> None:
        for padded in (data, pad(len(data).to_bytes(_PREFIX_SIZE, "big") + data)):
            with suppress(CapsaError):
                read(padded)

    return run


def _file_root(padded: bytes) -> None:
    root = parse_root(padded, _SHAPE)
    assert parse_root(pad(encode_page(root)), _SHAPE) == root
    walk = TreeWalk(root, shape=_SHAPE)
    end = 0
    while isinstance(wanted := walk.next(), WantedChunk):
        assert wanted.offset == end
        end += wanted.entry.length
    assert isinstance(wanted, WantedPage) or end == root.size - len(root.inline)


def _file_roots() -> list[bytes]:
    roots = [
        _tree()[0],
        inline_root(_METADATA, b"the sea", _SHAPE),
        link_root(Metadata("sea", "inode/symlink", 0, 0o777), "../sea.jpg", _SHAPE),
        folder_root(Metadata("beach", "inode/directory", 0, 0o755), _SHAPE),
    ]
    return _forms([pad(encode_page(root)) for root in roots])


def _file_page(padded: bytes) -> None:
    """A page below the root, wherever the root wants one."""
    root, _ = _tree()
    for parent in root.entries:
        with suppress(CapsaError):
            page = parse_page(padded, parent, 0, root, _SHAPE)
            assert parse_page(pad(encode_page(page)), parent, 0, root, _SHAPE) == page
            assert sum(entry.length for entry in page.entries) == parent.length


def _file_pages() -> list[bytes]:
    return _forms([unseal(page.key, Label.SEAL_PAGE, page.block) for page in _tree()[1]])


def _catalog_page(padded: bytes) -> None:
    page = catalog.parse_page(padded)
    child, sealed = catalog.seal_page(page, SECRET, CLAIMS[0])
    assert unseal(child.page.key, Label.SEAL_CATALOG_PAGE, sealed.block) == padded
    orders = [order_of(item) if not isinstance(item, catalog.Child) else item.first for item in page.items]
    assert orders == sorted(set(orders))
    if isinstance(page, catalog.Leaf):
        assert all(is_valid_path(entry.key) for entry in page.items if not isinstance(entry, NewerEntry) or entry.known)


def _catalog_pages() -> list[bytes]:
    old, new = version("beach/sea.jpg"), version("beach/sea.jpg", 2)
    both = RemovalEntry("beach/sky.jpg", msgspec.structs.replace(new.dot, index=1), 9, (old.dot, new.dot))
    leaves = [catalog.Leaf((old, new, removal(old, 3), both)), catalog.Leaf((version("e\u0301"),))]
    leaves.append(catalog.Leaf((longer(old), later("beach/sea.jpg", 2, 0, {"later": [1.5, None]}), later("sky"))))
    children = tuple(catalog.seal_page(leaf, SECRET, CLAIMS[0])[0] for leaf in leaves)
    pages: list[catalog.Page] = [*leaves, catalog.Inner(1, children)]
    sealed = [catalog.seal_page(page, SECRET, CLAIMS[1]) for page in pages]
    return _forms([unseal(child.page.key, Label.SEAL_CATALOG_PAGE, page.block) for child, page in sealed])


def _index_table(data: bytes) -> None:
    assert open_table(KEYS, data) == _INDEX_TABLE


def _index_part(data: bytes) -> None:
    assert open_part(_index_parts()[0], data) == _INDEX_PART


@cache
def _index_parts() -> tuple[PartRef, bytes]:
    return seal_part(KEYS, _INDEX_PART)


def _settings(data: bytes) -> None:
    record = SettingsRecord.parse(data)
    assert SettingsRecord.parse(record.encode()) == record
    for folder in record.folders:
        assert describe_backup(folder, "laptop", "paused", known=True) and folder_table(folder)


def _targets(data: bytes) -> None:
    record = TargetsRecord.parse(data)
    assert TargetsRecord.parse(record.encode()) == record
    assert all(advise_on_target(one).text.isprintable() for one in record.targets)


def _forms(pages: list[bytes]) -> list[bytes]:
    """Pages as they are sealed, and what is framed in them, with odd fields, too."""
    framed = [page[_PREFIX_SIZE:][: int.from_bytes(page[:_PREFIX_SIZE], "big")] for page in pages]
    return [*pages, *framed, *(odd for each in framed for odd in odd_fields(each))]


def _snapshot(data: bytes) -> None:
    record = SnapshotRecord.parse(data)
    assert SnapshotRecord.parse(record.encode()) == record


def _snapshots() -> list[bytes]:
    vectors = json.loads((Path(__file__).parents[2] / "vectors" / "snapshots.json").read_text())
    return [bytes.fromhex(vectors[name]) for name in ("record", "inherited", "run", "repacked", "repacked_run")]


def _attributes(data: bytes) -> None:
    attributes = Attributes.parse(data)
    assert Attributes.parse(attributes.encode()) == attributes
    for _, value in attributes.extras.extended:
        assert not without_acl(attributes.mode, value) & ~attributes.mode
        assert renumbered(value, lambda _, number: number) is not None


def _all_attributes() -> list[bytes]:
    vectors = json.loads((Path(__file__).parents[2] / "vectors" / "attributes.json").read_text())
    return [bytes.fromhex(vectors[name]) for name in ("plain", "rich")]


TARGETS: Final = [
    Target("attributes of a file", _attributes, _all_attributes, 500),
    Target("file of a snapshot", _snapshot, _snapshots, 500),
    Target("root of a file", _both_ways(_file_root), _file_roots, 2_000),
    Target("page of a file", _both_ways(_file_page), _file_pages, 2_000),
    Target("page of a catalog", _both_ways(_catalog_page), _catalog_pages, 2_000),
    Target("record of settings", _settings, lambda: [RECORD.encode(), *odd_fields(RECORD.encode())], 500),
    Target("record of targets", _targets, lambda: [USED.encode(), *odd_fields(USED.encode())], 500),
    Target("table of the index of names", _index_table, lambda: [seal_table(KEYS, _INDEX_TABLE)], 500),
    Target("part of the index of names", _index_part, lambda: [_index_parts()[1]], 500),
]
