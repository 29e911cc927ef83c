"""Read-only control messages, which ask the local node about members, holders, copies and its health."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

import msgspec
from msgspec import Meta

from capsa.core.bucket.budget import Budget, Usage
from capsa.core.copies.grades import SHORT_LINES_MAX, ShortLine
from capsa.core.members.named_nodes import Away, NamedNodes
from capsa.core.messages import Blob, Count, Id, Ids, Indexes, Message, Request, Text

MISPLACED: Final = "was deleted, moved or replaced while the node ran"
"""The text in a node's failure report for a file of the data directory that a restart would not find."""
PROBED_ADDRESSES_MAX: Final = 256

Addresses: TypeAlias = Annotated[tuple[Text, ...], Meta(max_length=16)]


class Holders(Request["HoldersReply"], frozen=True, array_like=True):
    """Ask which nodes can prove now that they store these blocks. If `here_only` is true, no other node is asked."""

    code = 122
    ids: Ids
    here_only: bool = False


class NodeHolds(msgspec.Struct, frozen=True, array_like=True):
    node: Id
    indexes: Indexes


class HoldersReply(Message, frozen=True, array_like=True):
    """The nodes that store some of the requested blocks, and which blocks each has."""

    code = 123
    nodes: Annotated[tuple[NodeHolds, ...], Meta(max_length=1024)]
    drops_local_copies: bool = False
    """Whether this computer stores any files without a local copy. Such files may need fewer copies in total."""
    on_targets: Count = 0
    """How many of the blocks that are reported for the local node are really only on its targets."""
    silent: NamedNodes = ()
    """The members that were offline or did not answer in time."""


class Contacts(Request["ContactsReply"], frozen=True, array_like=True):
    """Ask for members to put on a contact card."""

    code = 124


class ContactLine(msgspec.Struct, frozen=True, array_like=True):
    node: Id
    owner: Id
    addresses: Addresses


class ContactsReply(Message, frozen=True, array_like=True):
    code = 125
    contacts: Annotated[tuple[ContactLine, ...], Meta(max_length=64)]
    founding: Blob


class Peers(Request["PeersReply"], frozen=True, array_like=True):
    """Ask for the nodes of the network, as this one sees them: itself first, then the others by id.

    `after` is the last node of the page before; empty for the first page.
    """

    code = 126
    after: Annotated[bytes, Meta(max_length=32)] = b""


class PeerLine(msgspec.Struct, frozen=True, array_like=True):
    """One node in the list of peers, as the local node sees it."""

    node: Id
    owner: Id
    name: Text
    zone: Text
    state: Text
    addresses: Addresses
    free: int
    capacity: int
    seen_seconds_ago: float
    """The seconds since the node last answered; negative if it never has."""
    away_until: Count = 0
    """The Unix time until which the node has announced that it is away; 0 if it has not."""


class PeersReply(Message, frozen=True, array_like=True):
    code = 127
    nodes: Annotated[tuple[PeerLine, ...], Meta(max_length=1024)]
    more: bool = False


class Status(Request["StatusReply"], frozen=True, array_like=True):
    """Ask for the state of the local node and of its network."""

    code = 128


class SlowedOwner(msgspec.Struct, frozen=True, array_like=True):
    """A member whom the node rate-limits, and for which kinds of requests (`capsa.core.peers.rate_limits.Work`)."""

    owner: Id
    name: Text
    work: Annotated[tuple[Text, ...], Meta(max_length=16)]


class BucketLine(msgspec.Struct, frozen=True, array_like=True):
    """The status of a block store in a bucket: this month's usage, the budget, and the stored bytes."""

    usage: Usage
    budget: Budget
    size: Count
    spool_size: Count
    """The bytes in the local spool, where blocks wait for their upload."""
    remedy: Text
    """Advice on how to fix the reported failure of the bucket in which the node stores its blocks."""


class DiskSpace(msgspec.Struct, frozen=True, array_like=True):
    """The free and the total bytes of a disk."""

    free: Count
    size: Count


