"""Messages by which commands claim stored blocks again: for a snapshot, a copy or a move, or out of the bin."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.ids import CLAIM_ID_SIZE
from capsa.core.members.named_nodes import NamedNodes
from capsa.core.messages import LIST_MAX, Blob, Claim16, Claims16, Count, Counts, Id, Ids, Indexes, Message, Sizes, Text

BATCH_SIZE: Final = 8
"""Bytes of the prefix that all claim ids of one snapshot's maker share."""
BIN_DAYS: Final = 30
"""For how long a node keeps blocks in its bin, unless its operator says otherwise."""
BIN_SECONDS: Final = BIN_DAYS * 86400.0
OLD_BIN_DAYS: Final = 7
"""The same for nodes of capsa 0.2.0 and before."""
TAKEN_BACK_MAX: Final = 16
"""Blocks in one `RestoreBlocks`: the node has them all in memory, and may have to fetch each."""

_Runs = Annotated[tuple[Annotated[int, Meta(ge=0, le=LIST_MAX)], ...], Meta(max_length=LIST_MAX)]


# --- snapshots, copies and moves


class TellBlocks(Message, frozen=True, array_like=True):
    """Ask which blocks these claims of this home cover, from the claim part number `part` and index `first` on.

    The reply is `ClaimBlocks`.
    """

    code = 230
    claims: Claims16
    part: Count = 0
    first: Count = 0


class ClaimBlocks(Message, frozen=True, array_like=True):
    """The ids and sizes of at most 1,024 blocks, and where to go on (`part` 0: that was all).

    They are in runs: the next `blocks` of them belong to the claim at that place in the request. A claim may have
    several runs, and those that this home does not know have none. `offloaded` are places of claims whose blocks need
    not be at home; `damaged` those of claims that cannot be told completely now.
    """

    code = 231
    claims: Indexes
    blocks: _Runs
    ids: Ids
    sizes: Sizes
    part: Count = 0
    first: Count = 0
    offloaded: Indexes = ()
    damaged: Indexes = ()


class Adopt(Message, frozen=True, array_like=True):
    """Collect receipts for a signed claim part over blocks that are stored already. The reply is `Committed`.

    Those of the items at the indexes in `elsewhere` need not be at home: unless they are, one more other node than the
    item's `copies` has each. Nothing is sent to nodes that have them. So an item gets the `copies` of its version,
    whichever device stored that. Without `wait`, all this is done after the reply. Claims that are `listed` are
    for the catalog, not for a snapshot: those of them in `elsewhere` are offloaded, whatever is at home.
    """

    code = 232
    part: Blob
    elsewhere: Indexes = ()
    wait: bool = True
    listed: bool = False


class BatchClaims(Message, frozen=True, array_like=True):
    """Ask for the claims that begin with these bytes and are not released, from the one behind `after` on.

    The reply is `ClaimsOfBatch`.
    """

    code = 233
    prefix: Annotated[bytes, Meta(min_length=BATCH_SIZE, max_length=BATCH_SIZE)]
    after: Annotated[bytes, Meta(max_length=CLAIM_ID_SIZE)] = b""


class ClaimsOfBatch(Message, frozen=True, array_like=True):
    """The next of these claims in order, at most 1,024; fewer mean that there are no more.

    For `SnapshotClaims`, `places` has for each the place of its version in the request.
    """

    code = 234
    claims: Claims16
    places: Indexes = ()


class SnapshotClaims(Message, frozen=True, array_like=True):
    """Ask which claims of this home's snapshots keep the same versions as these `claims` of its catalog.

    `roots` has the block id of each version's root page; of a pack, the claims on all its versions are meant. The
    reply is `ClaimsOfBatch`, with those behind `after`. Of inherited claims, only those are meant that begin with one
    of the `batches`; all, if a command of capsa 0.3.0 asks.
    """

    code = 235
    claims: Claims16
    roots: Ids
    after: Annotated[bytes, Meta(max_length=16)] = b""
    batches: Annotated[tuple[Annotated[bytes, Meta(max_length=BATCH_SIZE)], ...], Meta(max_length=LIST_MAX)] | None = (
        None
    )


# --- reconciliation


class ListClaims(Message, frozen=True, array_like=True):
    """Ask for this home's live claims in the claim parts behind a digest, and for the `inherited` ones if wanted."""

    code = 290
    after: Annotated[bytes, Meta(max_length=32)] = b""
    inherited: bool = False


class ClaimList(Message, frozen=True, array_like=True):
    """Some `claims`, and the digest to go on `after`, which is empty at the end.

    `in_progress` are the places of those that belong to an unfinished put, or wait for their replacement. While the
    node is `withholding` releases, the other members may still read a catalog that names further claims.
    """

    code = 291
    claims: Claims16
    in_progress: Indexes
    after: Annotated[bytes, Meta(max_length=32)]
    withholding: bool


class RepeatReleases(Message, frozen=True, array_like=True):
    """Have the members fetch the owner's releases that they missed. The reply is `Done`."""

    code = 292


# --- the bin


class Whereabouts(Message, frozen=True, array_like=True):
    """Ask where these blocks are now, claimed or not. The reply is `WhereaboutsReply`."""

    code = 166
    ids: Ids


class WhereaboutsReply(Message, frozen=True, array_like=True):
    """The blocks at home; those of them in the bin, and since when; those that only other nodes have.

    `silent` counts the nodes that were asked for blocks that are not at home, and did not answer; `silent_nodes`
    names them. Blocks stay in this home's bin for `bin_seconds`.
    """

    code = 167
    here: Indexes
    binned: Indexes
    since: Counts
    elsewhere: Indexes
    silent: Count
    bin_seconds: Count = OLD_BIN_DAYS * 86400
    silent_nodes: NamedNodes = ()


class DescribeBin(Message, frozen=True, array_like=True):
    """Ask whose blocks are in this home's bin, or on their way there. The reply is `BinShares`."""

    code = 176


class BinShare(Struct, frozen=True, array_like=True):
    """An owner's bytes in the bin, and the Unix time `until` which the last of them stay."""

    owner: Id
    name: Text
    size: Count
    until: Count


class BinShares(Message, frozen=True, array_like=True):
    """The owners, those with most bytes first."""

    code = 177
    owners: Annotated[tuple[BinShare, ...], Meta(max_length=LIST_MAX)]


class BinHolders(Message, frozen=True, array_like=True):
    """Ask which nodes would have these blocks once this one has emptied its bin. The reply is `HoldersReply`."""

    code = 154
    ids: Ids


class RestoreBlocks(Message, frozen=True, array_like=True):
    """Check these blocks, fetch what is not at home, and keep all at home, pending under a claim id."""

    code = 168
    claim: Claim16
    ids: Annotated[tuple[Id, ...], Meta(min_length=1, max_length=TAKEN_BACK_MAX)]


class TakenBack(Message, frozen=True, array_like=True):
    """The size of each block that is kept now, in bytes; 0 if no node that answers has it.

    Of the latter, all nodes were asked for those in `lost`. Those in `fetched` came from other nodes.
    """

    code = 169
    sizes: Counts
    lost: Indexes
    fetched: Indexes
