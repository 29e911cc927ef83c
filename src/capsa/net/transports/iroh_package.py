"""The package `iroh`, for `iroh.py` beside this: how it is loaded, sped up, and told where to listen."""

from __future__ import annotations

import asyncio
import ctypes
import os
import socket
from contextlib import ExitStack, suppress
from typing import Any, Final

from capsa.errors import UsageError
from capsa.installation import how_to_add
from capsa.net.transports.urls import Url

ALPN: Final = b"capsa/1"
"""The name of our protocol in QUIC's handshake."""
_LOOPBACK: Final = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}


async def bind(places: list[str], secret: bytes | None, relay: str) -> Any:
    """Return an endpoint at these addresses, or at any port. It uses this relay, if any, and no directory."""
    import iroh

    builder = iroh.EndpointBuilder()
    builder.apply_minimal()
    builder.relay_mode(iroh.RelayMode.custom_from_urls([relay]) if relay else iroh.RelayMode.disabled())
    builder.alpns([ALPN])
    if secret is not None:
        builder.secret_key(secret)
    for place in places:
        builder.bind_addr(place)
    return await builder.bind()


async def resolve(url: Url) -> dict[int, str]:
    """Return the first IP address of a URL's host in each family; `::` stands for those of IPv4, too."""
    found = await asyncio.get_running_loop().getaddrinfo(url.host, url.port, type=socket.SOCK_DGRAM)
    hosts = {int(family): str(name[0]) for family, _, _, _, name in reversed(found)}
    return hosts | {socket.AF_INET: "0.0.0.0"} if url.host == "::" else hosts


def find_places(port: int, hosts: dict[int, str]) -> tuple[int, list[str]]:
    """Return the port and all that an endpoint must be told to be at these hosts alone; `OSError` if it cannot be.

    The library would not say why, and listens on all interfaces in each family in which it is given no address.
    """
    places = []
    with ExitStack() as probes:
        for family, host in hosts.items():
            port = _try_port(probes, family, host, port)
            places.append(format_place(host, port))
        for family, host in _LOOPBACK.items():
            if family not in hosts:
                with suppress(OSError):  # there is no such family here
                    _try_port(probes, family, host, 0)
                    places.append(format_place(host, 0))
    return port, places


def _try_port(probes: ExitStack, family: int, host: str, port: int) -> int:
    probe = probes.enter_context(socket.socket(family, socket.SOCK_DGRAM))
    if family == socket.AF_INET6:
        probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    probe.bind((host, port))
    return int(probe.getsockname()[1])


def format_place(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def load(address: str) -> Any:
    """Return the package; `UsageError` if it is not installed."""
    # Where RUST_BACKTRACE is set, it would read debug symbols for errors that we expect, and keep them: up to 35 MiB.
    os.environ.setdefault("RUST_LIB_BACKTRACE", "0")
    try:
        import iroh  # here, so that only those wait for it who use it
    except ImportError:
        raise UsageError(f"{address} needs a package that is not installed.", how_to_add("iroh")) from None
    speed_up(iroh.iroh_ffi)
    return iroh


def speed_up(binding: Any) -> bool:
    """Let the package copy what we send at once, not byte by byte in Python, which is 25 times slower.

    False, and nothing changed, if its buffers are not those that we know.
    """
    builder: Any = getattr(binding, "_UniffiRustBufferBuilder", None)
    fields = getattr(getattr(binding, "_UniffiRustBuffer", None), "_fields_", None)
    known = [("capacity", ctypes.c_uint64), ("len", ctypes.c_uint64), ("data", ctypes.POINTER(ctypes.c_char))]
    if fields != known or not callable(getattr(builder, "write", None)) or not hasattr(builder, "_reserve"):
        return False
    builder.write = _write
    return True


def _write(builder: Any, value: bytes) -> None:
    with builder._reserve(len(value)):
        ctypes.memmove(ctypes.addressof(builder.rbuf.data.contents) + builder.rbuf.len, bytes(value), len(value))
