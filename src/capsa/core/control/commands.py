"""Control messages for puts, gets, catalog heads and unlocked keys, and the table of all control messages.

The command has the owner's keys, and does the encrypting and signing. The node stores blocks, sends them, and keeps
state.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final

from msgspec import Meta

from capsa.core.catalog.chains import ChainReply, ChangeChain, TellChain
from capsa.core.catalog.folds import MERGES_MAX, MergeProgress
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
"""The maximum number of signed releases that are published together with one catalog head."""
PAGES_MAX: Final = 12 * 1024
"""The maximum number of catalog pages that one commit adds or replaces. This is more than its entries can need."""
KEYS_SECONDS_MAX: Final = 30 * 24 * 3600
"""The longest time for which a node keeps the owner's keys unlocked."""

PageClaims = Annotated[tuple[Claim16, ...], Meta(max_length=PAGES_MAX)]
Secrets = Annotated[tuple[Annotated[bytes, Meta(max_length=48)], ...], Meta(max_length=1024)]


# --- the node


class Done(Message, frozen=True, array_like=True):
    """An empty reply, which says that the request succeeded."""

    code = 130


class Greet(Message, frozen=True, array_like=True):
    """Ask the local node for its identity and membership state. The reply is `Greeted`."""

    code = 100
    large: bool = False
    """Whether the sender accepts large frames."""


class Greeted(Message, frozen=True, array_like=True):
    """The reply to `Greet`: the local node's identity, its membership state, and the owner's number of copies."""

    code = 101
    network: Id
    owner: Id
    node: Id
    copies: Count
    """The owner's default number of remote copies."""
    admitted: bool
    """Whether this computer has been admitted to the network."""
    members: Count
    """The number of known nodes, including this node."""
    settled: bool
    """Whether every known node is either connected or has been dialled without success."""
    refusal: Text = ""
    """The reason that a member gave for not admitting this computer, if any."""
    serving: bool = False
    """Whether this is a long-running node, rather than a temporary node inside a command."""
    version: Text = ""
    """The build of capsa that the node runs; empty for an older node."""
    large: bool = False
    """Whether the node accepts large frames."""
    shut_out: bool = False
    """Whether members close their connections to this node, as they do with a revoked node."""
    raised_by: Count = 0
    """By how much the owner has raised the default number of copies. Claims within that range are raised too."""
    lowered: Counts = ()
    """The copy counts that the owner has lowered. For claims that ask for such a count, the default is enough."""

    @property
    def copy_rule(self) -> CopyRule:
        """Return the owner's rule for the number of copies."""
        return CopyRule(self.copies, self.copies - self.raised_by, self.lowered)


class End(Message, frozen=True, array_like=True):
    """Shut the node down cleanly, and restart it if `again` is true. The reply is `Done`, sent before it stops."""

    code = 205
    again: bool = False


# --- put


class OpenPuts(Message, frozen=True, array_like=True):
    """Register the start of some puts (uploads) with the local node. The reply is `PutsOpened`."""

    code = 106
    names: Ids
    """For each put, the keyed hash of its stored path."""
    claims: Claims16
    """For each put, a claim id that was never used before."""
    secrets: Secrets = ()
    """For each private put, its encrypted secret, which the node keeps until the put is closed."""


class PutsOpened(Message, frozen=True, array_like=True):
    """The reply to `OpenPuts`: for each private put, the secret to use and the claim id it was encrypted with.

    The secret is that of an earlier attempt, if there was one. The reply is empty for other puts.
    """

    code = 107
    claims: Claims16
    secrets: Secrets = ()


class Route(IntEnum):
    """Where the node writes the blocks of a put as they arrive. Without a usable target, that is its own store."""

    HOME = 0
    HOME_AND_TARGETS = 1
    """Write blocks both to the local store and to the targets, because an update of the targets will follow."""
    TARGETS = 2
    """Write blocks only to the targets, for a put without a local copy.

    The blocks are durable only after `Commit`, which fails if they were lost.
    """


class Offer(Message, frozen=True, array_like=True):
    """Ask which of these blocks the command must send, to claim them under this id. The reply is `Wanted`."""

    code = 149
    claim: Claim16
    ids: Ids
    may_borrow: bool = False
    """Whether a block in another computer's store on a target is enough, because the command lacks the content."""
    route: Route = Route.HOME
    """Where the blocks are to be written. With `TARGETS`, a block that was already written there need not be sent."""


class Wanted(Message, frozen=True, array_like=True):
    """The reply to `Offer`: the blocks to send, because the local store lacks them or no claim keeps them there.

    `batch` is the number of blocks of a large file to send in one message.
    """

    code = 153
    indexes: Indexes
    batch: Count = 1


