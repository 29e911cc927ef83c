"""Attributes of files, and their frozen vectors."""

from __future__ import annotations

import json
import struct
from pathlib import Path

from capsa.core.files.attributes import (
    Account,
    Attributes,
)

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "attributes.json").read_text())
NOBODY = 0xFFFFFFFF


def acl(group, mask, others, *, users=(), groups=()):
    """Return an ACL in the layout of Linux; `users` and `groups` are pairs of a number and its permissions."""
    entries = [(1, 6, NOBODY), *((2, bits, one) for one, bits in users), (4, group, NOBODY)]
    entries += [*((8, bits, one) for one, bits in groups), (16, mask, NOBODY), (32, others, NOBODY)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


PLAIN = Attributes(0o644, Account(1000, "ann"), Account(100, "users"))
