"""Send one small HTTP request to a webhook. Its URL is a secret, so no error quotes it. No redirect is followed."""

from __future__ import annotations

import asyncio
import ssl
from base64 import b64encode
from collections.abc import Mapping
from typing import Final
from urllib.parse import unquote, urlsplit

import h11

from capsa.errors import UnreachableError
from capsa.net.tls import TlsFiles, client_context, explain
from capsa.net.transports.proxies import open_tunnel, proxy_for
from capsa.net.transports.tcp import socket_error_reason
from capsa.net.transports.urls import Url

_ANSWER_SIZE_MAX: Final = 32 * 1024


async def call_webhook(
    url: str, headers: Mapping[str, str], body: bytes, *, tls: TlsFiles, seconds: float
) -> tuple[int, bytes]:
    """POST a body, or GET without one; return the status and the beginning of the answer's body.

    A login in the URL is sent as Basic authentication. Raises `UnreachableError`, whose message is a clause that says
    why, and `UsageError` if the authorities of `tls` cannot be read.
    """
    parts = urlsplit(url)
    is_secure = parts.scheme == "https"
    server = Url(parts.scheme, parts.hostname or "", parts.port or (443 if is_secure else 80))
    fields = {"Host": parts.netloc.rpartition("@")[2], "User-Agent": "capsa", "Connection": "close", **headers}
    if body:
        fields["Content-Length"] = str(len(body))
    if parts.username is not None:
        login = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        fields["Authorization"] = f"Basic {b64encode(login.encode()).decode()}"
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    try:
        request = h11.Request(method="POST" if body else "GET", target=target, headers=[*fields.items()])
        async with asyncio.timeout(seconds):
            context = await asyncio.to_thread(client_context, tls) if is_secure else None
            return await _exchange(server, context, request, body)
    except TimeoutError:
        reason = f"the server did not answer within {seconds:g} seconds"
    except UnreachableError:
        reason = "the proxy did not connect to the server"
    except ssl.SSLError as error:
        reason = explain(error)[0]
    except OSError as error:
        reason = f"the server cannot be reached ({socket_error_reason(error) if error.errno else 'no address answers'})"
    except h11.ProtocolError, ValueError:
        reason = "the server did not answer in HTTP"
    raise UnreachableError(reason)


async def _exchange(server: Url, tls: ssl.SSLContext | None, request: h11.Request, body: bytes) -> tuple[int, bytes]:
    if (proxy := proxy_for(server)) is None:
        reader, writer = await asyncio.open_connection(server.host, server.port, ssl=tls)
    else:
        tunnel, name = await open_tunnel(server, proxy), server.host if tls else None
        reader, writer = await asyncio.open_connection(sock=tunnel, ssl=tls, server_hostname=name)
    try:
        parser, status, answer, size = h11.Connection(h11.CLIENT), 0, b"", 0
        writer.write(parser.send(request) + body)
        while True:
            event = parser.next_event()
            if isinstance(event, h11.Response | h11.InformationalResponse):
                status = event.status_code
            elif isinstance(event, h11.Data):
                answer += event.data
            elif event is h11.NEED_DATA and size < _ANSWER_SIZE_MAX:
                parser.receive_data(data := await reader.read(_ANSWER_SIZE_MAX - size))
                size += len(data)
            else:
                return status, answer
    finally:
        writer.transport.abort()
