"""Bucket policies in the catalog: frozen vectors, and when a policy ends."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsa.core.catalog.entries import Dot, read_entry
from capsa.core.catalog.removals import Marker
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind
from capsa.core.public.notes import newest_note, read_policy, write_policy
from tests.core.catalog.samples import DESKTOP, LAPTOP, removal, version

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "policies.json").read_text())
ENTRY, REMOVAL = (read_entry(bytes.fromhex(VECTORS[name])) for name in ("entry", "removal"))


def bucket_entries(*lives):
    """Return the entries of a bucket's own path, given when each version was added and removed (or None)."""
    entries = []
    for added, removed in lives:
        entries.append(folder := version("site", added, lamport=added, kind=Kind.FOLDER))
        if removed is not None:
            entries.append(removal(folder, removed, 1, lamport=removed))
    return entries


def policy_by(notes, bucket=None):
    return read_policy(newest_note(notes), PathView.of("site", bucket or bucket_entries((1, None))))


def test_the_notes_of_a_policy_and_of_its_removal_are_frozen():
    policy = policy_by([ENTRY])
    assert (policy.text, sorted(policy.readable)) == (VECTORS["text"], VECTORS["readable"])
    assert write_policy("site", policy, ENTRY.dot, ENTRY.lamport) == ENTRY
    assert write_policy("site", None, REMOVAL.dot, REMOVAL.lamport) == REMOVAL


@pytest.mark.parametrize("name", VECTORS["must_fail"])
def test_a_policy_that_is_not_understood_allows_nothing(name):
    assert policy_by([read_entry(bytes.fromhex(VECTORS["must_fail"][name]))]) is None


@pytest.mark.parametrize("device", [bytes(31) + b"\x01", b"\xff" * 32])
@pytest.mark.parametrize(("lamport", "is_public"), [(4, True), (5, False), (6, False)])
def test_a_removal_by_any_host_wins_unless_the_policy_is_newer(device, lamport, is_public):
    other = write_policy("site", None, Dot(device, 1, 0), lamport)
    assert bool(policy_by([ENTRY, other])) == bool(policy_by([other, ENTRY])) == is_public


@pytest.mark.parametrize(
    ("lives", "is_public"),
    [
        ([(1, 2), (4, None)], True),
        ([(1, 7), (7, 9), (9, None)], True),
        ([(1, 7)], False),
        ([(1, 7), (8, None)], False),
        ([(1, 7), (7, 8), (9, None)], False),
        ([(1, 5), (6, None)], False),
        ([(6, None)], False),
    ],
)
def test_a_policy_holds_only_while_its_bucket_has_existed_without_a_break(lives, is_public):
    assert bool(policy_by([ENTRY], bucket_entries(*lives))) == is_public


def test_a_restored_bucket_is_private_although_its_entry_has_the_time_of_the_original():
    restored = version("site", 9, lamport=1, kind=Kind.FOLDER)
    assert policy_by([ENTRY], [*bucket_entries((1, 7)), restored]) is None


def test_a_bucket_that_was_hidden_is_private_when_it_is_shown_again():
    marker = Marker("site", Dot(DESKTOP, 1, 0), 6, bytes(16), 0, on_folder=True).as_entry()
    shown_again = [*bucket_entries((1, None)), marker, removal(marker, device=LAPTOP)]
    assert PathView.of("site", shown_again).current and policy_by([ENTRY], shown_again) is None
