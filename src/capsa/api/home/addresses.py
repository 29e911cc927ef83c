"""Parse and normalise the network addresses and URLs in the options of `capsa up` and in the settings."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Collection, Sequence
from typing import Final
from urllib.parse import urlsplit

from msgspec import Struct

from capsa.core.control.adjustments import HOST_LENGTH_MAX
from capsa.core.members.statements import ADDRESS_LENGTH_MAX, ADDRESSES_MAX, check_address
from capsa.errors import FormatError, UsageError
from capsa.net.transports.table import SCHEMES, find_unusable, parse_url
from capsa.net.transports.urls import WILDCARDS

NOWHERE: Final = "none"
"""The word that users give instead of addresses, to turn off listening or advertising."""

_TCP: Final = "tcp"
_ALL: Final = "*"
_PORT_ALONE: Final = re.compile(r":?([0-9]+)", re.ASCII)
_HOST: Final = re.compile(r"[\w.-]+|\[[^\]]+\]")
_PUBLIC_HOST: Final = r"([a-z0-9][a-z0-9-]{0,62}\.)+[a-z0-9][a-z0-9-]{0,62}"
_NEGATIONS: Final = (NOWHERE, "no", "off", "false", "never", "nothing", "nowhere", "nobody")
_OFF_WORDS: Final = (*_NEGATIONS, "disable", "disabled", "null", "nil", "0", "-")
"""The values with which people turn off a setting that otherwise takes a URL or a path."""
_ON_WORDS: Final = ("on", "yes", "true", "enable", "enabled", "1", "auto", "default")
"""The values with which people try to turn on a setting. They are never taken for the name of a public ntfy topic."""
_PORT_LIKE: Final = 1000
"""The smallest number that is suspected of being a port when it ends an IPv6 address without brackets."""
HTTP_PORT: Final = 4748
_ALERT_URL: Final = re.compile(r"[!-~]{1,2000}")
_TOPIC: Final = re.compile(r"[-_A-Za-z0-9]{1,64}")
S3_PORT: Final = 4750
DAV_PORT: Final = 4751
OFF: Final = "off"


def listen_addresses(urls: Sequence[str], what: str, schemes: Collection[str] | None = None) -> tuple[str, ...]:
    """Validate the addresses to listen on, and return them as full URLs. The word `none` gives an empty result.

    `what` names the option or setting in a `UsageError`. `schemes` lists the allowed URL schemes of transport plug-ins,
    and defaults to the installed plug-ins.
    """
    return _validate_urls(
        [_expand_address(url, what, listening=True) for url in _resolve_none(urls, what)], what, schemes
    )


def peer_addresses(urls: Sequence[str], what: str, schemes: Collection[str] | None = None) -> tuple[str, ...]:
    """Return the URLs at which members may be dialled; `UsageError`."""
    urls = [_expand_address(url, what) for url in urls]
    for url in urls:
        parts = parse_url(url, schemes)
        if parts.host in WILDCARDS or (parts.scheme in SCHEMES and not parts.port):
            raise UsageError(
                f"{what} {url} is not an address that nodes can connect to.",
                "Give a host name or IP address and a port above 0, as in tcp://home.example.net:4747.",
            )
    return _validate_urls(urls, what, schemes)


def advertised_addresses(urls: Sequence[str], what: str, schemes: Collection[str] | None = None) -> tuple[str, ...]:
    """Validate the addresses to announce to other nodes, and return them as full URLs.

    The word `none` gives an empty result. Raises `UsageError`.
    """
    return peer_addresses(_resolve_none(urls, what), what, schemes)


def explain_unusable(urls: Sequence[str]) -> list[str]:
    """Say why this computer cannot dial some addresses at all, and what to do about that."""
    return [f"{error.message} {error.hint}" for error in find_unusable(urls)]


def means_off(value: object) -> bool:
    """Whether the value of a setting is `false`, empty, or a word such as `off` or `none`, in any case."""
    return value is False or (isinstance(value, str) and value.strip().lower() in ("", *_OFF_WORDS))


def check_alert_url(text: str) -> str:
    """Return an http(s) URL to send alerts to, or nothing for `off`. The `UsageError` does not repeat this secret."""
    url = "" if means_off(text) else text.strip()
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and not parts.fragment
    except ValueError:
        is_valid = False
    if url and not (is_valid and _ALERT_URL.fullmatch(url)):
        raise UsageError(
            "This is not an http:// or https:// URL.", "Copy the whole URL, and percent-encode special characters."
        )
    return url


def check_ntfy_url(text: str) -> str:
    """Return the URL of an ntfy topic, as `check_alert_url` does. A topic's name alone means the public server."""
    name = text.strip()
    is_topic = _TOPIC.fullmatch(name) and not means_off(name) and name.lower() not in _ON_WORDS
    url = check_alert_url(f"https://ntfy.sh/{name}" if is_topic else name)
    if url and not _TOPIC.fullmatch(urlsplit(url).path.rpartition("/")[2]):
        raise UsageError("This URL does not end with the name of a topic.", "Write it like https://ntfy.sh/TOPIC.")
    return url


