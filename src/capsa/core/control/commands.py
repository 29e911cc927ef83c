"""Messages from a home's commands to its node for puts, gets, heads and keys; and the table of all such messages.

The command holds the owner's keys and seals and signs; the node stores, sends and remembers.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final

from msgspec import Meta

from capsa.core.catalog.chains import ChainReply, ChangeChain, TellChain
from capsa.core.catalog.folds import FOLDS_MAX, Fold
from capsa.core.control import (
    adjustments,
    catalog,
    claims,
    copies,
    members,
    packs,
    status,
    target_bins,
    target_writes,
    targets,
    visits,
)
from capsa.core.copies import grades
from capsa.core.copies.departure import Leave, LeaveReply
from capsa.core.copies.offload import Offload, OffloadReply, RoomReply, TellRoom
from capsa.core.members.choices import CopyRule
from capsa.core.members.named_nodes import Away, NamedNodes
from capsa.core.members.secrets import ChangeSecret, SecretChanged
from capsa.core.messages import (
    LIST_MAX,
    Blob,
    Blobs,
    Claim16,
    Claims16,
    Count,
    Counts,
    Got,
    GotSeveral,
    Id,
    Ids,
    Indexes,
    Message,
    OldHeads,
    Parts,
    Replies,
    Sizes,
    Text,
    kinds_of,
)
from capsa.core.peers.absences import Absent, AbsentReply
from capsa.core.publications import ListPublications, PublicationList, Publish, PublishReply

RELEASES_MAX: Final = 32
"""Releases that come with one head."""
PAGES_MAX: Final = 12 * 1024
"""Catalog pages that one head adds, or replaces: more than the entries of one need."""
KEYS_SECONDS_MAX: Final = 30 * 24 * 3600
"""The longest time that a node keeps keys open."""

PageClaims = Annotated[tuple[Claim16, ...], Meta(max_length=PAGES_MAX)]
Secrets = Annotated[tuple[Annotated[bytes, Meta(max_length=48)], ...], Meta(max_length=1024)]


# --- the node


class Done(Message, frozen=True, array_like=True):
    """The reply that has nothing to tell."""

    code = 130


class Greet(Message, frozen=True, array_like=True):
    """Ask the node which home it is. The reply is `Greeted`. `large`, in both: its sender takes large frames."""

    code = 100
    large: bool = False


class Greeted(Message, frozen=True, array_like=True):
    """The home's network, owner and node, the owner's usual number of copies, and whether the home is a member.

    `members` counts the known nodes, this one too. `settled`: all of them are connected, or were tried in vain.
    `refusal` is what a member answered that did not admit the home. `serving` is false for a command that is the home's
    node while it runs. `version` is the build of capsa that a node runs; empty for an older one. `shut_out`: members
    hang up on this node, as on a revoked one. Claims with up to `raised_by` copies fewer get the usual number, too.
    For claims with one of the `lowered` numbers, the usual number counts as enough.
    """

    code = 101
    network: Id
    owner: Id
    node: Id
    copies: Count
    admitted: bool
    members: Count
    settled: bool
    refusal: Text = ""
    serving: bool = False
    version: Text = ""
    large: bool = False
    shut_out: bool = False
    raised_by: Count = 0
    lowered: Counts = ()

    @property
    def copy_rule(self) -> CopyRule:
        """Return the owner's rule for the number of copies."""
        return CopyRule(self.copies, self.copies - self.raised_by, self.lowered)


class End(Message, frozen=True, array_like=True):
    """End the node in order; with `again`, start it anew. The reply is `Done`, before it ends."""

    code = 205
    again: bool = False


# --- put


class OpenPuts(Message, frozen=True, array_like=True):
    """Begin puts: for each the keyed hash of its key, and a claim id that was never used.

    Private puts come with `secrets`: one for each, sealed, which the node keeps until the put is closed.
    """

    code = 106
    names: Ids
    claims: Claims16
    secrets: Secrets = ()


class PutsOpened(Message, frozen=True, array_like=True):
    """For each private put the secret to use, sealed with that claim id: that of an earlier try, if there was one.

    Empty for other puts.
    """

    code = 107
    claims: Claims16
    secrets: Secrets = ()


