"""Messages from commands to their home's node that change nothing: questions on members, holders, copies, health."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

import msgspec
from msgspec import Meta

from capsa.core.bucket.budget import Budget, Usage
from capsa.core.copies.grades import SHORT_LINES_MAX, ShortLine
from capsa.core.members.named_nodes import Away, NamedNodes
from capsa.core.messages import Blob, Count, Id, Ids, Indexes, Message, Text

MISPLACED: Final = "was deleted, moved or replaced while the node ran"
"""What the `failure` of a node says of a file of its home that a restart would not find."""
PROBED_ADDRESSES_MAX: Final = 256

Addresses: TypeAlias = Annotated[tuple[Text, ...], Meta(max_length=16)]


class Holders(Message, frozen=True, array_like=True):
    """Ask which nodes can prove now that they hold these blocks; with `here_only`, no other node than this one."""

    code = 122
    ids: Ids
    here_only: bool = False


class NodeHolds(msgspec.Struct, frozen=True, array_like=True):
    node: Id
    indexes: Indexes


class HoldersReply(Message, frozen=True, array_like=True):
    """The nodes that have some of the blocks. If the home `drops_local_copies` files, these may want fewer copies.

    Of the blocks that count as the home's, so many are only `on_targets`. The `silent` members were offline, or did
    not answer this request in time; None if the node is too old to tell.
    """

    code = 123
    nodes: Annotated[tuple[NodeHolds, ...], Meta(max_length=1024)]
    drops_local_copies: bool = False
    on_targets: Count = 0
    silent: NamedNodes | None = None


class Contacts(Message, frozen=True, array_like=True):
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


class Peers(Message, frozen=True, array_like=True):
    """Ask for the nodes of the network, as this one sees them: itself first, then the others by id.

    `after` is the last node of the page before; empty for the first page.
    """

    code = 126
    after: Annotated[bytes, Meta(max_length=32)] = b""


class PeerLine(msgspec.Struct, frozen=True, array_like=True):
    """One node; `seen_seconds_ago` is negative if it never answered, `away_until` as `AwayLine.until`."""

    node: Id
    owner: Id
    name: Text
    zone: Text
    state: Text
    addresses: Addresses
    free: int
    capacity: int
    seen_seconds_ago: float
    away_until: Count = 0


class PeersReply(Message, frozen=True, array_like=True):
    code = 127
    nodes: Annotated[tuple[PeerLine, ...], Meta(max_length=1024)]
    more: bool = False


class Status(Message, frozen=True, array_like=True):
    """Ask how the node is, and its network."""

    code = 128


class SlowedOwner(msgspec.Struct, frozen=True, array_like=True):
    """A member who asks too much of the node, and of what: `capsa.core.peers.floods.Work`."""

    owner: Id
    name: Text
    work: Annotated[tuple[Text, ...], Meta(max_length=16)]


class BucketLine(msgspec.Struct, frozen=True, array_like=True):
    """What a store in a bucket used this month, its bytes and those in its spool; `remedy` is for the `failure`."""

    usage: Usage
    budget: Budget
    size: Count
    spool_size: Count
    remedy: Text


class StatusReply(Message, frozen=True, array_like=True):
    """`underreplicated` counts claims that lack copies; `reachable` is yes, no or unknown.

    `alarms` counts invites that admitted several owners, `forks` devices that signed two heads with one number.
    `duplicate`: another process runs with a copy of this home, so nothing new is stored from it.
    `away` are nodes that do not answer, and whose copies of this home's blocks still count: of more than 1,024, those
    silent longest.
    `full`: the disk takes nothing new. `failure` says how it failed, if it did; then nothing at all is written to it.
    `outdated` are nodes that must be updated before newer formats are used.
    `repair_size` bytes of missing copies are still to be sent from here, in about `repair_seconds` (0: unknown).
    `distrusted` are nodes whose copies do not count, because they keep losing blocks; `missed` are blocks that another
    node misses on this one. `vanished` other nodes went silent at once: this one may be cut off.
    `refusing` are nodes that keep no more for this home's owner. `holders` are those whose copies of its files count.
    `left`: this computer has left the network.
    `flooding` names members who state more than there is room for, or brought in very many others.
    `slowed`: members who asked too much of the node within a day.
    `announced` counts those of the suspect and gone nodes that had announced to be away.
    `joining`: the next command that stores something joins what another copy of this home stored; `joined` is when that
    was done last, in Unix seconds, 0 for never. `shut_out` is as in `Greeted`.
    `bin_days` is this node's setting, `shortest_bin` the lowest of the `holders`; 0 if that is not known.
    """

    code = 129
    admitted: bool
    blocks: Count
    size_bytes: Count
    alive: Count
    suspect: Count
    gone: Count
    underreplicated: Count
    reachable: Text
    listening: Addresses
    damaged: Count
    serving: bool
    alarms: Count = 0
    forks: Count = 0
    duplicate: bool = False
    full: bool = False
    failure: Text = ""
    outdated: NamedNodes = ()
    away: Away = ()
    repair_size: Count = 0
    repair_seconds: Count = 0
    distrusted: NamedNodes = ()
    missed: Count = 0
    vanished: Count = 0
    refusing: NamedNodes = ()
    holders: NamedNodes = ()
    announced: Count = 0
    joining: bool = False
    joined: Count = 0
    left: bool = False
    flooding: Annotated[tuple[Text, ...], Meta(max_length=1024)] = ()
    slowed: Annotated[tuple[SlowedOwner, ...], Meta(max_length=1024)] = ()
    shut_out: bool = False
    bin_days: Count = 0
    shortest_bin: Count = 0
    bucket: BucketLine | None = None


class Examine(Message, frozen=True, array_like=True):
    """Ask for what only `capsa doctor` wants to know."""

    code = 155


class Examined(Message, frozen=True, array_like=True):
    """Addresses that the node listens on, and those that it tells others; by how many seconds each member's clock was
    ahead at its last hello; whether this home runs twice; bytes offered to others, and used by them; the network's
    default number of copies besides the home's; the number of owners with nodes; whether the store's bucket is
    versioned.
    """

    code = 156
    listening: Addresses
    advertised: Addresses
    clocks_ahead: Annotated[tuple[float, ...], Meta(max_length=1024)]
    duplicate: bool
    capacity: Count
    used: Count
    copies: Count
    owners: Count
    versioned: bool = False


class Probe(Message, frozen=True, array_like=True):
    """Dial this address, and tell whether that node answers there. It may be the asked one itself."""

    code = 157
    address: Text
    node: Id


class Probed(Message, frozen=True, array_like=True):
    """`expected`, `other` (another program answers) or `silent`, and the reason."""

    code = 158
    outcome: Text
    detail: Text


class Transfers(Message, frozen=True, array_like=True):
    """Ask what went to and came from each node: totals, from which the asker makes rates."""

    code = 160


class NodeTransfers(msgspec.Struct, frozen=True, array_like=True):
    """One node's totals since this one started; sizes are bytes of blocks, and never shrink while it runs.

    `copies`: blocks of this home's own puts that are durable there; on the line of the asked node, at home.
    `promised`: those that it gave receipts for, sent or not. `served`: read by it; `taken`: stored for it; `fetched`:
    read from it. `under_way`: blocks on their way to or from it now.
    """

    node: Id
    copies: Count
    copies_size: Count
    promised: Count
    promised_size: Count
    served_size: Count
    taken_size: Count
    fetched_size: Count
    under_way: Count


class TransfersReply(Message, frozen=True, array_like=True):
    """The asked node's line, and those of others; of more than 1,024, those with most blocks and bytes."""

    code = 161
    nodes: Annotated[tuple[NodeTransfers, ...], Meta(max_length=1024)]


