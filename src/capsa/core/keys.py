"""The keys of an owner and of a device, and the domain separation labels of all hashes, keys and signatures.

The labels are frozen by `tests/vectors/`, and are defined nowhere else.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Protocol

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from capsa.core.ids import ID_SIZE, NodeId, OwnerId
from capsa.errors import SignatureError

ENTROPY_SIZE = 32

_SMALL_ORDER: Final = frozenset(
    bytes.fromhex(point)
    for point in (
        "0000000000000000000000000000000000000000000000000000000000000000",
        "0100000000000000000000000000000000000000000000000000000000000000",
        "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
        "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
        "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
        "edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
        "eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
    )
)
"""Weak Ed25519 public keys, without their sign bit: anyone can sign for them (libsodium's list)."""


class Label(StrEnum):
    """The domain separation strings for every key derivation, hash, encryption and signature."""

    # Keys derived from the owner's entropy (HKDF info).
    OWNER_SIGNING = "capsa/1 owner signing"
    OWNER_RECEIVING = "capsa/1 owner receiving"
    OWNER_CONVERGENCE = "capsa/1 owner convergence"
    OWNER_CATALOG = "capsa/1 owner catalog"
    # The encryption of chunks and pages. Each label is part of the key's hash input, and of the associated data (aad).
    SEAL_CHUNK = "capsa/1 seal chunk"
    SEAL_PAGE = "capsa/1 seal page"
    SEAL_CATALOG_PAGE = "capsa/1 seal catalog page"
    SEAL_PACKED_CHUNK = "capsa/1 seal packed chunk"
    SEAL_PACKED_PAGE = "capsa/1 seal packed page"
    # The seed of content-defined chunking (HKDF info, from the convergence key), and the key that generates a pack's
    # nonce and padding (from a random seed).
    CUTS = "capsa/1 cuts"
    PACK_FILLER = "capsa/1 pack filler"
    # The keys of names and values in the deduplication index (HKDF info, from the catalog key).
    PIECE_NAME = "capsa/1 piece name"
    PIECE_PLACE = "capsa/1 piece place"
    # Keys derived from the catalog key (HKDF info) and the aad of what they seal.
    CATALOG_ROOT = "capsa/1 catalog root"
    PRIVATE_SECRET = "capsa/1 private secret"
    # The key under which the node's journal hashes the paths of open puts (HKDF info, from the catalog key).
    OPEN_PUT = "capsa/1 open put"
    # The key under which the fingerprints of stored files are hashed (HKDF info, from the catalog key).
    FILE_STAMP = "capsa/1 file stamp"
    # The encryption of the search index, and the key and aad that protect the key of its table of contents (HKDF info,
    # from the catalog key).
    SEAL_NAMES = "capsa/1 seal names"
    NAMES_TABLE = "capsa/1 names table"
    # The key and aad of the records of unfinished uploads (HKDF info, from the catalog key).
    UPLOAD_RECORD = "capsa/1 upload record"
    # The key and aad of shared access keys (HKDF info, from the catalog key).
    ACCESS_KEY = "capsa/1 access key"
    # The keys of the local cache of thumbnails (HKDF info, from the catalog key).
    THUMBNAIL_CACHE = "capsa/1 thumbnail cache"
    # The key and aad of the states on targets (HKDF info, from the catalog key).
    TARGET_STATE = "capsa/1 target state"
    # The aad under which a passphrase's key seals the owner's entropy.
    KEYSTORE = "capsa/1 keystore"
    # Signatures; the kind of a signed value is the last word.
    SIGN_FOUNDING = "capsa/1 sign founding"
    SIGN_GRANT = "capsa/1 sign grant"
    SIGN_ADMISSION = "capsa/1 sign admission"
    SIGN_REVOCATION = "capsa/1 sign revocation"
    SIGN_CERTIFICATE = "capsa/1 sign certificate"
    SIGN_FEATURES = "capsa/1 sign features"
    SIGN_NAMING = "capsa/1 sign naming"
    SIGN_TAKEOVER = "capsa/1 sign takeover"
    SIGN_CONFIRMATION = "capsa/1 sign confirmation"
    SIGN_REPLACEMENT = "capsa/1 sign replacement"
    SIGN_COPIES = "capsa/1 sign copies"
    SIGN_RENAMING = "capsa/1 sign renaming"
    SIGN_FORMER = "capsa/1 sign former"
    SIGN_SECRET = "capsa/1 sign secret"
    SIGN_RECORD = "capsa/1 sign record"
    SIGN_CLAIM = "capsa/1 sign claim"
    SIGN_RELEASE = "capsa/1 sign release"
    SIGN_RECEIPT = "capsa/1 sign receipt"
    SIGN_HEAD = "capsa/1 sign head"
    SIGN_SESSION = "capsa/1 sign session"
    SIGN_CONSENT = "capsa/1 sign consent"
    SIGN_PRESENCE = "capsa/1 sign presence"
    SIGN_RUMOUR = "capsa/1 sign rumour"
    SIGN_PUBLICATION = "capsa/1 sign publication"
    SIGN_PEER = "capsa/1 sign peer"
    # Hashes.
    HAVE_PROOF = "capsa/1 have proof"
    PLACEMENT = "capsa/1 placement"
    NETWORK_SECRET = "capsa/1 network secret"
    RECORD_HEADER = "capsa/1 segment record header"
    TEXT_CHECKSUM = "capsa/1 text checksum"
    LINE_CHECK = "capsa/1 line check"
    # The key under which the network's nodes announce themselves in a local network (HKDF info, from its secret).
    LAN = "capsa/1 lan"
    # The keys that wrap the key of the network state in a bucket (HKDF info, from the network's secrets).
    NETWORK_STATE = "capsa/1 network state"
    # The key by which a device is dialled over QUIC (HKDF info, from the device's seed).
    QUIC = "capsa/1 quic"
    # The id and the Noise key of a network of `capsa.net.Peer` (HKDF info, from the application's secret).
    PEER_NETWORK = "capsa/1 peer network"
    PEER_SECRET = "capsa/1 peer secret"
    # The Noise prologue, followed by the network id.
    PROLOGUE = "capsa/1"


def signature_label(kind: str) -> str:
    """Return the label under which values of this kind are signed; kinds of later versions have one too."""
    return f"capsa/1 sign {kind}"


def derive(secret: bytes, label: Label, *, salt: bytes = b"") -> bytes:
    """Return 32 bytes by HKDF-SHA256 (RFC 5869) with the label as info."""
    return HKDF(SHA256(), length=32, salt=salt or None, info=label.encode()).derive(secret)


def length_prefixed(*parts: bytes) -> bytes:
    """Join the parts, each behind its length (4 bytes, big-endian), so that no two lists of parts collide."""
    return b"".join([len(part).to_bytes(4, "big") + part for part in parts])


class SigningKey(Protocol):
    """The key of an owner or a device, or the one-time key of an invite."""

    @property
    def public(self) -> bytes:
        """Return the Ed25519 public key, 32 bytes."""
        ...

    def sign(self, message: bytes) -> bytes:
        """Return an Ed25519 signature (RFC 8032), 64 bytes."""
        ...


class Ed25519Key:
    """An Ed25519 key from its 32-byte seed; its representation shows the public half only."""

    def __init__(self, seed: bytes) -> None:
        self._private = Ed25519PrivateKey.from_private_bytes(seed)
        self._public = self._private.public_key().public_bytes_raw()

    @property
    def public(self) -> bytes:
        return self._public

    def sign(self, message: bytes) -> bytes:
        return self._private.sign(message)

    def __repr__(self) -> str:
        return f"Ed25519Key(public={self._public.hex()})"


class DeviceKey(Ed25519Key):
    """The signing key that identifies one node. It is random, and not derived from the owner's recovery words."""

    @property
    def node(self) -> NodeId:
        return NodeId(self.public)

    def derive(self, label: Label) -> bytes:
        """Derive a 32-byte secret from this device's private key, for the purpose that the label names."""
        return derive(self._private.private_bytes_raw(), label)


@dataclass(frozen=True, slots=True, repr=False)
class OwnerKeys:
    """All keys that are derived from an owner's master secret, which the recovery words encode."""

    signing: Ed25519Key
    receiving: X25519PrivateKey
    convergence: bytes
    catalog: bytes

    @classmethod
    def from_entropy(cls, entropy: bytes) -> OwnerKeys:
        """Derive the keys of an owner; `entropy` is the 32-byte BIP-39 entropy."""
        assert len(entropy) == ENTROPY_SIZE
        return cls(
            signing=Ed25519Key(derive(entropy, Label.OWNER_SIGNING)),
            receiving=X25519PrivateKey.from_private_bytes(derive(entropy, Label.OWNER_RECEIVING)),
            convergence=derive(entropy, Label.OWNER_CONVERGENCE),
            catalog=derive(entropy, Label.OWNER_CATALOG),
        )

    @property
    def owner(self) -> OwnerId:
        return OwnerId(self.signing.public)

    def __repr__(self) -> str:
        return f"OwnerKeys(owner={self.owner.hex()})"


def verify(public: bytes, message: bytes, signature: bytes) -> None:
    """Raise `SignatureError` unless `signature` is `public`'s Ed25519 signature of `message`."""
    if len(public) != ID_SIZE:
        raise SignatureError("A public key has the wrong length.")
    if public[:-1] + bytes((public[-1] & 0x7F,)) in _SMALL_ORDER:
        raise SignatureError("A public key is weak: anybody can sign for it.")
    try:
        Ed25519PublicKey.from_public_bytes(public).verify(signature, message)
    except InvalidSignature, ValueError:
        raise SignatureError("A signature is invalid.") from None
