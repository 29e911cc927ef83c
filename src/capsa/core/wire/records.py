"""Records: how a session's bytes are encrypted on the wire after the handshake.

A record is the length of its body (2 bytes, big-endian) and the body: AES-256-GCM over at most 65,519 bytes,
with a nonce of 4 zero bytes and an 8-byte big-endian counter and no associated data (the Noise Protocol
Framework, revision 34, sections 5.1 and 12). Records say nothing of what they carry: see `capsa.core.wire.frames`.

Between nodes that agreed on it, an empty record switches its direction to large ones, whose lengths take 4 bytes.
"""

from __future__ import annotations

from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capsa.errors import ProtocolError

LENGTH_SIZE: Final = 2
TAG_SIZE: Final = 16
RECORD_OVERHEAD: Final = LENGTH_SIZE + TAG_SIZE
PLAINTEXT_SIZE_MAX: Final = 65_535 - TAG_SIZE
RECORD_SIZE_MAX: Final = PLAINTEXT_SIZE_MAX + RECORD_OVERHEAD
LARGE_LENGTH_SIZE: Final = 4
LARGE_PLAINTEXT_SIZE_MAX: Final = 1025 * 1024
"""The maximum plaintext of a large record, which fits a block of the usual size and its envelope."""
RECORDS_MAX: Final = 2**22
"""The maximum number of records under one session key, far below AES-GCM's bounds (SP 800-38D, section 8.3).

A large record counts once more for each full 64 KiB.
"""
RECORDS_BEFORE_RENEWAL: Final = RECORDS_MAX - 2**17
"""The number of records after which a session asks to be replaced. Its key then lasts for 8 GB more."""
_COUNTED_SIZE: Final = 64 * 1024


class NoiseSealer:
    """Encrypts the outgoing records of a Noise session."""

    def __init__(self, key: bytes) -> None:
        self._seal = AESGCM(key).encrypt_into
        self.count = 0
        self.used = 0
        """How much of the key's limit of `RECORDS_MAX` records has been used."""
        self.length_size = LENGTH_SIZE

    def seal_into(self, out: memoryview, plaintext: memoryview) -> int:
        """Write the record of `plaintext` to the start of `out`; return its size.

        `plaintext` fits into a record, and does not overlap `out`. Raises `ProtocolError` when the key is used up.
        """
        count = self.count
        self.used += 1 + len(plaintext) // _COUNTED_SIZE
        if self.used > RECORDS_MAX:
            raise ProtocolError("A session has used up its key.")
        start, size = self.length_size, len(plaintext) + TAG_SIZE
        end = start + size
        out[:start] = size.to_bytes(start, "big")
        self._seal(count.to_bytes(12, "big"), plaintext, None, out[start:end])
        self.count = count + 1
        return end

    def switch_into(self, out: memoryview) -> int:
        """Switch this direction of the encrypted session to large records, whose lengths take four bytes.

        This writes an empty record to `out`, which signals the switch to the receiver, and returns its size.
        """
        size = self.seal_into(out, memoryview(b""))
        self.length_size = LARGE_LENGTH_SIZE
        return size


class NoiseOpener:
    """Decrypts the incoming records of a Noise session, in order. A missing, repeated or changed record is fatal."""

    def __init__(self, key: bytes) -> None:
        self._open = AESGCM(key).decrypt_into
        self.count = 0
        self.used = 0
        """How much of the key's limit of `RECORDS_MAX` records has been used."""

    def open_into(self, out: memoryview, body: memoryview) -> None:
        """Open a record's body into `out`, which is exactly `TAG_SIZE` shorter; `ProtocolError` on a wrong tag.

        After an error, `out` has invalid data.
        """
        count = self.count
        self.used += 1 + len(out) // _COUNTED_SIZE
        if self.used > RECORDS_MAX:
            raise ProtocolError("The other side has used up its key.")
        try:
            self._open(count.to_bytes(12, "big"), body, None, out)
        except InvalidTag:
            raise ProtocolError("A record of the session cannot be decrypted.") from None
        self.count = count + 1
