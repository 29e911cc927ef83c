"""The signed record in which a peer states its name and its addresses."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.encoding import decode, encode
from capsa.core.ids import NodeId
from capsa.core.keys import DeviceKey
from capsa.core.members.statements import ADDRESSES_MAX, Address, Name, check_address
from capsa.core.messages import Nonce
from capsa.core.signatures import check, decode_signed, encode_signed, sign
from capsa.errors import FormatError

RECORD_SIZE_MAX: Final = 3 * 1024
"""The maximum size of a peer's signed record in bytes, chosen so that all records fit into one message."""
_KIND: Final = "peer"


class PeerFacts(Struct, frozen=True, array_like=True):
    """What a peer says about itself. It has no time, so that peers need no correct clock."""

    boot: Nonce
    """Random bytes that change whenever the peer is started."""
    name: Name
    addresses: Annotated[tuple[Address, ...], Meta(max_length=ADDRESSES_MAX)]


class PeerRecord(Struct, frozen=True):
    """A peer's signed statement of its name and addresses, after its signature was verified."""

    node: NodeId
    facts: PeerFacts
    signed: bytes
    """The bytes that are passed on to other peers."""


def sign_record(key: DeviceKey, network: bytes, facts: PeerFacts) -> PeerRecord:
    """Sign a peer's own record. Raises `FormatError` if other peers would refuse it."""
    return parse_record(encode_signed(sign(key, _KIND, network, encode(facts))), network)


def parse_record(data: bytes, network: bytes) -> PeerRecord:
    """Decode and verify a peer's signed name and addresses. Raises `FormatError` or `SignatureError`."""
    if len(data) > RECORD_SIZE_MAX:
        raise FormatError(f"A peer's record has more than {RECORD_SIZE_MAX:,} bytes.")
    signed = decode_signed(data)
    if (signed.kind, signed.network) != (_KIND, network):
        raise FormatError("This is not the record of a peer of this network.")
    check(signed)
    facts = decode(PeerFacts, signed.body, size_max=RECORD_SIZE_MAX)
    for text in (facts.name, *facts.addresses):
        check_address(text)
    return PeerRecord(NodeId(signed.signer), facts, data)
