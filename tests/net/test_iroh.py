"""What can be told of `iroh://` without a connection; `tests/big/test_iroh.py` makes some."""

from __future__ import annotations

import sys
from types import SimpleNamespace

import pytest
from iroh import iroh_ffi

from capsa.api.home.addresses import listen_addresses
from capsa.errors import UsageError
from capsa.installation import how_to_add
from capsa.net.transports.iroh import Address, IrohTransport, parse_address, patch_buffer_copy
from capsa.net.transports.urls import Url
from capsa.testing.transports import Recorder, pattern

KEY = "0a" * 32
UNPATCHED_WRITE = iroh_ffi._UniffiRustBufferBuilder.write
"""This is saved before any test runs, because the first use of the transport replaces it."""


def test_an_address_may_have_a_key() -> None:
    assert parse_address("iroh://[::1]:1") == Address(Url("iroh", "::1", 1), "")
    assert parse_address(f"iroh://node.example:1/{KEY}") == Address(Url("iroh", "node.example", 1, f"/{KEY}"), "")


@pytest.mark.parametrize("relay", ["https://relay.example", "http://[::1]:80/"])
@pytest.mark.parametrize("path", ["", f"/{KEY}"])
def test_an_address_may_name_a_relay(path: str, relay: str) -> None:
    address = f"iroh://127.0.0.1:1{path}?relay={relay}"
    assert parse_address(address) == Address(Url("iroh", "127.0.0.1", 1, path), relay)
    assert str(parse_address(address)) == address
    assert listen_addresses([address], "--listen") == (address,)


@pytest.mark.parametrize(
    "path",
    [
        "/capsa",
        f"/{KEY}0",
        f"/{KEY}/",
        f"/{KEY[:-1]}g",
        f"/{KEY}?relay=a",
        "?relay=",
        "?relay=https://a/b",
        "?relay=https://a:b@c",
        "?relay=ws://a",
        "?key=a",
    ],
)
def test_malformed_addresses(path: str) -> None:
    with pytest.raises(UsageError):
        parse_address(f"iroh://127.0.0.1:1{path}")


async def test_nobody_is_dialled_without_a_key() -> None:
    with pytest.raises(UsageError, match="no key"):
        await IrohTransport().dial("iroh://127.0.0.1:1", Recorder())


async def test_a_missing_package_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "iroh", None)
    for attempt in (
        IrohTransport().listen("iroh://127.0.0.1:0", Recorder),
        IrohTransport().dial(f"iroh://127.0.0.1:1/{KEY}", Recorder()),
    ):
        with pytest.raises(UsageError) as caught:
            await attempt
        assert how_to_add("iroh") in caught.value.hint


def test_the_package_copies_the_same_bytes_faster(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its own way is tried, too: whoever changes what it copies into breaks both."""
    builder = iroh_ffi._UniffiRustBufferBuilder
    monkeypatch.setattr(builder, "write", UNPATCHED_WRITE)
    slow, written = builder.write, []
    for fast in (False, True):
        assert not fast or patch_buffer_copy(iroh_ffi)
        assert (builder.write is not slow) == fast
        buffer = builder()
        for part in (b"", b"head", pattern(100_000), b"tail"):
            buffer.write(part)
        rust = buffer.finalize()
        written.append(rust.data[: rust.len])
        rust.free()
    assert written == [b"head" + pattern(100_000) + b"tail"] * 2


def test_an_unknown_package_stays_as_it_is() -> None:
    class Builder:
        def write(self, value: bytes) -> None: ...

        def _reserve(self, size: int) -> None: ...

    class Buffer:
        _fields_ = (*iroh_ffi._UniffiRustBuffer._fields_[::-1],)

    before = Builder.write
    for binding in (
        SimpleNamespace(),
        SimpleNamespace(_UniffiRustBufferBuilder=Builder, _UniffiRustBuffer=Buffer),
        SimpleNamespace(_UniffiRustBufferBuilder=object, _UniffiRustBuffer=iroh_ffi._UniffiRustBuffer),
    ):
        assert not patch_buffer_copy(binding)
    assert Builder.write is before