class StatusReply(Message, frozen=True, array_like=True):
    """The state of the local node, its block store and its network."""

    code = 129
    admitted: bool
    blocks: Count
    size_bytes: Count
    alive: Count
    suspect: Count
    gone: Count
    underreplicated: Count
    """The number of claims that lack copies."""
    reachable: Text
    """Whether other nodes can connect to this node: `yes`, `no` or `unknown`."""
    listening: Addresses
    damaged: Count
    serving: bool
    alarms: Count = 0
    """The number of invites that have admitted more than one owner."""
    forks: Count = 0
    """The number of devices that have signed two catalog heads with the same sequence number."""
    duplicate: bool = False
    """Whether another process runs with a copy of this data directory. If so, this node stores nothing new."""
    full: bool = False
    """Whether the disk is too full to accept new blocks."""
    failure: Text = ""
    """How the store's disk has failed; empty if it has not. After a failure, nothing is written to the disk."""
    unused: NamedNodes = ()
    """Fields are sent by position, so this one keeps the place of a field that the previous release still sends."""
    away: Away = ()
    """The offline nodes whose copies of this computer's blocks still count; at most the 1,024 offline longest."""
    repair_size: Count = 0
    """The bytes that this node must still upload to make the missing copies."""
    repair_seconds: Count = 0
    """The estimated time until the missing copies are made; 0 if it is unknown."""
    distrusted: NamedNodes = ()
    """The nodes whose copies do not count, because they keep losing blocks."""
    missed: Count = 0
    """The number of blocks that another node has found missing on this node."""
    vanished: Count = 0
    """The number of other nodes that went offline at the same time, which suggests that this node is cut off."""
    refusing: NamedNodes = ()
    """The nodes that accept no more data from this computer's owner."""
    holders: NamedNodes = msgspec.field(default=(), name="keepers")
    """The nodes that store valid copies of this computer's files. Support bundles call this field `keepers`."""
    announced: Count = 0
    """How many of the unresponsive nodes had announced their absence."""
    joining: bool = False
    """Whether the next write will merge the catalog that another copy of this data directory has written."""
    joined: Count = 0
    """The Unix time at which a forked catalog was last merged; 0 for never."""
    left: bool = False
    """Whether this computer has left the network."""
    flooding: Annotated[tuple[Text, ...], Meta(max_length=1024)] = ()
    """The names of members who sign more statements than allowed, or who have invited very many others."""
    slowed: Annotated[tuple[SlowedOwner, ...], Meta(max_length=1024)] = ()
    """The members who were rate-limited within the last day."""
    shut_out: bool = False
    """Whether members close their connections to this node, as they do with a revoked node."""
    bin_days: Count = 0
    """The number of days for which this node keeps blocks in its bin."""
    shortest_bin: Count = 0
    """The shortest bin period, in days, among the holders of this computer's files; 0 if it is unknown."""
    bucket: BucketLine | None = None
    stalled: NamedNodes = ()
    """The connected nodes whose disks hang or crawl."""
    quorum_fault: Text = ""
    """Why the hosts that are online are no quorum; empty if they are one, or if the node requires none."""
    exempt_hosts: NamedNodes = ()
    """The owner's hosts that require no quorum although another host does, among this host and those connected."""
    outdated: NamedNodes = ()
    """The nodes that are refused until their capsa is upgraded."""
    unupgraded_hosts: NamedNodes = ()
    """The owner's computers whose upgrade this server awaits, because release 0.6.0 cannot vote on commits."""
    full_nodes: NamedNodes = ()
    """The reachable nodes that are full, or have refused this owner's data for lack of space."""
    lacks_holder: bool = False
    """Whether this server refuses the writes of programs, because no other node takes a copy."""
    has_own_bin: bool = True
    """Whether this node keeps its owner's removed blocks too. `bin_days` always holds for other owners."""
    holders_without_bin: NamedNodes = ()
    """The owner's computers that hold this computer's files, and whose `bin_days` is 0. `shortest_bin` omits them."""
    binned_size: Count = 0
    """The bytes in this node's bin."""
    disk: DiskSpace | None = None
    """The space on the disk of the block store; None if the store is in a bucket."""


