"""Frozen messages between a command and its node, which may be of another version."""

from __future__ import annotations

import json

import msgspec
import pytest

from capsa.core.wire.envelope import Codec
from capsa.errors import ProtocolError
from tests.core.wire.samples import body
from tests.fuzz.targets.notes import vectors_of
from tests.messages import COMMAND_MESSAGES

CODEC = Codec(COMMAND_MESSAGES)
_SUBJECTS = ("adjustments", "commits", "drills", "grades", "inheritance", "last_copies", "packs", "visits", "way_back")


def all_of(kind):
    return [vector for name in _SUBJECTS for vector in vectors_of(name)[kind]]


@pytest.mark.parametrize("vector", all_of("messages"), ids=lambda vector: vector["kind"])
def test_messages_are_frozen(vector):
    """Fields may be added at the end."""
    message = CODEC.decode(body(vector["code"], bytes.fromhex(vector["body"])))
    fields = json.loads(msgspec.json.encode(msgspec.structs.asdict(message)))
    assert type(message).__name__ == vector["kind"]
    if vector["kind"] in ("GradeSummary", "KeepCount"):  # a count and its marks have grown
        for marks in filter(None, (fields.get("marks"), fields["count"] and fields["count"][2])):
            assert marks.pop() == ""
        assert not fields["count"] or [fields["count"].pop() for _ in range(6)] == [0, [], [], [], [], []]
    if vector["kind"] == "Grades":  # each detail has grown by `waived`, `watched` and three fields on targets
        assert all([detail.pop() for _ in range(5)] == [None, False, [], False, 0] for detail in fields["details"])
    assert list(fields.items())[: len(vector["fields"])] == list(vector["fields"].items())


@pytest.mark.parametrize("vector", all_of("messages_must_fail"), ids=lambda vector: vector["why"])
def test_bodies_that_break_the_rules(vector):
    with pytest.raises(ProtocolError):
        CODEC.decode(body(vector["code"], bytes.fromhex(vector["body"])))
