"""A state: all that a new computer needs, besides the blocks and the recovery words, to go on where another stopped.

It has the network's secrets, so it is encrypted with a key that is derived from the owner's. The node is given that
key, and so can update a target while the owner's keys are locked. The key opens no file.
"""

from __future__ import annotations

from typing import Final

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Struct

from capsa.core.encoding import decode, encode, without_added
from capsa.core.keys import Label, OwnerKeys, derive, length_prefixed
from capsa.core.targets.layout import StateName
from capsa.errors import IntegrityError

NONCE_SIZE: Final = 12
STATE_SIZE_MAX: Final = 64 * 1024 * 1024


class OmittedClaims(Struct, frozen=True, array_like=True):
    """Those `claims` of a revoked computer's claim `part` that have lost blocks, and that nothing needs."""

    part: bytes
    claims: tuple[bytes, ...]


class TargetState(Struct, frozen=True, array_like=True):
    """One finished update of one computer. Its first four fields are signed values."""

    founding: bytes
    statements: tuple[bytes, ...]
    records: tuple[bytes, ...]
    heads: tuple[bytes, ...]
    secrets: tuple[bytes, ...]
    """The network's secrets, the newest first."""
    parts: tuple[bytes, ...]
    """The digests of the claim parts on the target that belong to it. An interrupted update may have added others."""
    incomplete: tuple[bytes, ...]
    """Those of the `parts` that lack blocks which are needed.

    Both name the digest of a revoked computer's head in place of its parts, if these may not all have been known."""
    releases: tuple[bytes, ...]
    """Signed releases of claims in the `parts` whose blocks were not copied. The store gets them after this state."""
    unasked: tuple[bytes, ...] = ()
    """The members that may have further claim parts of revoked computers, which the target then lacks."""
    omitted: tuple[OmittedClaims, ...] = ()
    """The claims whose missing blocks do not make their parts `incomplete`. Every update decides this again."""
    acknowledged: tuple[bytes, ...] = ()
    """The digests of the heads of revoked computers whose lost catalogs the owner has acknowledged on this computer."""

    def __repr__(self) -> str:
        return f"TargetState(heads={len(self.heads)})"

    @property
    def with_gaps(self) -> set[bytes]:
        """Return the parts that lack blocks, whether these are needed or not."""
        return {*self.incomplete, *(one.part for one in self.omitted)}

    @property
    def digest(self) -> bytes:
        """Return a hash of what is a reason for a new state. Node records change too often for that."""
        reasons = (self.statements, self.heads, self.secrets, self.parts, self.incomplete, *self.unasked, *self.omitted)
        return blake3(encode((*reasons, *self.acknowledged))).digest(16)


def state_key(keys: OwnerKeys) -> bytes:
    """Return the key of the states on all targets of an owner."""
    return derive(keys.catalog, Label.TARGET_STATE)


def seal_state(state: TargetState, key: bytes, name: StateName, nonce: bytes) -> bytes:
    """Return the bytes to store under a name; `nonce` is random."""
    fields = min((without_added(state, count) for count in (1, 2, 3)), key=len)
    return nonce + AESGCM(key).encrypt(nonce, encode(fields), _associated(name))


def open_state(sealed: bytes, key: bytes, name: StateName) -> TargetState:
    """Return the state that was stored under a name; `IntegrityError` if it is damaged or was renamed."""
    try:
        plain = AESGCM(key).decrypt(sealed[:NONCE_SIZE], sealed[NONCE_SIZE:], _associated(name))
    except (InvalidTag, ValueError):
        raise IntegrityError(f"The file {name} is damaged.") from None
    return decode(TargetState, plain, size_max=STATE_SIZE_MAX, grows=True, grown=True)


def _associated(name: StateName) -> bytes:
    return length_prefixed(Label.TARGET_STATE.encode(), str(name).encode())
