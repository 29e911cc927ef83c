"""Listings of current keys: they skip removed ones, and follow the order of exact names."""

from __future__ import annotations

import random
from functools import partial

import pytest

from capsa.core.catalog.entries import Dot
from capsa.core.catalog.live import LiveCursor
from capsa.core.catalog.name_order import NameCursor
from capsa.core.catalog.removals import Marker
from capsa.core.catalog.scan import PathRange
from capsa.core.files.exact_names import name_of_path, path_of_name
from capsa.core.files.pages import Kind
from capsa.errors import UsageError
from tests.core.catalog.samples import DESKTOP, LAPTOP, Shelf, removal, version

PARTS = [
    "a",
    "a.b",
    "a b",
    "a0",
    "b",
    "\u00e9",
    "e\u0301",
    "e",
    "ez",
    "e\u0301z",
    "\u00e9a",
    "a\u4e2d",
    "a\u212b",
    "\U0001f600",
]


def listed(shelf, roots, paths, spent):
    shelf.forget()
    return [view.path for view in shelf.drive(LiveCursor(roots, paths, spent).next_paths(10**6))]


def test_the_second_listing_reads_few_pages_however_many_paths_were_removed():
    shelf, spent = Shelf(), set()
    gone = [version(f"gone/{number:05}", index=number) for number in range(1500)]
    ends = [removal(one, index=index) for index, one in enumerate(gone)]
    root = shelf.insert(None, [version("a"), *gone, *ends, version("z", 3)]).root
    assert listed(shelf, [root], PathRange(), spent) == ["a", "z"]
    assert len(shelf.asked) > 400
    root = shelf.insert(root, [version("gone/00700", 4)]).root
    assert listed(shelf, [root], PathRange(), spent) == ["a", "gone/00700", "z"]
    assert len(shelf.asked) < 100


@pytest.mark.parametrize("seed", range(6))
def test_spent_pages_never_hide_a_path_whatever_two_devices_do(seed):
    rng, shelf, spent = random.Random(seed), Shelf(), set()
    roots, versions, hidden = {LAPTOP: None, DESKTOP: None}, {}, {}
    for step in range(1, 25):
        device, first, entries = rng.choice([LAPTOP, DESKTOP]), rng.randrange(60), []
        deed, count = rng.choice(["put", "remove", "remove", "hide", "show"]), rng.choice([1, 40])
        for path in (f"{number:02}" for number in range(first, first + count)):
            place = partial(removal, sequence=step, device=device, lamport=step)
            if deed == "put":
                entries.append(version(path, step, len(entries), device=device))
                versions.setdefault(path, []).append(entries[-1])
                hidden.pop(path, None)
            elif deed == "remove":
                entries += [place(one, index=len(entries) + n) for n, one in enumerate(versions.pop(path, ()))]
            elif deed == "hide" and path not in hidden:
                hidden[path] = Marker(path, Dot(device, step, len(entries)), step, bytes(16), 0)
                entries.append(hidden[path].as_entry())
            elif deed == "show" and path in hidden:
                entries.append(place(hidden.pop(path).as_entry(), index=len(entries)))
        roots[device] = shelf.insert(roots[device], entries).root
        for paths in (PathRange.under(str(rng.randrange(9))), PathRange()):
            wanted = sorted(path for path in versions if path not in hidden and path in paths)
            assert listed(shelf, roots.values(), paths, spent) == wanted


@pytest.mark.parametrize("seed", range(8))
def test_names_come_in_the_order_of_their_bytes_from_any_place(seed):
    rng, shelf = random.Random(seed), Shelf()

    def any_name():
        return "/".join(rng.choices(PARTS, k=rng.randint(1, 3))) + rng.choice(["", "", "/"])

    names = {path_of_name(name): name for name in (any_name() for _ in range(60))}
    kinds = {path: Kind.FOLDER if name.endswith("/") else Kind.FILE for path, name in names.items()}
    root = shelf.insert(None, [version(path, index=n, kind=kinds[path]) for n, path in enumerate(names)]).root
    for _ in range(25):
        prefix, low, later = any_name()[: rng.randrange(4)], *sorted(any_name()[: rng.randrange(9)] for _ in "12")
        cursor = NameCursor(
            partial(LiveCursor, [root]), lambda view: ["/" * (view.current.kind is Kind.FOLDER)], prefix, low
        )
        wanted = sorted((one for one in names.values() if one.startswith(prefix) and one >= low), key=str.encode)
        found = []
        while item := shelf.drive(cursor.next_name()):
            found.append(item[0])
            if len(found) == 2 and later > item[0]:
                cursor.skip_to(later)
                wanted[2:] = [one for one in wanted[2:] if one >= later]
        assert found == wanted


@pytest.mark.parametrize("name", [*PARTS, "b/e\u0301/\u00e9", "x" * 255])
def test_a_name_comes_back_byte_for_byte(name):
    assert name_of_path(path_of_name(name)) == name


@pytest.mark.parametrize("name", ["a//b", "/a", "a/./b", "a/..", "a\n", "a\x85", "x" * 256, "a\U0010fe80", "a//"])
def test_a_name_that_no_path_stands_for_is_refused(name):
    with pytest.raises(UsageError):
        path_of_name(name)
