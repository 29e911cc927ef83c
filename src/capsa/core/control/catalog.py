"""Messages to the home's node about the owner's catalogs: ask all members, gather pages, and find earlier heads."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from capsa.core.members.named_nodes import NamedNodes
from capsa.core.messages import Blob, Blobs, Claims16, Count, Id, Ids, Indexes, Message, Text


class HearAll(Message, frozen=True, array_like=True):
    """Ask every member that can be reached for all it knows of the network. The reply is `HeardAll`.

    With `after`, no member is asked again: the reply continues behind that device.
    """

    code = 150
    after: Blob = b""


class DeviceHeads(msgspec.Struct, frozen=True, array_like=True):
    """The newest known head of one device, and the earlier one that it names as complete, or nothing."""

    newest: Blob
    complete: Blob


class DeviceBehind(msgspec.Struct, frozen=True, array_like=True):
    """A device whose head of this number was seen by another device of its owner, and is unknown here."""

    device: Id
    sequence: Count


class HeardAll(Message, frozen=True, array_like=True):
    """The owners that answered, how many others there are, and what is known of the devices of the home's owner.

    The `heads` come as those of `HeadsReply`.
    """

    code = 151
    answered: Ids
    others: Count
    heads: Annotated[tuple[DeviceHeads, ...], Meta(max_length=1024)]
    behind: Annotated[tuple[DeviceBehind, ...], Meta(max_length=1024)]
    last: Blob = b""
    computers: Count = 0
    """How many of the owner's other computers answered."""
    silent: NamedNodes = ()
    """The owner's other computers that did not."""


class FallBack(Message, frozen=True, array_like=True):
    """Sent by `recover` of version 0.2, and without effect: each reader falls back by itself. The reply is `Done`."""

    code = 152
    newest: Id
    complete: Id


class Gather(Message, frozen=True, array_like=True):
    """Fetch those of these small blocks that the home lacks, and keep them for a while. The reply is `Gathered`."""

    code = 185
    ids: Ids


class Gathered(Message, frozen=True, array_like=True):
    """The blocks that no node gave; they are `lost` if all nodes answered."""

    code = 186
    missing: Ids
    lost: bool


class TellDevice(Message, frozen=True, array_like=True):
    """Ask about a device that signed heads for the home's owner. The reply is `DeviceReport`."""

    code = 187
    device: Id


class DeviceReport(Message, frozen=True, array_like=True):
    """A device's `name`, if known; whether it is a chain of this home's `own`, or `revoked`.

    `earlier` are its heads before the newest, newest first; if they are too many, the complete one is among them.
    `merged` are the digests of those whose entries are in this home's catalog. `given_up`: no member had the missing
    pages of its newest one. `newest_merged`: its newest one is in this home's catalog, so any listed head is a branch.
    """

    code = 188
    name: Text
    own: bool
    revoked: bool
    earlier: Blobs
    merged: Ids = ()
    given_up: bool = False
    newest_merged: bool = False
    acknowledged: bool = False
    """Whether the owner has accepted the loss of its newest catalog, so that readers wait for no offline member."""


class FindReleased(Message, frozen=True, array_like=True):
    """Ask which of these claims the home's owner released, on any device. The reply is `ReleasedFound`.

    With `everywhere`, the other nodes are asked for their releases first.
    """

    code = 183
    claims: Claims16
    everywhere: bool = False


class ReleasedFound(Message, frozen=True, array_like=True):
    """The indexes of the claims of which the home has a release."""

    code = 184
    indexes: Indexes


class HearElsewhere(Message, frozen=True, array_like=True):
    """Have the other nodes send the heads of the home's owner, as to a new computer. The reply is `HeardElsewhere`."""

    code = 236
    after: Blob = b""


class HeardElsewhere(Message, frozen=True, array_like=True):
    """How many nodes `answered`, those that were `silent`, and all `heads` that came, in pages as in `HeadsReply`."""

    code = 237
    answered: Count
    silent: NamedNodes
    heads: Blobs
    last: Blob = b""


class FetchElsewhere(Message, frozen=True, array_like=True):
    """Return a block of about this size from another node within reach, and do not keep it. The reply is `Got`."""

    code = 238
    id: Id
    size: Count = 0


class HearTarget(Message, frozen=True, array_like=True):
    """Read the heads in a target's newest states with the owner's `state_key`. The reply is `HeardElsewhere`."""

    code = 310
    target: Text
    key: Id
    after: Blob = b""

    def __repr__(self) -> str:
        return "HearTarget()"


class FetchFromTarget(Message, frozen=True, array_like=True):
    """Return a block from this target alone, and do not keep it. The reply is `Got`."""

    code = 311
    target: Text
    id: Id


class EndDrill(Message, frozen=True, array_like=True):
    """Delete the indexes that `FetchFromTarget` has built. The reply is `Done`."""

    code = 312


class FindOldHeads(Message, frozen=True, array_like=True):
    """Ask these `nodes`, by default all, as `GetOldHeads` does. The reply is `OldHeads`, of all together."""

    code = 175
    before: Count
    nodes: Ids = ()


class CheckPast(Message, frozen=True, array_like=True):
    """Ask whether the other nodes and the targets still have the heads of a time before the bin's period.

    Heads that were replaced at the Unix time `ripe` or before may have expired. The rest is as in `FindOldHeads`.
    """

    code = 257
    before: Count
    ripe: Count
    nodes: Ids = ()


class PastChecked(Message, frozen=True, array_like=True):
    code = 258
    is_kept: bool
    """Whether their writers or a target have those heads, and no node or target may have given up later ones."""
