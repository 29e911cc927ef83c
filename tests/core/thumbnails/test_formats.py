from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsa.core.catalog.entries import read_entry
from capsa.core.catalog.labels import NO_LABELS, labels_of
from capsa.core.catalog.notes import attributes_of, describe, read_attributes
from capsa.core.catalog.pages import PageRef
from capsa.core.encoding import encode
from capsa.core.files.caps import Cap
from capsa.core.thumbnails.pictures import open_thumbnail, seal_thumbnail
from capsa.core.thumbnails.references import (
    Pointer,
    attach,
    attached_to,
    foreign_thumbnail,
    index_entry,
    read_pointer,
    write_foreign,
    write_pointer,
)
from capsa.errors import FormatError

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "thumbnails.json").read_text())
BYTES = {name: bytes.fromhex(value) for name, value in VECTORS.items() if isinstance(value, str)}
PHOTO = read_entry(BYTES["photo"])


def failing(what):
    cases = VECTORS[f"{what}_must_fail"]
    return pytest.mark.parametrize("data", [bytes.fromhex(one) for one in cases.values()], ids=list(cases))


def test_a_thumbnail_and_what_names_it_are_frozen():
    page = seal_thumbnail(BYTES["secret"], BYTES["picture"])
    assert (page.block, page.key) == (BYTES["block"], BYTES["key"])
    assert open_thumbnail(page.key, page.block) == BYTES["picture"]
    cap = Cap(page.id, page.key)
    assert encode(index_entry(PHOTO, cap, PHOTO.claim)) == BYTES["index_entry"]
    listed = attach(PHOTO, cap)
    assert (attributes_of(listed), attached_to(listed)) == (BYTES["attached"], cap)
    assert (read_attributes(listed), labels_of(listed)) == (None, NO_LABELS)


def test_a_foreign_mark_is_frozen():
    assert encode(write_foreign(PHOTO.digest, PHOTO.cap, PHOTO.dot, 9)) == BYTES["foreign"]
    assert foreign_thumbnail(read_entry(BYTES["foreign"])) == PHOTO.cap
    assert foreign_thumbnail(write_foreign(PHOTO.digest, None, PHOTO.dot, 9)) is None
    assert foreign_thumbnail(read_entry(BYTES["pointer"])) is None


def test_a_pointer_is_frozen_and_grows():
    pointer = Pointer(PHOTO.dot.device, PageRef(PHOTO.root, PHOTO.root_key, PHOTO.claim))
    assert encode(write_pointer(pointer, PHOTO.dot, 9)) == BYTES["pointer"]
    assert read_pointer(read_entry(BYTES["pointer"])) == pointer
    assert read_pointer(read_entry(BYTES["later_pointer"])) == Pointer(pointer.device, None)


@failing("pictures")
def test_other_bytes_are_no_thumbnail(data):
    page = seal_thumbnail(BYTES["secret"], data)
    with pytest.raises(FormatError):
        open_thumbnail(page.key, page.block)


@failing("pointers")
def test_other_notes_are_no_pointer(data):
    assert read_pointer(read_entry(data)) is None


@failing("attached")
def test_other_attributes_name_no_thumbnail(data):
    assert attached_to(describe(PHOTO, data)) is None
