"""Forward proxies, for the web transports: `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` say when to use which.

The connection is a tunnel through the proxy (CONNECT, RFC 9110, section 9.3.6), which sees no more than host and port.
"""

from __future__ import annotations

import asyncio
import ipaddress
import re
import socket
import ssl
from typing import Final
from urllib.parse import unquote, urlsplit

from msgspec import Struct

from capsa.errors import ProtocolError, UnreachableError
from capsa.net.base import Connection, Receiver
from capsa.net.transports.tcp import connect_to, socket_error_reason
from capsa.net.transports.urls import Url

_KINDS: Final = {"http": "http", "ws": "http", "grpc": "http", "https": "https", "wss": "https", "grpcs": "https"}
_PORT: Final = 80
"""The default port of a proxy whose address has none, as in Python's urllib."""


class Proxy(Struct, frozen=True):
    """An HTTP proxy that is configured in the environment."""

    variable: str
    """The name of the environment variable that configures the proxy, for error messages."""
    host: str
    port: int
    login: str = ""
    """The credentials as `user:password`, or an empty string. They are left out of the `repr`."""

    def __repr__(self) -> str:
        return f"the proxy {self.host}:{self.port}"


def proxy_for(url: Url) -> Proxy | None:
    """Return the proxy for an address; None if none is set, or if the address is a loopback address or exempt.

    Raises `UnreachableError` if the proxy's own address is malformed.
    """
    # This import is deferred, because it is slow and few commands open a connection.
    from urllib.request import getproxies, proxy_bypass

    kind = _KINDS[url.scheme]
    proxies = getproxies()
    text = proxies.get(kind, "")
    if not text or _is_loopback(url.host):
        return None
    exempt = proxies.get("no", "").lower().replace(",", " ").split()
    # `proxy_bypass` also knows the exceptions in the system settings of macOS.
    if any(_matches_no_proxy(entry, url) for entry in exempt) or proxy_bypass(url.authority):
        return None
    variable = f"{kind.upper()}_PROXY"
    try:
        parts = urlsplit(text if "://" in text else f"http://{text}")
        host, port = parts.hostname, parts.port or _PORT
    except ValueError:
        host = None
    if host is None or parts.scheme != "http":
        # The message does not quote the variable's value, which may contain a password.
        raise UnreachableError(
            f"Cannot connect to {url}: {variable} is no address of an HTTP proxy.", "Write it as http://host:port."
        )
    login = f"{unquote(parts.username)}:{unquote(parts.password or '')}" if parts.username is not None else ""
    return Proxy(variable, host, port, login)


async def connect_to_web(url: Url, receiver: Receiver, tls: ssl.SSLContext | None = None) -> Connection:
    """Connect to the host and port of a URL, through a proxy where one is set; raises `UnreachableError`."""
    proxy = proxy_for(url)
    if proxy is None:
        return await connect_to(url, receiver, tls)
    return await connect_to(url, receiver, tls, tunnel=await open_tunnel(url, proxy))


def explain_status(status: str) -> tuple[str, str]:
    """Return a reason and a hint for an HTTP status that came from a web server or proxy instead of a node."""
    if status == "404":
        return "the web server has no node at this path", "Compare the path with the node's, and with its proxy's."
    if status == "413":
        return "the web server there takes no requests of 512 KiB", "Raise its limit (nginx: client_max_body_size)."
    if status in {"502", "503", "504"}:
        return "the web server there does not reach the node behind it", "Start the node, or correct the proxy."
    if status[:1] in {"2", "3"} or status == "511":
        return (
            "a web page answered in place of the node",
            "If this network has a login page, log in with a browser first. Otherwise check the address.",
        )
    return f"the web server there refused, with status {status}", "Check the address, and the proxy's settings."


