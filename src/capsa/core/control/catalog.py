"""Control messages about the owner's catalogs: synchronize with all members, fetch pages, and find earlier heads."""

from __future__ import annotations

from typing import Annotated, TypeAlias

import msgspec
from msgspec import Meta

from capsa.core.members.named_nodes import NamedNodes
from capsa.core.messages import (
    Blob,
    Blobs,
    Claims16,
    Count,
    Done,
    Got,
    Id,
    Ids,
    Indexes,
    Message,
    OldHeads,
    Request,
    Text,
)


class SyncWithMembers(Request["MembersSynced"], frozen=True, array_like=True):
    """Tell the local node to fetch the network's state from every reachable member."""

    code = 150
    after: Blob = b""
    """A pagination cursor. If it is set, no member is asked again, and the reply continues after this device."""


class DeviceHeads(msgspec.Struct, frozen=True, array_like=True):
    """A device's newest known catalog head, and its last fully replicated head (empty if there is none)."""

    newest: Blob
    complete: Blob


class DeviceBehind(msgspec.Struct, frozen=True, array_like=True):
    """A device with a catalog head that the local node lacks, although another of the owner's devices has seen it."""

    device: Id
    sequence: Count


class MissingHead(msgspec.Struct, frozen=True, array_like=True):
    """A head that another of the owner's devices has seen, but that no reachable node has."""

    device: Id
    name: Text
    revoked: bool
    loss: Id
    """Stands for the head's unknown digest when the owner acknowledges the loss."""


MissingHeads: TypeAlias = Annotated[tuple[MissingHead, ...], Meta(max_length=1024)]


class MembersSynced(Message, frozen=True, array_like=True):
    """The reply to `SyncWithMembers`: which members answered, and the catalog heads of the owner's devices.

    The heads are paginated as in `HeadsReply`.
    """

    code = 151
    answered: Ids
    others: Count
    """The number of other members in the network."""
    heads: Annotated[tuple[DeviceHeads, ...], Meta(max_length=1024)]
    behind: Annotated[tuple[DeviceBehind, ...], Meta(max_length=1024)]
    last: Blob = b""
    computers: Count = 0
    """How many of the owner's other computers answered."""
    silent: NamedNodes = ()
    """The owner's other computers that did not answer."""


class Gather(Request["Gathered"], frozen=True, array_like=True):
    """Tell the local node to fetch and cache any of these small blocks that it lacks."""

    code = 185
    ids: Ids
    claims: Claims16 = ()
    """For pages of a tree, the claim id of each. The node may delete a cached catalog page once that is released."""


class Gathered(Message, frozen=True, array_like=True):
    """The reply to `Gather`: the blocks that no node provided. `lost` is true if all nodes answered."""

    code = 186
    missing: Ids
    lost: bool


class DescribeDevice(Request["DeviceReport"], frozen=True, array_like=True):
    """Ask the local node about one of the owner's devices and its catalog heads."""

    code = 187
    device: Id


class DeviceReport(Message, frozen=True, array_like=True):
    """The reply to `DescribeDevice`: the state of one of the owner's devices, and its earlier catalog heads."""

    code = 188
    name: Text
    own: bool
    """Whether the device id belongs to this computer, which writes or once wrote its catalog under that id."""
    revoked: bool
    earlier: Blobs
    """The device's catalog heads before the newest, newest first. A truncated list keeps the fully replicated head."""
    merged: Ids = ()
    """The device's earlier catalog versions that are merged into this computer's catalog, as digests of their heads."""
    given_up: bool = False
    """Whether no member had the missing pages of the device's newest catalog."""
    newest_merged: bool = False
    """Whether the device's newest catalog is merged into this computer's.

    Any earlier catalog version in this report is then a branch of a forked history.
    """
    acknowledged: bool = False
    """Whether the owner has accepted the loss of its newest catalog, so that readers wait for no offline member."""
    is_outside_cluster: bool = False
    """Whether this node is a server in a cluster, and the device has never been one, like a laptop."""


class FindReleased(Request["ReleasedFound"], frozen=True, array_like=True):
    """Ask the local node which of these claims (pins on blocks) the owner has ended, on any device.

    With `everywhere`, the other nodes are asked for their releases (unpin records) first.
    """

    code = 183
    claims: Claims16
    everywhere: bool = False


class ReleasedFound(Message, frozen=True, array_like=True):
    """The reply to `FindReleased`: the indexes of the queried claims (pins on blocks) that are known to have ended."""

    code = 184
    indexes: Indexes


class FetchRemoteHeads(Request["RemoteHeads"], frozen=True, array_like=True):
    """Fetch the owner's catalog heads from other nodes only, as a new computer would."""

    code = 236
    after: Blob = b""


class RemoteHeads(Message, frozen=True, array_like=True):
    """The catalog heads that other nodes or a target returned for a test restore, paginated as in `HeadsReply`."""

    code = 237
    answered: Count
    """The number of nodes that answered."""
    silent: NamedNodes
    """The nodes that did not answer."""
    heads: Blobs
    last: Blob = b""


class FetchRemoteBlock(Request[Got], frozen=True, array_like=True):
    """Fetch a block from another reachable node, bypassing the local store.

    The block is not cached. `size` is its approximate size in bytes.
    """

    code = 238
    id: Id
    size: Count = 0


class FetchTargetHeads(Request[RemoteHeads], frozen=True, array_like=True):
    """Read the catalog heads from a target's newest state files, for a test restore.

    `key` is the owner's `state_key`, which decrypts these files.
    """

    code = 310
    target: Text
    key: Id
    after: Blob = b""

    def __repr__(self) -> str:
        return "FetchTargetHeads()"


class FetchFromTarget(Request[Got], frozen=True, array_like=True):
    """Return a block from this target alone, and do not keep it."""

    code = 311
    target: Text
    id: Id


class EndDrill(Request[Done], frozen=True, array_like=True):
    """End a test restore by deleting the temporary indexes that `FetchFromTarget` built."""

    code = 312


class FindOldHeads(Request[OldHeads], frozen=True, array_like=True):
    """Ask for the heads (root pointers) of the owner's catalogs as they were at the Unix time `before`.

    Each of the given nodes, by default every node, is sent `GetOldHeads`. The reply is one combined `OldHeads`.
    """

    code = 175
    before: Count
    nodes: Ids = ()
    without: Ids = ()
    """The digests of heads that are to count as not kept, because their pages are gone."""


class CheckExpiredHeads(Request["ExpiredHeadsChecked"], frozen=True, array_like=True):
    """Ask whether other nodes or targets still have a catalog version older than the bin's retention period.

    `before` is the Unix time of the wanted version, and `nodes` are the nodes to ask, by default all. Catalog heads
    (root pointers) that were superseded at or before the Unix time `ripe` may have expired.
    """

    code = 257
    before: Count
    ripe: Count
    nodes: Ids = ()


class ExpiredHeadsChecked(Message, frozen=True, array_like=True):
    code = 258
    is_kept: bool
    """Whether the catalog heads of the requested time are still reliably available.

    This requires that their writers or a target have them, and that no node or target may have deleted later heads.
    """
