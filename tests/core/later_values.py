"""Signed values with the fields and kinds of a later version."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from blake3 import blake3

from capsa.core.ids import NetworkId
from capsa.core.members.statements import STATEMENT_SIZE_MAX
from capsa.core.signatures import encode_signed, sign
from tests.core.cast import Cast

VECTORS: dict[str, list[Any]] = json.loads((Path(__file__).parents[1] / "vectors" / "growth.json").read_text("utf-8"))
MEMBERSHIP = [bytes.fromhex(signed) for signed in VECTORS["statements"]]
NETWORK = NetworkId(blake3(MEMBERSHIP[0]).digest())
UNREAD = [bytes.fromhex(vector["signed"]) for vector in VECTORS["unread"]]
GOSSIPED = [vector for vector in VECTORS["grown"] if vector["kind"] in ("record", "head")]
GROWN = [bytes.fromhex(vector["signed"]) for vector in GOSSIPED]
LARGE = encode_signed(sign(Cast("olga").device("anna"), "scroll", NETWORK, bytes(STATEMENT_SIZE_MAX)))
