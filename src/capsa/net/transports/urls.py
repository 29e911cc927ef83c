"""Addresses as URLs: `scheme://host:port`, and a path where the transport has one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from capsa.core.members.statements import ADDRESSES_MAX
from capsa.core.peers.addresses import share_limit
from capsa.errors import UsageError

WILDCARDS: Final = ("0.0.0.0", "::")
"""Hosts that stand for all interfaces of a machine: to be listened on, never to be dialled."""


class Url(NamedTuple):
    """An address; `path` is empty or begins with a slash. An IPv6 host is without brackets."""

    scheme: str
    host: str
    port: int
    path: str = ""

    @property
    def authority(self) -> str:
        """Return `host:port`."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"

    def __str__(self) -> str:
        return f"{self.scheme}://{self.authority}{self.path}"


def parse_web_address(address: str, scheme: str) -> Url:
    """Return the parts of a URL of this scheme that has a host, a port and perhaps a path; raises `UsageError`."""
    try:
        parts = urlsplit(address)
        host, port = parts.hostname, parts.port
    except ValueError:
        host = port = None
    path = address.partition("://")[2].partition("/")[2]
    if (
        not host
        or port is None
        or parts.scheme != scheme
        or parts.username is not None
        or not path.isascii()
        or not path.isprintable()
        or any(sign in path for sign in " ?#")
    ):
        raise UsageError(f"{address!r} is not a {scheme}:// address.", f"Write it as {scheme}://host:port/path.")
    return Url(scheme, host, port, f"/{path}" if path else "")


def parse_plugin_address(address: str) -> Url:
    """Return the parts of a URL whose meaning only a plug-in knows. It may lack a host and a port."""
    try:
        parts = urlsplit(address)
        return Url(parts.scheme, parts.hostname or "", parts.port or 0, parts.path)
    except ValueError:
        raise UsageError(
            f"{address!r} is not a valid URL.", "Write it as scheme://host:port/path, or as scheme:///path."
        ) from None


def has_wildcard(addresses: Iterable[str]) -> bool:
    """Whether any of these listening addresses stands for all interfaces."""
    return any(urlsplit(address).hostname in WILDCARDS for address in addresses)


def expand_wildcards(
    addresses: Sequence[str], own_hosts: Callable[[], Sequence[str]], count_max: int = ADDRESSES_MAX
) -> tuple[str, ...]:
    """Replace each wildcard listening address with this computer's own addresses. `0.0.0.0` yields only IPv4 ones.

    If that makes more than `count_max`, the last of this computer's addresses are left out for all listeners alike.
    """
    hosts = own_hosts() if has_wildcard(addresses) else ()
    groups = share_limit([_expand(address, hosts) for address in addresses], count_max)
    return tuple(dict.fromkeys(address for group in groups for address in group))


def _expand(address: str, hosts: Sequence[str]) -> list[str]:
    url = urlsplit(address)
    if url.hostname not in WILDCARDS:
        return [address]
    served = [host for host in hosts if ":" in url.hostname or ":" not in host]
    return [url._replace(netloc=Url("", host, url.port or 0).authority).geturl() for host in served]
