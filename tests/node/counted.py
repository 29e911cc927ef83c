"""Copies of claims in a `state.db`, as a test wants them."""

from __future__ import annotations

from typing import Final

from capsa.core.claims import ClaimItem, ClaimPart, ReleaseNote, make_part, make_release
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.ids import ClaimId, NetworkId, NodeId, block_id
from capsa.core.keys import Ed25519Key
from capsa.node.state.copies import CopyRecords, HeldBlocks

_KEY: Final = Ed25519Key(bytes(32))
_NETWORK: Final = NetworkId(bytes(32))
_OTHERS: Final = [NodeId(bytes([number]) * 32) for number in range(1, 9)]


def part_of(*items: tuple[ClaimId, int], number: int = 0, copies: int = 2) -> ClaimPart:
    """A part with these claims of so many blocks each, wanted on `copies` other nodes."""
    claims = []
    for claim, blocks in items:
        ids = tuple(block_id(bytes([index, number]) + claim) for index in range(blocks))
        claims.append(ClaimItem(claim, copies, 0, ids, (9,) * blocks))
    return make_part(_KEY, _NETWORK, NodeId(bytes(32)), number, claims)


def have_copies(copies: CopyRecords, claim: ClaimId, durable: int, wanted: int, *, number: int = 0) -> bytes:
    """Let the part of a claim with this number have so many copies, the home's own counted; the part's digest."""
    part = part_of((claim, 1), number=number, copies=wanted - 1)
    present = dict.fromkeys(_OTHERS, HolderStatus.PRESENT)
    confirmed = {node: HeldBlocks(1, place < durable - 1) for place, node in enumerate(_OTHERS)}
    copies.expect(part, present)
    copies.note(part.digest, confirmed, present, 1.0)
    return part.digest


def release_of(*claims: ClaimId) -> ReleaseNote:
    """A signed release."""
    return make_release(_KEY, _NETWORK, claims)
