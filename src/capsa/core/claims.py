"""Claims (signed requests to keep blocks), releases (which end claims), and holders' storage receipts.

A stored version is one claim; its block ids travel in *parts*, each signed by the owner. A part may also carry many
small claims. Holders keep parts and releases verbatim and pass them on, so that any holder can repair. The store
decides whether a claim still keeps a block; this module has formats, bounds and signatures.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Annotated, Final, TypeAlias

import msgspec
from blake3 import blake3
from msgspec import Meta, Struct

from capsa.core.encoding import decode, encode
from capsa.core.encryption import BLOCK_SIZE_MAX
from capsa.core.ids import CLAIM_ID_SIZE, ID_SIZE, BlockId, Buffer, ClaimId, NetworkId, NodeId, OwnerId
from capsa.core.keys import SigningKey
from capsa.core.signatures import SIGNED_SIZE_MAX, Signed, check, decode_signed, encode_signed, sign
from capsa.errors import FormatError, SignatureError

PART_BLOCKS_MAX: Final = 1024
PART_ITEMS_MAX: Final = 1024
RELEASE_CLAIMS_MAX: Final = 1024
COPIES_MAX: Final = 255
RETAIN_UNTIL_MAX: Final = 2**63 - 1
PAGE_MARK: Final = b"page"
"""The prefix of the ids of claims on catalog pages. Holders accept such claims even beyond their storage limits."""
UPLOAD_TIME_SIZE: Final = 5
"""The length of the start time with which the claim id of a multipart upload begins."""

_UPLOAD_MARK_SIZE: Final = 4
_COUNTER_SIZE: Final = 4
_KIND_CLAIM: Final = "claim"
_KIND_RELEASE: Final = "release"
_KIND_RECEIPT: Final = "receipt"

_Version: TypeAlias = Annotated[int, Meta(ge=1, le=1)]
_Id: TypeAlias = Annotated[bytes, Meta(min_length=ID_SIZE, max_length=ID_SIZE)]
_ClaimId: TypeAlias = Annotated[bytes, Meta(min_length=CLAIM_ID_SIZE, max_length=CLAIM_ID_SIZE)]
_Nonce: TypeAlias = Annotated[bytes, Meta(min_length=16, max_length=32)]
_PackedIds: TypeAlias = Annotated[bytes, Meta(min_length=ID_SIZE, max_length=PART_BLOCKS_MAX * ID_SIZE)]
_Size: TypeAlias = Annotated[int, Meta(ge=1, le=BLOCK_SIZE_MAX)]
_Sizes: TypeAlias = Annotated[tuple[_Size, ...], Meta(min_length=1, max_length=PART_BLOCKS_MAX)]


class _ItemBody(msgspec.Struct, frozen=True, array_like=True, gc=False):
    claim: _ClaimId
    copies: Annotated[int, Meta(ge=0, le=COPIES_MAX)]
    retain_until: Annotated[int, Meta(ge=0, le=RETAIN_UNTIL_MAX)]
    ids: _PackedIds
    sizes: _Sizes


class _PartBody(msgspec.Struct, frozen=True, array_like=True):
    version: _Version
    home: _Id
    number: Annotated[int, Meta(ge=0, lt=2**32)]
    items: Annotated[tuple[_ItemBody, ...], Meta(min_length=1, max_length=PART_ITEMS_MAX)]


class _ReleaseBody(msgspec.Struct, frozen=True, array_like=True):
    version: _Version
    claims: Annotated[bytes, Meta(min_length=CLAIM_ID_SIZE, max_length=RELEASE_CLAIMS_MAX * CLAIM_ID_SIZE)]


class _ReceiptBody(msgspec.Struct, frozen=True, array_like=True):
    version: _Version
    part: _Id
    ids: _Id
    nonce: _Nonce


class ClaimItem(Struct, frozen=True, gc=False):
    """The blocks of one claim that are listed in one signed claim part."""

    claim: ClaimId
    copies: int
    """The number of copies that are wanted on nodes other than the owner's node."""
    retain_until: int
    """The Unix time until which the blocks are protected from removal; 0 for no retention."""
    ids: tuple[BlockId, ...]
    sizes: tuple[int, ...]
    """The size of each block in bytes, in the order of the ids."""


