"""Transports that other packages provide. Whatever is wrong with one of them fails only its own scheme."""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

from capsa.errors import CapsaError, RefusedError, UnreachableError
from capsa.net.base import Connection, Listener, NoTransportError, Receiver, ReceiverFactory, Transport

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

GROUP: Final = "capsa.transports"
"""The entry point group. An entry's name is a scheme, and its object returns a transport when it is called."""
SCHEME: Final = re.compile(r"[a-z][a-z0-9+.-]{0,31}")

_log = logging.getLogger(__name__)


class Plugin:
    """A `Transport` that loads another one at its first use, and turns that one's errors into capsa's."""

    def __init__(self, scheme: str, load: Callable[[], Transport]) -> None:
        self.scheme = scheme
        self._load = load
        self._loaded: Transport | None = None
        self._failure = ""

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        transport = self._transport()
        try:
            listener = await transport.listen(address, accept)
            if not listener.address.startswith(f"{self.scheme}://"):
                await listener.close()
                raise ValueError(f"its listener's address does not begin with {self.scheme}://")
        except CapsaError:
            raise
        except OSError as error:
            raise RefusedError(f"Cannot listen on {address}: {error.strerror or error}.") from error
        except Exception as error:
            raise self._broken(_describe(error)) from error
        return listener

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        transport = self._transport()
        try:
            return await transport.dial(address, receiver)
        except CapsaError:
            raise
        except OSError as error:
            raise UnreachableError(f"Cannot connect to {address}: {error.strerror or error}.") from error
        except Exception as error:
            raise self._broken(_describe(error)) from error

    def _transport(self) -> Transport:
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


def find_plugins(reserved: Collection[str]) -> dict[str, Plugin]:
    """Return the transports of the installed packages by their schemes, without importing any of them."""
    from importlib.metadata import distributions  # here, since only the users of plug-ins should pay for it

    offers: dict[str, dict[str, EntryPoint]] = {}
    for package in distributions():
        try:
            entries = package.entry_points.select(group=GROUP)
        except (OSError, TypeError, ValueError):  # one package with malformed metadata must not hide the others
            continue
        for entry in entries:
            if entry.name in reserved or not SCHEME.fullmatch(entry.name):
                _log.debug("ignored the transport %s: it cannot have the scheme %r", entry.value, entry.name)
            else:  # a package is found twice if its folder is on the path twice
                offers.setdefault(entry.name, {})[entry.value] = entry
    return {scheme: Plugin(scheme, partial(_load, [*entries.values()])) for scheme, entries in sorted(offers.items())}


def _load(entries: Sequence[EntryPoint]) -> Transport:
    if len(entries) > 1:
        raise ImportError(f"{' and '.join(sorted(entry.module for entry in entries))} provide the same scheme")
    transport: Transport = entries[0].load()()
    return transport


def _describe(error: BaseException) -> str:
    return f"{type(error).__name__}: {error}"
