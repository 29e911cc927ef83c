"""The requests for blocks, with and without their optional fields."""

from __future__ import annotations

import json

import msgspec
import pytest

from capsa.core.control.commands import FetchSeveral
from capsa.core.messages import Get, GetSeveral
from capsa.core.wire.envelope import Codec
from tests.core.wire.samples import body
from tests.fuzz.targets.notes import vectors_of


@pytest.mark.parametrize("vector", vectors_of("reads")["messages"], ids=lambda vector: vector["kind"])
def test_requests_for_blocks_are_frozen(vector):
    message = Codec((Get, GetSeveral, FetchSeveral)).decode(body(vector["code"], bytes.fromhex(vector["body"])))
    assert type(message).__name__ == vector["kind"]
    assert json.loads(msgspec.json.encode(msgspec.structs.asdict(message))) == vector["fields"]
