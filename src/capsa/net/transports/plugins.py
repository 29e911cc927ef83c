"""Load third-party transports from entry points, and isolate them so that a fault affects only their own scheme."""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

from capsa.core.members.statements import ADDRESS_LENGTH_MAX
from capsa.errors import CapsaError, RefusedError, UnreachableError
from capsa.net.base import Connection, Listener, NoTransportError, Receiver, ReceiverFactory, Transport
from capsa.net.transports.stream import StreamListener
from capsa.net.transports.urls import parse_plugin_address
from capsa.suppression import suppress_and_log

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

GROUP: Final = "capsa.transports"
"""The entry point group. An entry's name is a scheme, and its object returns a transport when it is called."""
SCHEME: Final = re.compile(r"[a-z][a-z0-9+.-]{0,31}")
_DISCARDED_SIZE: Final = 4096

_log = logging.getLogger(__name__)


class Plugin:
    """A `Transport` that loads another one at its first use, and turns that one's errors into capsa's."""

    def __init__(self, scheme: str, load: Callable[[], Transport]) -> None:
        self.scheme = scheme
        self._load = load
        self._loaded: Transport | None = None
        self._failure = ""

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        transport = self.load()
        try:
            listener = await transport.listen(address, lambda: _GuardedConnection(self.scheme, accept()))
            if not listener.address.startswith(f"{self.scheme}://"):
                await listener.close()
                raise ValueError(f"its listener's address does not begin with {self.scheme}://")
        except CapsaError:
            raise
        except OSError as error:
            raise RefusedError(f"Cannot listen on {address}: {error.strerror or error}.") from error
        except Exception as error:
            raise self._broken(_describe(error)) from error
        return StreamListener(listener.address, partial(self._close, listener))

    async def _close(self, listener: Listener) -> None:
        try:
            await listener.close()
        except Exception as error:  # noqa: BLE001 - a plug-in's error must not keep the other listeners open
            _log.error("the transport for %s:// failed to stop listening", self.scheme, exc_info=error)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        transport, connection = self.load(), _GuardedConnection(self.scheme, receiver)
        try:
            await transport.dial(address, connection)
            return connection
        except CapsaError:
            raise
        except OSError as error:
            raise UnreachableError(f"Cannot connect to {address}: {error.strerror or error}.") from error
        except Exception as error:
            raise self._broken(_describe(error)) from error

    def load(self) -> Transport:
        """Return the package's own transport, or raise `NoTransportError`."""
        if self._loaded is None and not self._failure:
            try:
                transport = self._load()
                if transport.scheme != self.scheme:
                    raise ValueError(f"its scheme is {transport.scheme!r}")
                self._loaded = transport
            except (Exception, SystemExit) as error:  # noqa: BLE001 - importing a package may raise anything
                _log.debug("the transport for %s:// cannot be loaded", self.scheme, exc_info=True)
                self._failure = _describe(error)
        if self._loaded is None:
            raise self._broken(self._failure)
        return self._loaded

    def _broken(self, cause: str) -> NoTransportError:
        return NoTransportError(
            f"The transport for {self.scheme}:// is broken ({cause}).", "Repair the package that provides it."
        )


class _GuardedConnection:
    """Stands between a plug-in's `Connection` and its `Receiver`, so that an error ends only that connection."""

    def __init__(self, scheme: str, receiver: Receiver) -> None:
        self.remote = self.local = ""
        self._scheme = scheme
        self._receiver = receiver
        self._inner: Connection
        self._is_over = False

    @contextmanager
    def _guard(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001 - an uncaught error would end the sessions of all transports
            if not self._is_over:
                _log.exception("a connection of the transport for %s:// failed", self._scheme)
                asyncio.get_running_loop().call_soon(self.disconnected, error)
                with suppress_and_log(Exception, reason="The connection's first failure was logged, and ends it."):
                    self._inner.abort()

    # --- Connection

    def write(self, data: memoryview) -> bool:
        is_free = True
        with self._guard():
            is_free = self._inner.write(data)
        return is_free  # noqa: RET504 - the guard may swallow an error

    def pause_reading(self) -> None:
        with self._guard():
            self._inner.pause_reading()

    def resume_reading(self) -> None:
        with self._guard():
            self._inner.resume_reading()

    def close(self) -> None:
        with self._guard():
            self._inner.close()

    def abort(self) -> None:
        with self._guard():
            self._inner.abort()

    # --- Receiver

    def connected(self, connection: Connection) -> None:
        self._inner = connection
        # Invalid addresses are left empty, because other code parses them as URLs.
        with suppress_and_log(Exception, reason="A connection works without its addresses."):
            self.remote, self.local = _checked(connection.remote), _checked(connection.local)
        self._receiver.connected(self)

    def get_buffer(self) -> memoryview:
        return memoryview(bytearray(_DISCARDED_SIZE)) if self._is_over else self._receiver.get_buffer()

    def buffer_updated(self, size: int) -> None:
        if not self._is_over:
            self._receiver.buffer_updated(size)

    def writable(self) -> None:
        if not self._is_over:
            self._receiver.writable()

    def disconnected(self, error: Exception | None) -> None:
        if not self._is_over:
            self._is_over = True
            self._receiver.disconnected(error)


def _checked(address: str) -> str:
    return address[:ADDRESS_LENGTH_MAX] if parse_plugin_address(address).scheme else ""


def find_plugins(reserved: Collection[str]) -> dict[str, Plugin]:
    """Return the transports of the installed packages by their schemes, without importing any of them."""
    # This import is deferred, because it is slow and only plug-ins need it.
    from importlib.metadata import distributions

    offers: dict[str, dict[str, EntryPoint]] = {}
    for package in distributions():
        try:
            entries = package.entry_points.select(group=GROUP)
        # One package with malformed metadata must not hide the others.
        except OSError, TypeError, ValueError:
            continue
        for entry in entries:
            if entry.name in reserved or not SCHEME.fullmatch(entry.name):
                _log.debug("ignored the transport %s: it cannot have the scheme %r", entry.value, entry.name)
            # Entries are deduplicated, because a package is found twice if its folder is on the path twice.
            else:
                offers.setdefault(entry.name, {})[entry.value] = entry
    return {scheme: Plugin(scheme, partial(_load, [*entries.values()])) for scheme, entries in sorted(offers.items())}


def _load(entries: Sequence[EntryPoint]) -> Transport:
    if len(entries) > 1:
        raise ImportError(f"{' and '.join(sorted(entry.module for entry in entries))} provide the same scheme")
    transport: Transport = entries[0].load()()
    return transport


def _describe(error: BaseException) -> str:
    return f"{type(error).__name__}: {error}"
