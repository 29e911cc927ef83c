"""Packed versions with their notes, and compact pages: frozen as they are read."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsa.core.catalog.entries import NewerEntry, encode_entry, read_entry
from capsa.core.catalog.notes import as_entries, attributes_of
from capsa.core.catalog.pages import PageRef, open_page, parse_page, seal_page
from capsa.core.catalog.view import PathView
from capsa.core.compression import Compressor
from capsa.core.encryption import SUITE_COMPRESSED, pad, unseal
from capsa.core.files.caps import format_cap
from capsa.core.files.pages import frame
from capsa.core.ids import block_id
from capsa.core.keys import Label
from capsa.errors import FormatError
from tests.core.catalog.samples import SECRET

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "packed_catalog.json").read_text())


def opened(vector):
    block = bytes.fromhex(vector["block"])
    return open_page(PageRef(block_id(block), bytes.fromhex(vector["key"]), bytes(16)), block)


def shown(vector):
    [version] = PathView.of("sea.txt", [read_entry(bytes.fromhex(one)) for one in vector["entries"]]).versions
    return version


@pytest.mark.parametrize("vector", VECTORS["versions"], ids=lambda vector: vector["what"])
def test_a_packed_version_is_read_as_ever(vector):
    version = shown(vector)
    assert (format_cap(version.cap), version.id.hex()) == (vector["cap"], vector["id"])
    assert (version.packing.movable, attributes_of(version).hex()) == (vector["movable"], vector["attributes"])
    assert [encode_entry(read_entry(bytes.fromhex(one))).hex() for one in vector["entries"]] == vector["entries"]


def test_a_packed_version_and_its_note_are_written_as_ever():
    [vector] = [one for one in VECTORS["versions"] if one["what"] == "with attributes"]
    assert [encode_entry(entry).hex() for entry in as_entries(shown(vector))] == vector["entries"]


@pytest.mark.parametrize("vector", VECTORS["not_packed"], ids=lambda vector: vector["why"])
def test_a_further_field_that_is_no_place_is_kept_and_not_followed(vector):
    entry = read_entry(bytes.fromhex(vector["entry"]))
    assert isinstance(entry, NewerEntry) and entry.known.packing is None
    assert encode_entry(entry).hex() == vector["entry"]


@pytest.mark.parametrize("vector", VECTORS["pages"], ids=lambda vector: vector["what"])
def test_a_page_is_read_as_ever_and_written_in_either_form(vector):
    page, padded = opened(vector), pad(frame(bytes.fromhex(vector["plain"])))
    assert page == parse_page(padded)
    child, plain = seal_page(page, SECRET, bytes(16))
    assert unseal(child.page.key, Label.SEAL_CATALOG_PAGE, plain.block) == padded
    child, compact = seal_page(page, SECRET, bytes(16), Compressor())
    assert compact.block[0] == SUITE_COMPRESSED and len(compact.block) < len(plain.block)
    assert open_page(child.page, compact.block) == page


@pytest.mark.parametrize("vector", VECTORS["page_fails"], ids=lambda vector: vector["why"])
def test_what_is_no_compact_page_is_refused(vector):
    with pytest.raises(FormatError):
        opened(vector)
