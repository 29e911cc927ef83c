"""Control messages that claim stored blocks again: for a snapshot, a copy, a move, or a restore from the bin."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.control.commands import Committed
from capsa.core.control.status import HoldersReply
from capsa.core.ids import CLAIM_ID_SIZE
from capsa.core.members.named_nodes import NamedNodes
from capsa.core.messages import (
    LIST_MAX,
    Blob,
    Claim16,
    Claims16,
    Count,
    Counts,
    Done,
    Id,
    Ids,
    Indexes,
    Message,
    Request,
    Sizes,
    Text,
)

BATCH_SIZE: Final = 8
"""The length in bytes of the prefix that is shared by all claim ids created while making one snapshot."""
BIN_DAYS: Final = 30
"""For how long a node keeps blocks in its bin, unless its operator says otherwise."""
BIN_SECONDS: Final = BIN_DAYS * 86400.0
OWN_BIN_SECONDS: Final = 900.0
"""For how long a node whose `bin_days` is 0 keeps its owner's removed blocks, so that running downloads can finish."""
OLD_BIN_DAYS: Final = 7
"""The days for which a node is assumed to keep blocks in its bin, if it has not announced its period."""
RESTORED_BLOCKS_MAX: Final = 16
"""The maximum number of blocks in one `RestoreBlocks` request. The node holds all in memory, and may fetch each."""

_Runs = Annotated[tuple[Annotated[int, Meta(ge=0, le=LIST_MAX)], ...], Meta(max_length=LIST_MAX)]


# --- snapshots, copies and moves


class ListClaimBlocks(Request["ClaimBlocks"], frozen=True, array_like=True):
    """Ask the local node which blocks some of its own claims cover."""

    code = 230
    claims: Claims16
    part: Count = 0
    """The number of the claim part at which to continue, from the previous reply."""
    first: Count = 0
    """A pagination cursor: the block index, within the current claim part, at which the listing continues."""


class ClaimBlocks(Message, frozen=True, array_like=True):
    """The reply to `ListClaimBlocks`: the ids and sizes of up to 1,024 blocks, grouped into runs by claim.

    A claim may have several runs. A claim that the node does not know has none.
    """

    code = 231
    claims: Indexes
    """For each run of blocks, the index of its claim in the request."""
    blocks: _Runs
    """The length of each run, which is a group of consecutive blocks in this reply that belong to the same claim."""
    ids: Ids
    sizes: Sizes
    part: Count = 0
    """The number of the claim part at which the next request continues; 0 at the end."""
    first: Count = 0
    offloaded: Indexes = ()
    """The indexes of the requested claims whose blocks need no local copy."""
    damaged: Indexes = ()
    """The indexes of the requested claims whose blocks cannot be listed completely now."""


class Adopt(Request[Committed], frozen=True, array_like=True):
    """Ask the local node to pin already stored blocks under new claims, and to collect their holders' receipts.

    `part` is the signed list of the claims and their blocks. No block is sent to a node that has it, so each claim gets
    the existing copies of its file version, whichever device stored that version.
    """

    code = 232
    part: Blob
    elsewhere: Indexes = ()
    """The indexes of the items whose blocks need no local copy. If there is none, one more remote copy is made."""
    wait: bool = True
    """Whether to reply only after the receipts are collected, rather than at once."""
    listed: bool = False
    """Whether the new claims (pins) are for files in the catalog rather than for a snapshot.

    If so, the claims that need no local copy (`elsewhere`) count as offloaded even if their blocks are stored locally.
    """


class BatchClaims(Request["ClaimsOfBatch"], frozen=True, array_like=True):
    """List the unreleased claims whose ids have a given prefix.

    `after` is the last claim of the previous reply.
    """

    code = 233
    prefix: Annotated[bytes, Meta(min_length=BATCH_SIZE, max_length=BATCH_SIZE)]
    after: Annotated[bytes, Meta(max_length=CLAIM_ID_SIZE)] = b""


class ClaimsOfBatch(Message, frozen=True, array_like=True):
    """A reply with the next matching claim ids in order. Fewer than 1,024 mean that there are no more."""

    code = 234
    claims: Claims16
    places: Indexes = ()
    """In a reply to `SnapshotClaims`: for each claim, the index of its file version in the request."""