class StoreBlocks(Message, frozen=True, array_like=True):
    """Store the blocks in the payload locally and on other nodes, provisionally until their claim is committed."""

    code = 102
    claim: Claim16
    copies: Count
    ids: Ids
    sizes: Sizes
    spread: bool = True
    """Whether to send the blocks to other nodes now."""
    record: bool = False
    """Whether the blocks are catalog pages.

    A full disk accepts these as long as anything fits, because nothing could be removed without them.
    """
    route: Route = Route.HOME


class Kept(Message, frozen=True, array_like=True):
    """The reply to `StoreBlocks`: the blocks are durable locally, and were sent to the reachable chosen nodes."""

    code = 103
    new: Indexes
    """The indexes of the blocks that the local store did not have before."""
    batch: Count = 1
    """The number of blocks of a large file to send in one message from now on."""


class Commit(Message, frozen=True, array_like=True):
    """Collect receipts for a signed claim part from all wanted holders. The reply is `Committed`.

    If `wait` is false, the node replies at once and collects the receipts in the background.
    """

    code = 104
    part: Blob
    wait: bool = True


class Committed(Message, frozen=True, array_like=True):
    """For each item of a claim part, the durable copies of its least replicated block, including the local copy."""

    code = 105
    durable: Counts


class Stage(Message, frozen=True, array_like=True):
    """Make sure that another node has each of these blocks, before they are claimed. The reply is `Staged`.

    Blocks that no other node has are sent to the given number of nodes, which keep them provisionally for the claim.
    """

    code = 293
    claim: Claim16
    copies: Count
    ids: Ids


class Staged(Message, frozen=True, array_like=True):
    """The reply to `Stage`: whether, for every block, another node has reported that it stores the block."""

    code = 294
    complete: bool


class ForgetPuts(Message, frozen=True, array_like=True):
    """Release the claim ids of these open puts, whose content turned out different. The reply is `Done`."""

    code = 108
    names: Ids


class StalePuts(Message, frozen=True, array_like=True):
    """Ask which claim ids of unfinished puts are due for release. The reply is `PutsStale`.

    If `claims` is given, only these are considered. A command uses this to abandon its own open puts.
    """

    code = 109
    claims: Claims16 = ()


class PutsStale(Message, frozen=True, array_like=True):
    code = 110
    claims: Claims16


# --- fingerprints of unchanged files


class Recall(Message, frozen=True, array_like=True):
    """Ask the local node which files are unchanged since their last put. The reply is `Recalled`."""

    code = 140
    names: Ids
    """The keyed hash of each file's stored path."""
    stamps: Ids
    """The keyed hash of each file's current fingerprint."""


class Recalled(Message, frozen=True, array_like=True):
    """The indexes of the unchanged files."""

    code = 141
    indexes: Indexes


class Remember(Message, frozen=True, array_like=True):
    """Store the fingerprints by which a later put detects unchanged files, replacing any earlier.

    The reply is `Done`.
    """

    code = 142
    names: Ids
    stamps: Ids


class ForgetFiles(Message, frozen=True, array_like=True):
    """Delete the change-detection fingerprints of files that are no longer stored. The reply is `Done`."""

    code = 147
    names: Ids


# --- get


class Fetch(Message, frozen=True, array_like=True):
    """Get one block from the local store or from a holder, verified against its id. The reply is `Got`."""

    code = 113
    id: Id
    keep: bool = False
    """Whether to cache the block locally for a while, in case no holder can be reached later."""
    size: Count = 0
    """The block's approximate size, if known.

    Large blocks are fetched a few at a time, so small blocks need not wait.
    """


class FetchSeveral(Message, frozen=True, array_like=True):
    """Get those of several small blocks that the local store or a holder provides at once.

    The reply is `GotSeveral`.
    """

    code = 148
    ids: Ids


# --- heads


class Heads(Message, frozen=True, array_like=True):
    """Ask for the newest known catalog head of each of the owner's devices. `after` is the pagination cursor."""

    code = 119
    after: Blob = b""


class HeadsReply(Message, frozen=True, array_like=True):
    """The newest catalog heads of the owner's devices, sorted by device.

    A head is left out if its whole catalog is merged into this computer's catalog.
    """

    code = 120
    heads: Blobs
    last: Blob = b""
    """The device after which the next request continues; empty at the end."""
    silent: NamedNodes = ()
    """The owner's other computers that do not answer, and so may have newer heads."""
    has_other_members: bool = False
    """Whether the network has other owners, whose files are in catalogs of their own."""


