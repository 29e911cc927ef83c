"""Catalog heads, which are the signed root pointers of a device's catalog, and the rules for choosing among them.

The signer of a head is its owner. Callers check against the network's statements that the device belongs to that owner.
The root page's key travels encrypted: its AEAD key is derived from the owner's catalog key and the root's id, and since
the id fixes the key that is sealed, that AEAD key never meets a second plaintext.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import pairwise
from typing import Annotated, Final, TypeAlias

import msgspec
from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Meta, Struct

from capsa.core.catalog.entries import Claim, Count, Device, Digest
from capsa.core.catalog.pages import PageRef
from capsa.core.encoding import decode, encode
from capsa.core.encryption import KEY_SIZE, TAG_SIZE
from capsa.core.files.pages import Id
from capsa.core.ids import BlockId, Buffer, NetworkId, NodeId, OwnerId
from capsa.core.keys import Label, OwnerKeys, derive
from capsa.core.signatures import Signed, check, decode_signed, encode_signed, sign
from capsa.errors import FormatError, IntegrityError, SignatureError

KIND_HEAD: Final = "head"
VERSION: Final = 1
SEEN_MAX: Final = 1024
HEADS_KEPT_MAX: Final = 256
"""The maximum number of catalog heads kept for one device, in case none is ever marked as fully replicated."""
HEADS_SIZE_MAX: Final = 16 * 1024 * 1024
"""The maximum total bytes of catalog heads that a node keeps for one owner.

This is enough for thirty devices that never mark a head as fully replicated.
"""
VERIFIED_HEADS_MAX: Final = 32
"""The number of heads in `VerifiedHeads`. A head usually has 400 bytes, and at most 128 KiB."""
NO_HEAD: Final = bytes(32)
"""The placeholder for the digest of the previous catalog head, if there is none."""

_NONCE: Final = bytes(12)
_SEALED_SIZE: Final = KEY_SIZE + TAG_SIZE

SequenceNumber: TypeAlias = Annotated[int, Meta(ge=1, le=2**63 - 1)]
Chain: TypeAlias = tuple[OwnerId, NodeId]
"""The id of a sequence of catalog heads. It includes the owner, so that nobody can sign for another's device."""


class HeadRef(msgspec.Struct, frozen=True, array_like=True):
    """A reference to another catalog head of the same device."""

    sequence: SequenceNumber
    digest: Digest


class SeenHead(msgspec.Struct, frozen=True, array_like=True):
    """An entry of a version vector: the highest catalog sequence number seen from another of the owner's devices."""

    device: Device
    sequence: SequenceNumber


class _Root(msgspec.Struct, frozen=True, array_like=True):
    id: Id
    sealed_key: Annotated[bytes, Meta(min_length=_SEALED_SIZE, max_length=_SEALED_SIZE)]
    claim: Claim


class _Body(msgspec.Struct, frozen=True, array_like=True):
    version: Annotated[int, Meta(ge=VERSION, le=VERSION)]
    device: Device
    sequence: SequenceNumber
    lamport: Count
    previous: Digest
    root: _Root | None
    entries: Count
    complete: HeadRef | None
    seen: Annotated[tuple[SeenHead, ...], Meta(max_length=SEEN_MAX)]
    created: Count


@dataclass(frozen=True, slots=True)
class Head:
    """A signed pointer to one state of a device's catalog, like a commit in Git."""

    owner: OwnerId
    device: NodeId
    sequence: int
    lamport: int
    """The highest Lamport time that was in the catalog, or had been seen, when the head was signed."""
    previous: bytes
    """The digest of the preceding catalog head, like a Git commit's parent; all zeros (`NO_HEAD`) if there is none."""
    entries: int
    """The number of entries in the catalog."""
    complete: HeadRef | None
    """The newest earlier catalog head (commit) whose catalog was confirmed to have all its wanted copies."""
    seen: tuple[SeenHead, ...]
    created: int
    """The Unix time at which this catalog head (commit) was signed."""
    signed: bytes = field(repr=False)
    """The signed encoding of this catalog head, which is stored and forwarded verbatim."""
    digest: bytes
    """The id of this catalog head (commit): the BLAKE3 hash of its signed encoding."""
    grown: bool
    """Whether this catalog head has additional fields from a newer version of capsa."""
    _root: _Root | None = field(repr=False)

    @classmethod
    def parse(cls, signed: Buffer, network: NetworkId) -> Head:
        """Parse a catalog head (a catalog's signed root pointer), and verify its signature.

        Raises `FormatError` if it is malformed, and `SignatureError` if it is not validly signed for the network.
        """
        envelope = decode_signed(signed)
        if envelope.kind != KIND_HEAD:
            raise FormatError("A signed value is not a head.")
        if envelope.network != network:
            raise SignatureError("A head was signed for another network.")
        check(envelope)
        return cls._of(envelope, bytes(signed))

    @classmethod
    def _of(cls, envelope: Signed, signed: bytes) -> Head:
        """Decode a head whose signature is known to be valid. `signed` is the encoding of `envelope`."""
        body = decode(_Body, envelope.body, size_max=len(envelope.body), grows=True)
        _check_body(body)
        return cls(
            owner=OwnerId(envelope.signer),
            device=body.device,
            sequence=body.sequence,
            lamport=body.lamport,
            previous=body.previous,
            entries=body.entries,
            complete=body.complete,
            seen=body.seen,
            created=body.created,
            signed=signed,
            digest=blake3(signed).digest(),
            grown=encode(body) != envelope.body,
            _root=body.root,
        )

    @property
    def chain(self) -> Chain:
        return self.owner, self.device

    @property
    def root_id(self) -> BlockId | None:
        """Return the block id of the catalog's root page, which is not encrypted; None if the catalog is empty."""
        return None if self._root is None else self._root.id

    @property
    def ref(self) -> HeadRef:
        return HeadRef(self.sequence, self.digest)


