"""The encrypted copy of the network's state that a node stores in its bucket, for recovery from the bucket alone.

The storage provider must not be able to read it, but every recovery kit of the network must, and a kit contains the
network secret of the day when it was printed. So the content has a random key, which is encrypted once under each
secret that the network has had.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Annotated, Final

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Meta, Struct

from capsa.core.encoding import decode, encode
from capsa.core.keys import Label, derive
from capsa.errors import IntegrityError, RefusedError

FOLDER: Final = "network"
KEY_SIZE: Final = 32
SIZE_MAX: Final = 64 * 1024 * 1024
_NONCE: Final = bytes(12)
"""The AES-GCM nonce. It can be constant because each key encrypts only one message."""
_NAME: Final = re.compile(rf"{FOLDER}/v1-(\d{{10}})-([0-9a-f]{{32}})", re.ASCII)
_Key = Annotated[bytes, Meta(min_length=KEY_SIZE + 16, max_length=KEY_SIZE + 16)]


class NetworkState(Struct, frozen=True, array_like=True):
    """The signed membership statements, node records and catalog heads that a node knows. None is secret."""

    statements: tuple[bytes, ...]
    records: tuple[bytes, ...]
    heads: tuple[bytes, ...]

    def fingerprint(self, secrets: Iterable[bytes]) -> str:
        """Return a hash that changes whenever the state must be uploaded again.

        It leaves out the node records, because they change too often.
        """
        return blake3(encode((sorted(secrets), sorted(self.statements), sorted(self.heads)))).hexdigest(16)


class NetworkStateName(Struct, frozen=True, order=True):
    """The parsed name of a bucket object that contains a `NetworkState`. The newest has the highest number."""

    number: int
    fingerprint: str

    def __str__(self) -> str:
        return f"{FOLDER}/v1-{self.number:010}-{self.fingerprint}"


class _Sealed(Struct, frozen=True, array_like=True):
    salt: bytes
    keys: Annotated[tuple[_Key, ...], Meta(max_length=1024)]
    content: bytes


def parse_names(names: Iterable[str]) -> list[NetworkStateName]:
    """Parse the object names that belong to saved network states, oldest first. Other names are ignored."""
    return sorted(NetworkStateName(int(match[1]), match[2]) for match in filter(None, map(_NAME.fullmatch, names)))


def seal_network_state(state: NetworkState, secrets: Sequence[bytes], name: NetworkStateName, key: bytes) -> bytes:
    """Encrypt a network state so that each of the network's secrets can decrypt it.

    `key` must be random, and used only once. The result is bound to the object's name.
    """
    salt, associated = blake3(key).digest(), str(name).encode()
    keys = tuple(_cipher(secret, salt).encrypt(_NONCE, key, None) for secret in secrets)
    return encode(_Sealed(salt, keys, AESGCM(key).encrypt(_NONCE, encode(state), associated)))


def open_network_state(data: bytes, secrets: Sequence[bytes], name: NetworkStateName) -> NetworkState:
    """Decrypt a saved network state with any of the given network secrets.

    Raises `RefusedError` if no secret fits, and `IntegrityError` if the object is damaged or was renamed.
    """
    sealed = decode(_Sealed, data, size_max=SIZE_MAX, grows=True)
    for cipher in (_cipher(secret, sealed.salt) for secret in secrets):
        for encrypted in sealed.keys:
            try:
                key = cipher.decrypt(_NONCE, encrypted, None)
            except InvalidTag:
                continue
            return _decrypt(sealed.content, key, name)
    raise RefusedError(
        "This bucket belongs to another network than the card, or the card is newer than the bucket.",
        "Check the prefix. If the network's secret was changed after the bucket's node stopped, use an older kit.",
    )


def _cipher(secret: bytes, salt: bytes) -> AESGCM:
    return AESGCM(derive(secret, Label.NETWORK_STATE, salt=salt))


def _decrypt(content: bytes, key: bytes, name: NetworkStateName) -> NetworkState:
    try:
        plain = AESGCM(key).decrypt(_NONCE, content, str(name).encode())
    except InvalidTag:
        raise IntegrityError(f"The object {name} is damaged.") from None
    return decode(NetworkState, plain, size_max=SIZE_MAX, grows=True)
