"""Where a node is to answer HTTP, as people write it."""

from __future__ import annotations

import ipaddress
from typing import Final
from urllib.parse import urlsplit

from msgspec import Struct

from capsa.errors import UsageError

HTTP_PORT: Final = 4748
OFF: Final = "off"
HTTP_EXAMPLE: Final = f"Write it like 127.0.0.1:{HTTP_PORT}, or {OFF}."


class HttpAddress(Struct, frozen=True):
    """Where to answer HTTP: a host, a port (0: any free one), and whether the answers are encrypted by TLS."""

    host: str = "127.0.0.1"
    port: int = HTTP_PORT
    tls: bool = False

    def url(self, port: int) -> str:
        """Return the address for people and programs on this computer, now that the port is known."""
        host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(self.host, self.host)
        return f"{'https' if self.tls else 'http'}://{f'[{host}]' if ':' in host else host}:{port}"


def parse_http(text: str, what: str) -> HttpAddress | None:
    """Return the address that an option or a setting gives, None for `off`; `what` names it in a `UsageError`.

    Beyond this computer, bytes must be encrypted: with `https://`, or by a web server in front, for which `http://` has
    to be written out.
    """
    typed = text.strip()
    if typed.lower() in (OFF, "none", "no"):
        return None
    bare = typed if "://" in typed else f"//{f'127.0.0.1:{typed}' if typed.isdecimal() else typed}"
    try:
        url = urlsplit(bare)
        host, port = url.hostname or "", url.port
    except ValueError:
        raise UsageError(f"{what} {text} is not an address.", HTTP_EXAMPLE) from None
    if url.scheme not in ("", "http", "https") or not host or url.path not in ("", "/") or url.query or url.username:
        raise UsageError(f"{what} {text} is not an address.", HTTP_EXAMPLE)
    if not (url.scheme or _is_here(host)):
        raise UsageError(
            f"{what} {text} can be reached from other computers, and would not be encrypted.",
            f"Write https://{host} to encrypt with tls_certificate, or http://{host} if a web server in front does.",
        )
    return HttpAddress(host, HTTP_PORT if port is None else port, url.scheme == "https")


def _is_here(host: str) -> bool:
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def check_http(text: str, what: str) -> str:
    """Return an address as it was given; `UsageError` as `parse_http`."""
    parse_http(text, what)
    return text.strip()