class VerifiedHeads:
    """A cache of the catalog heads that were used last, which saves verifying their signatures again."""

    def __init__(self) -> None:
        self._heads: dict[tuple[bytes, NetworkId], Head] = {}

    def parse(self, signed: bytes, network: NetworkId) -> Head:
        """Return the same as `Head.parse`, or raise its errors."""
        head = self._heads.pop((signed, network), None) or Head.parse(signed, network)
        self.add(head, network)
        return head

    def add(self, head: Head, network: NetworkId) -> None:
        """Remember a head that was verified or signed for a network, and forget the least recently used one."""
        self._heads[head.signed, network] = head
        if len(self._heads) > VERIFIED_HEADS_MAX:
            del self._heads[next(iter(self._heads))]


def make_head(
    keys: OwnerKeys,
    network: NetworkId,
    *,
    device: NodeId,
    sequence: int,
    lamport: int,
    previous: HeadRef | None,
    root: PageRef | None,
    entries: int,
    complete: HeadRef | None,
    seen: Mapping[NodeId, int],
    created: int,
) -> Head:
    """Create and sign a catalog head: the pointer to one state of a device's catalog, like a commit in Git.

    `complete` is the newest fully replicated head, and `seen` has the sequence numbers seen from other devices.
    `sequence` must have been recorded durably before, and is never used for a second head.
    """
    body = _Body(
        version=VERSION,
        device=device,
        sequence=sequence,
        lamport=lamport,
        previous=NO_HEAD if previous is None else previous.digest,
        root=None if root is None else _Root(root.id, _seal_key(keys, root), root.claim),
        entries=entries,
        complete=complete,
        seen=tuple(SeenHead(other, seen[other]) for other in sorted(seen) if other != device),
        created=created,
    )
    assert previous is None or previous.sequence < sequence
    envelope = sign(keys.signing, KIND_HEAD, network, encode(body))
    return Head._of(envelope, encode_signed(envelope))


def sequence_in(signed: bytes) -> int:
    """Return the sequence number of a head that was verified before it was stored. Raises `FormatError`."""
    body = decode_signed(signed).body
    return decode(_Body, body, size_max=len(body), grows=True).sequence


def open_root(head: Head, keys: OwnerKeys) -> PageRef | None:
    """Decrypt a head's reference to the catalog's root page; None if the catalog is empty.

    Raises `IntegrityError` if the owner's keys do not decrypt it.
    """
    if head.owner != keys.owner:
        raise IntegrityError("This head belongs to another owner.")
    root = head._root
    if root is None:
        return None
    try:
        key = _root_aead(keys, root.id).decrypt(_NONCE, root.sealed_key, Label.CATALOG_ROOT.encode())
    except InvalidTag:
        raise IntegrityError("The catalog root in a head cannot be decrypted.") from None
    return PageRef(root.id, key, root.claim)


class Relation(StrEnum):
    """The result of comparing two catalog heads (commits): the same, newer, older, a fork, or unrelated."""

    SAME = "same"
    NEWER = "newer"
    OLDER = "older"
    FORK = "fork"
    UNRELATED = "unrelated"


def compare(one: Head, other: Head) -> Relation:
    """Return whether the first catalog head is the same as the second, newer, older, a fork or unrelated.

    A fork is two different heads with the same sequence number. Both are kept as evidence.
    """
    if one.chain != other.chain:
        return Relation.UNRELATED
    if one.sequence != other.sequence:
        return Relation.NEWER if one.sequence > other.sequence else Relation.OLDER
    return Relation.SAME if one.digest == other.digest else Relation.FORK


def newest(heads: Iterable[Head]) -> dict[Chain, Head]:
    """Return each device's newest catalog head. In a fork the greater digest wins, so that all nodes agree."""
    best: dict[Chain, Head] = {}
    for head in heads:
        present = best.setdefault(head.chain, head)
        if (head.sequence, head.digest) > (present.sequence, present.digest):
            best[head.chain] = head
    return best


