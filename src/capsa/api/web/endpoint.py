"""The listening address of the node's HTTP server, and the secrets with which the owner's programs log in.

http.address   the server's current or last URL; empty or absent if the server is off
s3.address     the URL of the S3 server; dav.address is the URL of the WebDAV server
http.token     a secret that allows everything that the owner can do through HTTP, except on local folders
http.local     a secret with which `capsa web` proves that it runs on this computer; it is never printed
"""

from __future__ import annotations

import json
import os
import socket
import ssl
from base64 import urlsafe_b64encode
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from capsa.advice import advise
from capsa.api.home.addresses import HTTP_PORT, HttpAddress
from capsa.api.home.folder import DataDirectory
from capsa.api.home.running_node import START_SECONDS, has_node
from capsa.api.runtime import SystemEntropy
from capsa.errors import CapsaError, RefusedError, UnreachableError, from_os_error
from capsa.platform.sockets import listen_tcp
from capsa.runtime import Entropy
from capsa.stores.ownership import write_file
from capsa.suppression import suppress_and_log

_TOKEN_FILE: Final = "http.token"
_LOCAL_FILE: Final = "http.local"
_TOKEN_SIZE: Final = 32
LOCAL_HEADER: Final = "Capsa-Local"
"""The HTTP header with the secret that proves that a request comes from this computer."""
LOCAL_MARK: Final = "local"
"""The prefix of the login codes for `capsa web`, which also give access to this computer's folders."""


def listen_for_http(root: Path, address: HttpAddress | None) -> tuple[socket.socket, str]:
    """Open the HTTP server's listening socket, and return the socket and its URL.

    If no address is given, try the last used port, the default port and then any free port, since several nodes may run
    on one machine. An explicit address that cannot be used raises `RefusedError`.
    """
    if address is not None:
        return _listen(address, address.port)
    usual = HttpAddress()
    for port in dict.fromkeys((_last_port(root), usual.port)):
        with suppress(RefusedError):
            return _listen(usual, port)
    return _listen(usual, 0)


def listen_with_fallback_port(address: HttpAddress) -> tuple[socket.socket, str]:
    """Listen at an address, or at any other port where that is taken; return the socket and its URL."""
    with suppress(RefusedError):
        return _listen(address, address.port)
    return _listen(address, 0)


def _listen(address: HttpAddress, port: int) -> tuple[socket.socket, str]:
    try:
        family, *_, place = socket.getaddrinfo(address.host, port, type=socket.SOCK_STREAM)[0]
        listener = listen_tcp(place[:2], family, backlog=128)
    except OSError as error:
        where = f"{address.host}:{port}"
        raise RefusedError(f"The node cannot answer at {where}: {error.strerror}.", "Choose another address.") from None
    listener.setblocking(False)
    return listener, address.url(listener.getsockname()[1])


def _last_port(root: Path) -> int:
    with suppress(ValueError):
        return urlsplit(saved_address(root)).port or HTTP_PORT
    return HTTP_PORT


def saved_address(root: Path, frontend: str = "http") -> str:
    """Return the last recorded URL of the node's HTTP, S3 or WebDAV server; an empty string if the server is off."""
    try:
        return (root / f"{frontend}.address").read_text()
    except OSError:
        return ""


def save_address(root: Path, url: str, frontend: str = "http") -> None:
    """Record a server's URL in the data directory, for commands to find. An empty URL means that the server is off."""
    if url == saved_address(root, frontend):
        return
    try:
        write_file(root / f"{frontend}.address", url.encode())
    except OSError:
        # If the new URL cannot be saved, remove the old one. Commands would otherwise send the secret token to whatever
        # program answers at the old address.
        with suppress(OSError):
            (root / f"{frontend}.address").unlink()


async def find_address(root: Path) -> str | None:
    """Return the URL of the running node's HTTP server; an empty string if HTTP is off, and None if no node runs."""
    return saved_address(root) if await has_node(DataDirectory.open(root)) else None


def read_token(root: Path) -> str:
    """Return the secret bearer token of the HTTP API, creating it on first use."""
    return _read_secret(root / _TOKEN_FILE)


def read_local_secret(root: Path) -> str:
    """Return the secret with which a client proves that it runs on this computer.

    It is created on first use. The result is empty after a disk error.
    """
    with suppress_and_log(CapsaError, reason="The web UI can still be opened without this secret."):
        return _read_secret(root / _LOCAL_FILE)
    return ""


def was_opened_here(root: Path) -> bool:
    """Whether `capsa web` has ever opened the web UI for this data directory."""
    return os.path.lexists(root / _LOCAL_FILE)


def _read_secret(path: Path) -> str:
    try:
        with suppress(FileNotFoundError):
            if token := path.read_text(errors="replace").strip():
                return token
        write_file(path, urlsafe_b64encode(SystemEntropy().take(_TOKEN_SIZE)).rstrip(b"=") + b"\n")
        # The file is read back, so that two processes that create it at once use the same secret.
        return path.read_text().strip()
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be used") from None


def new_code(entropy: Entropy, *, local: bool = False) -> str:
    """Generate a one-time login code for a browser.

    If `local` is true, it also gives access to this computer's folders.
    """
    return LOCAL_MARK * local + entropy.take(16).hex()


def link_of(url: str, code: str) -> str:
    """Return the web UI's login link for a one-time code."""
    return f"{url}/login?code={code}"


def ask_login(url: str, token: str, tls: ssl.SSLContext | None, local_secret: str = "") -> str:
    """Request a one-time login link for the web UI from the node, authenticating with the API token. This blocks.

    `tls` is the context that verifies the node's certificate at an `https` URL.
    """
    # These imports are deferred so that a starting node does not load them.
    from http.client import HTTPException
    from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

    request = Request(f"{url}/api/v1/logins", b"", {"Authorization": f"Bearer {token}", LOCAL_HEADER: local_secret})
    try:
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
        with opener.open(request, timeout=START_SECONDS) as answer:
            return url + str(json.loads(answer.read())["path"])
    except (OSError, HTTPException, ValueError, KeyError) as error:
        raise UnreachableError(
            f"The node does not answer at {url}: {error}.", advise("Run `capsa restart`, and try again.")
        ) from None


def is_link_used(link: str, tls: ssl.SSLContext | None) -> bool:
    """Ask the node whether a login link no longer works, without using it up; false if it does not answer."""
    from http.client import HTTPException
    from urllib.error import HTTPError
    from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

    opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
    try:
        opener.open(Request(link, method="HEAD"), timeout=START_SECONDS).close()
    except HTTPError as refusal:
        refusal.close()
        return True
    except OSError, HTTPException:
        return False
    return False