@dataclass(frozen=True)
class ClaimPart:
    """An owner's signed request to keep the listed blocks. A large claim has several parts."""

    owner: OwnerId
    home: NodeId
    """The owner's node that stored the blocks. It is never chosen for one of their remote copies."""
    number: int
    """The index of this part among the parts of its claim, from 0."""
    items: tuple[ClaimItem, ...]
    signed: bytes = field(repr=False)
    """The signed encoding of the claim part, which is stored and forwarded verbatim."""
    digest: bytes
    """The BLAKE3-256 hash of the signed encoding."""

    @classmethod
    def parse(cls, signed: Buffer, network: NetworkId, *, was_verified: bool = False) -> ClaimPart:
        """Decode and verify a claim part, which is an owner's signed list of blocks to keep.

        Raises `FormatError` if it is malformed or too large, and `SignatureError` if it is not validly signed.
        `was_verified` skips the signature, for bytes that match the digest of a part which was verified before.
        """
        verbatim = bytes(signed)
        envelope = (_unwrap if was_verified else _open)(verbatim, _KIND_CLAIM, network)
        body = decode(_PartBody, envelope.body, size_max=SIGNED_SIZE_MAX, grows=True)
        items = tuple([_item(item) for item in body.items])
        _check_counts(items)
        digest = blake3(verbatim).digest()
        return cls(OwnerId(envelope.signer), NodeId(body.home), body.number, items, verbatim, digest)

    @cached_property
    def blocks(self) -> tuple[tuple[BlockId, int, ClaimItem], ...]:
        """Return (id, size in bytes, item) of every block. Messages name blocks by their index here."""
        sizes = [size for item in self.items for size in item.sizes]
        return tuple(zip(self.ids, sizes, [item for item in self.items for _ in item.ids], strict=True))

    @cached_property
    def ids(self) -> tuple[BlockId, ...]:
        """Return the id of every block in this claim part, in the same order as `blocks`."""
        return tuple([block for item in self.items for block in item.ids])

    @cached_property
    def sizes(self) -> Mapping[BlockId, int]:
        """Return each block once, with its size in bytes."""
        return dict(zip(self.ids, [size for item in self.items for size in item.sizes], strict=True))

    @cached_property
    def shared(self) -> frozenset[BlockId]:
        """Return the blocks that this signed block list names more than once, such as packs that several files share.

        Other claim parts probably list them too.
        """
        return frozenset(block for block, times in Counter(self.ids).items() if times > 1)

    @property
    def is_of_pages(self) -> bool:
        """Whether this claim part covers only catalog pages, according to the claim ids that its owner chose."""
        return all(is_page_claim(item.claim) and not item.retain_until for item in self.items)


@dataclass(frozen=True, slots=True)
class ReleaseNote:
    """An owner's signed notice that ends (unpins) some claims. It has no effect on other owners' claims."""

    owner: OwnerId
    claims: tuple[ClaimId, ...]
    signed: bytes = field(repr=False)
    """The signed encoding of the release, which is stored and forwarded verbatim."""
    digest: bytes
    """The BLAKE3-256 hash of the signed encoding."""

    @classmethod
    def parse(cls, signed: Buffer, network: NetworkId) -> ReleaseNote:
        """Decode and verify a release, which is an owner's signed notice that unpins data.

        Raises `FormatError` if it is malformed or too large, and `SignatureError` if it is not validly signed.
        """
        verbatim = bytes(signed)
        envelope = _open(verbatim, _KIND_RELEASE, network)
        packed = decode(_ReleaseBody, envelope.body, size_max=SIGNED_SIZE_MAX, grows=True).claims
        claims = tuple(ClaimId(claim) for claim in _unpack(packed, CLAIM_ID_SIZE))
        return cls(OwnerId(envelope.signer), claims, verbatim, blake3(verbatim).digest())


def parse_stored_part(signed: bytes) -> ClaimPart:
    """Decode and verify a claim part from one's own store, whichever network it was signed for."""
    return ClaimPart.parse(signed, NetworkId(decode_signed(signed).network))


def counted_claims(random: ClaimId) -> Iterator[ClaimId]:
    """Yield claim ids that consist of one random prefix and a counter.

    Such ids compress well in a catalog, and are adjacent in a holder's index.
    """
    for number in range(256**_COUNTER_SIZE):
        yield ClaimId(random[:-_COUNTER_SIZE] + number.to_bytes(_COUNTER_SIZE, "big"))


def page_claim(random: ClaimId) -> ClaimId:
    """Turn a random claim id into one for a catalog page, by replacing its first bytes with `PAGE_MARK`."""
    return ClaimId(PAGE_MARK + random[len(PAGE_MARK) :])


def is_page_claim(claim: bytes) -> bool:
    """Whether a claim id has the prefix that marks claims on catalog pages."""
    return claim.startswith(PAGE_MARK)


def upload_claim(random: ClaimId, owner: OwnerId, begun: int) -> ClaimId:
    """Turn a random claim id into one for a multipart upload, which begins with a Unix time and a mark of its owner.

    No claim with such an id is ever signed. The mark lets all of the owner's nodes recognise the id without any record.
    """
    prefix = begun.to_bytes(UPLOAD_TIME_SIZE, "big") + owner[:_UPLOAD_MARK_SIZE]
    return ClaimId(prefix + random[len(prefix) :])


def is_upload_claim(claim: bytes, owner: OwnerId) -> bool:
    """Whether a claim id has the mark of this owner's multipart uploads."""
    return claim.startswith(owner[:_UPLOAD_MARK_SIZE], UPLOAD_TIME_SIZE)


