"""The transports between nodes, by URL scheme: a new one is a module beside `tcp.py`, and a line here.

Its module imports the package that it needs only when it is used, and says how to install it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final, NamedTuple

from capsa.core.peers.relays import is_relayed
from capsa.errors import UsageError
from capsa.net.base import Refuser, Transport
from capsa.net.tls import TlsFiles
from capsa.net.transports import grpc, http, iroh, tcp, ws
from capsa.net.transports.urls import Url, parse_web_address


class Scheme(NamedTuple):
    """A URL scheme's transport: how to make it, how to parse its URLs (or raise `UsageError`), and their default port.

    It is made with the node's TLS files and a secret of its device, of which its addresses may show a public key.

    `cost` compares the CPU time of a byte on different transports: of two that work, the cheaper one is used.
    """

    make: Callable[[TlsFiles, bytes], Transport]
    parse: Callable[[str], Url]
    port: int
    cost: int = 1


PORT: Final = 4747
"""Where a node listens, and is dialled, unless its address says otherwise."""

SCHEMES: Final[Mapping[str, Scheme]] = {
    "tcp": Scheme(lambda *_: tcp.TcpTransport(), lambda url: Url("tcp", *tcp.parse_address(url)), PORT, cost=0),
    "ws": Scheme(lambda *_: ws.WebSocketTransport("ws"), partial(parse_web_address, scheme="ws"), 80),
    "wss": Scheme(
        lambda tls, _: ws.WebSocketTransport("wss", tls), partial(parse_web_address, scheme="wss"), 443, cost=2
    ),
    "http": Scheme(lambda *_: http.HttpTransport("http"), partial(parse_web_address, scheme="http"), 80),
    "https": Scheme(
        lambda tls, _: http.HttpTransport("https", tls), partial(parse_web_address, scheme="https"), 443, cost=2
    ),
    "grpc": Scheme(lambda *_: grpc.GrpcTransport("grpc"), partial(grpc.parse_address, scheme="grpc"), PORT, cost=2),
    "grpcs": Scheme(
        lambda tls, _: grpc.GrpcTransport("grpcs", tls), partial(grpc.parse_address, scheme="grpcs"), PORT, cost=3
    ),
    "iroh": Scheme(lambda _, secret: iroh.IrohTransport(secret), lambda url: iroh.parse_address(url).url, PORT, cost=4),
}

_RELAY_COST: Final = 100


def cost_of(address: str) -> int:
    """Return the cost of the transport of an address; 0 for schemes that are not in this table."""
    entry = SCHEMES.get(_scheme(address))
    return _RELAY_COST if is_relayed(address) else entry.cost if entry else 0


def _scheme(address: str) -> str:
    return address.partition(":")[0].lower()


def parse_url(url: str) -> Url:
    """Return the parts of a node's URL; `UsageError` if no transport can use it."""
    scheme, mark, _ = url.partition("://")
    if mark and scheme.lower() not in SCHEMES:
        others = ", ".join(f"{scheme}://" for scheme in SCHEMES if scheme != "tcp")
        raise UsageError(
            f"{url!r} is not an address that capsa can use.", f"Write it as tcp://host:port, or with one of {others}."
        )
    return SCHEMES[scheme.lower() if mark else "tcp"].parse(url)


def make_transports(tls: TlsFiles, secret: bytes = b"") -> dict[str, Transport]:
    """Return all transports; those with TLS use these files, those with keys of their own this secret or a new one."""
    return {scheme: entry.make(tls, secret) for scheme, entry in SCHEMES.items()}


async def try_listening(url: str, tls: TlsFiles) -> None:
    """Listen on a URL for a moment; raises as `Transport.listen`."""
    transport = make_transports(tls)[parse_url(url).scheme]
    await (await transport.listen(url, Refuser)).close()
