"""Listings: what was written comes back, and a change rewrites little."""

from __future__ import annotations

import random

import pytest

from capsa.core.catalog.entries import VersionEntry
from capsa.core.snapshots.listing import pages_of
from tests.core.catalog.samples import version
from tests.core.snapshots.listings import Listings


@pytest.mark.parametrize("count", [0, 1, 2, 127, 500, 5_000])
def test_what_is_written_comes_back(count: int) -> None:
    entries, listings = [version(f"folder/{number:06}") for number in range(count)], Listings()
    assert listings.read(listings.write(entries)) == entries


@pytest.mark.gate
def test_a_listing_depends_on_its_versions_alone_and_a_change_rewrites_little() -> None:
    rng, listings = random.Random(22), Listings()
    entries = {f"{rng.randrange(10**6):06}": 1 for _ in range(4_000)}
    root = listings.write(_versions(entries))
    whole = listings.written
    for night in range(2, 6):
        for path in rng.sample(sorted(entries), 5):
            del entries[path]
        for _ in range(5):
            entries[f"{rng.randrange(10**6):06}"] = night
        root = listings.write(_versions(entries), root)
        assert listings.written < whole / 2
        assert listings.read(root) == _versions(entries)
        anew = listings.write(_versions(entries))
        assert root is not None and anew is not None
        assert {leaf.child.page.id for leaf in listings.shelf.drive(pages_of(root))[0]} == {
            leaf.child.page.id for leaf in listings.shelf.drive(pages_of(anew))[0]
        }


def test_compact_leaves_are_of_about_one_size_and_an_insertion_rewrites_few() -> None:
    listings, entries = Listings(compact=True), {f"{number:06}": 1 for number in range(0, 6_000, 2)}
    root = listings.write(_versions(entries))
    assert max(leaf.child.entries for leaf in listings.shelf.drive(pages_of(root))[0]) < 80
    entries["003001"] = 2
    assert listings.read(listings.write(_versions(entries), root)) == _versions(entries)
    assert listings.written < 10


def test_no_page_is_too_large_whatever_the_paths() -> None:
    listings = Listings()
    entries = [version(f"{number:04}" + "k" * 1020) for number in range(1500)]
    root = listings.write(entries)
    assert listings.read(root) == entries


def _versions(entries: dict[str, int]) -> list[VersionEntry]:
    return [version(path, sequence) for path, sequence in sorted(entries.items())]