class TakeHeadLock(Message, frozen=True, array_like=True):
    """Wait for the exclusive lock to sign this computer's next catalog head. Closing the connection releases it."""

    code = 114


class HeadLockTaken(Message, frozen=True, array_like=True):
    """The reply to `TakeHeadLock`: all that a command must know in order to write the next catalog head."""

    code = 115
    sequence: Count
    """The sequence number for the next head. The node has already recorded it durably."""
    heads: Blobs
    """The newest known head of each of the owner's devices, paginated as in `HeadsReply`."""
    complete: Blob = b""
    """The digest of this computer's newest head whose pages had all wanted receipts; empty if there is none."""
    due: PageClaims = ()
    """The claims of catalog pages that earlier heads replaced, which are to be released with the next head."""
    last: Blob = b""
    folds: Annotated[tuple[MergeProgress, ...], Meta(max_length=LIST_MAX)] = ()
    """How much of each other device's catalog is already merged into this computer's catalog."""
    revoked: Ids = ()
    """The owner's revoked devices."""
    keeps_replaced: bool = False
    """Whether the node also tracks the catalog pages that a fully replicated head replaces without releasing them."""
    offered: PageClaims = ()
    """The claims on the pages of a head that was offered to members but not published. The next must supersede it."""
    has_other_writers: bool = False
    """Whether the owner has, or had, another computer. Only then can writes conflict."""


class FreeHeadLock(Message, frozen=True, array_like=True):
    code = 116


class PublishHead(Message, frozen=True, array_like=True):
    """Store a new catalog head, send it to all members, and close the open puts that it records."""

    code = 117
    head: Blob
    closes: Claims16
    complete: bool
    """Whether all of the catalog's pages have all wanted receipts."""
    releases: Annotated[tuple[Blob, ...], Meta(max_length=RELEASES_MAX)] = ()
    """Signed releases, which the node holds back until another member has the new head.

    This ensures that no member's newest head refers to released data. The only node of a network does not wait.
    """
    written: PageClaims = ()
    """The claims of the new catalog pages."""
    replaced: PageClaims = ()
    """If the head is not fully replicated: the claims of pages that it no longer needs, but an older head may."""
    folds: Annotated[tuple[MergeProgress, ...], Meta(max_length=MERGES_MAX)] = ()
    """How much of the catalogs of the owner's other devices this head has merged."""
    needs_holder: bool = False
    """Whether the head is stored only after a member has confirmed it (`capsa.node.members.offers`).

    Without a confirmation, the reply is an error.
    """
    needs_target: bool = False
    """Whether that confirmation comes from an independent target instead of a member (`capsa.node.targets.writes`)."""


class HeadPublished(Message, frozen=True, array_like=True):
    """The reply to `PublishHead`: how many other members have the head, and whether its releases are held back."""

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
    """Ask how many copies some claims of the owner's other computers have. The reply is `CopiesReply`.

    The node first asks the members, if its information is due for a refresh.
    """

    code = 256
    claims: Claims16


class CopiesReply(Message, frozen=True, array_like=True):
    """The actual and wanted number of copies of each requested claim, including the local copy."""

    code = 112
    durable: Counts
    wanted: Counts
    """For each claim, the wanted number of copies; 0 if this node does not track the claim."""
    offline: Counts = ()
    """For each claim, how many of its durable copies are on nodes that do not answer."""
    away: Away = ()
    """The holders that do not answer."""
    offloaded: Indexes = ()
    """The indexes of the claims that have all their copies on other nodes."""
    blocks: Counts = ()
    """How many blocks of each claim were counted. A node that inherits claims may not have found all their parts."""
    safe_on_targets: Indexes = ()
    """The indexes of the claims that lack only members' copies, in a network where targets stand in for members."""


class ScheduleRelease(Message, frozen=True, array_like=True):
    """Release these claims in some days, once the claim that replaces each (`successors`) has all wanted copies.

    The reply is `Done`.
    """

    code = 143
    claims: Claims16
    successors: Claims16


class CancelRelease(Message, frozen=True, array_like=True):
    """Cancel the scheduled release of these claims, because the catalog still needs their data. The reply is `Done`."""

    code = 144
    claims: Claims16


class EndClaims(Message, frozen=True, array_like=True):
    """Store a signed release, and send it to all holders of the released claims. The reply is `Done`."""

    code = 121
    release: Blob


