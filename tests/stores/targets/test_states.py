"""Decisions about the states of a target depend only on those that are authentic."""

from __future__ import annotations

import pytest

from capsa.core.targets.layout import StateName, next_state_name, parity_path, prefix_of
from capsa.core.targets.state import NONCE_SIZE, TargetState, seal_state
from capsa.stores.bucket.base import UnreadableError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.states import list_states
from capsa.testing.world.places import SimDrive
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.world import simulate

PREFIX, KEY, DAY = "0123456789abcdef", bytes(32), 86400
STATE = TargetState(b"", (), (), (), (), (), (), ())
LAST = 10**10 - 1


def name(number, day=0):
    return StateName(PREFIX, number, day * DAY)


@pytest.mark.parametrize(
    ("authentic", "stray", "outdated"),
    [
        ([name(1, 1), name(2, 2)], [name(3, 3), name(4, 4)], []),
        ([name(1, 1), name(3, 50), name(4, 51)], [name(2, 2)], []),
        ([name(1, 1), name(20, 50), name(21, 51)], [name(number, 2) for number in range(2, 20)], []),
        ([name(1, 1), name(3, 3), name(4, 51)], [name(2, 2)], [name(1, 1), name(2, 2)]),
    ],
    ids=["the spare state stays", "a stray replaces nothing", "nor do many", "a damaged state goes in its turn"],
)
def test_thinning_depends_only_on_authentic_states(authentic, stray, outdated):
    async def main(world):
        drive, host = SimDrive(), world.host("ann")
        drive.objects = {str(one): seal_state(STATE, KEY, one, bytes(NONCE_SIZE)) for one in authentic}
        drive.objects |= dict.fromkeys(map(str, stray), b"junk")
        listing = await list_states(Requests(drive, host.clock, SeededEntropy(0, "pauses")), KEY)
        return await listing.authentic[PREFIX].outdated(now=52 * DAY, ripe=20 * DAY)

    assert simulate(main, 0) == outdated


@pytest.mark.parametrize(
    ("last", "taken", "expected"),
    [
        (None, set(), name(1, 5)),
        (name(7), {7, 9, LAST}, name(8, 5)),
        (name(7), {7, 8, 9}, name(10, 5)),
        (name(LAST, 6), {LAST}, StateName(PREFIX, LAST, 6 * DAY + 1)),
    ],
)
def test_the_next_name_follows_the_last_authentic_one(last, taken, expected):
    assert next_state_name(PREFIX, last, taken, 5 * DAY) == expected


def test_only_names_that_capsa_writes_belong_to_a_prefix():
    own = [
        str(name(1)),
        f"{name(1)}.12-0.part",
        f"{PREFIX}/reserve/0",
        f"{PREFIX}/writers/v1-{1:010}-{PREFIX}-{PREFIX}",
    ]
    other = [f"{PREFIX}/reserve/0.txt", f"{PREFIX}/reserve/0.part", f"{PREFIX}/writers/v2-x", "other/reserve/0", ""]
    assert [prefix_of(one) for one in (*own, *other)] == [PREFIX] * len(own) + [None] * len(other)


SEALED = seal_state(STATE, KEY, name(1), bytes(NONCE_SIZE))
STALE = seal_state(TargetState(b"deleted", (), (), (), (), (), (), ()), KEY, name(1), b"n" * NONCE_SIZE)


class UnreadableStates(SimDrive):
    async def get(self, name, start, stop):
        if name.startswith("states/"):
            raise UnreadableError
        return await super().get(name, start, stop)


@pytest.mark.parametrize(
    ("kind", "original", "spare", "is_found"),
    [
        pytest.param(SimDrive, bytes(len(SEALED)), SEALED, True, id="zeroed"),
        pytest.param(SimDrive, SEALED[:20], SEALED, True, id="truncated"),
        pytest.param(UnreadableStates, SEALED, SEALED, True, id="unreadable"),
        pytest.param(SimDrive, SEALED, STALE, True, id="intact beside a stale spare"),
        pytest.param(SimDrive, SEALED[:20], STALE, False, id="truncated beside a stale spare"),
        pytest.param(UnreadableStates, SEALED, STALE, False, id="unreadable beside a stale spare"),
        pytest.param(SimDrive, b"", seal_state(STATE, KEY, name(2), bytes(NONCE_SIZE)), False, id="a renamed spare"),
    ],
)
def test_a_spare_replaces_only_the_damaged_state_that_it_is_a_copy_of(kind, original, spare, is_found):
    async def main(world):
        drive = kind()
        drive.objects = {str(name(1)): original, parity_path(str(name(1))): spare}
        return await list_states(Requests(drive, world.host("ann").clock, SeededEntropy(0, "pauses")), KEY)

    assert simulate(main, 0).newest == [(name(1), STATE)] * is_found
