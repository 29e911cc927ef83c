"""Remember valid signatures, to save time: each machine of a network checks them, and nine checks in ten repeat one."""

from __future__ import annotations

from contextlib import AbstractContextManager
from unittest import mock

from blake3 import blake3
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from capsa.core import keys


def remembered_signatures() -> AbstractContextManager[object]:
    """Return a context in which a valid signature is checked only once."""
    return mock.patch.object(keys, "Ed25519PublicKey", _Signatures())


class _Signatures:
    """A stand-in for `Ed25519PublicKey` that speeds up simulations by verifying each valid signature only once."""

    def __init__(self) -> None:
        self._held: set[tuple[bytes, bytes, bytes]] = set()

    def from_public_bytes(self, data: bytes) -> _Signer:
        """Return a public key that caches successful verifications."""
        return _Signer(data, self._held)


class _Signer:
    """A public key that remembers valid signatures."""

    def __init__(self, public: bytes, held: set[tuple[bytes, bytes, bytes]]) -> None:
        self._public = public
        self._held = held

    def verify(self, signature: bytes, data: bytes) -> None:
        """Verify an Ed25519 signature, unless it has been verified before."""
        question = (bytes(self._public), bytes(signature), blake3(data).digest())
        if question not in self._held:
            Ed25519PublicKey.from_public_bytes(self._public).verify(signature, data)
            self._held.add(question)