class EmptyBin(Message, frozen=True, array_like=True):
    """Delete all blocks that no claim keeps, in the bin or not, and free their space. The reply is `BinEmptied`.

    This includes the blocks of unfinished puts that no command is working on; such a put must start again. Blocks that
    were ever retained stay until other nodes confirm this node's clock.
    """

    code = 145


class BinEmptied(Message, frozen=True, array_like=True):
    """The reply to `EmptyBin`: how much was deleted. If there is much to free, the node continues after replying."""

    code = 146
    blocks: Count
    size_bytes: Count
    freed: Count
    """The bytes that were freed on the disk."""
    left: Count = 0
    """The number of blocks that remain in the bin."""
    unfinished: Count = 0
    """The bytes that unfinished puts had left behind."""


# --- the keyring


class KeepKeys(Message, frozen=True, array_like=True):
    """Have the node keep the owner's master secret in memory for a time, like ssh-agent. The reply is `KeysKept`."""

    code = 131
    entropy: Id
    seconds: Annotated[int, Meta(ge=1, le=KEYS_SECONDS_MAX)]

    def __repr__(self) -> str:
        return f"KeepKeys(seconds={self.seconds})"


class DropKeys(Message, frozen=True, array_like=True):
    """Lock the keys: have the node forget the owner's master secret. The reply is `Done`."""

    code = 132


class TakeKeys(Message, frozen=True, array_like=True):
    """Ask the node for the owner's master secret, if it keeps that unlocked. The reply is `KeysTaken`."""

    code = 133


class KeysTaken(Message, frozen=True, array_like=True):
    """The reply to `TakeKeys`: the owner's master secret, or empty if the keys are locked."""

    code = 134
    entropy: Annotated[bytes, Meta(max_length=32)]

    def __repr__(self) -> str:
        return "KeysTaken()"


class AreKeysKept(Message, frozen=True, array_like=True):
    """Ask how much longer the node keeps the owner's keys unlocked. The reply is `KeysKept`."""

    code = 135


class KeysKept(Message, frozen=True, array_like=True):
    """How many more seconds the node keeps the owner's keys unlocked; 0 if they are locked."""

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
    adjustments.DescribeRouter: adjustments.RouterReport,
    adjustments.DialContacts: adjustments.ContactsDialled,
    adjustments.Adjust: adjustments.Adjusted,
    catalog.SyncWithMembers: catalog.MembersSynced,
    catalog.FetchRemoteHeads: catalog.RemoteHeads,
    catalog.FetchRemoteBlock: Got,
    catalog.FallBack: Done,
    catalog.Gather: catalog.Gathered,
    catalog.DescribeDevice: catalog.DeviceReport,
    catalog.FindReleased: catalog.ReleasedFound,
    catalog.FindOldHeads: OldHeads,
    catalog.CheckExpiredHeads: catalog.ExpiredHeadsChecked,
    claims.DescribeBin: claims.BinShares,
    claims.ListClaimBlocks: claims.ClaimBlocks,
    claims.Adopt: Committed,
    claims.BatchClaims: claims.ClaimsOfBatch,
    claims.SnapshotClaims: claims.ClaimsOfBatch,
    claims.ListClaims: claims.ClaimList,
    claims.RepeatReleases: Done,
    claims.LocateBlocks: claims.BlockLocations,
    claims.BinHolders: status.HoldersReply,
    claims.RestoreBlocks: claims.BlocksRestored,
    copies.Verify: copies.Verified,
    copies.VerifyBlocks: copies.Verified,
    copies.Repairs: copies.RepairsReply,
    copies.Evict: copies.Evicted,
    copies.FindLastCopies: copies.LastCopiesFound,
    copies.Rescue: copies.Rescued,
    copies.ListStranded: copies.Stranded,
    copies.StopCountingCopies: Done,
    members.PublishStatements: members.StatementsPublished,
    members.ListStatements: members.StatementList,
    status.Status: status.StatusReply,
    status.MaintenanceStatus: status.MaintenanceStatusReply,
    status.Unfinished: status.UnfinishedReply,
    status.Examine: status.Examined,
    status.Peers: status.PeersReply,
    status.Contacts: status.ContactsReply,
    status.Holders: status.HoldersReply,
    status.Transfers: status.TransfersReply,
    status.Balance: status.BalanceReply,
    status.Probe: status.Probed,
    status.ProbeAddresses: status.AddressesProbed,
    packs.CheckFormats: packs.AllowedFormats,
    packs.FindPieces: packs.PiecesFound,
    packs.NotePieces: Done,
    packs.ForgetPieces: Done,
    visits.ListOnlineNodes: visits.Presence,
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
    catalog.FetchTargetHeads: catalog.RemoteHeads,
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
