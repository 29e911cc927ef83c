"""Send the headers and the body of a small response in one write, which saves a system call and a packet."""

from __future__ import annotations

import asyncio
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final

from starlette.types import Scope

from capsa.core.ids import Buffer

TRANSPORT: Final = "capsa.transport"
"""The ASGI scope entry with the `JoiningTransport` of a request's connection."""
_BODY_SIZE_MAX: Final = 64 * 1024
"""The size in bytes of the largest body that is joined with its headers. Joining copies it."""


class JoiningTransport:
    """Wraps a connection's transport. As a context manager, it collects the writes and passes them on as one."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._held: list[Buffer] | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)

    def __enter__(self) -> None:
        self._held = []

    def __exit__(self, *_: object) -> None:
        self._flush()

    def write(self, data: Buffer) -> None:
        if self._held is None:
            self._transport.write(data)
        else:
            self._held.append(data)

    def close(self) -> None:
        self._flush()
        self._transport.close()

    def _flush(self) -> None:
        held, self._held = self._held, None
        if held:
            self._transport.write(b"".join(held))


def joining_writes(scope: Scope, body: Buffer) -> AbstractContextManager[None]:
    """Return a context in which to send a response's headers and this body. Await nothing else within it."""
    transport: JoiningTransport | None = scope.get(TRANSPORT)
    return transport if transport is not None and len(body) <= _BODY_SIZE_MAX else nullcontext()
