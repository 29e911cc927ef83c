"""What snapshots are written as must never change: their records, and where the pages of their listings end."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from capsa.core.catalog.pages import PageRef
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.snapshots.listing import pages_of
from capsa.core.snapshots.record import InheritedRecord, RepackedRecord, SnapshotRecord, SnapshotState
from capsa.core.snapshots.runs import RunMark
from capsa.errors import FormatError
from tests.core.catalog.samples import version
from tests.core.snapshots.listings import Listings

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[2] / "vectors" / "snapshots.json").read_text())


def record() -> SnapshotRecord:
    listing = PageRef(BlockId(b"\x03" * 32), b"\x04" * 32, ClaimId(b"\x05" * 16))
    facts = (1, SnapshotState.WHOLE, NodeId(b"\x01" * 32), 7, 1_797_000_000, "before the move", "photos/2024")
    return SnapshotRecord(*facts, b"\x02" * 8, listing, 1_000, 10**9, 1)


def test_a_record_is_written_and_read_as_ever() -> None:
    assert record().encode().hex() == VECTORS["record"]
    assert SnapshotRecord.parse(bytes.fromhex(VECTORS["record"])) == record()


def test_a_record_of_a_later_capsa_is_read_as_far_as_it_is_understood() -> None:
    longer = [*msgspec.msgpack.decode(record().encode()), "more"]
    assert SnapshotRecord.parse(msgspec.msgpack.encode(longer)) == record()


@pytest.mark.parametrize("vector", VECTORS["fails"], ids=lambda vector: vector["why"])
def test_what_is_no_record_is_refused(vector: dict[str, str]) -> None:
    with pytest.raises(FormatError):
        SnapshotRecord.parse(bytes.fromhex(vector["record"]))


def test_pages_end_where_they_ever_did() -> None:
    listings = Listings()
    root = listings.write([version(f"folder/{number:06}") for number in range(VECTORS["files"])])
    leaves, pages = listings.shelf.drive(pages_of(root))
    assert [leaf.child.key for leaf in leaves] == VECTORS["leaves"]
    assert root is not None and root.id.hex() == VECTORS["root"] and len(pages) == VECTORS["pages"]


def test_compact_pages_end_where_they_ever_did() -> None:
    listings = Listings(compact=True)
    leaves, _ = listings.shelf.drive(
        pages_of(listings.write([version(f"folder/{number:06}") for number in range(300)]))
    )
    assert [leaf.child.key for leaf in leaves] == VECTORS["compact_leaves"]


@pytest.mark.parametrize(("name", "before"), [("repacked", "inherited"), ("repacked_run", "run")])
def test_a_repacked_record_names_its_first_batch(name: str, before: str) -> None:
    old = SnapshotRecord.parse(bytes.fromhex(VECTORS[before]))
    repacked = RepackedRecord(**{"run": None, **msgspec.structs.asdict(old)}, first=b"\x09" * 8)
    assert repacked.encode().hex() == VECTORS[name]
    assert SnapshotRecord.parse(bytes.fromhex(VECTORS[name])) == repacked


@pytest.mark.parametrize("first", [b"", b"\x09" * 7, None, 9])
def test_what_is_no_batch_is_no_first_one(first) -> None:
    written = bytes.fromhex(VECTORS["run"])
    longer = msgspec.msgpack.encode([*msgspec.msgpack.decode(written), first])
    assert SnapshotRecord.parse(longer) == SnapshotRecord.parse(written)


def test_a_run_of_a_replacement_records_its_version_vector() -> None:
    old = SnapshotRecord.parse(bytes.fromhex(VECTORS["run"]))
    run = msgspec.structs.replace(old.run, continues=(RunMark(NodeId(b"\x06" * 32), 5),))
    assert (new := msgspec.structs.replace(old, run=run)).encode().hex() == VECTORS["continuing_run"]
    assert SnapshotRecord.parse(bytes.fromhex(VECTORS["continuing_run"])) == new


def test_a_record_that_another_device_wrote_anew_names_its_maker() -> None:
    inherited = InheritedRecord(**msgspec.structs.asdict(record()), maker=NodeId(b"\x06" * 32))
    assert inherited.encode().hex() == VECTORS["inherited"]
    assert SnapshotRecord.parse(bytes.fromhex(VECTORS["inherited"])) == inherited


@pytest.mark.parametrize("maker", [b"", b"\x06" * 31, None, 6])
def test_what_is_no_device_is_no_maker(maker) -> None:
    assert SnapshotRecord.parse(msgspec.msgpack.encode([*msgspec.msgpack.decode(record().encode()), maker])) == record()