def make_part(key: SigningKey, network: NetworkId, home: NodeId, number: int, items: Sequence[ClaimItem]) -> ClaimPart:
    """Create a claim part: a list of blocks that nodes are to keep, signed with the owner's key.

    `home` is the owner's node that stored the blocks, and `number` counts the parts of a large claim from 0.

    Raises `FormatError` if there are more items than a part may have: no peer would accept it.
    """
    _check_items(items)
    bodies = tuple(_ItemBody(i.claim, i.copies, i.retain_until, b"".join(i.ids), i.sizes) for i in items)
    signed = _seal(key, _KIND_CLAIM, network, _PartBody(1, home, number, bodies))
    return ClaimPart(OwnerId(key.public), home, number, tuple(items), signed, blake3(signed).digest())


def make_release(key: SigningKey, network: NetworkId, claims: Sequence[ClaimId]) -> ReleaseNote:
    """Sign a release of 1 to `RELEASE_CLAIMS_MAX` claims with the owner's key.

    Raises `FormatError` for other counts.
    """
    if not 1 <= len(claims) <= RELEASE_CLAIMS_MAX:
        raise FormatError(f"A release names {len(claims)} claims where 1 to {RELEASE_CLAIMS_MAX} are allowed.")
    signed = _seal(key, _KIND_RELEASE, network, _ReleaseBody(1, b"".join(claims)))
    return ReleaseNote(OwnerId(key.public), tuple(claims), signed, blake3(signed).digest())


def make_receipt(
    key: SigningKey, network: NetworkId, part_digest: bytes, ids: Sequence[BlockId], nonce: bytes
) -> bytes:
    """Sign a holder's receipt, which confirms that it durably stores a claim part and the given blocks."""
    return _seal(key, _KIND_RECEIPT, network, _ReceiptBody(1, part_digest, ids_digest(ids), nonce))


def check_receipt(
    signed: Buffer, *, network: NetworkId, holder: NodeId, part_digest: bytes, ids: Sequence[BlockId], nonce: bytes
) -> None:
    """Raise `FormatError` or `SignatureError` unless `signed` is `holder`'s receipt for exactly this request."""
    envelope = _open(bytes(signed), _KIND_RECEIPT, network)
    body = decode(_ReceiptBody, envelope.body, size_max=SIGNED_SIZE_MAX)
    if envelope.signer != holder:
        raise SignatureError("A receipt is signed by another node than the one that was asked.")
    if body != _ReceiptBody(1, part_digest, ids_digest(ids), nonce):
        raise SignatureError("A receipt does not match what was asked.")


def _seal(key: SigningKey, kind: str, network: NetworkId, body: msgspec.Struct) -> bytes:
    return encode_signed(sign(key, kind, network, encode(body)))


def _open(signed: bytes, kind: str, network: NetworkId) -> Signed:
    envelope = _unwrap(signed, kind, network)
    check(envelope)
    return envelope


def _unwrap(signed: bytes, kind: str, network: NetworkId) -> Signed:
    """Decode a signed value of a given kind and network, without checking its signature."""
    envelope = decode_signed(signed)
    if envelope.kind != kind:
        raise FormatError(f"A signed value is a {envelope.kind[:32]!r} where a {kind} is expected.")
    if envelope.network != network:
        raise SignatureError(f"A {kind} belongs to another network.")
    return envelope


def ids_digest(ids: Sequence[BlockId]) -> bytes:
    """Return the BLAKE3-256 hash that identifies a list of block ids in receipts and in the owner's journal."""
    return blake3(b"".join(ids)).digest()


def _unpack(packed: bytes, size: int) -> list[bytes]:
    if len(packed) % size:
        raise FormatError("A packed list of ids ends with an incomplete id.")
    return [packed[start : start + size] for start in range(0, len(packed), size)]


def _item(body: _ItemBody) -> ClaimItem:
    # A fast path: this runs once for each file, and most files have one block.
    ids = (BlockId(body.ids),) if len(body.ids) == ID_SIZE else tuple(map(BlockId, _unpack(body.ids, ID_SIZE)))
    if len(ids) != len(body.sizes):
        raise FormatError("A claim has no blocks, or not one size for each.")
    return ClaimItem(ClaimId(body.claim), body.copies, body.retain_until, ids, body.sizes)


def _check_items(items: Sequence[ClaimItem]) -> None:
    for item in items:
        if not item.ids or len(item.ids) != len(item.sizes):
            raise FormatError("A claim has no blocks, or not one size for each.")
        if min(item.sizes) < 1 or max(item.sizes) > BLOCK_SIZE_MAX:
            raise FormatError("A claim has a block of invalid size.")
        if not 0 <= item.copies <= COPIES_MAX or not 0 <= item.retain_until <= RETAIN_UNTIL_MAX:
            raise FormatError("A claim has an invalid number of copies or an invalid retention.")
    _check_counts(items)


def _check_counts(items: Sequence[ClaimItem]) -> None:
    if not 1 <= len(items) <= PART_ITEMS_MAX:
        raise FormatError(f"A claim part has {len(items)} claims where 1 to {PART_ITEMS_MAX} are allowed.")
    if len({item.claim for item in items}) != len(items):
        raise FormatError("A claim part names the same claim twice.")
    if (blocks := sum([len(item.ids) for item in items])) > PART_BLOCKS_MAX:
        raise FormatError(f"A claim part has {blocks} blocks where at most {PART_BLOCKS_MAX} are allowed.")
