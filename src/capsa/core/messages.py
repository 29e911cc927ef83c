"""What all messages are made of, and those by which nodes greet each other, gossip, and store and fetch blocks.

A message travels as an envelope (request id, kind, body and payload length), a MessagePack body whose type
the kind names, and a bulk payload behind it (`capsa.core.wire.envelope`). Fields that a reader does not know are
ignored; what it reads is bounded by `BODY_SIZE_MAX`, `LIST_MAX` and `PAYLOAD_SIZE_MAX`.

The messages for relays, probes, secrets and publications are in the modules of those subjects; those between a command
and its node are in `capsa.core.control`. docs/specifications/protocol.md lists them all.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, ClassVar, Final, TypeAlias

import msgspec
from msgspec import Meta

from capsa.advice import Advice
from capsa.errors import CapsaError, from_wire

LIST_MAX = 1024
BODY_SIZE_MAX = 1024 * 1024
ROUTE_MAX = 8
"""Nodes that pass blocks on, one after the other."""
PAYLOAD_SIZE_MAX = 4 * 1024 * 1024
RELEASES_MAX = 32
SUMMED_MAX = 32
"""Claim parts that a node adds up for one request."""
HOLDERS_MAX = 128
"""Nodes that one `GetPartHolders` asks about."""
WHOLE_SIZE_MAX = 8 * 1024 * 1024
"""Bytes of whole blocks that a node reads for one request, the last block apart."""

Id: TypeAlias = Annotated[bytes, Meta(min_length=32, max_length=32)]
Claim16: TypeAlias = Annotated[bytes, Meta(min_length=16, max_length=16)]
Nonce: TypeAlias = Annotated[bytes, Meta(min_length=16, max_length=32)]
Ids: TypeAlias = Annotated[tuple[Id, ...], Meta(max_length=LIST_MAX)]
Claims16: TypeAlias = Annotated[tuple[Claim16, ...], Meta(max_length=LIST_MAX)]
Sizes: TypeAlias = Annotated[tuple[Annotated[int, Meta(ge=1, le=PAYLOAD_SIZE_MAX)], ...], Meta(max_length=LIST_MAX)]
Indexes: TypeAlias = Annotated[tuple[Annotated[int, Meta(ge=0, lt=LIST_MAX)], ...], Meta(max_length=LIST_MAX)]
Blob: TypeAlias = Annotated[bytes, Meta(max_length=128 * 1024)]
Route: TypeAlias = Annotated[tuple[Id, ...], Meta(max_length=ROUTE_MAX)]
Blobs: TypeAlias = Annotated[tuple[Blob, ...], Meta(max_length=LIST_MAX)]
BlockBits: TypeAlias = Annotated[bytes, Meta(max_length=LIST_MAX // 8)]
"""Blocks of a claim part, as the bits of a little-endian number by their index."""
Root: TypeAlias = Annotated[bytes, Meta(max_length=16)]
_TEXT_MAX: Final = 1024
Text: TypeAlias = Annotated[str, Meta(max_length=_TEXT_MAX)]
Count: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]
Counts: TypeAlias = Annotated[tuple[Count, ...], Meta(max_length=LIST_MAX)]


class Message(msgspec.Struct, frozen=True, array_like=True):
    """A body; `code` is its kind on the wire."""

    code: ClassVar[int]


Replies: TypeAlias = Mapping[type[Message], type[Message]]
"""Requests, each with the kind of its reply. Any request may get a `Failure` instead."""


def kinds_of(*tables: Replies) -> tuple[type[Message], ...]:
    """Return all kinds of message that a session with these requests carries, each once."""
    return tuple(dict.fromkeys([Failure, *(kind for table in tables for row in table.items() for kind in row)]))


class Failure(Message, frozen=True, array_like=True):
    """The reply that is an error (see `capsa.errors`)."""

    code = 1
    kind: Text
    message: Text
    hint: Text = ""

    @classmethod
    def of(cls, error: CapsaError) -> Failure:
        """Return the reply that reports an error."""
        return cls(error.kind, _as_text(error.message), _as_text(error.hint))

    def as_error(self) -> CapsaError:
        """Return the error that this reply reports."""
        return from_wire(self.kind, self.message, self.hint)


class LocalFailure(Failure, frozen=True, array_like=True):
    """The `Failure` of the control socket, which also carries remedies. A peer must never choose the user's buttons."""

    advice: Advice | None = None
    """The hint for all frontends; None if a node of release 0.4.0 or earlier has answered."""

    @classmethod
    def of(cls, error: CapsaError) -> Failure:
        advice = error.advice.edited(_as_text)
        return cls(error.kind, _as_text(error.message), advice.text, advice)

    def as_error(self) -> CapsaError:
        return from_wire(self.kind, self.message, self.advice or self.hint)


