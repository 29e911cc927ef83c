"""The descriptor and the states of a target, and which states are deleted."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.core.encoding import encode, without_added
from capsa.core.keys import OwnerKeys
from capsa.core.targets.deletion import outdated_states
from capsa.core.targets.layout import Descriptor, StateName, parse_state_names
from capsa.core.targets.state import OmittedClaims, TargetState, open_state, seal_state, state_key
from capsa.errors import FormatError, HomeError, IntegrityError
from tests.fuzz.targets.notes import vectors_of

VECTORS = vectors_of("targets")
KEY, SEALED = bytes.fromhex(VECTORS["key"]), bytes.fromhex(VECTORS["state"])
NAME = StateName("0123456789abcdef", 7, 1_800_000_000)
STATE = TargetState(
    b"founding",
    (b"statement",),
    (b"record",),
    (b"head",),
    (b"s" * 32,),
    (b"p" * 32, b"q" * 32),
    (b"q" * 32,),
    (b"release",),
)
DAY = 86400


def test_a_state_is_frozen():
    assert state_key(OwnerKeys.from_entropy(bytes(range(32)))) == KEY
    assert seal_state(STATE, KEY, NAME, bytes(range(12))) == SEALED
    assert open_state(SEALED, KEY, NAME) == STATE and "sss" not in repr(STATE)


def test_the_omitted_claims_of_a_state_are_frozen_and_a_reason_for_a_new_one():
    state = replace(STATE, omitted=(OmittedClaims(b"p" * 32, (b"c" * 16,)),))
    assert encode(without_added(state, 2)).endswith(bytes.fromhex("90 91 92 c420" + "70" * 32 + "91 c410" + "63" * 16))
    assert open_state(seal_state(state, KEY, NAME, bytes(12)), KEY, NAME) == state
    assert state.digest != STATE.digest


def test_the_acknowledged_losses_of_a_state_are_frozen_and_a_reason_for_a_new_one():
    state = replace(STATE, acknowledged=(b"h" * 32,))
    assert encode(without_added(state, 1)).endswith(bytes.fromhex("90 90 91 c420" + "68" * 32))
    assert open_state(seal_state(state, KEY, NAME, bytes(12)), KEY, NAME) == state
    assert state.digest != STATE.digest


def test_the_superseded_heads_of_a_state_are_frozen():
    state = replace(STATE, superseded=((b"h" * 32, 7),))
    assert encode(state).endswith(bytes.fromhex("90 90 90 91 92 c420" + "68" * 32 + "07"))
    assert open_state(seal_state(state, KEY, NAME, bytes(12)), KEY, NAME) == state


def test_the_unasked_members_of_a_state_are_a_reason_for_a_new_one():
    state = replace(STATE, unasked=(b"n" * 32,))
    assert open_state(seal_state(state, KEY, NAME, bytes(12)), KEY, NAME) == state
    assert state.digest != STATE.digest


@pytest.mark.parametrize(
    ("sealed", "key", "name"),
    [(b"", KEY, NAME), (SEALED[:-1], KEY, NAME), (SEALED, bytes(32), NAME), (SEALED, KEY, replace(NAME, number=8))],
    ids=["empty", "cut", "another owner", "renamed"],
)
def test_a_state_opens_only_whole_with_its_key_and_under_its_name(sealed, key, name):
    with pytest.raises(IntegrityError):
        open_state(sealed, key, name)


def test_states_are_ordered_by_number_whatever_the_clock_said_and_other_files_are_ignored():
    later = replace(NAME, number=8, time=0)
    assert parse_state_names([str(later), VECTORS["name"], *VECTORS["bad_names"]]) == {NAME.prefix: [NAME, later]}


def test_a_descriptor_is_frozen():
    descriptor = Descriptor.parse(VECTORS["descriptor"].encode())
    assert (descriptor.folder, descriptor.name, descriptor.bin_days) == ("capsa-target/00112233445566ff", "USB-1", 30)
    assert descriptor.encode().decode() == VECTORS["descriptor"]
    with pytest.raises(HomeError, match="newer capsa"):
        Descriptor.parse(b'{"version": 3}')


@pytest.mark.parametrize("text", VECTORS["bad_descriptors"], ids=range(5))
def test_a_damaged_descriptor_is_refused(text):
    with pytest.raises(FormatError):
        Descriptor.parse(text.encode())


def test_a_state_stays_until_its_successor_is_as_old_as_the_bin_and_the_last_two_always_do():
    states = [StateName("p", number, day * DAY) for number, day in enumerate((1, 2, 50, 51, 52))]
    assert outdated_states(states, now=60 * DAY, ripe=29 * DAY) == states[:1]
    assert outdated_states(states, now=900 * DAY, ripe=29 * DAY) == states[:1]
    assert outdated_states(states, now=900 * DAY, ripe=869 * DAY) == states[:3]
