"""A capsa transport over Unix domain sockets, with addresses such as uds:///run/capsa/node.sock."""

import asyncio
import fcntl
from contextlib import ExitStack
from pathlib import Path

from capsa.errors import RefusedError, UnreachableError, UsageError
from capsa.net import CallbackListener, Connection, Listener, Receiver, ReceiverFactory, StreamConnection


class UnixSocketTransport:
    scheme = "uds"

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        path, loop = _parse(address), asyncio.get_running_loop()
        try:
            with ExitStack() as resources:
                # asyncio replaces an existing socket file. That is right after a crash, but not while it is in use.
                lock = resources.enter_context(Path(f"{path}.lock").open("a"))  # noqa: ASYNC230 - a local file
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                server = await loop.create_unix_server(lambda: StreamConnection(accept(), lambda _: address), path)
                resources.callback(path.unlink, missing_ok=True)
                resources.callback(server.close)
                return CallbackListener(address, resources.pop_all().close)
        except BlockingIOError:
            raise RefusedError(f"Another program listens on {address}.") from None
        except OSError as error:
            raise RefusedError(f"Cannot listen on {address}: {error.strerror or error}.") from error

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        path, connection = _parse(address), StreamConnection(receiver, lambda _: address)
        try:
            await asyncio.get_running_loop().create_unix_connection(lambda: connection, str(path))
        except OSError as error:
            raise UnreachableError(f"Cannot connect to {address}: {error.strerror or error}.") from error
        return connection


def _parse(address: str) -> Path:
    if not address.startswith("uds:///"):
        raise UsageError(f"{address!r} is not the address of a Unix socket.", "Write it as uds:///absolute/path.")
    return Path(address.removeprefix("uds://"))
