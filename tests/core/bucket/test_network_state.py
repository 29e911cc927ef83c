"""The object with the members and heads in a bucket is frozen."""

from __future__ import annotations

import pytest

from capsa.core.bucket.network_state import NetworkState, open_network_state, parse_names, seal_network_state
from capsa.errors import IntegrityError, RefusedError
from tests.fuzz.targets.notes import vectors_of

VECTORS = vectors_of("network_state")
[NAME], SEALED = parse_names([VECTORS["name"]]), bytes.fromhex(VECTORS["sealed"])
SECRETS = [bytes.fromhex(secret) for secret in VECTORS["secrets"]]
STATE = NetworkState(*(tuple(map(bytes.fromhex, VECTORS[field])) for field in ("statements", "records", "heads")))


def test_it_is_written_as_its_vector_and_each_secret_opens_it():
    assert seal_network_state(STATE, SECRETS, NAME, bytes.fromhex(VECTORS["key"])) == SEALED
    assert (str(NAME), STATE.fingerprint(SECRETS)) == (VECTORS["name"], NAME.fingerprint)
    assert [open_network_state(SEALED, [secret], NAME) for secret in SECRETS] == [STATE, STATE]
    assert not any(value in SEALED for value in (*SECRETS, *STATE.statements, *STATE.records, *STATE.heads))


def test_another_secret_is_refused():
    with pytest.raises(RefusedError):
        open_network_state(SEALED, [bytes(32)], NAME)


def test_other_names_are_ignored():
    assert not parse_names(VECTORS["names_must_fail"].values())


@pytest.mark.parametrize("case", VECTORS["must_fail"])
def test_damaged_or_renamed_objects_are_refused(case):
    name, sealed = VECTORS["must_fail"][case]
    with pytest.raises(IntegrityError):
        open_network_state(bytes.fromhex(sealed), SECRETS, *parse_names([name]))
