"""The stored bytes of a filing, with and without the form of its name."""

from __future__ import annotations

from msgspec import msgpack

from capsa.core.catalog.labels import DavMetadata


def test_a_filing_keeps_its_bytes_and_may_have_fewer_or_more_fields():
    filing = DavMetadata(1, (), "e\u0301".encode())
    assert msgpack.encode(filing) == bytes.fromhex("93 01 90 c40365cc81")
    assert msgpack.decode(bytes.fromhex("92 01 90"), type=DavMetadata).name_form is None
    assert msgpack.decode(bytes.fromhex("94 01 90 c40365cc81 00"), type=DavMetadata) == filing
