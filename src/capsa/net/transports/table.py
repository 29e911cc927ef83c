"""The registry of transports by their URL schemes, both built-in ones and `plugins`.

To add a built-in transport, write a module beside `tcp.py`, and add an entry to `SCHEMES`. The module must import an
optional package only when it is used, and say how to install it if it is missing.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cached_property, partial
from typing import Final, NamedTuple

from capsa.core.peers import relays
from capsa.errors import UsageError
from capsa.net.base import NoTransportError, Refuser, Transport
from capsa.net.tls import TlsFiles
from capsa.net.transports import grpc, http, iroh, tcp, ws
from capsa.net.transports.plugins import SCHEME, Plugin, find_plugins
from capsa.net.transports.urls import Url, parse_plugin_address, parse_web_address


class Scheme(NamedTuple):
    """The registry entry of a built-in transport's URL scheme."""

    make: Callable[[TlsFiles, bytes], Transport]
    """Creates the transport from the TLS files and a device secret, whose public key its addresses may show."""
    parse: Callable[[str], Url]
    """Parses a URL of this scheme, or raises `UsageError`."""
    port: int
    """The scheme's default port."""
    cost: int = 1
    """The transport's rank by CPU time per byte. Of two transports that work, the cheaper one is used."""


PORT: Final = 4747
"""The default port of a node."""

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

_RESERVED: Final = frozenset((*SCHEMES, relays.SCHEME, "unix"))
"""The schemes that no plug-in can have. `unix` is that of the control socket, which peers must not be able to name."""
_RELAY_COST: Final = 100


def cost_of(address: str) -> int:
    """Return the rank of an address's transport, where lower is preferred. Plug-ins have 0, and relays the highest."""
    entry = SCHEMES.get(_scheme(address))
    return _RELAY_COST if relays.is_relayed(address) else entry.cost if entry else 0


def _scheme(address: str) -> str:
    return address.partition(":")[0].lower()


class TransportTable(Mapping[str, Transport]):
    """All transports by their schemes: the built-in ones, then those that a program has given, then the installed ones.

    The installed packages are searched only when a further scheme is asked for, since that would delay each command.
    """

    def __init__(self, tls: TlsFiles | None = None, secret: bytes = b"", given: Iterable[Transport] = ()) -> None:
        """Create the built-in transports, and add those in `given`.

        Transports with a key of their own derive it from `secret`, or use a random key if that is empty.
        """
        self._ready = {scheme: entry.make(tls or TlsFiles(), secret) for scheme, entry in SCHEMES.items()}
        if not isinstance(given, Iterable):
            raise UsageError("The transports must be given as a list.", "Write transports=[transport].")
        for transport in given:
            self._add(transport)

    def _add(self, transport: Transport) -> None:
        scheme = getattr(transport, "scheme", None)
        if isinstance(transport, type) or not (isinstance(scheme, str) and SCHEME.fullmatch(scheme)):
            raise UsageError(
                f"{transport!r} is not a transport.", "Pass a list of instances, each with a scheme in lower case."
            )
        if scheme in _RESERVED or scheme in self._ready:
            raise UsageError(f"The scheme {scheme}:// is taken.", "Give your transport another scheme.")
        self._ready[scheme] = Plugin(scheme, lambda: transport)

    @cached_property
    def _installed(self) -> dict[str, Plugin]:
        return find_plugins({*_RESERVED, *self._ready})

    def __getitem__(self, scheme: str) -> Transport:
        return self._ready[scheme] if scheme in self._ready else self._installed[scheme]

    def __iter__(self) -> Iterator[str]:
        return iter([*self._ready, *self._installed])

    def __len__(self) -> int:
        return len(self._ready) + len(self._installed)


def parse_url(url: str, schemes: Collection[str] | None = None) -> Url:
    """Return the parts of a node's URL, or raise `UsageError`.

    Its scheme must be built in, or one of `schemes`. These are the installed ones by default.
    """
    scheme = _scheme(url) if "://" in url else "tcp"
    if scheme in SCHEMES:
        return SCHEMES[scheme].parse(url)
    known = TransportTable() if schemes is None else schemes
    if scheme not in known or scheme in _RESERVED or not SCHEME.fullmatch(scheme):
        others = ", ".join(f"{one}://" for one in dict.fromkeys((*SCHEMES, *known)) if one not in ("tcp", scheme))
        raise NoTransportError(
            f"{url!r} is not an address that capsa can use.",
            f"Write it as tcp://host:port, or with one of {others}. Other schemes need a plug-in.",
        )
    return parse_plugin_address(url)


def make_transports(tls: TlsFiles, secret: bytes = b"", given: Iterable[Transport] = ()) -> Mapping[str, Transport]:
    """Return all network transports by URL scheme: the built-in ones, those in `given`, and installed plug-ins.

    Raises `UsageError` if a given transport cannot be used.
    """
    return TransportTable(tls, secret, given)


def find_unusable(urls: Iterable[str]) -> list[UsageError]:
    """Return an error for each URL that is malformed, or whose plug-in is missing or cannot be loaded."""
    table, errors = TransportTable(), []
    for url in urls:
        try:
            if isinstance(transport := table[parse_url(url, table).scheme], Plugin):
                transport.load()
        except UsageError as error:
            errors.append(error)
    return errors


async def try_listening(url: str, tls: TlsFiles) -> None:
    """Test whether a URL can be listened on, by opening and closing a listener. Raises like `Transport.listen`."""
    table = TransportTable(tls)
    await (await table[parse_url(url, table).scheme].listen(url, Refuser)).close()
