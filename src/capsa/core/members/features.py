"""Which newer formats each node can read, so that nodes write only what the others understand.

A node says this in its hello, and in a statement for nodes that are away. A newer form may be written once every node
that must read it can; until then, forms are used that all know.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from capsa.core.ids import NodeId
from capsa.core.members.statements import KIND_FEATURES, Features, digest, read_statement
from capsa.core.signatures import Signed
from capsa.errors import FormatError

GROWTH: Final = "growth"
"""Ignores further fields of signed values and pages, and passes on unchanged what it does not understand."""

SUCCESSION: Final = "succession"
"""Knows that an owner may take over from the founder (`capsa.core.members.succession`)."""

SECRETS: Final = "secrets"
"""Takes a new secret of the network (`capsa.core.members.secrets`)."""

PACKS: Final = "packs"
"""Reads packed files (`capsa.core.files.packs`) and compact pages of catalogs."""

FEATURES: Final = (GROWTH, SUCCESSION, SECRETS, PACKS)
"""All newer formats that this version can read."""

REPAIR: Final = "repair"
"""The node makes missing copies of blocks whose home is gone."""

SUMS: Final = "sums"
"""The node tells the sums of what it holds (`capsa.core.copies.inventories`)."""

RETENTION: Final = "retention"
"""The node proves and takes blocks of claims that were released, as long as they are retained."""

RELAYED: Final = "relayed"
"""The node accepts connections that a member passes on (`capsa.core.peers.relays`)."""

RELAY: Final = "relay"
"""The node passes on connections between others. Its operator decides that, so it is not among `ABILITIES`."""

METERED: Final = "metered"
"""The node pays for each read, so routine audits ask it for few proofs. Only a store in a bucket says so."""

DIAL_BACK: Final = "dial-back"
"""The node tells others whether they can be dialled (`capsa.net.dial_back`)."""

PROBES: Final = "probes"
"""The node takes part in probing (`capsa.core.peers.rumours`)."""

PUBLICATIONS: Final = "publications"
"""The node keeps what members publish, and hands it on (`capsa.core.publications`)."""

LARGE_RECORDS: Final = "large-records"
"""The node takes records and frames of a megabyte (`capsa.core.wire.records`)."""

ABILITIES: Final = (*FEATURES, REPAIR, SUMS, RETENTION, RELAYED, DIAL_BACK, PROBES, PUBLICATIONS, LARGE_RECORDS)
"""All that a node says in its hello: what it can read and what it does."""

_BIN: Final = "bin-days="


def bin_feature(days: int) -> str:
    """Return the name by which a node states that it keeps removed blocks and old heads for so many days."""
    return f"{_BIN}{days}"


def bin_days_of(names: Iterable[str]) -> int | None:
    """Return the days that a node states among its features; None if it states none."""
    return next((int(name[len(_BIN) :]) for name in names if re.fullmatch(f"{_BIN}[1-9][0-9]{{0,3}}", name)), None)


def said_features(statements: Iterable[Signed]) -> dict[NodeId, Features]:
    """Return what each device said last of what it can; of two statements of one second the greater digest counts."""
    last: dict[NodeId, tuple[int, bytes, Features]] = {}
    for signed in statements:
        body = _read(signed) if signed.kind == KIND_FEATURES else None
        if body is not None:
            node, said = NodeId(signed.signer), (body.created, digest(signed), body)
            last[node] = max(last.get(node, said), said, key=lambda each: each[:2])
    return {node: body for node, (_, _, body) in last.items()}


def nodes_without(feature: str, readers: Iterable[NodeId], can: Mapping[NodeId, Collection[str]]) -> list[NodeId]:
    """Return those who must read a form and cannot, as far as is known: none, and it may be written."""
    return sorted(node for node in set(readers) if feature not in can.get(node, ()))


def _read(signed: Signed) -> Features | None:
    """Return the body; None if it is a later version's that cannot be read."""
    try:
        body = read_statement(signed)
    except FormatError:
        return None
    assert isinstance(body, Features)
    return body
