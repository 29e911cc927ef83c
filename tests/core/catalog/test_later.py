"""Entries that a later capsa wrote: kept as they came, beside ordinary ones that go on as if they were alone."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsa.core.catalog.entries import NewerEntry, StoredEntry, VersionEntry, encode_entry, order_of, read_entry
from capsa.core.catalog.live import PathCompleter
from capsa.core.catalog.lookup import survey
from capsa.core.catalog.pages import PAGE_SIZE_MAX, Leaf, Page, PageRef, parse_page, seal_page
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor, look_up
from capsa.core.encoding import encode
from capsa.core.encryption import SEAL_OVERHEAD, unseal
from capsa.core.files.pages import Kind
from capsa.core.ids import ClaimId
from capsa.core.keys import Label
from capsa.errors import FormatError, IntegrityError
from tests.core.catalog.samples import DESKTOP, SECRET, Shelf, later, longer, removal, version
from tests.variants import some

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[2] / "vectors" / "later.json").read_text("utf-8"))[
    "catalog"
]
CLAIM = ClaimId(bytes(16))


def sealed(shelf: Shelf, page: Page) -> PageRef:
    child, new = seal_page(page, SECRET, CLAIM)
    shelf.blocks[new.id] = new.block
    return child.page


def shown(shelf: Shelf, *roots: PageRef | None) -> list[str]:
    cursor = UnionCursor(roots, PathRange())
    return [view.path for view in iter(lambda: shelf.drive(cursor.next_path()), None) if view.versions]


@pytest.mark.parametrize("vector", VECTORS["read"], ids=lambda vector: vector["why"])
def test_ordinary_entries_live_beside_later_ones(vector: dict[str, Any]) -> None:
    padded, shelf = bytes.fromhex(vector["plaintext"]), Shelf()
    page = parse_page(padded)
    assert isinstance(page, Leaf)
    assert [entry.key for entry in page.items] == vector["keys"]
    child, new = seal_page(page, SECRET, CLAIM)
    assert unseal(child.page.key, Label.SEAL_CATALOG_PAGE, new.block) == padded, "written back byte for byte"
    assert child.entries == len(vector["keys"])
    assert shown(shelf, sealed(shelf, page)) == vector["shown"]


@pytest.mark.parametrize("vector", VECTORS["refused"], ids=lambda vector: vector["why"])
def test_other_spellings_stay_refused(vector: dict[str, str]) -> None:
    with pytest.raises(FormatError):
        parse_page(bytes.fromhex(vector["plaintext"]))


@pytest.mark.parametrize("vector", VECTORS["read since"], ids=lambda vector: vector["why"])
def test_pages_that_the_first_version_refused_are_read(vector: dict[str, str]) -> None:
    assert parse_page(bytes.fromhex(vector["plaintext"])).entries == 3


def test_putting_and_removing_go_on_at_the_path_of_a_later_entry() -> None:
    shelf = Shelf()
    old, new = version("b"), version("b", 3)
    root = sealed(shelf, Leaf((version("a"), later("b", 0), longer(old), later("b", 2, 0, {"x": 1}), later("b/c"))))
    assert shelf.drive(survey([root], ["b"]))["b"].current == old
    assert shelf.drive(survey([root], ["b"]))["b"].clash(Kind.FILE) is None
    assert shelf.drive(survey([root], ["b/c"]))["b/c"].above == "b"
    update = shelf.insert(root, [new, removal(old, 3, 1)])
    view = shelf.drive(look_up([update.root], "b"))
    assert (view.versions, view.removed) == ((new,), (old,))
    assert update.entries == 7
    assert [entry for entry in shelf.read(update.root) if isinstance(entry, NewerEntry)] == [
        later("b", 0),
        longer(old),
        later("b", 2, 0, {"x": 1}),
        later("b/c"),
    ]
    siblings = PathCompleter([update.root], "")
    assert list(iter(lambda: shelf.drive(siblings.next_name()), None)) == ["a", "b"]


def test_a_later_entry_never_shares_its_dot() -> None:
    shelf = Shelf()
    root = sealed(shelf, Leaf((version("a"), later("b"))))
    with pytest.raises(IntegrityError, match="same name"):
        shelf.insert(root, [version("b")])


def test_a_full_page_of_both_takes_more() -> None:
    """A later version's entry may need a whole page, or all but a whole page, beside ordinary ones."""
    shelf = Shelf()
    small = [version(f"k{number:02}") for number in range(40)]
    room = PAGE_SIZE_MAX - 40 - sum(len(encode(entry)) for entry in small)
    large = later("k20/large", 1, 0, bytes(room - 100))
    full = Leaf(tuple(sorted((*small, large), key=order_of)))
    root = sealed(shelf, full)
    for added in ([version("k20/a")], [version(f"k20/{number:03}") for number in range(500)], [version("k99")]):
        update = shelf.insert(root, added, PAGE_SIZE_MAX)
        assert all(len(page.block) <= PAGE_SIZE_MAX + SEAL_OVERHEAD for page in update.pages)
        assert shelf.read(update.root) == sorted((*full.items, *added), key=order_of)
    alone = later("a", 1, 0, bytes(PAGE_SIZE_MAX - 64))
    update = shelf.insert(sealed(shelf, Leaf((alone,))), [version("a", 2), version("A")], PAGE_SIZE_MAX)
    assert shelf.read(update.root) == [version("A"), alone, version("a", 2)]


names = st.sampled_from(["a", "a/b", "b", "c", "e\u0301", "x/../y", "z\n"])
plain = st.builds(version, st.sampled_from(["a", "a/b", "b", "c"]), st.integers(1, 3), device=st.just(DESKTOP))
unknown = st.builds(later, names, st.integers(1, 9), st.integers(0, 3), st.binary(max_size=300))


@pytest.mark.gate
@settings(max_examples=some(60))
@given(
    st.lists(plain | plain.map(longer) | unknown, unique_by=order_of, min_size=1, max_size=25),
    st.lists(st.lists(plain.map(lambda entry: msgspec.structs.replace(entry, dot=version("", 20).dot)), max_size=9)),
)
def test_any_mixture_is_kept_whole_through_any_updates(
    there: list[StoredEntry], batches: list[list[VersionEntry]]
) -> None:
    shelf = Shelf()
    root: PageRef | None = sealed(shelf, Leaf(tuple(sorted(there, key=order_of))))
    model = {order_of(entry): encode_entry(entry) for entry in there}
    for batch in batches:
        new = {entry.key: entry for entry in batch if order_of(entry) not in model}
        update = shelf.insert(root, new.values())
        root = update.root
        model |= {order_of(entry): encode_entry(entry) for entry in new.values()}
        assert update.entries == len(model)
    assert [encode_entry(entry) for entry in shelf.read(root)] == [model[order] for order in sorted(model)]
    ordinary = {path for path, _ in model if path not in ("x/../y", "z\n", "e\u0301")}
    seen = set(shown(shelf, root))
    assert seen == {e.key for e in map(read_entry, model.values()) if not isinstance(e, NewerEntry) or e.known}
    assert seen <= ordinary