class Route(IntEnum):
    """Where the node writes the blocks of a put as they arrive. Without a usable target, that is its own store."""

    HOME = 0
    HOME_AND_TARGETS = 1
    """For a put that an update of the targets will follow."""
    TARGETS = 2
    """For a put without a local copy. The blocks are durable only after `Commit`, which fails if they were lost."""


class Offer(Message, frozen=True, array_like=True):
    """Ask which of these blocks the command must send, to claim them under this id. The reply is `Wanted`."""

    code = 149
    claim: Claim16
    ids: Ids
    may_borrow: bool = False
    """Whether a block in another computer's store on a target is enough, because the command lacks the content."""
    route: Route = Route.HOME
    """With `TARGETS`, a block that is on that route already is enough."""


class Wanted(Message, frozen=True, array_like=True):
    """The blocks that are not at home, or that no claim keeps there; `batch` as in `Kept`."""

    code = 153
    indexes: Indexes
    batch: Count = 1


class StoreBlocks(Message, frozen=True, array_like=True):
    """Store these blocks at home and on `copies` other nodes, pending under a claim id; the payload is their bytes.

    Without `spread` nothing is sent to other nodes now. Pages of the catalog (`record`) are taken even by a full disk,
    as long as anything fits: without them nothing could be removed.
    """

    code = 102
    claim: Claim16
    copies: Count
    ids: Ids
    sizes: Sizes
    spread: bool = True
    record: bool = False
    route: Route = Route.HOME


class Kept(Message, frozen=True, array_like=True):
    """Which blocks were new at home. All are durable there, and were sent to the chosen nodes that could be reached.

    `batch` is how many blocks of a large file to send together from now on.
    """

    code = 103
    new: Indexes
    batch: Count = 1


class Commit(Message, frozen=True, array_like=True):
    """Collect receipts for a signed claim part from all wanted holders; without `wait`, after the reply."""

    code = 104
    part: Blob
    wait: bool = True


class Committed(Message, frozen=True, array_like=True):
    """For each item of the part, the least number of durable copies of any of its blocks, the home counted."""

    code = 105
    durable: Counts


class Stage(Message, frozen=True, array_like=True):
    """Make sure that another node has each of these blocks, before they are claimed. The reply is `Staged`.

    Blocks that no other node has are sent to `copies` nodes, pending under the `claim`.
    """

    code = 293
    claim: Claim16
    copies: Count
    ids: Ids


class Staged(Message, frozen=True, array_like=True):
    """Whether each block is on another node, by that node's word."""

    code = 294
    complete: bool


class ForgetPuts(Message, frozen=True, array_like=True):
    """Release the claim ids of these open puts, whose content turned out different. The reply is `Done`."""

    code = 108
    names: Ids


class StalePuts(Message, frozen=True, array_like=True):
    """Ask which claim ids of unfinished puts are due for release. The reply is `PutsStale`.

    With `claims`, only these are meant: a command gives up its own puts that are still open.
    """

    code = 109
    claims: Claims16 = ()


class PutsStale(Message, frozen=True, array_like=True):
    code = 110
    claims: Claims16


# --- fingerprints of unchanged files


class Recall(Message, frozen=True, array_like=True):
    """Ask which files have not changed since the last put: keyed hashes of their keys, and of their fingerprints."""

    code = 140
    names: Ids
    stamps: Ids


class Recalled(Message, frozen=True, array_like=True):
    """The indexes of the unchanged files."""

    code = 141
    indexes: Indexes


class Remember(Message, frozen=True, array_like=True):
    """Remember these fingerprints of files, in place of earlier ones. The reply is `Done`."""

    code = 142
    names: Ids
    stamps: Ids


class ForgetFiles(Message, frozen=True, array_like=True):
    """Forget the fingerprints of these files, whose keys hold nothing now. The reply is `Done`."""

    code = 147
    names: Ids


# --- get


class Fetch(Message, frozen=True, array_like=True):
    """Return one block, from home or from a holder, checked against its id. The reply is `Got`.

    With `keep` it stays at home for a while, in case no holder can be reached later. `size` is about how many bytes it
    has, where the command knows: large blocks are fetched a few at a time, so that small ones need not wait.
    """

    code = 113
    id: Id
    keep: bool = False
    size: Count = 0


