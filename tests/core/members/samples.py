"""A network, a device and its record, as in the frozen vectors."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from capsa.core.ids import NetworkId
from capsa.core.keys import DeviceKey, Ed25519Key
from capsa.core.members.statements import (
    NodeRecord,
)

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[2] / "vectors" / "statements.json").read_text("utf-8"))
SEEDS = {name: bytes.fromhex(seed) for name, seed in VECTORS["seeds"].items()}
NETWORK = NetworkId(bytes.fromhex(VECTORS["network"]))
FOUNDER, JOINER, ONE_TIME = (Ed25519Key(SEEDS[name]) for name in ("founder", "joiner", "one_time"))
FOUNDER_DEVICE, JOINER_DEVICE = (DeviceKey(SEEDS[name]) for name in ("founder_device", "joiner_device"))
RECORD = NodeRecord(
    owner=JOINER.public,
    addresses=("tcp://192.0.2.7:4747", "tcp://[2001:db8::1]:4747"),
    capacity=200_000_000_000,
    free=150_000_000_000,
    zone="attic",
    full=False,
    incarnation=5,
    name="laptop",
)
