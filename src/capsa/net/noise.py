"""The Noise handshake. This is the only module that uses the `noiseprotocol` library.

The library runs only the handshake. `capsa.core.wire.records` encrypts the later records with the keys from
`Handshake.split`, because the library would copy every byte several times. The caller supplies all randomness.

capsa uses Noise instead of TLS because Python's `ssl` cannot accept a client's unknown self-signed certificate.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from hashlib import sha256
from typing import Any, Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from noise.connection import Keypair, NoiseConnection
from noise.exceptions import NoiseInvalidMessage, NoiseValueError

from capsa.core.ids import Buffer
from capsa.errors import NotMemberError, ProtocolError

PATTERN: Final = "Noise_XXpsk0_25519_AESGCM_SHA256"
KEY_SIZE: Final = 32
_NONCE: Final = bytes(12)


def static_public(private: bytes) -> bytes:
    """Return the X25519 public key (32 bytes) of a private one."""
    return X25519PrivateKey.from_private_bytes(private).public_key().public_bytes_raw()


def secret_of(message: Buffer, secrets: Sequence[bytes], prologue: bytes) -> bytes | None:
    """Return which of these secrets the first message of a handshake was made with; None if it was none of them.

    Takes 12 µs for each, and no Diffie-Hellman. The steps are those of the Noise specification (section 5) for `psk, e`
    and an empty payload.
    """
    ephemeral, tag = bytes(message[:KEY_SIZE]), bytes(message[KEY_SIZE:])
    # Noise only hashes a protocol name that is longer than 32 bytes, and this name has exactly 32.
    name = PATTERN.encode()
    begun = sha256(name + prologue).digest()
    for secret in secrets:
        chaining, mixed = _hkdf(name, secret)
        _, key = _hkdf(chaining, ephemeral)
        hashed = sha256(sha256(begun + mixed).digest() + ephemeral).digest()
        try:
            AESGCM(key).decrypt(_NONCE, tag, hashed)
        except InvalidTag:
            continue
        return secret
    return None


def _hkdf(chaining: bytes, material: bytes) -> tuple[bytes, bytes]:
    key = hmac.digest(chaining, material, "sha256")
    first = hmac.digest(key, b"\x01", "sha256")
    return first, hmac.digest(key, first + b"\x02", "sha256")


class Handshake:
    """One side of a Noise handshake, which exchanges three messages and results in two session keys.

    `static_private` and `ephemeral_private` are X25519 private keys, the second one never used twice;
    `secret` holds a pre-shared key of 32 bytes (more than one for patterns that take more).
    """

    def __init__(
        self,
        initiator: bool,
        *,
        static_private: bytes,
        ephemeral_private: bytes,
        secret: bytes | tuple[bytes, ...],
        prologue: bytes,
        pattern: str = PATTERN,
    ) -> None:
        noise = NoiseConnection.from_name(pattern.encode())
        if initiator:
            noise.set_as_initiator()
        else:
            noise.set_as_responder()
        secrets = [secret] if isinstance(secret, bytes) else list(secret)
        if secrets:
            noise.set_psks(psks=secrets)
        noise.set_prologue(prologue)
        noise.set_keypair_from_private_bytes(Keypair.STATIC, static_private)
        noise.start_handshake()
        # The ephemeral key must come from the injected source of entropy. It is assigned directly, because the
        # library's setter warns that supplying such a key is meant only for tests.
        self._state: Any = noise.noise_protocol.handshake_state
        self._state.e = noise.noise_protocol.keypair_class.from_private_bytes(ephemeral_private)
        self._noise = noise

    def write(self, payload: bytes = b"") -> bytes:
        """Return the next message, carrying `payload`."""
        return bytes(self._noise.write_message(payload))

    def read(self, message: Buffer) -> bytes:
        """Return the payload of the other side's next message.

        Raises `NotMemberError` if it was made without the secret (or changed on the way), `ProtocolError` if it is
        malformed. The handshake is of no use afterwards.
        """
        try:
            return bytes(self._noise.read_message(bytes(message)))
        except InvalidTag:
            raise NotMemberError("The other side does not know this network's secret.") from None
        except (NoiseInvalidMessage, NoiseValueError, ValueError) as error:
            raise ProtocolError(f"The other side sent a malformed handshake: {error}.") from None

    @property
    def finished(self) -> bool:
        """Whether all three handshake messages have been exchanged."""
        return bool(self._noise.handshake_finished)

    @property
    def remote_static(self) -> bytes:
        """Return the other side's static public key, 32 bytes; known once a message has carried it."""
        return bytes(self._state.rs.public_bytes)

    def split(self) -> tuple[bytes, bytes]:
        """Return the 32-byte keys for sending and for receiving, after the handshake (Noise specification, 5.2)."""
        assert self.finished
        protocol = self._noise.noise_protocol
        return bytes(protocol.cipher_state_encrypt.k), bytes(protocol.cipher_state_decrypt.k)

    def __repr__(self) -> str:
        return f"Handshake(finished={self.finished})"