def check_public_host(text: str) -> str:
    """Return a name of dynamic DNS in lower case, empty for none; `UsageError` if it is no such name."""
    host = text.strip().lower().removesuffix(".")
    if host and (len(host) > HOST_LENGTH_MAX or not re.fullmatch(_PUBLIC_HOST, host)):
        raise UsageError("This is not a host name.", "Give the name alone, such as home.example.net.")
    return host


def _resolve_none(urls: Sequence[str], what: str) -> Sequence[str]:
    if not any(url.strip().lower() == NOWHERE for url in urls):
        return urls
    if len(urls) > 1:
        raise UsageError(f"{what} {NOWHERE} cannot be combined with addresses.", "Leave out one of them.")
    return ()


def _expand_address(text: str, what: str, *, listening: bool = False) -> str:
    """Expand an abbreviated address to a full URL. The defaults are TCP and the scheme's standard port.

    If `listening` is true, a bare port means all interfaces. Text that is not an address is returned unchanged. Raises
    `UsageError` for an ambiguous or incomplete address.
    """
    start, colon, rest = text.strip().partition(":")
    if colon and start.lower() in SCHEMES and not rest.startswith("//"):
        raise UsageError(f"{what} {text} is not a complete address.", f"Write it as {start.lower()}://{rest}.")
    scheme, mark, bare = text.strip().partition("://")
    scheme, bare = (scheme.lower(), bare) if mark else (_TCP, scheme)
    if scheme not in SCHEMES:
        return f"{scheme}://{bare}"
    usual = SCHEMES[scheme].port
    bare, slash, path = bare.partition("/")
    path = slash + path if path else ""
    if path and not mark and _HOST.fullmatch(bare.partition(":")[0]):
        raise UsageError(f"{what} {text} has a path but no scheme.", f"Write wss://{bare}{path} for a web site.")
    if bare.partition(":")[0] == _ALL:
        bare = bare.removeprefix(_ALL) or WILDCARDS[0]

    def url(host: str, port: str | int = usual) -> str:
        return f"{scheme}://{host}:{port}{path}"

    if bare.lower() in _NEGATIONS:
        raise UsageError(
            f"{what} {text} can mean no address, or a host of that name.", f"Write {bare}:{usual} for the host."
        )
    if (port := _PORT_ALONE.fullmatch(bare)) is not None:
        if not listening:
            raise UsageError(f"{what} {text} has a port but no host.", f"Write it as host:{port[1]}.")
        return url(WILDCARDS[0], port[1])
    if _is_ipv6(bare):
        host, _, last = bare.rpartition(":")
        if last.isdecimal() and int(last) >= _PORT_LIKE and _is_ipv6(host):
            meanings = f"port {last} of {host}, or port {usual} of {bare}"
            raise UsageError(f"{what} {text} can mean {meanings}.", f"Write [{host}]:{last} or [{bare}]:{usual}.")
        return url(f"[{bare}]")
    if _HOST.fullmatch(bare):
        return url(bare)
    host, _, last = bare.rpartition(":")
    return url(host, last) if _HOST.fullmatch(host) and last.isdecimal() else text