class FetchSeveral(Message, frozen=True, array_like=True):
    """Return small blocks, from home or from their holders, if they come at once. The reply is `GotSeveral`."""

    code = 148
    ids: Ids


# --- heads


class Heads(Message, frozen=True, array_like=True):
    """Return the newest known head of each of the owner's devices, from the one behind `after` on."""

    code = 119
    after: Blob = b""


class HeadsReply(Message, frozen=True, array_like=True):
    """Heads in the order of their devices. If there are more, `last` is the device to go on behind.

    Heads whose whole catalog is part of this home's are left out.
    """

    code = 120
    heads: Blobs
    last: Blob = b""
    silent: NamedNodes = ()
    """The owner's other computers that do not answer, and so may have newer heads."""
    has_other_members: bool = False
    """Whether the network has other owners, whose files are in catalogs of their own."""


class TakeHeadLock(Message, frozen=True, array_like=True):
    """Wait for the right to sign this home's next head. Closing the connection gives it back."""

    code = 114


class HeadLockTaken(Message, frozen=True, array_like=True):
    """The next sequence number, which is already durable, and the newest known head of each of the owner's devices.

    `complete` is the digest of this home's newest head whose pages had all wanted receipts, or empty; `due` are
    claims of pages that earlier heads replaced, to be released with the next one. The heads come as in `HeadsReply`.
    `folds` says what this home's catalog already holds of their catalogs; `revoked` names devices that were the
    owner's. A node that `keeps_replaced` also notes pages that a complete head replaces without releasing them.
    `offered` are the claims of the pages of a head that was offered and not published: the next head must supersede it.
    """

    code = 115
    sequence: Count
    heads: Blobs
    complete: Blob = b""
    due: PageClaims = ()
    last: Blob = b""
    folds: Annotated[tuple[Fold, ...], Meta(max_length=LIST_MAX)] = ()
    revoked: Ids = ()
    keeps_replaced: bool = False
    offered: PageClaims = ()
    has_other_writers: bool = False
    """Whether the owner has, or had, another computer. Only then can writes conflict."""


class FreeHeadLock(Message, frozen=True, array_like=True):
    code = 116


class PublishHead(Message, frozen=True, array_like=True):
    """Keep this head, send it to all members, and close the open puts whose claim ids it records.

    `complete`: all of its pages have all wanted receipts. `written` are the claims of its new pages. `replaced`, unless
    it is complete, are those of pages that it no longer needs, but an older head may. The signed `releases` wait until
    another member has the head, so that no newest head names what they end; the only node of a network does not wait.
    `folds` says what the head took over from catalogs of the owner's other devices. A head that `needs_holder` is sent
    first, and kept only if a member confirms it (`capsa.node.members.offers`); otherwise the reply is an error.
    If it also `needs_target`, it is offered to the independent targets instead (`capsa.node.targets.writes`).
    """

    code = 117
    head: Blob
    closes: Claims16
    complete: bool
    releases: Annotated[tuple[Blob, ...], Meta(max_length=RELEASES_MAX)] = ()
    written: PageClaims = ()
    replaced: PageClaims = ()
    folds: Annotated[tuple[Fold, ...], Meta(max_length=FOLDS_MAX)] = ()
    needs_holder: bool = False
    needs_target: bool = False


class HeadPublished(Message, frozen=True, array_like=True):
    """How many other members have the head now, and whether its releases still wait."""

    code = 118
    members: Count
    withheld: bool = False


# --- claims and their copies


class Copies(Message, frozen=True, array_like=True):
    """Ask how many durable copies these claims have, as last known. The reply is `CopiesReply`."""

    code = 111
    claims: Claims16


class CopiesWithout(Message, frozen=True, array_like=True):
    """Ask how many copies these claims would have if some nodes were lost for good. The reply is `CopiesReply`."""

    code = 170
    claims: Claims16
    nodes: Ids


class CountWatched(Message, frozen=True, array_like=True):
    """Ask as `Copies` does, for claims of the owner's other computers. The members are asked first, if that is due."""

    code = 256
    claims: Claims16


