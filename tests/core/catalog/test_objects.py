"""Labels, delete markers, and what a program's write or deletion keeps."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from capsa.core.catalog.entries import Dot, RemovalEntry, read_entry
from capsa.core.catalog.histories import Edit, VersionPolicy, delete, history_of, overwrite
from capsa.core.catalog.labels import (
    NO_LABELS,
    Checksum,
    Labels,
    Versioning,
    check_size,
    labels_of,
    stable_version_id,
    with_labels,
    with_tags,
)
from capsa.core.catalog.notes import as_entries, attributes_of, describe
from capsa.core.catalog.removals import Marker, Note, Tombstone, decode_removal
from capsa.core.catalog.view import PathView
from capsa.core.encoding import encode
from capsa.core.files.uploads import PartRecord, UploadRecord, open_record
from capsa.core.keys import OwnerKeys
from capsa.errors import IntegrityError, RefusedError, UsageError
from tests.core.catalog.samples import DESKTOP, LAPTOP, removal, version

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "objects.json").read_text())
KEYS = OwnerKeys.from_entropy(bytes(range(32)))
NOW = 1_800_000_000


def marker(sequence, device=LAPTOP, *, replaceable=False):
    return Marker("k", Dot(device, sequence, 0), sequence, bytes([sequence]) * 16, NOW * 10**9, replaceable)


def stored(sequence, *, replaceable=False, until=0):
    return with_labels(replace(version("k", sequence), retain_until=until), Labels(replaceable=replaceable))


def view_of(*layers):
    entries = [[one.as_entry()] if isinstance(one, Marker) else as_entries(one) for one in layers]
    return PathView.of("k", [entry for some in entries for entry in some])


@pytest.mark.parametrize("vector", VECTORS["labels"], ids=lambda vector: vector["name"])
def test_labels_are_frozen(vector):
    labels = msgspec.convert(vector["fields"], Labels)
    assert labels_of(describe(version("k"), bytes.fromhex(vector["encoded"]))) == labels
    assert attributes_of(with_labels(version("k"), labels)).hex() == vector["encoded"]


def test_labels_may_grow():
    assert labels_of(describe(version("k"), bytes.fromhex(VECTORS["later_labels"]))).md5 == bytes(range(16))


@pytest.mark.parametrize("encoded", VECTORS["no_labels"])
def test_attributes_and_garbage_are_no_labels(encoded):
    assert labels_of(describe(version("k"), bytes.fromhex(encoded))) is NO_LABELS


def test_labels_that_no_note_holds_are_refused():
    with pytest.raises(UsageError, match="metadata"):
        with_labels(version("k"), Labels(headers=(("a", "x" * 8000),)))


def test_the_largest_tags_that_are_accepted_fit_beside_the_largest_other_labels():
    tags = (("a", "x" * 6891),)
    check_size((), tags)
    with pytest.raises(UsageError, match="tags"):
        check_size((), (("a", "x" * 6892),))
    sizes, renewal = ((5 * 2**30, 10_000),) * 64, (bytes(16), bytes(16))
    labels = Labels(bytes(16), False, Checksum("crc64nvme", bytes(64)), (), 10_000, sizes, bytes(8), False, renewal)
    assert labels_of(with_tags(with_labels(version("k"), labels), tags)).tags == tags


def test_tags_never_take_the_place_of_attributes_and_leave_no_labels_behind():
    with pytest.raises(RefusedError, match="owner and permissions"):
        with_tags(describe(version("k"), bytes.fromhex(VECTORS["no_labels"][0])), (("a", "b"),))
    assert with_tags(with_tags(version("k"), (("a", "b"),)), ()) == version("k")


def test_a_marker_is_frozen_and_neither_a_removal_nor_a_note_is_one():
    assert encode(marker(3).as_entry()).hex() == VECTORS["marker"]
    assert decode_removal(read_entry(bytes.fromhex(VECTORS["marker"]))) == marker(3)
    assert isinstance(decode_removal(removal(version("k", device=b"\xff" * 32))), Tombstone)
    assert isinstance(decode_removal(as_entries(stored(1))[1]), Note)


@pytest.mark.parametrize(
    ("name", "kind"), [("upload", UploadRecord), ("upload_with_tags", UploadRecord), ("part", PartRecord)]
)
def test_the_records_of_uploads_are_frozen_and_open_only_in_their_place(name, kind):
    vector = VECTORS[name]
    sealed, record = bytes.fromhex(vector["sealed"]), msgspec.convert(vector["fields"], kind)
    assert open_record(KEYS, vector["place"], kind, sealed) == record
    for place, data in ((vector["place"] + "0", sealed), (vector["place"], sealed[:-1]), (vector["place"], b"")):
        with pytest.raises(IntegrityError):
            open_record(KEYS, place, kind, data)


def test_a_marker_hides_a_path_until_a_later_version_comes_or_it_is_removed():
    hidden = view_of(stored(1), marker(2))
    assert (hidden.current, hidden.versions, hidden.removed) == (None, (stored(1),), ())
    assert view_of(stored(1), marker(2), stored(3)).current == stored(3)
    end = RemovalEntry("k", Dot(DESKTOP, 1, 0), 3, (marker(2).dot,))
    assert PathView.of("k", [*as_entries(stored(1)), marker(2).as_entry(), end]).current == stored(1)


def test_the_history_has_markers_in_their_places():
    layers = [stored(4), marker(3, DESKTOP), marker(2), stored(1)]
    assert history_of(view_of(*layers)) == history_of(view_of(*reversed(layers))) == layers


@pytest.mark.parametrize("versioning", Versioning)
def test_a_program_that_may_not_delete_ends_nothing(versioning):
    view, keeping = view_of(stored(1, replaceable=True)), VersionPolicy.of(versioning, may_destroy=False)
    assert overwrite(view, keeping, NOW) == Edit()
    assert delete(view, keeping, marker(2), NOW) == Edit((), marker(2))


def test_without_versioning_a_write_replaces_only_what_a_program_stored_so():
    old = stored(3, replaceable=True)
    view = view_of(version("k", 1), stored(2), old, stored(4, replaceable=True, until=NOW + 1))
    assert (
        overwrite(view, VersionPolicy.NOTHING, NOW) == overwrite(view, VersionPolicy.UNREPLACEABLE, NOW) == Edit((old,))
    )


def test_without_versioning_a_deletion_brings_no_older_version_to_light():
    plain, retained = version("k", 2), stored(1, until=NOW + 1)
    assert delete(view_of(plain), VersionPolicy.NOTHING, marker(3), NOW) == Edit((plain,))
    assert delete(view_of(plain, retained), VersionPolicy.NOTHING, marker(3), NOW) == Edit((plain,), marker(3))
    assert delete(view_of(plain, marker(3)), VersionPolicy.NOTHING, marker(4), NOW) == Edit()


def test_a_renewed_version_keeps_its_id_and_its_copy_does_not():
    renewed = version("k", 2)
    labels = Labels(renewal=(renewed.claim, b"first"))
    assert stable_version_id(renewed, labels) == b"first"
    assert stable_version_id(version("copy"), labels) == version("copy").id
