"""The signed values that gossip carries: decode each one by the kind that its envelope names.

A valid value that this version does not understand is *unread*: kept and passed on unchanged, for later versions.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec import Struct

from capsa.core.catalog.heads import KIND_HEAD, Head
from capsa.core.encoding import encode
from capsa.core.ids import NetworkId, NodeId
from capsa.core.members.statements import (
    KIND_ADMISSION,
    KIND_CERTIFICATE,
    KIND_GRANT,
    KIND_RECORD,
    KIND_REVOCATION,
    STATEMENT_SIZE_MAX,
    Admission,
    AwayRecord,
    Certificate,
    Features,
    Grant,
    NodeRecord,
    is_statement_kind,
    network_id,
    read_statement,
    verify_record,
    verify_statement,
)
from capsa.core.signatures import KIND_FOUNDING, Signed, check, decode_signed
from capsa.errors import FormatError, SignatureError

_KINDS_OF_THE_FIRST_RELEASE: Final = frozenset(
    (KIND_FOUNDING, KIND_GRANT, KIND_ADMISSION, KIND_REVOCATION, KIND_CERTIFICATE, KIND_RECORD, KIND_HEAD)
)
"""The kinds of signed values that capsa 0.1.0 knows.

Its nodes reject a whole list if a value of such a kind has an unknown form. They forward all other kinds.
"""


class Statement(Struct, frozen=True):
    """A verified membership record in gossip, such as an invite or a device certificate, with its original bytes."""

    signed: Signed
    blob: bytes
    certifies: tuple[bytes, bytes] | None
    """The ids of the owner and the device, if this is a device certificate."""
    created: int = 0
    """The Unix time at which the statement was signed, by its signer's clock."""
    enables: bytes = b""
    """What this statement authorizes: the public key of an invite or a device, or the digest of a join."""


@dataclass(frozen=True, slots=True)
class Record:
    """A verified node record with its original bytes. `grown` says whether it has fields that capsa 0.1.0 lacks."""

    node: NodeId
    values: NodeRecord
    signed: bytes = field(repr=False)
    grown: bool = False


class UnknownValue(Struct, frozen=True):
    """A validly signed gossip value that this release does not understand, and keeps only to forward it.

    Feature statements are treated like this too, because capsa 0.1.0 does not know them, and all nodes must keep the
    same set.
    """

    signed: Signed
    blob: bytes
    as_statement: bool
    """Whether nodes of capsa 0.1.0 also keep this value, and forward it among the statements."""


Value: TypeAlias = Statement | Record | Head | UnknownValue


def read_value(blob: bytes, network: NetworkId) -> Value:
    """Decode and verify a signed gossip value. A kind of statement that capsa 0.1.0 lacks is an `UnknownValue`.

    Raises `FormatError` if it is malformed or does not belong in gossip, `SignatureError` if it is invalid.
    """
    signed = decode_signed(blob)
    if signed.kind == KIND_HEAD:
        return Head.parse(blob, network)
    if signed.kind == KIND_RECORD:
        values = verify_record(signed, network)
        return Record(
            NodeId(signed.signer), values, blob, grown=isinstance(values, AwayRecord) or encode(values) != signed.body
        )
    verify_statement(signed, network)
    body = read_statement(signed)
    if body is None or isinstance(body, Features):
        return UnknownValue(signed, blob, as_statement=True)
    certifies = (signed.signer, body.device) if isinstance(body, Certificate) else None
    if isinstance(body, Admission):
        return Statement(signed, blob, certifies, body.admitted, body.grant)
    enables = body.device if isinstance(body, Certificate) else body.subject if isinstance(body, Grant) else b""
    return Statement(signed, blob, certifies, body.created, enables)


def check_value(blob: bytes, network: NetworkId) -> Value | None:
    """Return a value that a peer passed on; None if its envelope is unreadable, or it does not belong in gossip.

    Raises `SignatureError` if it is forged, or of another network: an honest peer would not have passed it on.
    """
    try:
        signed = decode_signed(blob)
    except FormatError:
        return None
    try:
        return read_value(blob, network)
    except FormatError:
        _check_envelope(signed, network)
    if signed.kind not in (KIND_HEAD, KIND_RECORD) and not is_statement_kind(signed.kind):
        return None
    passed_on = signed.kind not in _KINDS_OF_THE_FIRST_RELEASE and len(blob) <= STATEMENT_SIZE_MAX
    return UnknownValue(signed, blob, as_statement=passed_on)


def digest_of(blob: bytes) -> bytes:
    """Return the name of a signed value: BLAKE3-256 of its bytes."""
    return blake3(blob).digest()


def _check_envelope(signed: Signed, network: NetworkId) -> None:
    of_network = network_id(signed) if signed.kind == KIND_FOUNDING else signed.network
    if of_network != network:
        raise SignatureError("A signed value belongs to another network.")
    check(signed)
