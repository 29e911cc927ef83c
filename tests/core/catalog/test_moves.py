"""What the catalog notes of moves, and the bound on renames."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.catalog.entries import Dot, VersionEntry, encode_entry, read_entry
from capsa.core.catalog.lookup import PathStatus
from capsa.core.catalog.moves import RENAMES_MAX, Route, former_roots, plan_step
from capsa.core.catalog.removals import CapRoot, Tombstone
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind
from capsa.errors import RefusedError

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "moves.json").read_text())
DEVICE = b"d" * 32
VERSION = VersionEntry(
    *("a", Dot(DEVICE, 1, 0), 1, Kind.FILE, 0, "text/plain", 0),
    *(bytes(range(32)), bytes(32), bytes(16), bytes(32), 1, 0, 0),
)


def renamed_from(blocks):
    roots = tuple(CapRoot.of(block, current_root=VERSION.root) for block in blocks)
    return Tombstone("a", Dot(DEVICE, 2, 0), 2, cap_roots=roots).as_entry()


def test_these_bytes_are_written():
    moved = Tombstone("a", Dot(DEVICE, 2, 0), 2, (VERSION.dot,), moved=True).as_entry()
    renamed = renamed_from([b"2" * 32, b"1" * 32])
    assert [encode_entry(entry).hex() for entry in (moved, renamed)] == [
        one["entry"] for one in VECTORS["removals"][:2]
    ]


@pytest.mark.parametrize("vector", VECTORS["removals"], ids=lambda vector: vector["what"])
def test_these_bytes_are_read(vector):
    view = PathView.of("a", [VERSION, read_entry(bytes.fromhex(vector["entry"]))])
    formers = [root.hex() for root in former_roots(view, VERSION)]
    assert (not view.versions, view.has_moved(VERSION), formers) == (vector["ends"], vector["moved"], vector["formers"])


def test_a_version_is_renamed_only_as_often_as_its_caps_can_be_kept():
    def plan(renames, target):
        note = renamed_from(number.to_bytes(32, "big") for number in range(1, renames + 1))
        return plan_step(
            Route("a", target, move=True), PathView.of("a", [VERSION, note]), PathStatus(PathView.of("b", ())), 0
        )

    assert plan(RENAMES_MAX - 1, "b").carried == plan(RENAMES_MAX, "folder/a").carried == (VERSION,)
    with pytest.raises(RefusedError, match="renamed 256 times"):
        plan(RENAMES_MAX, "b")


def test_an_older_version_that_is_retained_keeps_the_file_in_its_place_until_its_time():
    view = PathView.of("a", [replace(VERSION, retain_until=100), replace(VERSION, dot=Dot(DEVICE, 2, 0), lamport=2)])
    with pytest.raises(RefusedError, match="retained"):
        plan_step(Route("a", "b", move=True), view, PathStatus(PathView.of("b", ())), 99)
    assert len(plan_step(Route("a", "b", move=True), view, PathStatus(PathView.of("b", ())), 100).carried) == 2