def _as_text(text: str) -> str:
    # A file name that is not UTF-8 has surrogates, which MessagePack cannot encode.
    return text[:_TEXT_MAX].encode(errors="replace").decode()


# --- peers


class Hello(Message, frozen=True, array_like=True):
    """First on every session, both ways: request and reply have the same shape."""

    code = 10
    version: Count
    clock: float
    boot: Nonce
    features: Annotated[tuple[Text, ...], Meta(max_length=64)] = ()
    observed: Text = ""


class Ping(Message, frozen=True, array_like=True):
    """Ask whether a node is there. The reply is a `Pong`."""

    code = 12
    incarnation: Count = 0


class Pong(Message, frozen=True, array_like=True):
    code = 13
    incarnation: Count = 0


class HeadMark(msgspec.Struct, frozen=True, array_like=True):
    """A head by name: what the sender already has."""

    owner: Id
    device: Id
    sequence: Count
    digest: Id


class RecordMark(msgspec.Struct, frozen=True, array_like=True):
    """A node record by name."""

    node: Id
    incarnation: Count


class Sync(Message, frozen=True, array_like=True):
    """What the sender has (marks), and what it believes the receiver lacks (blobs). The reply is a `Sync`, too.

    The marks are complete for one shard out of `shards`: the things whose name (digest, node id) begins with two bytes
    that leave `shard` when divided by `shards`.

    `others` are values in forms that nodes of capsa 0.1.0 would refuse, along with all that comes beside them;
    those leave the field out: None. `sums` tell whether two nodes keep the same (`capsa.core.gossip.sync`).
    """

    code = 14
    record_marks: Annotated[tuple[RecordMark, ...], Meta(max_length=LIST_MAX)] = ()
    statement_marks: Ids = ()
    head_marks: Annotated[tuple[HeadMark, ...], Meta(max_length=LIST_MAX)] = ()
    records: Blobs = ()
    statements: Blobs = ()
    heads: Blobs = ()
    shard: Annotated[int, Meta(ge=0, lt=65536)] = 0
    shards: Annotated[int, Meta(ge=1, le=65536)] = 1
    others: Blobs | None = None
    sums: Annotated[bytes, Meta(max_length=4096)] = b""


class Admit(Message, frozen=True, array_like=True):
    """A joiner's grant chain and device certificate, as signed statements."""

    code = 16
    statements: Blobs


class Admitted(Message, frozen=True, array_like=True):
    """The admission, and all statements that a new member needs."""

    code = 17
    statements: Blobs


class FindName(Message, frozen=True, array_like=True):
    """A joiner asks, before it uses its invite, whether a member has this name."""

    code = 58
    name: Text


class NameFound(Message, frozen=True, array_like=True):
    """Whether a member has the name."""

    code = 59
    taken: bool


class Duplicate(Message, frozen=True, array_like=True):
    """Tell a process that another one with its device key, and this boot id, is connected and answers.

    `proof` is the other one's proof of presence (`capsa.core.members.duplicates`), if any. The reply is `Present`.
    """

    code = 18
    boot: Nonce
    proof: Annotated[bytes, Meta(max_length=64)] = b""


class Present(Message, frozen=True, array_like=True):
    """A process's proof of presence towards the other one."""

    code = 19
    proof: Annotated[bytes, Meta(min_length=64, max_length=64)]


class DialBack(Message, frozen=True, array_like=True):
    """Ask a node whether it can connect to the sender."""

    code = 80


class DialledBack(Message, frozen=True, array_like=True):
    code = 81
    works: bool | None


# --- store


class Put(Message, frozen=True, array_like=True):
    """Keep these blocks, pending, under a claim id; the payload is their bytes, one after the other."""

    code = 20
    claim: Claim16
    ids: Ids
    sizes: Sizes


class PutDone(Message, frozen=True, array_like=True):
    """The blocks are fsynced."""

    code = 21


class PassOn(Message, frozen=True, array_like=True):
    """Keep these blocks as for `Put`, then have the first of `route` that can keep and pass them on; the payload is
    their bytes."""

    code = 28
    claim: Claim16
    ids: Ids
    sizes: Sizes
    route: Route


