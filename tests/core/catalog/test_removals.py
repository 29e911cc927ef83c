"""One decoder tells what a removal entry means, and its encoders are its inverse."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import capsa
from capsa.core.catalog.entries import Dot, RemovalEntry, check_new_entries, encode_entry, read_entry
from capsa.core.catalog.removals import CapRoot, Marker, Note, Tombstone, VersionVector, decode_removal, shared_roots
from capsa.errors import FormatError

DEVICE = b"d" * 32
ROOT = b"r" * 32
HEADER = ("path", Dot(DEVICE, 2, 0), 2)
VERSION = Dot(DEVICE, 1, 0)
RENAME = CapRoot.of(b"f" * 32, current_root=ROOT)
SHARE = CapRoot.of(ROOT, current_root=ROOT)
MEANINGS = {
    "removal": Tombstone(*HEADER, (VERSION,)),
    "move": Tombstone(*HEADER, (VERSION,), moved=True),
    "rename and share": Tombstone(*HEADER, cap_roots=(RENAME, SHARE)),
    "move and rename": Tombstone(*HEADER, (VERSION,), moved=True, cap_roots=(RENAME,)),
    "empty note": Note(*HEADER, b"mark", b""),
    "longest note": Note(*HEADER, b"mark", b"\xff\x00" * 3950),
    "version vector": VersionVector(*HEADER, ((b"a" * 23, 7), (b"b" * 23, 1))),
    "delete marker": Marker(*HEADER, b"i" * 16, -1, replaceable=True),
}
DOTS = st.builds(Dot, st.binary(min_size=32, max_size=32), st.integers(0, 1), st.integers(0, 2**32 - 1))


@pytest.mark.parametrize("meaning", MEANINGS.values(), ids=MEANINGS)
def test_a_stored_entry_is_decoded_to_what_was_encoded(meaning):
    assert decode_removal(read_entry(encode_entry(meaning.as_entry()))) == meaning


@given(st.sets(DOTS, max_size=5))
def test_a_decoded_tombstone_is_copied_byte_for_byte(dots):
    first = Dot(bytes(32), 0, 1)
    entry = RemovalEntry(*HEADER, tuple(sorted({first, *dots})))
    assert decode_removal(entry).as_entry() == entry


@pytest.mark.parametrize("first_byte", [b"\x00", b"\xfe", b"\xff"])
def test_a_device_id_that_begins_like_a_tag_is_not_mistaken_for_data(first_byte):
    version = Dot(first_byte * 32, 1, 0)
    assert decode_removal(RemovalEntry(*HEADER, (version,))) == Tombstone(*HEADER, (version,))


def test_data_of_a_later_release_removes_nothing():
    assert decode_removal(RemovalEntry(*HEADER, (Dot(b"\xfd" * 32, 0, 0),))) is None


def test_a_rename_does_not_count_as_a_share():
    assert shared_roots([MEANINGS["rename and share"]]) == {ROOT}


@pytest.mark.parametrize("moved", [False, True])
def test_a_tombstone_can_be_stored_up_to_its_capacity(moved):
    dots = tuple(Dot(DEVICE, 1, index) for index in range(Tombstone.capacity(moved=moved) + 1))
    check_new_entries([Tombstone(*HEADER, dots[:-1], moved=moved).as_entry()])
    with pytest.raises(FormatError):
        check_new_entries([Tombstone(*HEADER, dots, moved=moved).as_entry()])


def test_no_other_module_reads_or_builds_the_dots_of_a_removal_entry():
    source = Path(capsa.__file__).parent
    use = re.compile(r"\.removes\b|RemovalEntry\(")
    users = {module for module in source.rglob("*.py") if use.search(module.read_text("utf-8"))}
    assert users == {source / "core/catalog/entries.py", source / "core/catalog/removals.py"}
