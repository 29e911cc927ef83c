"""Detect nonce reuse in a run: a key and a nonce may encrypt only one plaintext with one set of associated data.

The ciphers stay the real ones.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import ModuleType
from typing import Any, Final, TypeAlias
from unittest import mock

from blake3 import blake3
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from capsa.core import encryption
from capsa.core.catalog import heads
from capsa.core.files import chunks, packs, private
from capsa.core.ids import Buffer
from capsa.core.wire import records
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.signatures import remembered_signatures

Aead: TypeAlias = AESGCM | ChaCha20Poly1305

_NAMED_IN: Final[tuple[ModuleType, ...]] = (records, heads, packs, private)


class _Watch:
    """The digests of what each key and nonce encrypted."""

    def __init__(self) -> None:
        self._used: dict[bytes, bytes] = {}
        self.trying = False
        """Whether checking is suspended, because a block is being encrypted again only for a comparison."""

    def note(self, key: bytes, nonce: Buffer, data: Buffer, aad: Buffer | None) -> None:
        if self.trying:
            return
        use = blake3(aad or b"").update(data).digest(16)
        if self._used.setdefault(key + bytes(nonce), use) != use:
            violated(Invariant.ONE_PLAINTEXT, f"a second plaintext of {len(memoryview(data))} bytes")


class _Watched:
    """A wrapper around an AEAD cipher that checks each encryption for nonce reuse."""

    def __init__(self, watch: _Watch, make: Callable[[bytes], Aead], key: bytes) -> None:
        self._watch = watch
        self._key = bytes(key)
        self._aead = make(key)
        self.decrypt = self._aead.decrypt
        self.decrypt_into = self._aead.decrypt_into

    def encrypt(self, nonce: Buffer, data: Buffer, aad: Buffer | None) -> bytes:
        self._watch.note(self._key, nonce, data, aad)
        return self._aead.encrypt(nonce, data, aad)

    def encrypt_into(self, nonce: Buffer, data: Buffer, aad: Buffer | None, buf: Buffer) -> int:
        self._watch.note(self._key, nonce, data, aad)
        return self._aead.encrypt_into(nonce, data, aad, buf)


@contextmanager
def watched_ciphers() -> Iterator[None]:
    """Raise a `ViolationError` within this context when a key and a nonce encrypt a second plaintext."""
    watch = _Watch()

    def watching(make: Callable[[bytes], Aead]) -> Callable[[bytes], Any]:
        return lambda key: _Watched(watch, make, key)

    def compare(*args: Any) -> None:
        watch.trying = True
        try:
            encryption.reseal_into(*args)
        finally:
            watch.trying = False

    with ExitStack() as patches:
        aeads = {suite: watching(make) for suite, make in encryption._AEADS.items()}
        patches.enter_context(mock.patch.dict(encryption._AEADS, aeads))
        patches.enter_context(mock.patch.object(chunks, "reseal_into", compare))
        patches.enter_context(remembered_signatures())
        for module in _NAMED_IN:
            patches.enter_context(mock.patch.object(module, "AESGCM", watching(AESGCM)))
        yield
