"""Messages from a home's commands to its node about copies: verify, repair, evict, or rescue the last ones."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.members.named_nodes import Away
from capsa.core.messages import LIST_MAX, Claims16, Count, Id, Ids, Message, Text

DEEP_MAX: Final = 16
"""Blocks of unknown size that are read for one request."""


class Verify(Message, frozen=True, array_like=True):
    """Have the holders prove that they have the blocks of these claims, which this home made or inherited.

    A reply, `Verified`, is about some of the blocks, from `index` in the claim part number `part` on. With `deep`, each
    copy is read as a whole. With `repair`, missing copies are made at once, after the reply if that takes long.
    """

    code = 190
    claims: Claims16
    deep: bool = False
    repair: bool = False
    part: Count = 0
    index: Count = 0


class Finding(Struct, frozen=True, array_like=True):
    """The findings for some blocks of one claim, given by its place in the request; 0 `blocks`: its part is damaged.

    `missing` of the blocks have fewer copies than wanted, and `lost` none. `damaged` counts copies. The block with the
    fewest copies has `durable` of the `wanted` ones, of which `offline` are on nodes that do not answer. `unchecked`
    blocks may be only on targets that cannot be read now.
    """

    claim: Count
    blocks: Count
    missing: Count = 0
    lost: Count = 0
    damaged: Count = 0
    durable: Count = 0
    wanted: Count = 0
    offline: Count = 0
    unchecked: Count = 0


class Verified(Message, frozen=True, array_like=True):
    """The findings, and the part to go on with, 0 at the end. Claims that are not counted here are left out.

    `size` is that of the blocks in bytes, where it is known. `away` are nodes that do not answer and should have some
    of the blocks, `sampled` those that are too old to read whole blocks, and proved a sample of each.
    """

    code = 191
    findings: Annotated[tuple[Finding, ...], Meta(max_length=1024)]
    part: Count = 0
    index: Count = 0
    size: Count = 0
    away: Away = ()
    sampled: Away = ()


class VerifyBlocks(Message, frozen=True, array_like=True):
    """As `Verify`, for blocks that another device of the owner stored: all nodes are asked for them.

    `copies` are wanted besides that of the `device`. At most `DEEP_MAX` blocks with `deep`. The reply is a `Verified`.
    """

    code = 192
    ids: Ids
    device: Id
    copies: Count
    deep: bool = False
    repair: bool = False
    claims: Claims16 = ()
    """The claims of the blocks, by which the node finds the holders that do not answer."""


class Repairs(Message, frozen=True, array_like=True):
    """Ask whether copies are still being made that `repair` asked for."""

    code = 193


class RepairsReply(Message, frozen=True, array_like=True):
    """Whether any are, and how many other nodes take blocks now."""

    code = 194
    under_way: bool
    takers: Count


class Evict(Message, frozen=True, array_like=True):
    """Store nothing more for these owners, and move away what is here; with `undo`, do so no longer.

    Without owners, nothing changes. The reply is `Evicted`.
    """

    code = 180
    owners: Ids = ()
    undo: bool = False


class OwnerSize(Struct, frozen=True, array_like=True):
    """Some bytes of an owner's."""

    owner: Id
    size_bytes: Count
    name: Text = ""


class Evicted(Message, frozen=True, array_like=True):
    """All evicted owners, with the bytes of theirs that are still here. Of `stuck` ones, the last try left blocks."""

    code = 181
    owners: Annotated[tuple[OwnerSize, ...], Meta(max_length=LIST_MAX)]
    stuck: Ids = ()


class FindLastCopies(Message, frozen=True, array_like=True):
    """Ask what these nodes have of other `owners`, by default of all, that no other node proves to have."""

    code = 210
    nodes: Ids
    owners: Ids = ()


class LastCopiesFound(Message, frozen=True, array_like=True):
    """Those bytes. Unless `whole`, there may be more: one of the nodes does not answer, or the time ran out."""

    code = 211
    owners: Annotated[tuple[OwnerSize, ...], Meta(max_length=LIST_MAX)]
    whole: bool


class Rescue(Message, frozen=True, array_like=True):
    """Fetch blocks of this owner that `source` has, and no node besides these `nodes`; go on `after` a claim part."""

    code = 212
    nodes: Ids
    source: Id
    after: Annotated[bytes, Meta(max_length=32)] = b""


class Rescued(Message, frozen=True, array_like=True):
    """The bytes that were fetched; if there may be `more`, ask again with `after`."""

    code = 213
    size: Count
    more: bool
    after: Annotated[bytes, Meta(max_length=32)] = b""


class ListStranded(Message, frozen=True, array_like=True):
    """Ask for inherited claims with a block that no node has: those of the next claim part behind a digest."""

    code = 244
    after: Annotated[bytes, Meta(max_length=32)] = b""


class Stranded(Message, frozen=True, array_like=True):
    """The digest of a `part`, empty if there is no further one, and such claims of it."""

    code = 245
    part: Annotated[bytes, Meta(max_length=32)] = b""
    claims: Claims16 = ()


class Disregard(Message, frozen=True, array_like=True):
    """Stop counting the copies of these claims, without releasing them. The reply is `Done`."""

    code = 246
    claims: Claims16
