"""How an object is divided into the parts by which clients read it."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.core.catalog.labels import Checksum, Labels, labels_of, with_labels, with_tags
from capsa.frontends.s3.parts import part_checksum, part_ranges
from tests.core.catalog.samples import version

PART = 5 * 1024 * 1024


@pytest.mark.parametrize(("count", "rest"), [(65, 0), (65, 1), (10_000, 7), (10_000, 1000 * PART + 1)])
def test_an_object_whose_part_sizes_are_not_recorded_is_divided_into_as_many_parts_without_gaps(count, rest):
    stored = replace(version("k"), size=(count - 1) * PART + rest)
    parts = part_ranges(stored, Labels(parts=count))
    assert len(parts) == count and all(parts) and parts[-1].stop == stored.size
    assert [one.start for one in parts] == [0, *(one.stop for one in parts[:-1])]


def test_the_details_of_parts_give_way_to_metadata_and_tags():
    sizes = tuple((PART + number, 1) for number in range(500))
    labels = Labels(parts=500, sizes=sizes, checksum=Checksum("crc32", bytes(4)), part_checksums=b"1234" * 500)
    assert part_checksum(labels_of(with_labels(version("k"), labels)), 500) == Checksum("crc32", b"1234")
    described = with_labels(version("k"), replace(labels, headers=(("x-amz-meta-a", "a" * 3000),)))
    assert (part_checksum(labels_of(described), 1), labels_of(described).sizes) == (None, sizes)
    tags = tuple((str(number), "b" * 256) for number in range(10))
    tagged = labels_of(with_tags(described, tags))
    assert (tagged.tags, tagged.sizes, tagged.parts) == (tags, (), 500)
