"""The format of a bucket is frozen."""

from __future__ import annotations

import pytest

from capsa.core.bucket.objects import Record, decode_summary, encode_object, parse_name
from capsa.core.bucket.writers import Writer, parse_writer
from capsa.errors import FormatError
from tests.fuzz.targets.notes import vectors_of

VECTORS = vectors_of("bucket")
NAME, DATA = parse_name(VECTORS["name"]), bytes.fromhex(VECTORS["object"])


def test_an_object_is_read_and_written_as_its_vector():
    block, claim = decode_summary(NAME, DATA[NAME.segment_size :])
    assert (DATA[block.start : block.stop].hex(), claim.payload.hex()) == (VECTORS["block"], VECTORS["claim"])
    name, pieces = encode_object(1, "01" * 8, [Record(64, block.header, bytes.fromhex(VECTORS["block"])), claim])
    assert (str(name), b"".join(pieces)) == (VECTORS["name"], DATA)
    assert parse_writer(VECTORS["marker"]) == Writer(3, "01" * 8, "00112233445566ff")


@pytest.mark.parametrize("case", VECTORS["names_must_fail"])
def test_other_names_are_ignored(case):
    assert parse_name(VECTORS["names_must_fail"][case]) is None


@pytest.mark.parametrize("case", VECTORS["summaries_must_fail"])
def test_damaged_summaries_are_refused(case):
    with pytest.raises(FormatError):
        decode_summary(NAME, bytes.fromhex(VECTORS["summaries_must_fail"][case]))