class SnapshotClaims(Request[ClaimsOfBatch], frozen=True, array_like=True):
    """Ask the local node for the claims (pins) with which snapshots keep certain file versions.

    The versions are given by their claims in the catalog, and by their root blocks.

    The reply is `ClaimsOfBatch`, and continues after the claim `after`.
    """

    code = 235
    claims: Claims16
    roots: Ids
    """The id of the root block of each file version to look up. If it is a pack, all versions in the pack match."""
    after: Annotated[bytes, Meta(max_length=16)] = b""
    batches: Annotated[tuple[Annotated[bytes, Meta(max_length=BATCH_SIZE)], ...], Meta(max_length=LIST_MAX)] | None = (
        None
    )
    """A filter on the claims (pins) that were taken over from revoked computers: the id prefixes to include.

    None includes all such claims.
    """


# --- reconciliation


class ListClaims(Request["ClaimList"], frozen=True, array_like=True):
    """List this computer's unreleased claims, in pages."""

    code = 290
    after: Annotated[bytes, Meta(max_length=32)] = b""
    """The digest of the claim part after which to continue; empty for the first page."""
    inherited: bool = False
    """Whether to include the claims that were taken over from the owner's revoked computers."""


class ClaimList(Message, frozen=True, array_like=True):
    """The reply to `ListClaims`: one page of this computer's unreleased claims."""

    code = 291
    claims: Claims16
    in_progress: Indexes
    """The indexes of the claims that belong to an unfinished put, or that wait for their replacement."""
    after: Annotated[bytes, Meta(max_length=32)]
    """The cursor for the next request; empty at the end."""
    withholding: bool
    """Whether the node is holding back releases. Other members may then still read a catalog that needs more claims."""


class RepeatReleases(Request[Done], frozen=True, array_like=True):
    """Have the members fetch the owner's releases that they missed."""

    code = 292


# --- the bin


class LocateBlocks(Request["BlockLocations"], frozen=True, array_like=True):
    """Ask where these blocks are now, claimed or not."""

    code = 166
    ids: Ids


class BlockLocations(Message, frozen=True, array_like=True):
    """The reply to `LocateBlocks`: which of the requested blocks are stored locally, in the bin or on other nodes."""

    code = 167
    here: Indexes
    """The indexes of the requested blocks that are in the local store."""
    binned: Indexes
    """The indexes of the locally stored blocks that are in the bin."""
    since: Counts
    """For each requested block that is in the local bin, the time at which it entered the bin, in the same order."""
    elsewhere: Indexes
    """The indexes of the requested blocks that only other nodes have."""
    silent: Count
    """The number of nodes that were asked for the locally missing blocks, and did not answer."""
    bin_seconds: Count = OLD_BIN_DAYS * 86400
    """How long blocks stay in the local node's bin."""
    silent_nodes: NamedNodes = ()


class DescribeBin(Request["BinShares"], frozen=True, array_like=True):
    """Ask whose blocks are in the local node's bin, or are about to enter it."""

    code = 176


class BinShare(Struct, frozen=True, array_like=True):
    """One owner's bytes in a node's bin. `until` is the Unix time at which the last of these bytes expire."""

    owner: Id
    name: Text
    size: Count
    until: Count


class BinShares(Message, frozen=True, array_like=True):
    """The reply to `DescribeBin`: each owner's share of the bin, largest first."""

    code = 177
    owners: Annotated[tuple[BinShare, ...], Meta(max_length=LIST_MAX)]
    retained: Count = 0
    """How many of these bytes cannot be deleted, because the end of their retention is not confirmed."""


class BinHolders(Request[HoldersReply], frozen=True, array_like=True):
    """Ask which nodes would have these blocks once this one has emptied its bin."""

    code = 154
    ids: Ids


class RestoreBlocks(Request["BlocksRestored"], frozen=True, array_like=True):
    """Restore blocks from the bin: verify them, fetch any that are not local, and keep all for a new claim."""

    code = 168
    claim: Claim16
    ids: Annotated[tuple[Id, ...], Meta(min_length=1, max_length=RESTORED_BLOCKS_MAX)]


class BlocksRestored(Message, frozen=True, array_like=True):
    """The reply to `RestoreBlocks`: which of the blocks were restored."""

    code = 169
    sizes: Counts
    """The size of each restored block in bytes; 0 if no reachable node has the block."""
    lost: Indexes
    """The indexes of the blocks that are missing although all nodes were asked."""
    fetched: Indexes
    """The indexes of the blocks that came from other nodes."""
