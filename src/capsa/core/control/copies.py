"""Control messages that verify and repair copies, evict a member's data, and rescue last copies."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.members.named_nodes import Away
from capsa.core.messages import LIST_MAX, Claims16, Count, Done, Id, Ids, Message, Request, Text

DEEP_MAX: Final = 16
"""The maximum number of blocks in one `VerifyBlocks` request that reads whole blocks of unknown size."""


class Verify(Request["Verified"], frozen=True, array_like=True):
    """Have the holders prove that they store the blocks of some claims that this computer made or inherited.

    Each reply, `Verified`, covers some of the blocks, and has the position at which the next request continues.
    """

    code = 190
    claims: Claims16
    deep: bool = False
    """Whether to read each copy in full, rather than a sample."""
    repair: bool = False
    """Whether to make missing copies at once. If that takes long, it continues after the reply."""
    part: Count = 0
    index: Count = 0


class Finding(Struct, frozen=True, array_like=True):
    """The result of verifying the copies of some blocks of one claim."""

    claim: Count
    """The index of the claim in the request."""
    blocks: Count
    """The number of blocks that were checked; 0 if the claim part itself is damaged."""
    missing: Count = 0
    """The number of blocks with fewer copies than wanted."""
    lost: Count = 0
    """The number of blocks without any copy."""
    damaged: Count = 0
    """The number of damaged copies."""
    durable: Count = 0
    """The number of copies of the least replicated block."""
    wanted: Count = 0
    offline: Count = 0
    """How many of the least replicated block's copies are on nodes that do not answer."""
    unchecked: Count = 0
    """The number of blocks that may exist only on targets that cannot be read now."""
    is_remote_only: bool = False
    """Whether the least replicated block is meant to have no local copy, so that `wanted` counts only remote copies."""


class Verified(Message, frozen=True, array_like=True):
    """The node's paginated reply to a request to verify that the copies of blocks exist and are intact.

    Claims that the node does not track are left out.
    """

    code = 191
    findings: Annotated[tuple[Finding, ...], Meta(max_length=1024)]
    part: Count = 0
    """The number of the claim part at which the next request continues; 0 at the end."""
    index: Count = 0
    size: Count = 0
    """The total bytes of the checked blocks, as far as their sizes are known."""
    away: Away = ()
    """The nodes that should have some of the blocks, but do not answer."""
    unused: Away = ()
    """Fields are sent by position, so this one keeps the place of a field that the previous release still sends."""


class VerifyBlocks(Request[Verified], frozen=True, array_like=True):
    """Verify the copies of blocks that another of the owner's devices stored, by asking all nodes for them.

    The reply is `Verified`. If `deep` is true, a request has at most `DEEP_MAX` blocks.
    """

    code = 192
    ids: Ids
    device: Id
    copies: Count
    """The number of copies that are wanted besides the copy on the device that stored the blocks."""
    deep: bool = False
    repair: bool = False
    claims: Claims16 = ()
    """The ids of the claims (pins) on the blocks to verify. They let the node report which holders are offline."""


class Repairs(Request["RepairsReply"], frozen=True, array_like=True):
    """Ask whether the repairs that a verification requested are still running."""

    code = 193


class RepairsReply(Message, frozen=True, array_like=True):
    """Whether repairs are still running, and how many other nodes currently accept blocks."""

    code = 194
    under_way: bool
    takers: Count


class Evict(Request["Evicted"], frozen=True, array_like=True):
    """Stop storing data for these owners, and move their blocks to other nodes. `undo` lifts the eviction.

    Without owners, nothing changes.
    """

    code = 180
    owners: Ids = ()
    undo: bool = False


class OwnerSize(Struct, frozen=True, array_like=True):
    """An amount of data, in bytes, and the member who owns it."""

    owner: Id
    size_bytes: Count
    name: Text = ""


class Evicted(Message, frozen=True, array_like=True):
    """The reply to `Evict`: all evicted owners, and how many of their bytes this node still stores."""

    code = 181
    owners: Annotated[tuple[OwnerSize, ...], Meta(max_length=LIST_MAX)]
    stuck: Ids = ()
    """The evicted owners of whom some blocks could not be moved in the last attempt."""


class FindLastCopies(Request["LastCopiesFound"], frozen=True, array_like=True):
    """Ask how much of other members' data exists only on the given nodes.

    A copy elsewhere counts only if its node proves it. If `owners` is empty, all other members are checked.
    """

    code = 210
    nodes: Ids
    owners: Ids = ()


class LastCopiesFound(Message, frozen=True, array_like=True):
    """The reply to `FindLastCopies`: for each owner, the bytes that exist only on the given nodes."""

    code = 211
    owners: Annotated[tuple[OwnerSize, ...], Meta(max_length=LIST_MAX)]
    whole: bool
    """Whether the search was complete. It is not if one of the nodes did not answer, or the time ran out."""


class Rescue(Request["Rescued"], frozen=True, array_like=True):
    """Download those of the owner's blocks that exist only on the given nodes."""

    code = 212
    nodes: Ids
    source: Id
    """The node from which to download the blocks."""
    after: Annotated[bytes, Meta(max_length=32)] = b""
    """The pagination cursor from the previous reply, which is a claim part's digest; empty to start."""


class Rescued(Message, frozen=True, array_like=True):
    """The progress in downloading blocks whose last copies are on departing nodes, as the reply to `Rescue`.

    `size` is the number of bytes downloaded. If `more` is true, the next request continues at the cursor `after`.
    """

    code = 213
    size: Count
    more: bool
    after: Annotated[bytes, Meta(max_length=32)] = b""


class ListStranded(Request["Stranded"], frozen=True, array_like=True):
    """List the claims inherited from revoked computers that have a block which no node stores.

    Each reply, `Stranded`, covers the next claim part after the digest `after`.
    """

    code = 244
    after: Annotated[bytes, Meta(max_length=32)] = b""


class Stranded(Message, frozen=True, array_like=True):
    """One page of the revoked computers' claims (pins) that have a block which no node stores any more.

    This is the reply to `ListStranded`. Each reply covers one claim part.
    """

    code = 245
    part: Annotated[bytes, Meta(max_length=32)] = b""
    """The pagination cursor for the next request, which is the listed claim part's digest; empty at the end."""
    claims: Claims16 = ()


class StopCountingCopies(Request[Done], frozen=True, array_like=True):
    """Ask the node to stop tracking the replication of claims (pins) whose data is beyond repair and unneeded.

    The claims are not released.
    """

    code = 246
    claims: Claims16
