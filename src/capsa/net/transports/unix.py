"""The control channel, `unix:PATH`: a Unix socket, or on Windows a named pipe, for its owner only."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from capsa.errors import RefusedError, UnreachableError, UsageError
from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory
from capsa.net.transports.stream import StreamConnection, StreamListener
from capsa.platform.control import dial_control, enlarge_send_buffer, listen_control

_SCHEME: Final = "unix:"


def _parse(address: str) -> Path:
    path = Path(address.removeprefix(_SCHEME))
    if not address.startswith(_SCHEME) or not path.is_absolute():
        raise UsageError(f"{address!r} is not the address of a Unix socket.", "Write it as unix:/absolute/path.")
    return path


class UnixTransport:
    """A `Transport` over the control channel."""

    scheme = "unix"

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        try:
            stop = await listen_control(
                _parse(address), lambda: StreamConnection(accept(), lambda _: address, enlarge_send_buffer)
            )
        except OSError as error:
            raise RefusedError(f"Cannot listen on {address}: {error}.", "Is a node running there already?") from error
        return StreamListener(address, stop)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        connection = StreamConnection(receiver, lambda _: address, enlarge_send_buffer)
        try:
            await dial_control(_parse(address), connection)
        except OSError as error:
            raise UnreachableError(f"Cannot connect to {address}: {error.strerror}.") from error
        return connection