def _is_ipv6(text: str) -> bool:
    try:
        return ipaddress.ip_address(text).version == 6
    except ValueError:
        return False


def _validate_urls(urls: Sequence[str], what: str, schemes: Collection[str] | None) -> tuple[str, ...]:
    if len(urls) > ADDRESSES_MAX:
        raise UsageError(f"{what} takes at most {ADDRESSES_MAX} addresses.", "Give fewer.")
    for url in urls:
        parse_url(url, schemes)
        if len(url) > ADDRESS_LENGTH_MAX:
            raise UsageError(
                f"{what} has an address that is too long.", f"Use at most {ADDRESS_LENGTH_MAX} characters."
            )
        try:
            check_address(url)
        except FormatError:
            raise UsageError(f"{what} has an address with control characters.", "Write it without them.") from None
    return tuple(dict.fromkeys(urls))


class HttpAddress(Struct, frozen=True):
    """The address on which an HTTP server listens."""

    host: str = "127.0.0.1"
    port: int = HTTP_PORT
    """The TCP port; 0 selects any free port."""
    tls: bool = False

    def url(self, port: int) -> str:
        """Return the URL at which local clients reach the server, given the port that it actually bound."""
        host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(self.host, self.host)
        return f"{'https' if self.tls else 'http'}://{f'[{host}]' if ':' in host else host}:{port}"


def parse_http(text: str, what: str, usual_port: int = HTTP_PORT) -> HttpAddress | None:
    """Parse the listening address of an HTTP server; return None for `off`.

    An address that other computers can reach needs an explicit scheme, so that it is not left unencrypted by accident:
    `https://`, or `http://` if a reverse proxy adds TLS. `what` names the option or setting in a `UsageError`.
    """
    typed, example = text.strip(), f"Write it like 127.0.0.1:{usual_port}, or {OFF}."
    if typed.lower() in (OFF, "none", "no"):
        return None
    bare = typed if "://" in typed else f"//{f'127.0.0.1:{typed}' if typed.isdecimal() else typed}"
    try:
        url = urlsplit(bare)
        host, port = url.hostname or "", url.port
    except ValueError:
        raise UsageError(f"{what} {text} is not an address.", example) from None
    if host in ("on", "yes", "true") and port is None:
        raise UsageError(f"{what} needs an address.", example)
    if url.scheme not in ("", "http", "https") or not host or url.path not in ("", "/") or url.query or url.username:
        raise UsageError(f"{what} {text} is not an address.", example)
    if not (url.scheme or is_loopback_host(host)):
        raise UsageError(
            f"{what} {text} can be reached from other computers, and would not be encrypted.",
            f"Write https://{host} to encrypt with tls_certificate, or http://{host} if a web server in front does.",
        )
    return HttpAddress(host, usual_port if port is None else port, url.scheme == "https")


def is_loopback(address: str) -> bool:
    """Whether only this computer can connect to a node's address."""
    return is_loopback_host(urlsplit(address).hostname or "")


def is_private(address: str) -> bool:
    """Whether a node's address is an IP address that the internet does not reach."""
    try:
        return not ipaddress.ip_address(urlsplit(address).hostname or "").is_global
    except ValueError:
        return False


def is_loopback_host(host: str) -> bool:
    """Whether only this computer can connect to a host name or an IP address."""
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def check_http(text: str, what: str, usual_port: int = HTTP_PORT) -> str:
    """Validate the listening address of an HTTP server, and return the stripped text. Raises `UsageError`."""
    parse_http(text, what, usual_port)
    return text.strip()