class Unfinished(Message, frozen=True, array_like=True):
    """Ask what the node still has to do for its own puts, and for its store."""

    code = 162


class UnfinishedReply(Message, frozen=True, array_like=True):
    """`short`: claims by their copies, those that lack most first. `refilling`: lost data is being fetched.

    `inheriting`: the members that answer are being asked for the claims of computers that the owner revoked; until
    then `short` is incomplete. `unasked` are the members that may have more of them.

    `catching_up`: this home was restored from a disk image, and the members that answer are being asked for the claims
    that it made after the image was taken. Until then `short` is incomplete, too.
    """

    code = 163
    short: Annotated[tuple[ShortLine, ...], Meta(max_length=SHORT_LINES_MAX)]
    refilling: bool
    inheriting: bool = False
    unasked: Away = ()
    catching_up: bool = False


class Balance(Message, frozen=True, array_like=True):
    """Ask how much this node keeps for each other owner, and each of them for this one."""

    code = 171


class BalanceLine(msgspec.Struct, frozen=True, array_like=True):
    """An owner: bytes that this node keeps for them, and that their nodes keep for this node's owner.

    `limit` is how many bytes this node keeps for them at most, as things are; `limited` says that they have reached it.
    `kept_by` is `estimated` by receipts for nodes that did not tell it.
    """

    owner: Id
    name: Text
    kept_for: Count
    kept_by: Count
    limit: Count | None = None
    limited: bool = False
    estimated: bool = True


class BalanceReply(Message, frozen=True, array_like=True):
    """The other owners; of more than 1,024, those for whom most is kept here and there. And the `own` owner."""

    code = 172
    owners: Annotated[tuple[BalanceLine, ...], Meta(max_length=1024)]
    own: BalanceLine | None = None


class MaintenanceStatus(Message, frozen=True, array_like=True):
    """Ask what the node does for the blocks that it stores: deleting, and checking for damage."""

    code = 164


class CareReply(Message, frozen=True, array_like=True):
    """Blocks in the bin, and their bytes; why nothing is deleted from it now, or empty.

    Of the current pass of scrubbing, or else the last one: how much is done, since when (Unix time; 0: there was none),
    and the damaged blocks that it found; and when the last whole pass ended (0: none has).
    """

    code = 165
    binned: Count
    binned_size: Count
    hindrance: Text
    scrub_percent: Count
    scrub_since: Count
    scrub_finished: Count
    scrub_damaged: Count


class ProbeAddresses(Message, frozen=True, array_like=True):
    """Try all addresses of the other members' nodes, for a few seconds. The reply is `AddressesProbed`."""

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
    """All other nodes, or the first `PROBED_ADDRESSES_MAX`."""

    code = 201
    nodes: Annotated[tuple[ProbedNode, ...], Meta(max_length=PROBED_ADDRESSES_MAX)]
