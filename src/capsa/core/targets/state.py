"""A target's state file: all that a new computer needs for a recovery, besides the blocks and the recovery words.

It has the network's secrets, so it is encrypted with a key that is derived from the owner's. The node is given that
key, and so can update a target while the owner's keys are locked. The key opens no file.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Struct

from capsa.core.catalog.heads import Head
from capsa.core.encoding import decode, encode, without_added
from capsa.core.ids import NetworkId
from capsa.core.keys import Label, OwnerKeys, derive, length_prefixed
from capsa.core.members.statements import KIND_FORMER, FormerNetwork, read_statement
from capsa.core.signatures import decode_signed
from capsa.core.targets.layout import StateName
from capsa.errors import FormatError, IntegrityError

NONCE_SIZE: Final = 12
STATE_SIZE_MAX: Final = 64 * 1024 * 1024
SUPERSEDED_MAX: Final = 64
"""How many heads of earlier states a state describes. Each state repeats them, because states are thinned out."""


class OmittedClaims(Struct, frozen=True, array_like=True):
    """The claims in a revoked computer's claim part that a target leaves out: they lost blocks, and are unneeded."""

    part: bytes
    claims: tuple[bytes, ...]


class TargetState(Struct, frozen=True, array_like=True):
    """The content of a state file, which records one computer's finished update of a target.

    The first four fields are signed values from gossip.
    """

    founding: bytes
    statements: tuple[bytes, ...]
    records: tuple[bytes, ...]
    heads: tuple[bytes, ...]
    secrets: tuple[bytes, ...]
    """The network's secrets, the newest first."""
    parts: tuple[bytes, ...]
    """The digests of the signed block lists (claim parts) that make up this backup on the target.

    An interrupted update may have left others on the target.
    """
    incomplete: tuple[bytes, ...]
    """The digests of the claim parts that lack needed blocks on the target.

    If a revoked computer's parts may not all have been known, this list and `parts` have the digest of its catalog head
    instead.
    """
    releases: tuple[bytes, ...]
    """The signed releases (unpins) that explain why some blocks that this backup lists were not copied to the target.

    The target's block store gets them only after this manifest is written.
    """
    unasked: tuple[bytes, ...] = ()
    """The members that could not yet be asked for the data of revoked computers, which the target may thus lack."""
    omitted: tuple[OmittedClaims, ...] = ()
    """The revoked computers' claims (pins) that were left off the target, because they lost blocks and are unneeded.

    They do not make the backup count as incomplete. Every update decides this again.
    """
    acknowledged: tuple[bytes, ...] = ()
    """The revoked computers' lost catalogs whose warning the owner dismissed here, by their catalog heads' digests."""
    superseded: tuple[tuple[bytes, int], ...] = ()
    """The digests of the last states' heads, each with the Unix time until which it was its device's newest head.

    From that time until the next update, the target lacks the device's state.
    """

    def __repr__(self) -> str:
        return f"TargetState(heads={len(self.heads)})"

    @property
    def network(self) -> NetworkId:
        """Return the network in which the state was written. The owner may have left that network since."""
        return NetworkId(blake3(self.founding).digest())

    def parse_heads(self) -> list[Head]:
        """Return the state's catalog heads, verified for the state's own network."""
        return [Head.parse(signed, self.network) for signed in self.heads]

    def former_networks(self, owner: bytes) -> set[bytes]:
        """Return the ids of the networks that an owner had left when the state was written."""
        networks = set[bytes]()
        for statement in map(decode_signed, self.statements):
            with suppress(FormatError):
                is_wanted = (statement.kind, statement.signer) == (KIND_FORMER, owner)
                if is_wanted and isinstance(former := read_statement(statement), FormerNetwork):
                    networks.add(former.network)
        return networks

    @property
    def with_gaps(self) -> set[bytes]:
        """Return the digests of the claim parts that lack blocks on the target, whether those are needed or not."""
        return {*self.incomplete, *(one.part for one in self.omitted)}

    @property
    def digest(self) -> bytes:
        """Return a hash that changes whenever a new state file must be written.

        It leaves out the node records, because they change too often.
        """
        reasons = (self.statements, self.heads, self.secrets, self.parts, self.incomplete, *self.unasked, *self.omitted)
        return blake3(encode((*reasons, *self.acknowledged))).digest(16)


def state_key(keys: OwnerKeys) -> bytes:
    """Derive the key that encrypts the state files on all of an owner's targets."""
    return derive(keys.catalog, Label.TARGET_STATE)


def seal_state(state: TargetState, key: bytes, name: StateName, nonce: bytes) -> bytes:
    """Encrypt a target's state, bound to the name of its file. The nonce must be random."""
    fields = min((without_added(state, count) for count in (1, 2, 3, 4)), key=len)
    return nonce + AESGCM(key).encrypt(nonce, encode(fields), _associated(name))


def open_state(sealed: bytes, key: bytes, name: StateName) -> TargetState:
    """Decrypt a target's state file. Raises `IntegrityError` if it is damaged or was renamed."""
    try:
        plain = AESGCM(key).decrypt(sealed[:NONCE_SIZE], sealed[NONCE_SIZE:], _associated(name))
    except InvalidTag, ValueError:
        raise IntegrityError(f"The file {name} is damaged.") from None
    return decode(TargetState, plain, size_max=STATE_SIZE_MAX, grows=True, grown=True)


def _associated(name: StateName) -> bytes:
    return length_prefixed(Label.TARGET_STATE.encode(), str(name).encode())
