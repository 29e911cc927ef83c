"""Attributes: their frozen form, the notes that carry them, and modes that stand in for an ACL."""

from __future__ import annotations

import itertools

import pytest
from msgspec.structs import replace

from capsa.core.catalog.entries import Dot, RemovalEntry
from capsa.core.catalog.notes import as_entries, attributes_of, describe, note_on, read_attributes
from capsa.core.catalog.view import PathView
from capsa.core.encoding import decode, encode
from capsa.core.files.attributes import (
    ACCESS_ACL,
    ATTRIBUTES_SIZE_MAX,
    Account,
    Attributes,
    Extras,
    Tag,
    renumbered,
    without_acl,
    without_group,
)
from capsa.errors import FormatError
from tests.core.catalog.samples import version
from tests.core.files.sample_attributes import PLAIN, VECTORS, acl

EXTENDED = ((ACCESS_ACL, acl(0, 6, 0, users=[(1001, 6)])), (b"user.tags", b"tax"))
RICH = replace(PLAIN, mode=0o4660, rare=Extras(7, True, (1, 3), EXTENDED, (b"user.big",), (Account(1001, "ben"),)))


def test_attributes_and_their_note_are_written_as_ever():
    assert [PLAIN.encode().hex(), RICH.encode().hex()] == [VECTORS["plain"], VECTORS["rich"]]
    assert Attributes.parse(bytes.fromhex(VECTORS["rich"])) == RICH
    bare, note = as_entries(describe(version("a"), RICH.encode()))
    assert (bare, encode(note).hex()) == (version("a"), VECTORS["note"])


@pytest.mark.parametrize("case", VECTORS["fails"], ids=lambda case: case["why"])
def test_invalid_attributes_count_as_none(case):
    with pytest.raises(FormatError):
        Attributes.parse(bytes.fromhex(case["attributes"]))
    assert read_attributes(describe(version("a"), bytes.fromhex(case["attributes"]))) is None


def test_the_newest_note_counts_for_its_own_version_and_removes_nothing():
    old, new = version("a"), replace(version("a", 2), root=b"\x07" * 32)
    later = note_on(describe(old, RICH.encode()), Dot(old.dot.device, 3, 0), 3)
    for entries in itertools.permutations([*as_entries(describe(old, PLAIN.encode())), new, later]):
        view = PathView.of("a", entries)
        assert [*map(read_attributes, view.versions)] == [None, RICH]
        assert (view.removed, view.removals) == ((), ())


def test_what_is_too_long_is_named_and_the_rest_fits_a_note():
    many = [(b"user.%d" % number, b"v" * 1000) for number in range(9)]
    stored = replace(
        RICH, rare=replace(RICH.extras, extended=(*EXTENDED, (b"user.fork", bytes(60_000)), *many))
    ).encode()
    extras = Attributes.parse(stored).extras
    assert ATTRIBUTES_SIZE_MAX - 1000 < len(stored) <= ATTRIBUTES_SIZE_MAX
    assert b"user.fork" in extras.unread
    assert set(EXTENDED) < set(extras.extended)
    longest = b"\x01" * ATTRIBUTES_SIZE_MAX
    bare, note = as_entries(describe(version("a"), longest))
    assert (
        attributes_of(PathView.of("a", [bare, decode(RemovalEntry, encode(note), size_max=2**16)]).current) == longest
    )


@pytest.mark.parametrize(
    ("mode", "entries", "narrowed"),
    [
        (0o660, acl(0, 6, 0, users=[(5, 6)]), 0o600),  # the group's bits are the mask
        (0o664, acl(4, 6, 4, users=[(5, 6)]), 0o644),
        (0o644, acl(4, 4, 4, users=[(5, 0)]), 0o600),  # one user is shut out
        (0o644, acl(4, 4, 4, groups=[(5, 0)]), 0o640),
        (0o2604, acl(6, 0, 4, users=[(5, 6)]), 0o2600),  # by the mask
    ],
)
def test_a_mode_without_its_acl_lets_nobody_new_in(mode, entries, narrowed):
    assert without_acl(mode, entries) == narrowed


@pytest.mark.parametrize(("mode", "narrowed"), [(0o640, 0o600), (0o604, 0o600), (0o664, 0o644), (0o2775, 0o755)])
def test_a_mode_with_another_group_lets_nobody_new_in(mode, narrowed):
    assert without_group(mode) == narrowed


def test_an_acl_gets_the_numbers_of_this_computer_in_their_order():
    here = {(Tag.USER, 5): 9, (Tag.USER, 6): 8, (Tag.GROUP, 5): 1}
    stored = acl(4, 6, 0, users=[(5, 6), (6, 4)], groups=[(5, 2)])
    assert renumbered(stored, lambda *who: here[who]) == acl(4, 6, 0, users=[(8, 4), (9, 6)], groups=[(1, 2)])
    assert renumbered(stored, lambda *_: None) is None
