"""The feature flags that a node announces: in its hello, and in a statement for the nodes that are offline.

A node works beside the previous release, and beside no older one. It therefore refuses a member whose hello lacks a
flag of that release, and no other code has to ask what a peer supports.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Final

from capsa.core.ids import NodeId
from capsa.core.members.statements import KIND_FEATURES, Features, digest, read_statement
from capsa.core.signatures import Signed
from capsa.errors import FormatError

LARGE_RECORDS: Final = "large-records"
"""The feature flag of nodes that accept wire records and frames of a megabyte (`capsa.core.wire.records`)."""

FEATURES: Final = ("growth", "succession", "secrets", "packs")
"""The flags of stored formats, which a node also publishes in a statement. The previous release looks for them."""

OLDEST_SUPPORTED_RELEASE: Final = "0.6.0"
_FLAGS_OF_OLDEST_SUPPORTED_RELEASE: Final = (
    *FEATURES,
    "repair",
    "sums",
    "retention",
    "relayed",
    "dial-back",
    "probes",
    "publications",
    LARGE_RECORDS,
    "disk-checks",
    "quorum",
    "claim-blocks",
)
"""The flags that every node of that release announces. A new flag must not be added here."""

ABILITIES: Final = _FLAGS_OF_OLDEST_SUPPORTED_RELEASE
"""The flags that every node of this release announces. The previous release asks for each of them."""

RELAY: Final = "relay"
"""The feature flag of nodes that relay connections. It is not in `ABILITIES`, because the operator decides."""

METERED: Final = "metered"
"""The feature flag of nodes that store in a bucket and pay for each read. Audits ask them for few proofs."""

NEEDS_QUORUM: Final = "needs-quorum"
"""The feature flag of nodes with the setting `consistency = "quorum"`. It is not in `ABILITIES`."""

_BIN: Final = "bin-days="


def is_supported(flags: Collection[str]) -> bool:
    """Whether a node with these flags in its hello runs a release beside which this one works."""
    return all(flag in flags for flag in _FLAGS_OF_OLDEST_SUPPORTED_RELEASE)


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


def _read(signed: Signed) -> Features | None:
    """Decode a statement of features; None if it has a newer format that this release cannot read."""
    try:
        body = read_statement(signed)
    except FormatError:
        return None
    assert isinstance(body, Features)
    return body
