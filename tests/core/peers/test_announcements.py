"""Names in a local network: members read them, others do not."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from capsa.core.peers.announcements import Announcer

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[2] / "vectors" / "announcements.json").read_text())
DAY = 86400


@pytest.mark.parametrize("vector", VECTORS["names"])
def test_vectors(vector: dict[str, Any]) -> None:
    announcer = Announcer(bytes.fromhex(vector["secret"]))
    host, nonce = bytes.fromhex(vector["host"]), bytes.fromhex(vector["nonce"])
    name = announcer.name(host, vector["port"], nonce=nonce, now=vector["now"])
    assert name == vector["name"]
    assert len(name) <= 63
    for days in (-1, 0, 1):
        assert announcer.read(name, vector["now"] + days * DAY) == (host, vector["port"])


@pytest.mark.parametrize("vector", VECTORS["fails"], ids=lambda vector: vector["why"])
def test_what_no_member_says_now_is_ignored(vector: dict[str, Any]) -> None:
    assert Announcer(bytes.fromhex(vector["secret"])).read(vector["name"], vector["now"]) is None