class CopiesReply(Message, frozen=True, array_like=True):
    """Durable and wanted copies of each claim, the home's included; 0 are wanted of claims that are not counted here.

    `offline` counts the durable ones on nodes that do not answer; `away` names these nodes. Those at the places in
    `offloaded` have all their copies on other nodes. A home that inherits claims tells how many `blocks` of each it
    counts: it may not have found all their parts.
    """

    code = 112
    durable: Counts
    wanted: Counts
    offline: Counts = ()
    away: Away = ()
    offloaded: Indexes = ()
    blocks: Counts = ()
    safe_on_targets: Indexes = ()
    """The places of the claims that lack copies only at members, while targets take the place of members."""


class ScheduleRelease(Message, frozen=True, array_like=True):
    """Release these claims some days later, once the `successors`, one for each, have all wanted copies.

    The reply is `Done`.
    """

    code = 143
    claims: Claims16
    successors: Claims16


class CancelRelease(Message, frozen=True, array_like=True):
    """Do not release these claims after all: the catalog names what they cover. The reply is `Done`."""

    code = 144
    claims: Claims16


class EndClaims(Message, frozen=True, array_like=True):
    """Keep a signed release, and send it to all holders of what it ends. The reply is `Done`."""

    code = 121
    release: Blob


class EmptyBin(Message, frozen=True, array_like=True):
    """Delete all blocks that no claim keeps, in the bin or not, and free their space. The reply is `BinEmptied`.

    Blocks of unfinished puts that no command works on go, too; such a put begins anew. Blocks that were ever retained
    stay while other nodes do not confirm this one's clock.
    """

    code = 145


class BinEmptied(Message, frozen=True, array_like=True):
    """Deleted blocks, their bytes, the bytes freed on the disk, and the blocks left in the bin.

    `unfinished` are the bytes that unfinished puts had left. If there is much to free, the node goes on after the
    reply.
    """

    code = 146
    blocks: Count
    size_bytes: Count
    freed: Count
    left: Count = 0
    unfinished: Count = 0


# --- the keyring


class KeepKeys(Message, frozen=True, array_like=True):
    """Keep the owner's entropy in memory for so many seconds from now. The reply is `KeysKept`."""

    code = 131
    entropy: Id
    seconds: Annotated[int, Meta(ge=1, le=KEYS_SECONDS_MAX)]

    def __repr__(self) -> str:
        return f"KeepKeys(seconds={self.seconds})"


class DropKeys(Message, frozen=True, array_like=True):
    """Forget the entropy. The reply is `Done`."""

    code = 132


class TakeKeys(Message, frozen=True, array_like=True):
    """Ask for the owner's entropy. The reply is `KeysTaken`."""

    code = 133


class KeysTaken(Message, frozen=True, array_like=True):
    """The entropy; empty if none is kept."""

    code = 134
    entropy: Annotated[bytes, Meta(max_length=32)]

    def __repr__(self) -> str:
        return "KeysTaken()"


class AreKeysKept(Message, frozen=True, array_like=True):
    """Ask for how long the entropy is still kept. The reply is `KeysKept`."""

    code = 135


class KeysKept(Message, frozen=True, array_like=True):
    """The seconds for which the entropy is still kept; 0 if none is."""

    code = 136
    seconds: Count


