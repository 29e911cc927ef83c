"""The records of peers, and the list of those to dial."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsa.core.keys import DeviceKey
from capsa.core.mesh import directory
from capsa.core.mesh.records import PeerFacts, parse_record, sign_record
from capsa.errors import IntegrityError
from tests.messages import MESH_MESSAGES

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "peers.json").read_text("utf-8"))
NETWORK = bytes(32)


def record(number, address="tcp://example.net:7000"):
    return sign_record(DeviceKey(bytes([number]) * 32), NETWORK, PeerFacts(bytes(16), "Ann", (address,)))


def test_the_record_and_the_messages_are_frozen():
    assert parse_record(bytes.fromhex(VECTORS["record"]), NETWORK) == record(1)
    assert {kind.__name__: [kind.code, *kind.__struct_fields__] for kind in MESH_MESSAGES} == VECTORS["messages"]


@pytest.mark.parametrize("case", VECTORS["refused"])
def test_a_wrong_record_is_refused(case):
    with pytest.raises(IntegrityError):
        parse_record(bytes.fromhex(VECTORS["refused"][case]), NETWORK)


def test_a_full_directory_drops_the_record_that_expires_first(monkeypatch):
    monkeypatch.setattr(directory, "RECORDS_MAX", 2)
    known = directory.Directory()
    for now, number in enumerate([1, 2, 1, 3]):
        known.add(record(number), now)
    assert known.due(4) == [record(1), record(3)]
    assert known.due(directory.LIFETIME_SECONDS + 2) == [record(3)]


def test_only_a_new_record_ends_the_backoff_and_silent_peers_are_dialled_last():
    known = directory.Directory()
    for number in (1, 2):
        known.add(record(number), 0)
        known.postpone(record(number), 0)
    known.add(record(1), 0)
    known.add(moved := record(2, "tcp://example.org:7000"), 0)
    assert known.due(0) == [moved]
    assert known.due(1) == [moved, record(1)]
