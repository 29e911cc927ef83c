"""Where a home's node answers HTTP, and the token by which it knows its owner's programs.

http.address   where the node answers, or did so last; empty or absent if it answers nowhere
s3.address     the same for S3, and dav.address for WebDAV
http.token     a secret that allows all that the owner can do through HTTP, except on this computer's own folders
http.local     a secret by which `capsa web` shows that it runs on this computer; it is never printed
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

from capsa.api.home.addresses import HTTP_PORT, HttpAddress
from capsa.api.home.folder import DataDirectory
from capsa.api.home.running_node import START_SECONDS, has_node
from capsa.api.runtime import SystemEntropy
from capsa.errors import CapsaError, RefusedError, UnreachableError, from_os_error
from capsa.platform.sockets import listen_tcp
from capsa.runtime import Entropy
from capsa.stores.ownership import write_file

_TOKEN_FILE: Final = "http.token"
_LOCAL_FILE: Final = "http.local"
_TOKEN_SIZE: Final = 32
LOCAL_HEADER: Final = "Capsa-Local"
"""Carries the local secret."""
LOCAL_MARK: Final = "local"
"""How the codes of `capsa web` begin."""


def listen_for_http(root: Path, address: HttpAddress | None) -> tuple[socket.socket, str]:
    """Listen, and return the socket and its URL.

    Without an `address`, it is the usual port, or the one that was used last, or any: several homes run on one machine.
    An `address` that was given is used, or refused by `RefusedError`.
    """
    if address is not None:
        return _listen(address, address.port)
    usual = HttpAddress()
    for port in dict.fromkeys((_last_port(root), usual.port)):
        with suppress(RefusedError):
            return _listen(usual, port)
    return _listen(usual, 0)


def listen_near(address: HttpAddress) -> tuple[socket.socket, str]:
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
    """Return where the node answers, or did so last; nothing if it does not."""
    try:
        return (root / f"{frontend}.address").read_text()
    except OSError:
        return ""


def save_address(root: Path, url: str, frontend: str = "http") -> None:
    """Write down where the node answers HTTP, for this home's commands; nothing for a node that does not."""
    if url == saved_address(root, frontend):
        return
    try:
        write_file(root / f"{frontend}.address", url.encode())
    except OSError:  # the disk is full: commands would show the token to whatever answers at the old address
        with suppress(OSError):
            (root / f"{frontend}.address").unlink()


async def find_address(root: Path) -> str | None:
    """Return the URL at which the home's running node answers HTTP, empty if it does not; None if no node runs."""
    return saved_address(root) if await has_node(DataDirectory.open(root)) else None


def read_token(root: Path) -> str:
    """Return the token that opens the home's HTTP API, a secret; make it if there is none."""
    return _read_secret(root / _TOKEN_FILE)


def read_local_secret(root: Path) -> str:
    """Return the secret that only programs in the home know, as `read_token`; empty if the disk takes none."""
    with suppress(CapsaError):  # the page still opens
        return _read_secret(root / _LOCAL_FILE)
    return ""


def was_opened_here(root: Path) -> bool:
    """Whether `capsa web` has ever opened the home's page."""
    return os.path.lexists(root / _LOCAL_FILE)


def _read_secret(path: Path) -> str:
    try:
        with suppress(FileNotFoundError):
            if token := path.read_text(errors="replace").strip():
                return token
        write_file(path, urlsafe_b64encode(SystemEntropy().take(_TOKEN_SIZE)).rstrip(b"=") + b"\n")
        return path.read_text().strip()  # of two that make one, both use the same
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be used") from None


def new_code(entropy: Entropy, *, local: bool = False) -> str:
    """Return a secret that lets one browser in; a `local` one also lets it reach this computer's folders."""
    return LOCAL_MARK * local + entropy.take(16).hex()


def link_of(url: str, code: str) -> str:
    """Return the link with which a browser shows a code."""
    return f"{url}/login?code={code}"


def ask_login(url: str, token: str, tls: ssl.SSLContext | None, local_secret: str = "") -> str:
    """Return a link that lets one browser in at this URL, once; the node makes it for the home's token. It blocks.

    `tls` knows the node at an `https` address.
    """
    from http.client import HTTPException  # here, since each start of a node would load these
    from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

    request = Request(f"{url}/api/v1/logins", b"", {"Authorization": f"Bearer {token}", LOCAL_HEADER: local_secret})
    try:
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
        with opener.open(request, timeout=START_SECONDS) as answer:
            return url + str(json.loads(answer.read())["path"])
    except (OSError, HTTPException, ValueError, KeyError) as error:
        raise UnreachableError(f"The node does not answer at {url}: {error}.", "Restart it, then try again.") from None
