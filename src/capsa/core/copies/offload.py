"""Decide which blocks of an offloaded file stay at home, and the messages by which commands offload files.

An offloaded file has its copies on other nodes alone: one more of them has it in the home's place. Its pages stay at
home, so that `ls` and `info` work while no other node is online. A backup without a local copy *sheds* its files
instead: no node takes the home's place, and only tiny blocks stay.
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
from capsa.core.messages import Claim16, Count, Indexes, Message

if TYPE_CHECKING:  # every command imports the messages here, and few need claims
    from capsa.core.claims import ClaimPart
    from capsa.core.copies.redundancy import Redundancy

PAGE_BLOCK_SIZE_MAX: Final = sealed_size(PAGE_SIZE_MAX)
"""No page of a file is a larger block. The node cannot read which blocks are pages, so that all of this size stay."""
TINY_SIZE_MAX: Final = 1024
"""Blocks and files of up to so many bytes are not shed: the records of that would take nearly as much."""
PROOF_SECONDS: Final = 7 * 24 * 3600
"""How long a proof counts for the further copies of a shed block. One holder must always prove its copy now."""


class OffloadStep(IntEnum):
    """What the node does with some claims; a file is offloaded by the first two, in this order."""

    SPREAD = 0
    """Let other nodes have and prove all copies, and count the home's own no more."""
    FREE = 1
    """Delete the blocks at home that other nodes prove to have, and compact the store."""
    RETURN = 2
    """Fetch the blocks back, and count the home's copy again."""
    DROP_LOCAL_COPY = 3
    """Do as `SPREAD` and `FREE` without a further copy; where too few nodes prove theirs, the node does so later."""


class Offload(Message, frozen=True, array_like=True):
    """Take a step with the next claim part that has blocks of these claims, from the part number `part` on."""

    code = 173
    claims: Annotated[tuple[Claim16, ...], Meta(max_length=1024)]
    step: OffloadStep
    part: Count = 0


class OffloadReply(Message, frozen=True, array_like=True):
    """Where to go on (`part`; 0: that was all), and what was done: `size` bytes were attended to, `freed` ones deleted.

    `short` are the places in the request of claims that too few other nodes have: of the worst one's blocks, `durable`
    nodes have each, of the `wanted` ones. Those in `away` do not answer.
    """

    code = 174
    part: Count = 0
    size: Count = 0
    freed: Count = 0
    short: Indexes = ()
    durable: Count = 0
    wanted: Count = 0
    away: Away = ()


class TellRoom(Message, frozen=True, array_like=True):
    """Ask how much the home can store. The reply is `RoomReply`.

    A node that knows this message also supports the step `DROP_LOCAL_COPY`.
    """

    code = 178
    claims: Annotated[tuple[Claim16, ...], Meta(max_length=1024)] = ()


class RoomReply(Message, frozen=True, array_like=True):
    """The bytes until the disk refuses blocks, the nodes that take some, and whether any of the claims is shed."""

    code = 179
    room: Count
    takers: Count
    without_local_copy: bool
    to_targets: bool = False
    """Whether the step `DROP_LOCAL_COPY` moves blocks to targets, since the network has no other node."""


def window_size(room: int) -> int:
    """Return the bytes that a put stores before it sheds them. Two windows, and their compaction, must fit `room`."""
    return max(1, min(room // 8, 256 * 1024 * 1024))


def is_copy_of(blocks: Sequence[BlockId], others: Container[BlockId]) -> bool:
    """Whether blocks are among `others`, but for the new root page of a file that is copied or moved."""
    return sum(block in others for block in blocks) >= max(1, len(blocks) - 1)


def freed_blocks(part: ClaimPart, offloaded: Set[ClaimId], page_size: int) -> dict[BlockId, int]:
    """Return the blocks of a part that need not be at home, with their sizes: those larger than a page can be."""
    return {block: size for block, size, item in part.blocks if item.claim in offloaded and size > page_size}


def freed_sizes(part: ClaimPart, offloaded: Set[ClaimId], page_size: int) -> dict[ClaimId, list[int]]:
    """Return the sizes of `freed_blocks` by claim. A block counts for the first claim that names it."""
    left, items = freed_blocks(part, offloaded, page_size), (item for item in part.items if item.claim in offloaded)
    return {item.claim: [left.pop(block) for block in item.ids if block in left] for item in items}


def strictest(claims: Set[ClaimId], offloaded: Mapping[ClaimId, Redundancy]) -> Redundancy | None:
    """Return the redundancy that a block with these claims must have before it is deleted at home.

    None if it stays, as one of the claims is not among the `offloaded` ones.
    """
    if not claims or not claims <= offloaded.keys():
        return None
    return max((offloaded[claim] for claim in claims), key=lambda redundancy: redundancy.before_drop)
