"""Datagrams and HTTP to the router, over the system's sockets. No proxy is used, and no redirect followed."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Final

from capsa.core.peers.port_mapping import Outcome
from capsa.net.router.base import Gateway, Hop, MappingError
from capsa.runtime import Lane, Workers

ANSWER_SIZE_MAX: Final = 128 * 1024
_DATAGRAM_SIZE_MAX: Final = 2048
_WAIT_SECONDS: Final = (0.25, 0.5, 1.0)
"""The timeouts of successive UDP requests (RFC 6886, section 3.1). Later retries are left to the next refresh."""
_HTTP_SECONDS: Final = 5.0


class SystemRouterLink:
    """A `RouterLink` that talks to the real router through the operating system's sockets."""

    def __init__(self, workers: Workers) -> None:
        self._workers = workers

    async def find(self) -> Gateway | None:
        # This import is deferred, because most nodes map no port.
        from capsa.net.router.gateway import find_gateway

        # The lookup may block for a second, so it runs on the lane for which a node has no other work.
        return await self._workers.run(Lane.CIPHER, find_gateway)

    async def ask(self, hop: Hop, port: int, data: bytes, fits: Callable[[bytes], bool], group: str = "") -> bytes:
        loop = asyncio.get_running_loop()
        with _socket_to(hop, port, socket.SOCK_DGRAM) as (line, router):
            # A connected socket notices a closed port at once. A multicast search cannot use one, because its answer
            # may come from any port.
            if not group:
                line.connect(router)
            for seconds in _WAIT_SECONDS:
                if group:
                    line.sendto(data, router)
                    with suppress(OSError):
                        line.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(hop.local))
                        line.sendto(data, (group, port))
                else:
                    line.send(data)
                with suppress(TimeoutError):
                    async with asyncio.timeout(seconds):
                        while True:
                            answer, sender = await loop.sock_recvfrom(line, _DATAGRAM_SIZE_MAX)
                            if (not group or sender[0] == hop.router) and fits(answer):
                                return answer
                            # Without this, a flood of datagrams would block the event loop.
                            await asyncio.sleep(0)
        raise MappingError(Outcome.SILENT)

    async def http(self, hop: Hop, port: int, path: str, headers: Mapping[str, str], body: bytes) -> tuple[int, str]:
        import h11

        loop, parser = asyncio.get_running_loop(), h11.Connection(h11.CLIENT)
        host = f"[{hop.router.partition('%')[0]}]" if hop.is_ipv6 else hop.router
        fields = {"Host": f"{host}:{port}", "Connection": "close", "Content-Length": str(len(body)), **headers}
        status, text, size = 0, bytearray(), 0
        with _socket_to(hop, port, socket.SOCK_STREAM) as (line, router), suppress(h11.ProtocolError):
            head = parser.send(h11.Request(method="POST" if body else "GET", target=path, headers=[*fields.items()]))
            async with asyncio.timeout(_HTTP_SECONDS):
                await loop.sock_connect(line, router)
                await loop.sock_sendall(line, head + body)
                while size <= ANSWER_SIZE_MAX:
                    event = parser.next_event()
                    if event is h11.NEED_DATA:
                        parser.receive_data(data := await loop.sock_recv(line, 16 * 1024))
                        size += len(data)
                    elif isinstance(event, h11.Response | h11.InformationalResponse):
                        status = event.status_code
                    elif isinstance(event, h11.Data):
                        text += event.data
                    else:
                        return status, text.decode(errors="replace")
        raise MappingError(Outcome.SILENT)


@contextmanager
def _socket_to(hop: Hop, port: int, kind: socket.SocketKind) -> Iterator[tuple[socket.socket, Any]]:
    """Yield a socket that is bound to the local address to be mapped, as routers require, and the router's address.

    Socket errors in the body are raised as the `MappingError` for a router that does not answer.
    """
    try:
        family, *_, router = socket.getaddrinfo(hop.router, port, type=kind, flags=socket.AI_NUMERICHOST)[0]
        with socket.socket(family, kind) as line:
            line.setblocking(False)
            line.bind((hop.local, 0))
            yield line, router
    except (OSError, UnicodeError) as error:
        raise MappingError(Outcome.SILENT) from error