async def open_tunnel(url: Url, proxy: Proxy) -> socket.socket:
    """Open a CONNECT tunnel through a proxy to the URL's host and port, and return its socket."""
    try:
        tunnel = await _connect(proxy)
    # A host name that cannot be encoded raises ValueError.
    except (OSError, ValueError) as error:
        raise UnreachableError(
            f"Cannot connect to {url}: {proxy} does not answer ({socket_error_reason(error)}).",
            f"Check {proxy.variable}.",
        ) from error
    try:
        status = await _request_tunnel(tunnel, url.authority, proxy.login)
    except OSError, ProtocolError:
        status = ""
    except BaseException:
        tunnel.close()
        raise
    if status[:1] != "2":
        tunnel.close()
        reason, hint = _explain(status, proxy)
        raise UnreachableError(f"Cannot connect to {url}: {proxy} {reason}.", hint)
    return tunnel


async def _connect(proxy: Proxy) -> socket.socket:
    """Connect to the first address of the proxy that answers."""
    loop = asyncio.get_running_loop()
    failure = OSError("it has no address")
    for family, kind, protocol, _, address in await loop.getaddrinfo(proxy.host, proxy.port, type=socket.SOCK_STREAM):
        connection = socket.socket(family, kind, protocol)
        connection.setblocking(False)
        try:
            await loop.sock_connect(connection, address)
        except OSError as error:
            connection.close()
            failure = error
        except BaseException:
            connection.close()
            raise
        else:
            return connection
    raise failure


async def _request_tunnel(tunnel: socket.socket, authority: str, login: str) -> str:
    """Send a CONNECT request to a proxy, and return the status code of its response."""
    # This import is deferred, because it is slow and few commands open a connection.
    from capsa.net.transports.http1 import HEAD_END, HEAD_SIZE_MAX, parse_head

    loop = asyncio.get_running_loop()
    lines = [f"CONNECT {authority} HTTP/1.1", f"Host: {authority}"]
    if login:
        import base64

        lines.append(f"Proxy-Authorization: Basic {base64.b64encode(login.encode()).decode()}")
    await loop.sock_sendall(tunnel, "\r\n".join(lines).encode() + HEAD_END)
    head = b""
    while HEAD_END not in head:
        data = await loop.sock_recv(tunnel, HEAD_SIZE_MAX - len(head))
        if not data:
            raise ProtocolError("The proxy ended the connection, or does not end its answer.")
        head += data
    head, _, rest = head.partition(HEAD_END)
    # Only the status line is parsed, because a client must ignore the length headers of a successful response to
    # CONNECT (RFC 9110, section 9.3.6).
    status = parse_head(head.partition(b"\r\n")[0], answer=True).status
    # A node never speaks first, so any further bytes must come from the proxy.
    if rest and status[:1] == "2":
        raise ProtocolError("The proxy sent more than an answer.")
    return status


def _explain(status: str, proxy: Proxy) -> tuple[str, str]:
    if not status:
        return "does not answer as one", f"Check {proxy.variable}."
    if status == "407":
        return "asks for a login", f"Write it into {proxy.variable}: http://name:password@host:port."
    if status in {"502", "503", "504"}:
        return "does not reach it", "Check the address, and that the node runs."
    return (
        f"refuses, with status {status}",
        "Many proxies pass on port 443 only. NO_PROXY names hosts that are reached without one.",
    )


def _matches_no_proxy(entry: str, url: Url) -> bool:
    """Whether a lower-case entry of `NO_PROXY` matches an address. No DNS lookup is made."""
    if entry.startswith("[") or entry.count(":") == 1:
        entry = entry.removesuffix(f":{url.port}")
    if entry == "*":
        return True
    try:
        address = ipaddress.ip_address(url.host.partition("%")[0])
    except ValueError:
        host, name = url.host.lower().rstrip("."), entry.rstrip(".")
        return host.endswith(name[1:]) if name.startswith("*.") else f".{host}".endswith(f".{name.lstrip('.')}")
    try:
        return "]:" not in entry and address in ipaddress.ip_network(re.sub(r"[][]", "", entry), strict=False)
    except ValueError:
        return False


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")