def forked(heads: Iterable[Head]) -> set[Chain]:
    """Return the chains that have two different catalog heads with the same sequence number.

    This happens if a data directory was copied, or restored from an old backup.
    """
    known: dict[tuple[Chain, int], Head] = {}
    pairs = ((known.setdefault((head.chain, head.sequence), head), head) for head in heads)
    return {head.chain for first, head in pairs if compare(first, head) is Relation.FORK}


def keep(heads: Iterable[Head]) -> list[Head]:
    """Select the catalog heads to keep: for each device, from the newest back to the last fully replicated head.

    This includes both sides of a fork. If a device has more than `HEADS_KEPT_MAX`, only the newest heads and the fully
    replicated head stay.
    """
    chains: dict[Chain, dict[bytes, Head]] = {}
    for head in heads:
        chains.setdefault(head.chain, {})[head.digest] = head
    kept: list[Head] = []
    for chain in sorted(chains):
        ordered = sorted(chains[chain].values(), key=lambda head: (head.sequence, head.digest), reverse=True)
        complete = ordered[0].complete
        wanted = [head for head in ordered if complete is None or head.sequence >= complete.sequence]
        kept += wanted[:HEADS_KEPT_MAX]
        kept += [head for head in wanted[HEADS_KEPT_MAX:] if head.ref == complete]
    return kept


def limit_heads_per_owner(heads: Sequence[Head]) -> tuple[list[Head], set[OwnerId]]:
    """Apply the size limit for each owner's catalog heads. Return the heads that fit, and the owners over the limit.

    The heads of each device must be sorted newest first. Each device's newest head and its fully replicated head have
    priority.
    """
    sizes = Counter[OwnerId]()
    for head in heads:
        sizes[head.owner] += len(head.signed)
    crowded = {owner for owner, size in sizes.items() if size > HEADS_SIZE_MAX}
    if not crowded:
        return list(heads), crowded
    stay = [head for head in heads if head.owner not in crowded]
    ranked: list[tuple[int, bytes, Head]] = []
    chains: dict[Chain, list[Head]] = {}
    for head in heads:
        if head.owner in crowded:
            chain = chains.setdefault(head.chain, [])
            chain.append(head)
            ranked.append((0 if head.ref == chain[0].complete else len(chain) - 1, head.digest, head))
    left, full = dict.fromkeys(crowded, HEADS_SIZE_MAX), set[OwnerId]()
    for _, _, head in sorted(ranked, key=lambda one: one[:2]):
        left[head.owner] -= len(head.signed)
        # Later heads are dropped too, even if smaller. Otherwise the result would depend on the order of arrival.
        if left[head.owner] < 0:
            full.add(head.owner)
        elif head.owner not in full:
            stay.append(head)
    return stay, crowded


class SequenceFloors(Struct, frozen=True):
    """Rollback protection: the highest sequence number seen of each device's catalog heads. Lower ones are refused."""

    sequences: Mapping[Chain, int] = msgspec.field(default_factory=dict)

    def check(self, head: Head) -> None:
        """Raise `IntegrityError` if a newer head of the same device has been seen before."""
        floor = self.sequences.get(head.chain, 0)
        if head.sequence < floor:
            raise IntegrityError(
                f"A catalog head is older (number {head.sequence}) than one seen before (number {floor}).",
                "Try again when more nodes are reachable.",
            )

    def raised(self, heads: Iterable[Head]) -> SequenceFloors:
        """Return the rollback protection with its minimum sequence numbers raised to those of new catalog heads.

        The sequence numbers that these heads have seen from other devices count too. Store the result durably before
        using one of the heads.
        """
        sequences = dict(self.sequences)
        for head in heads:
            for device, sequence in ((head.device, head.sequence), *((s.device, s.sequence) for s in head.seen)):
                chain = (head.owner, device)
                sequences[chain] = max(sequences.get(chain, 0), sequence)
        return SequenceFloors(sequences)


def _check_body(body: _Body) -> None:
    if (body.root is None) != (body.entries == 0):
        raise FormatError("A head has a number of entries but no catalog, or a catalog without entries.")
    if body.complete is not None and (body.complete.sequence >= body.sequence or body.previous == NO_HEAD):
        raise FormatError("A head names a complete head that is not older than itself.")
    if any(one.device >= other.device for one, other in pairwise(body.seen)):
        raise FormatError("A head lists the devices it has seen out of order.")
    if any(seen.device == body.device for seen in body.seen):
        raise FormatError("A head lists its own device among the others it has seen.")


def _root_aead(keys: OwnerKeys, root: bytes) -> AESGCM:
    return AESGCM(derive(keys.catalog, Label.CATALOG_ROOT, salt=root))


def _seal_key(keys: OwnerKeys, root: PageRef) -> bytes:
    return _root_aead(keys, root.id).encrypt(_NONCE, root.key, Label.CATALOG_ROOT.encode())
