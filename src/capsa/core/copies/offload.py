"""Decide which blocks of an offloaded file stay in the local store, and define the control messages for offloading.

An offloaded file is stored only on other nodes, and one additional remote copy replaces the local copy. Its pages stay
local, so that `ls` and `info` work while no other node is online. A backup without a local copy differs in two ways: it
gets no additional remote copy, and only tiny blocks stay local.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence, Set
from enum import IntEnum
from typing import TYPE_CHECKING, Annotated, Final

from msgspec import Meta

from capsa.core.encryption import sealed_size
from capsa.core.files.pages import PAGE_SIZE_MAX
from capsa.core.ids import BlockId, ClaimId
from capsa.core.members.named_nodes import Away
from capsa.core.messages import Claim16, Count, Indexes, Message, Request

# These modules are not imported at run time, because every command loads this module, and few need claims.
if TYPE_CHECKING:
    from capsa.core.claims import ClaimPart
    from capsa.core.copies.redundancy import Redundancy

PAGE_BLOCK_SIZE_MAX: Final = sealed_size(PAGE_SIZE_MAX)
"""The size of the largest block that can be a file's page. Offloading keeps all blocks up to this size locally.

The node goes by size because it cannot read which blocks are pages.
"""
TINY_SIZE_MAX: Final = 1024
"""The size in bytes up to which a local copy is always kept, since recording its removal takes nearly as much."""
PROOF_SECONDS: Final = 7 * 24 * 3600
"""How long a holder's proof of storage counts towards dropping the local copy. One proof must always be fresh."""


class OffloadStep(IntEnum):
    """A step in deleting or restoring the local copy of some claims. Offloading is `SPREAD` followed by `FREE`."""

    SPREAD = 0
    """Make and verify all remote copies, and stop counting the local copy."""
    FREE = 1
    """Delete the local blocks that other nodes have proved to store, and compact the store."""
    RETURN = 2
    """Download the blocks, and count the local copy again."""
    DROP_LOCAL_COPY = 3
    """Verify the remote copies and delete the local copy, without making an additional remote copy.

    If too few holders prove that they have their copies, the node deletes the local copy later.
    """


class Offload(Request["OffloadReply"], frozen=True, array_like=True):
    """Ask the node to carry out a step in deleting or restoring the local copy of some stored files.

    `claims` identifies the files. Each request handles one claim part (a batch of their blocks), and `part` is the
    number at which to continue.
    """

    code = 173
    claims: Annotated[tuple[Claim16, ...], Meta(max_length=1024)]
    step: OffloadStep
    part: Count = 0


class OffloadReply(Message, frozen=True, array_like=True):
    """The node's report after a step in deleting or restoring the local copy of one batch of blocks."""

    code = 174
    part: Count = 0
    """The cursor for the next request, which is the number of a claim part (a batch of blocks); 0 at the end."""
    size: Count = 0
    """The number of bytes that were processed."""
    freed: Count = 0
    """The number of bytes that were deleted from the local store."""
    short: Indexes = ()
    """The indexes of the requested claims that have too few remote copies."""
    durable: Count = 0
    """The number of remote copies that the worst of the under-replicated claims has."""
    wanted: Count = 0
    away: Away = ()
    """The nodes that do not answer."""


class TellRoom(Request["RoomReply"], frozen=True, array_like=True):
    """Ask how much free space the local store has."""

    code = 178
    claims: Annotated[tuple[Claim16, ...], Meta(max_length=1024)] = ()


class RoomReply(Message, frozen=True, array_like=True):
    """The node's reply on its free space, and on whether any of the files asked about is stored without a local
    copy.
    """

    code = 179
    room: Count
    """The number of bytes that can be stored before the disk refuses blocks."""
    takers: Count
    """The number of other nodes that accept blocks."""
    without_local_copy: bool
    to_targets: bool = False
    """Whether dropping the local copy moves blocks to targets, because the network has no other node."""


def window_size(room: int) -> int:
    """Return how many bytes a put may store locally before it drops their local copies, given the free bytes.

    Two such windows, and their compaction, must fit into the free space.
    """
    return max(1, min(room // 8, 256 * 1024 * 1024))


def is_copy_of(blocks: Sequence[BlockId], others: Container[BlockId]) -> bool:
    """Whether a file is a copy of existing data, judging by whether its blocks are among the `others`.

    One block may be new, because copying or moving a file rewrites the root block with its metadata.
    """
    return sum(block in others for block in blocks) >= max(1, len(blocks) - 1)


def freed_blocks(part: ClaimPart, offloaded: Set[ClaimId], page_size: int) -> dict[BlockId, int]:
    """Return the ids and sizes of the blocks to delete locally when some files are kept only on other nodes.

    `part` lists the blocks, and `offloaded` has the claim ids of those files. Blocks of up to `page_size` bytes stay,
    because they may contain a file's metadata.
    """
    return {block: size for block, size, item in part.blocks if item.claim in offloaded and size > page_size}


def freed_sizes(part: ClaimPart, offloaded: Set[ClaimId], page_size: int) -> dict[ClaimId, list[int]]:
    """Return the sizes of the blocks that deleting each file's local copy frees, by the file's claim id.

    Only the blocks in `part` that are larger than `page_size` count. A shared block counts for its first claim.
    """
    left, items = freed_blocks(part, offloaded, page_size), (item for item in part.items if item.claim in offloaded)
    return {item.claim: [left.pop(block) for block in item.ids if block in left] for item in items}


def strictest(claims: Set[ClaimId], offloaded: Mapping[ClaimId, Redundancy]) -> Redundancy | None:
    """Return the redundancy that a shared block must reach on other nodes before its local copy may be deleted.

    This is the highest that any of the block's claims (requests to keep it) asks for. Returns None if the local copy
    must stay, because one of the claims is not in `offloaded`.
    """
    if not claims or not claims <= offloaded.keys():
        return None
    return max((offloaded[claim] for claim in claims), key=lambda redundancy: redundancy.before_drop)
