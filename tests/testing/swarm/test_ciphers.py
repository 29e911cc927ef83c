"""A second plaintext under one key and nonce is seen, and what is merely compared is none."""

from __future__ import annotations

import pytest

from capsa.core.encryption import reseal_into, seal, sealed_size
from capsa.core.files.chunks import is_chunk
from capsa.core.files.pages import BlockRef
from capsa.core.ids import block_id
from capsa.core.keys import Label
from capsa.core.wire.records import NoiseSealer
from capsa.testing.swarm.ciphers import watched_ciphers
from capsa.testing.swarm.violations import ViolationError

SECRET = bytes(range(32))


def test_a_second_plaintext_is_seen() -> None:
    with watched_ciphers():
        _, key = seal(SECRET, Label.SEAL_CHUNK, b"one")
        assert seal(SECRET, Label.SEAL_CHUNK, b"one")[1] == key
        with pytest.raises(ViolationError):
            reseal_into(memoryview(bytearray(sealed_size(3))), key, Label.SEAL_CHUNK, b"two")


def test_a_second_record_of_one_number_is_seen() -> None:
    out = memoryview(bytearray(100))
    with watched_ciphers():
        NoiseSealer(SECRET).seal_into(out, memoryview(b"one"))
        with pytest.raises(ViolationError):
            NoiseSealer(SECRET).seal_into(out, memoryview(b"two"))


def test_what_is_compared_is_not_counted() -> None:
    with watched_ciphers():
        block, key = seal(SECRET, Label.SEAL_CHUNK, b"one")
        entry = BlockRef(block_id(block), key, 3)
        assert is_chunk(entry, b"one")
        assert not is_chunk(entry, b"two")
