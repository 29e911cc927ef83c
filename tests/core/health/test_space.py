"""The ranking of what takes space."""

from __future__ import annotations

import pytest

from capsa.core.health.space import SIZE_MIN, Place, PlaceKind, SpaceUse, Use, is_out_of_space, rank

MB = 1_000_000
USB = Place(PlaceKind.TARGET, ("usb",), short=True)
USES = [
    SpaceUse(Use.BIN, 2 * MB, local_size=2 * MB),
    SpaceUse(Use.CURRENT, 9 * MB, "docs", local_size=9 * MB, is_backup=True),
    SpaceUse(Use.LOCAL_COPY, 9 * MB, "docs", local_size=9 * MB),
    SpaceUse(Use.EXCLUDED, 7 * MB, "films"),
    SpaceUse(Use.MEMBER, 5 * MB, "Ben", local_size=5 * MB),
    SpaceUse(Use.TARGET_BIN, 4 * MB, "usb"),
    SpaceUse(Use.TARGET_BIN, 3 * MB, "nas"),
    SpaceUse(Use.OLDER, SIZE_MIN - 1, "docs", local_size=SIZE_MIN - 1),
]


@pytest.mark.parametrize(
    ("place", "commands"),
    [
        (Place(PlaceKind.COMPUTER, short=True), ["free local-copy docs", "evict Ben", "bin empty"]),
        (USB, ["du", "free excluded films --target usb", "bin empty --target usb"]),
        (Place(PlaceKind.HOLDERS, ("Ben",), short=True), ["du", "free excluded films --keep-bin"]),
    ],
)
def test_a_place_lists_only_what_takes_its_own_space_the_largest_first(place, commands):
    items = rank(USES, place, 30).items
    assert [" ".join(remedy.words) for item in items for remedy in item.advice.remedies] == commands


def test_many_large_folders_do_not_hide_what_can_be_freed():
    folders = [SpaceUse(Use.CURRENT, 9 * MB, str(number)) for number in range(20)]
    items = rank([*folders, SpaceUse(Use.DELETED, MB, "docs")], USB, 30).items
    assert [item.use for item in items] == [Use.CURRENT] * 3 + [Use.DELETED]


def test_a_full_computer_does_not_make_its_target_full():
    assert is_out_of_space("usb", "usb is full.")
    assert not is_out_of_space("usb", "The disk is full.")
