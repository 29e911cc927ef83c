"""The reply that carries releases, with and without its optional field."""

from __future__ import annotations

import json

import msgspec
import pytest

from capsa.core.messages import Releases
from capsa.core.wire.envelope import Codec
from tests.core.wire.samples import body
from tests.fuzz.targets.notes import vectors_of


@pytest.mark.parametrize("vector", vectors_of("releases")["messages"], ids=["earlier form", "with withheld claims"])
def test_the_reply_with_releases_is_frozen(vector):
    message = Codec((Releases,)).decode(body(vector["code"], bytes.fromhex(vector["body"])))
    assert json.loads(msgspec.json.encode(msgspec.structs.asdict(message))) == vector["fields"]