class DescribeStanding(Request["Standing"], frozen=True, array_like=True):
    """Ask whether the local node is fit to serve programs. The reply is `Standing`, and needs no disk.

    With `wait`, a node whose owner has other computers first finishes its initial gossip exchanges. With `brief`,
    only `is_expelled` is filled in, which is cheap enough to ask for each request of a program.
    """

    code = 370
    wait: bool = False
    brief: bool = False


class Standing(Message, frozen=True, array_like=True):
    """The facts from which `capsa.core.health.readiness` decides whether the local node is ready."""

    code = 371
    is_stopping: bool = False
    is_expelled: bool = False
    """Whether the node has left the network or was revoked, or the members refuse it as if it were."""
    has_bad_disk: bool = False
    """Whether the node's disk has failed or hangs."""
    is_caught_up: bool = True
    """Whether the node is a member, and has exchanged gossip with every reachable node since it started."""
    other_hosts: Count = 0
    """The number of the owner's other computers."""
    alive_nodes: Count = 0
    """The number of other nodes that answer, whoever owns them."""
    lacks_quorum: bool = False
    """Whether the node requires a quorum, and the hosts that are online are none."""
    is_full: bool = False
    """Whether the node's disk is full, and the node has announced that."""
    servers_with_space: Count = 0
    """The number of other servers of the node's cluster that answer and have space."""
    nodes_with_space: Count = 0
    """The number of other nodes that answer and have space, whoever owns them."""
    wants_copies: bool = False
    """Whether the owner wants remote copies, so that a program's write fails without one."""


class Examine(Request["Examined"], frozen=True, array_like=True):
    """Ask the local node for the diagnostic details that `capsa doctor` needs."""

    code = 155


class Examined(Message, frozen=True, array_like=True):
    """The local node's diagnostic details for `capsa doctor`."""

    code = 156
    listening: Addresses
    advertised: Addresses
    clocks_ahead: Annotated[tuple[float, ...], Meta(max_length=1024)]
    """By how many seconds each member's clock was ahead of this node's clock at their last handshake."""
    duplicate: bool
    """Whether another node runs with a copy of this data directory."""
    capacity: Count
    """The bytes that this node offers to other members."""
    used: Count
    """The bytes that other members use on this node."""
    copies: Count
    """The network's default number of remote copies."""
    owners: Count
    """The number of members who have a node."""
    versioned: bool = False
    """Whether the store's bucket has versioning turned on."""


class Probe(Request["Probed"], frozen=True, array_like=True):
    """Have the local node dial an address, and check that the given node, possibly itself, answers there."""

    code = 157
    address: Text
    node: Id


class Probed(Message, frozen=True, array_like=True):
    """The result of dialling an address, with a reason: `expected`, `other` (another program answers) or `silent`."""

    code = 158
    outcome: Text
    detail: Text


class Transfers(Request["TransfersReply"], frozen=True, array_like=True):
    """Ask for the total traffic with each node, from which the caller computes rates."""

    code = 160


class NodeTransfers(msgspec.Struct, frozen=True, array_like=True):
    """The traffic with one node since the local node started. Sizes are bytes of blocks, and never decrease."""

    node: Id
    copies: Count
    """The number of blocks from this computer's puts that are durable on that node, which may be the local node."""
    copies_size: Count
    promised: Count
    """The number of blocks for which that node gave receipts, whether or not they had to be sent."""
    promised_size: Count
    served_size: Count
    """The bytes that the other node has read from the local node."""
    taken_size: Count
    """The bytes that the local node has stored for the other node."""
    fetched_size: Count
    """The bytes that the local node has read from the other node."""
    under_way: Count
    """The number of blocks that are being transferred to or from that node now."""


class TransfersReply(Message, frozen=True, array_like=True):
    """The traffic totals of the local node and of other nodes; at most the 1,024 busiest."""

    code = 161
    nodes: Annotated[tuple[NodeTransfers, ...], Meta(max_length=1024)]


