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
"""The feature flag of nodes that ignore unknown fields, and forward unknown signed values unchanged."""

SUCCESSION: Final = "succession"
"""The feature flag of nodes that accept a change of the network's leader (`capsa.core.members.succession`)."""

SECRETS: Final = "secrets"
"""The feature flag of nodes that support rotating the network's secret (`capsa.core.members.secrets`)."""

PACKS: Final = "packs"
"""The feature flag of nodes that read packed files (`capsa.core.files.packs`) and compact catalog pages."""

FEATURES: Final = (GROWTH, SUCCESSION, SECRETS, PACKS)
"""All newer formats that this version can read."""

REPAIR: Final = "repair"
"""The feature flag of nodes that make missing copies of blocks while the owner's node is gone."""

SUMS: Final = "sums"
"""The feature flag of nodes that report checksums of the blocks they store (`capsa.core.copies.inventories`)."""

RETENTION: Final = "retention"
"""The feature flag of nodes that still accept, and answer audits of, removed data under retention (object lock)."""

RELAYED: Final = "relayed"
"""The feature flag of nodes that accept connections through a relay (`capsa.core.peers.relays`)."""

RELAY: Final = "relay"
"""The feature flag of nodes that relay connections. It is not in `ABILITIES`, because the operator decides."""

METERED: Final = "metered"
"""The feature flag of nodes that store in a bucket and pay for each read. Audits ask them for few proofs."""

DIAL_BACK: Final = "dial-back"
"""The feature flag of nodes that dial a peer back to test whether it is reachable (`capsa.net.dial_back`)."""

PROBES: Final = "probes"
"""The feature flag of nodes that take part in failure detection by probing (`capsa.core.peers.rumours`)."""

PUBLICATIONS: Final = "publications"
"""The feature flag of nodes that store and forward members' publications (`capsa.core.publications`)."""

LARGE_RECORDS: Final = "large-records"
"""The feature flag of nodes that accept wire records and frames of a megabyte (`capsa.core.wire.records`)."""

DISK_CHECKS: Final = "disk-checks"
"""The feature flag of nodes that test their disk on request, and accept gossip while it hangs (`Notice`)."""

QUORUM: Final = "quorum"
"""The feature flag of nodes that exchange catalog heads for a quorum (`capsa.core.gossip.quorum`)."""

CLAIM_BLOCKS: Final = "claim-blocks"
"""The feature flag of nodes that accept blocks in the payload of a `Claim`."""

NEEDS_QUORUM: Final = "needs-quorum"
"""The feature flag of nodes with the setting `consistency = "quorum"`. It is not in `ABILITIES`."""

ABILITIES: Final = (
    *FEATURES,
    REPAIR,
    SUMS,
    RETENTION,
    RELAYED,
    DIAL_BACK,
    PROBES,
    PUBLICATIONS,
    LARGE_RECORDS,
    DISK_CHECKS,
    QUORUM,
    CLAIM_BLOCKS,
)
"""The feature flags that every node of this release announces in its handshake."""

_BIN: Final = "bin-days="


def bin_feature(days: int) -> str:
    """Return the feature string by which a node announces how many days it keeps removed blocks and old heads."""
    return f"{_BIN}{days}"


def bin_days_of(names: Iterable[str]) -> int | None:
    """Return the bin's retention period in days from a node's feature strings; None if it is not announced."""
    return next((int(name[len(_BIN) :]) for name in names if re.fullmatch(f"{_BIN}[1-9][0-9]{{0,3}}", name)), None)


def latest_features(statements: Iterable[Signed]) -> dict[NodeId, Features]:
    """Return each device's newest statement of its supported features. The greater digest breaks a tie."""
    last: dict[NodeId, tuple[int, bytes, Features]] = {}
    for signed in statements:
        body = _read(signed) if signed.kind == KIND_FEATURES else None
        if body is not None:
            node, said = NodeId(signed.signer), (body.created, digest(signed), body)
            last[node] = max(last.get(node, said), said, key=lambda each: each[:2])
    return {node: body for node, (_, _, body) in last.items()}


def nodes_without(feature: str, readers: Iterable[NodeId], can: Mapping[NodeId, Collection[str]]) -> list[NodeId]:
    """Return the readers that are not known to support a feature. If there are none, the feature may be used."""
    return sorted(node for node in set(readers) if feature not in can.get(node, ()))


def _read(signed: Signed) -> Features | None:
    """Decode a statement of features; None if it has a newer format that this release cannot read."""
    try:
        body = read_statement(signed)
    except FormatError:
        return None
    assert isinstance(body, Features)
    return body