_REPLIES: Replies = {
    Greet: Greeted,
    End: Done,
    OpenPuts: PutsOpened,
    Offer: Wanted,
    StoreBlocks: Kept,
    Commit: Committed,
    Stage: Staged,
    ForgetPuts: Done,
    StalePuts: PutsStale,
    Recall: Recalled,
    Remember: Done,
    ForgetFiles: Done,
    Fetch: Got,
    FetchSeveral: GotSeveral,
    Heads: HeadsReply,
    TakeHeadLock: HeadLockTaken,
    FreeHeadLock: Done,
    PublishHead: HeadPublished,
    Copies: CopiesReply,
    CopiesWithout: CopiesReply,
    CountWatched: CopiesReply,
    ScheduleRelease: Done,
    CancelRelease: Done,
    EndClaims: Done,
    EmptyBin: BinEmptied,
    KeepKeys: KeysKept,
    DropKeys: Done,
    TakeKeys: KeysTaken,
    AreKeysKept: KeysKept,
    adjustments.SetRouter: adjustments.RouterSet,
    adjustments.TellRouter: adjustments.RouterReport,
    adjustments.DialContacts: adjustments.ContactsDialled,
    adjustments.Adjust: adjustments.Adjusted,
    catalog.HearAll: catalog.HeardAll,
    catalog.HearElsewhere: catalog.HeardElsewhere,
    catalog.FetchElsewhere: Got,
    catalog.FallBack: Done,
    catalog.Gather: catalog.Gathered,
    catalog.TellDevice: catalog.DeviceReport,
    catalog.FindReleased: catalog.ReleasedFound,
    catalog.FindOldHeads: OldHeads,
    catalog.CheckPast: catalog.PastChecked,
    claims.DescribeBin: claims.BinShares,
    claims.TellBlocks: claims.ClaimBlocks,
    claims.Adopt: Committed,
    claims.BatchClaims: claims.ClaimsOfBatch,
    claims.SnapshotClaims: claims.ClaimsOfBatch,
    claims.ListClaims: claims.ClaimList,
    claims.RepeatReleases: Done,
    claims.Whereabouts: claims.WhereaboutsReply,
    claims.BinHolders: status.HoldersReply,
    claims.RestoreBlocks: claims.TakenBack,
    copies.Verify: copies.Verified,
    copies.VerifyBlocks: copies.Verified,
    copies.Repairs: copies.RepairsReply,
    copies.Evict: copies.Evicted,
    copies.FindLastCopies: copies.LastCopiesFound,
    copies.Rescue: copies.Rescued,
    copies.ListStranded: copies.Stranded,
    copies.Disregard: Done,
    members.PublishStatements: members.StatementsPublished,
    members.ListStatements: members.StatementList,
    status.Status: status.StatusReply,
    status.MaintenanceStatus: status.CareReply,
    status.Unfinished: status.UnfinishedReply,
    status.Examine: status.Examined,
    status.Peers: status.PeersReply,
    status.Contacts: status.ContactsReply,
    status.Holders: status.HoldersReply,
    status.Transfers: status.TransfersReply,
    status.Balance: status.BalanceReply,
    status.Probe: status.Probed,
    status.ProbeAddresses: status.AddressesProbed,
    packs.TellForms: packs.AllowedFormats,
    packs.FindPieces: packs.PiecesFound,
    packs.NotePieces: Done,
    packs.ForgetPieces: Done,
    visits.TellPresence: visits.Presence,
    visits.ListPartsAt: Parts,
    visits.FetchPartAt: Got,
    visits.FetchOnline: Got,
    TellChain: ChainReply,
    ChangeChain: Done,
    Leave: LeaveReply,
    Offload: OffloadReply,
    TellRoom: RoomReply,
    ChangeSecret: SecretChanged,
    Absent: AbsentReply,
    ListPublications: PublicationList,
    Publish: PublishReply,
    grades.SummarizeGrades: grades.GradeSummary,
    grades.GradeClaims: grades.Grades,
    grades.KeepCount: Done,
    grades.AcknowledgeCatalogs: Done,
    catalog.HearTarget: catalog.HeardElsewhere,
    catalog.FetchFromTarget: Got,
    catalog.EndDrill: Done,
    target_bins.DescribeTargetBin: target_bins.TargetBin,
    target_writes.HoldOnTarget: target_writes.HeldOnTarget,
    targets.ListTargets: targets.Targets,
    targets.AddTarget: targets.TargetAdded,
    targets.WorkOnTarget: targets.TargetWork,
    targets.ListTargetKinds: targets.TargetKinds,
    targets.RelyOnTarget: Done,
    targets.AcknowledgeCorrections: Done,
    targets.RemovalsCopied: Done,
    targets.ListHeldBack: targets.HeldBack,
    targets.ReleaseOnTarget: Done,
    targets.ListSoleClaims: targets.SoleClaims,
}
COMMAND_MESSAGES = kinds_of(_REPLIES)