class PassedOn(Message, frozen=True, array_like=True):
    """The blocks are fsynced here, and at these nodes of the route, as far as is known."""

    code = 29
    nodes: Route


class Have(Message, frozen=True, array_like=True):
    """Ask which of these blocks a node holds, with proofs under this nonce (`capsa.core.copies.proofs`)."""

    code = 22
    ids: Ids
    nonce: Nonce


class Held(Message, frozen=True, array_like=True):
    """A proof for each id asked, empty where the block is not held or not claimed."""

    code = 23
    proofs: Annotated[tuple[Annotated[bytes, Meta(max_length=32)], ...], Meta(max_length=LIST_MAX)]


class Claim(Message, frozen=True, array_like=True):
    """A signed claim part, and which of its blocks (by index) the receiver is to hold."""

    code = 24
    part: Blob
    indexes: Indexes
    nonce: Nonce


class Claimed(Message, frozen=True, array_like=True):
    """A receipt over the asked blocks that are held durably, and the indexes that are missing."""

    code = 25
    receipt: Blob
    missing: Indexes


class Release(Message, frozen=True, array_like=True):
    """A signed release."""

    code = 26
    release: Blob


class Released(Message, frozen=True, array_like=True):
    code = 27


# --- get


class Get(Message, frozen=True, array_like=True):
    """One block; the reply is `Got` with its bytes as payload, or a `not_found` failure."""

    code = 30
    id: Id


class Got(Message, frozen=True, array_like=True):
    code = 31


class GetSeveral(Message, frozen=True, array_like=True):
    """Small blocks; the reply is `GotSeveral`."""

    code = 34
    ids: Ids


class GotSeveral(Message, frozen=True, array_like=True):
    """Those blocks that are there, as many as one message carries; the payload is their bytes, one after the other."""

    code = 35
    ids: Ids
    sizes: Sizes


class Find(Message, frozen=True, array_like=True):
    """Ask all nodes which of these blocks they hold, as the last resort."""

    code = 32
    ids: Ids


class Found(Message, frozen=True, array_like=True):
    """Indexes of the ids that the sender holds."""

    code = 33
    indexes: Indexes


# --- audit and repair


class Inventory(Message, frozen=True, array_like=True):
    """Ask for the digests of the claim parts that a node holds, in order, after this one (empty: from the first).

    With an `owner`, those of others may be left out.
    """

    code = 40
    after: Annotated[bytes, Meta(max_length=32)] = b""
    owner: Annotated[bytes, Meta(max_length=32)] = b""


class Parts(Message, frozen=True, array_like=True):
    """At most `LIST_MAX` digests; fewer mean that there are no more."""

    code = 41
    digests: Ids


class GetPart(Message, frozen=True, array_like=True):
    """One claim part, verbatim; the reply is `Got` with its bytes as payload, or a `not_found` failure."""

    code = 42
    digest: Id


class GetReleases(Message, frozen=True, array_like=True):
    """Ask for the releases that end any of these claims of an owner. The reply is `Releases`."""

    code = 44
    owner: Id
    claims: Claims16


class Releases(Message, frozen=True, array_like=True):
    """Signed releases, at most `RELEASES_MAX`. If there are that many, ask again for the claims they do not end."""

    code = 45
    releases: Annotated[tuple[Blob, ...], Meta(max_length=RELEASES_MAX)]


class Missed(Message, frozen=True, array_like=True):
    """Report that the receiver lacks so many blocks for which it gave receipts. The reply is a `Pong`."""

    code = 46
    blocks: Count


class GivenUp(Message, frozen=True, array_like=True):
    """Say that the sender no longer holds these blocks, by index, of a claim part. The reply is a `Pong`."""

    code = 47
    part: Id
    indexes: Indexes


class HaveWhole(Message, frozen=True, array_like=True):
    """Read these blocks as a whole, and prove it, under this nonce (`capsa.core.copies.proofs`)."""

    code = 48
    ids: Ids
    nonce: Nonce


class HeldWhole(Message, frozen=True, array_like=True):
    """Proofs for the first ids asked, empty where the block is not held or not claimed; indexes of the damaged ones.

    There are as many as `WHOLE_SIZE_MAX` allows, at least one; the others are to be asked for again.
    """

    code = 49
    proofs: Annotated[tuple[Annotated[bytes, Meta(max_length=32)], ...], Meta(max_length=LIST_MAX)]
    damaged: Indexes = ()


