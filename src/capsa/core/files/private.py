"""Encrypt the random secret of a private (not deduplicated) put, so that an unfinished put can be resumed."""

from __future__ import annotations

from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capsa.core.ids import ClaimId
from capsa.core.keys import Label, OwnerKeys, derive
from capsa.errors import IntegrityError

SECRET_SIZE: Final = 32
_NONCE: Final = bytes(12)
"""The AES-GCM nonce. It can be constant, because the key is derived from a claim id that is used for one secret."""


def seal_secret(keys: OwnerKeys, claim: ClaimId, secret: bytes) -> bytes:
    """Encrypt a private put's secret under a key derived from its new claim id. The result has 48 bytes."""
    assert len(secret) == SECRET_SIZE
    return _aead(keys, claim).encrypt(_NONCE, secret, Label.PRIVATE_SECRET.encode())


def open_secret(keys: OwnerKeys, claim: ClaimId, sealed: bytes) -> bytes:
    """Return the secret that was sealed under this claim id; `IntegrityError` if it cannot be decrypted."""
    try:
        return _aead(keys, claim).decrypt(_NONCE, sealed, Label.PRIVATE_SECRET.encode())
    except InvalidTag, ValueError:
        raise IntegrityError(
            "The secret of an unfinished private put cannot be decrypted.", "Put the file under another path."
        ) from None


def _aead(keys: OwnerKeys, claim: ClaimId) -> AESGCM:
    return AESGCM(derive(keys.catalog, Label.PRIVATE_SECRET, salt=claim))