class Unfinished(Request["UnfinishedReply"], frozen=True, array_like=True):
    """Ask the local node for its outstanding work: copies still to make, and lost data still to download."""

    code = 162


class UnfinishedReply(Message, frozen=True, array_like=True):
    """The local node's outstanding work: missing copies, and data or claims that it is still fetching."""

    code = 163
    short: Annotated[tuple[ShortLine, ...], Meta(max_length=SHORT_LINES_MAX)]
    """The numbers of under-replicated claims (pins), grouped by how many copies they have, worst first.

    This is incomplete while the node is still collecting revoked computers' claims, or its own after a rollback.
    """
    refilling: bool
    """Whether the node is downloading data that its store has lost."""
    inheriting: bool = False
    """Whether the node is asking the reachable members for the claims of the owner's revoked computers."""
    unasked: Away = ()
    """The members that could not be asked yet, and may have more claims of revoked computers."""
    catching_up: bool = False
    """Whether the node was restored from a disk image, and is asking the members for the claims that it made later."""


class Balance(Request["BalanceReply"], frozen=True, array_like=True):
    """Ask how much this node stores for each other member, and how much each of them stores for this node's owner."""

    code = 171


class BalanceLine(msgspec.Struct, frozen=True, array_like=True):
    """The storage that this node and one member provide for each other."""

    owner: Id
    name: Text
    kept_for: Count
    """The bytes that this node stores for the member."""
    kept_by: Count
    """The bytes that the member's nodes store for this node's owner."""
    limit: Count | None = None
    """The most bytes that this node would currently store for the member."""
    limited: bool = False
    """Whether the member has reached this node's storage limit."""
    estimated: bool = True
    """Whether `kept_by` is estimated from receipts, because some of the member's nodes did not report it."""


class BalanceReply(Message, frozen=True, array_like=True):
    """The storage balance with each other member (at most the 1,024 largest), and with this node's own owner."""

    code = 172
    owners: Annotated[tuple[BalanceLine, ...], Meta(max_length=1024)]
    own: BalanceLine
    rooms: Annotated[tuple[Count, ...], Meta(max_length=1024)] = ()
    """For how many more bytes each server of the cluster has space; empty if this node is in no cluster."""
    unmeasured: NamedNodes = ()
    """The servers that did not say how much space they have."""


class MaintenanceStatus(Request["MaintenanceStatusReply"], frozen=True, array_like=True):
    """Ask for the state of the store's garbage collection and scrubbing."""

    code = 164


class MaintenanceStatusReply(Message, frozen=True, array_like=True):
    """The state of the store's bin, and of the current or else the last scrub (check for damaged blocks)."""

    code = 165
    binned: Count
    binned_size: Count
    hindrance: Text
    """Why nothing is being deleted from the bin now; empty if deletion is allowed."""
    scrub_percent: Count
    scrub_since: Count
    """The Unix time at which the current or last scrub began; 0 if there was none."""
    scrub_finished: Count
    """The Unix time at which the last complete scrub ended; 0 if none has."""
    scrub_damaged: Count


class ProbeAddresses(Request["AddressesProbed"], frozen=True, array_like=True):
    """Try all addresses of the other members' nodes, for a few seconds."""

    code = 200


class ProbedAddress(msgspec.Struct, frozen=True, array_like=True):
    """An address and, unless the right node answers there, the reason in a sentence."""

    address: Text
    problem: Text = ""


class ProbedNode(msgspec.Struct, frozen=True, array_like=True):
    """A node, where it is connected now (`relay://`: through another member; empty: nowhere), and its addresses."""

    node: Id
    name: Text
    remote: Text
    addresses: Annotated[tuple[ProbedAddress, ...], Meta(max_length=16)]


class AddressesProbed(Message, frozen=True, array_like=True):
    """The results of trying the other nodes' addresses, for at most `PROBED_ADDRESSES_MAX` nodes."""

    code = 201
    nodes: Annotated[tuple[ProbedNode, ...], Meta(max_length=PROBED_ADDRESSES_MAX)]