class RepairCopies(Message, frozen=True, array_like=True):
    """Make missing copies now of blocks of the sender's owner whose home is gone, or is the receiver.

    The reply is a `Pong`, afterwards.
    """

    code = 50


class ReviewClaims(Message, frozen=True, array_like=True):
    """Have a node ask the sender for releases of all live claims of the sender's owner. The reply is a `Pong`."""

    code = 55


class GetPartHolders(Message, frozen=True, array_like=True):
    """Ask another computer of the same owner what it knows of claim parts. The reply is `PartHolders`."""

    code = 68
    parts: Annotated[tuple[Id, ...], Meta(max_length=SUMMED_MAX)]
    nodes: Annotated[tuple[Id, ...], Meta(max_length=HOLDERS_MAX)]


class PartReport(msgspec.Struct, frozen=True, array_like=True):
    """What one of the owner's computers knows of a claim part."""

    held: Annotated[tuple[BlockBits, ...], Meta(max_length=HOLDERS_MAX)]
    """The blocks that each of the requested nodes is known to have."""
    offloaded: BlockBits = b""
    """The blocks of which the part's home keeps no local copy."""
    without_local_copy: BlockBits = b""
    """The offloaded blocks for which no other node replaces that copy."""
    has_receipts: bool = False
    """Whether the report includes the receipts of the part's home."""


class PartHolders(Message, frozen=True, array_like=True):
    """A report for each requested part; None for a part that the node neither stored nor watches."""

    code = 69
    reports: Annotated[tuple[PartReport | None, ...], Meta(max_length=SUMMED_MAX)]
    empty_catalog: Annotated[bytes, Meta(max_length=32)] = b""
    """A hash of the owner's catalog heads if the node's last count found no files and no snapshots; else empty."""


class GetKeptSize(Message, frozen=True, array_like=True):
    """Ask how much a node keeps for the sender's owner. The reply is `KeptSize`."""

    code = 51


class KeptSize(Message, frozen=True, array_like=True):
    """The bytes of the blocks there that claims of that owner cover, released or not. Thousands can be added up."""

    code = 52
    size: Annotated[int, Meta(ge=0, le=2**50)]


class GetOldHeads(Message, frozen=True, array_like=True):
    """Ask for the last heads of the sender's owner that arrived before this Unix time. The reply is `OldHeads`."""

    code = 53
    before: Count


class OldHeads(Message, frozen=True, array_like=True):
    """The last few heads of each device, and the Unix time at which the `first` one arrived; 0 if none is kept."""

    code = 54
    heads: Blobs
    first: Count


class GetSums(Message, frozen=True, array_like=True):
    """Ask for the sums of an owner's blocks on a node (`capsa.core.copies.inventories`), unless they have this root."""

    code = 60
    owner: Id
    root: Root


class Sums(Message, frozen=True, array_like=True):
    """The root of the sums, empty until they are known; and the sums, unless the root is as asked."""

    code = 61
    root: Root
    sums: Annotated[bytes, Meta(max_length=2048)] = b""


class GetPartSums(Message, frozen=True, array_like=True):
    """Ask for the sum of what a node holds of each of these claim parts, given by their digests."""

    code = 62
    parts: Annotated[tuple[Id, ...], Meta(max_length=SUMMED_MAX)]


class PartSums(Message, frozen=True, array_like=True):
    """One sum for each part asked."""

    code = 63
    sums: Annotated[bytes, Meta(max_length=8 * SUMMED_MAX)]


_REPLIES: Replies = {
    Hello: Hello,
    Ping: Pong,
    Sync: Sync,
    Admit: Admitted,
    FindName: NameFound,
    Duplicate: Present,
    DialBack: DialledBack,
    Put: PutDone,
    PassOn: PassedOn,
    Have: Held,
    HaveWhole: HeldWhole,
    Claim: Claimed,
    Release: Released,
    Get: Got,
    GetSeveral: GotSeveral,
    Find: Found,
    Inventory: Parts,
    GetPart: Got,
    GetReleases: Releases,
    Missed: Pong,
    GivenUp: Pong,
    RepairCopies: Pong,
    ReviewClaims: Pong,
    GetKeptSize: KeptSize,
    GetOldHeads: OldHeads,
    GetSums: Sums,
    GetPartSums: PartSums,
    GetPartHolders: PartHolders,
}
PEER_MESSAGES = kinds_of(_REPLIES)
