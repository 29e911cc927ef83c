"""Unfinished multipart uploads in the catalog: frozen vectors, and what is no upload."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsa.core.catalog.entries import read_entry
from capsa.core.catalog.removals import decode_removal
from capsa.core.catalog.view import PathView
from capsa.core.claims import is_upload_claim, upload_claim
from capsa.core.control.uploads import CheckUploadRules, FindLocal, UploadRules
from capsa.core.encoding import encode
from capsa.core.files.pages import BlockRef
from capsa.core.uploads import (
    LIFETIME_SECONDS,
    Part,
    PartContent,
    Upload,
    UploadOptions,
    has_expired,
    open_record,
    part_path,
    paths_of_expired,
    paths_of_unexpired,
    read_part,
    read_upload,
    seal_record,
)

VECTORS = json.loads((Path(__file__).parents[1] / "vectors" / "uploads.json").read_text())
BEGIN, PART, END = (read_entry(bytes.fromhex(VECTORS[name])) for name in ("begin", "part", "end"))
OWNER, BEGUN = b"\xaa" * 32, 1_800_000_000
CLAIM = upload_claim(bytes(range(16)), OWNER, BEGUN)
OPTIONS = UploadOptions(2, b"\2" * 32, 0, (("content-type", "text/plain"),), (("a", "b"),))
CONTENT = PartContent((BlockRef(b"\3" * 32, b"\4" * 32, 5),))


def test_vectors():
    (options, options_block), (content, content_block) = (
        seal_record(b"\1" * 32, OPTIONS),
        seal_record(b"\2" * 32, CONTENT),
    )
    assert (CLAIM.hex(), options_block.hex(), content_block.hex()) == (
        VECTORS["id"],
        VECTORS["options"],
        VECTORS["content"],
    )
    assert open_record(UploadOptions, options, options_block) == OPTIONS
    assert open_record(PartContent, content, content_block) == CONTENT
    upload = Upload(CLAIM, "films/one", "CAPSX", "crc32", True, options)
    part = Part(7, BEGUN + 60, 5, b"\5" * 16, "crc32", b"\6" * 4, content)
    assert (read_upload([BEGIN]), decode_removal(BEGIN).content) == (upload, encode(upload))
    assert (read_part([PART]), decode_removal(PART).content, PART.key) == (part, encode(part), part_path(CLAIM, 7))
    kinds = CheckUploadRules, UploadRules, FindLocal
    assert {kind.__name__: [kind.code, *kind.__struct_fields__] for kind in kinds} == VECTORS["messages"]


def test_an_end_counts_although_the_beginning_is_newer():
    assert BEGIN.lamport > END.lamport
    assert read_upload([BEGIN, END]) is None
    assert PathView.of(BEGIN.key, [BEGIN, END]) == PathView(BEGIN.key, (), (), BEGIN.lamport)


def test_an_id_is_recognised_only_by_its_owner():
    assert (is_upload_claim(CLAIM, OWNER), is_upload_claim(CLAIM, bytes(32))) == (True, False)


@pytest.mark.parametrize(
    ("age", "is_expired"), [(-60, False), (LIFETIME_SECONDS - 0.5, False), (LIFETIME_SECONDS, True)]
)
def test_lookups_listings_and_the_sweep_agree_on_when_an_upload_expires(age, is_expired):
    now = BEGUN + age
    assert has_expired(CLAIM, now) == (BEGIN.key in paths_of_expired(0, now)) == is_expired
    assert (BEGIN.key in paths_of_unexpired(now)) != is_expired


@pytest.mark.parametrize("name", VECTORS["must_fail"])
def test_a_note_that_is_misplaced_or_not_understood_is_no_upload(name):
    assert read_upload([read_entry(bytes.fromhex(VECTORS["must_fail"][name]))]) is None
