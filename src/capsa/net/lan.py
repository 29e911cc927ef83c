"""Discover other members' nodes on the LAN by multicast DNS, with the package `zeroconf`.

An announcement shows everybody that a capsa node listens at an address. Only members can tell that it belongs to their
network (`capsa.core.peers.announcements`).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, ip_address
from typing import TYPE_CHECKING, Any, Final, Protocol
from urllib.parse import urlsplit

from capsa.advice import at_terminal
from capsa.core.peers.announcements import NONCE_SIZE, Announcer
from capsa.errors import UsageError
from capsa.installation import how_to_add
from capsa.runtime import Clock, Entropy

if TYPE_CHECKING:
    from zeroconf import ServiceStateChange
    from zeroconf.asyncio import AsyncServiceBrowser, AsyncZeroconf

SERVICE: Final = "_capsa._tcp.local."
LOOK_SECONDS: Final = 10.0
"""The interval between checks for changes of this computer's network interfaces."""
RENEW_SECONDS: Final = 3600.0
"""How long a name is announced, before another takes its place."""
_RETRY_SECONDS: Final = 60.0
_MAPPED: Final = b"\0" * 10 + b"\xff\xff"
"""The prefix of an IPv4-mapped IPv6 address."""
INTERFACES_MAX: Final = 8

_log = logging.getLogger(__name__)


class Discovery(Protocol):
    """A way to find nodes without knowing an address."""

    async def run(
        self, listen: Sequence[str], found: Callable[[str], None], secrets: Callable[[], Sequence[bytes]]
    ) -> None:
        """Announce our listening addresses, and call `found` with each address of another node, until cancelled.

        `secrets` returns the network's current secrets, the newest first.
        """
        ...


def check_installed() -> None:
    """Raise `UsageError` if `zeroconf`, which LAN discovery needs, is not installed."""
    try:
        import zeroconf  # noqa: F401 - the import is deferred, because the package is optional and slow to load
    except ImportError:
        raise UsageError(
            "Finding nodes in the local network needs a package that is not installed.",
            at_terminal("--lan off does without it.") + how_to_add("lan"),
        ) from None


def announced_ports(own: IPv4Address, listen: Sequence[str]) -> list[int]:
    """Return the ports at which others reach this node by TCP, at one of its own addresses."""
    ports = []
    for url in map(urlsplit, listen):
        # Host names are skipped, because they may resolve to any address.
        with suppress(ValueError):
            host = ip_address(url.hostname or "")
            if url.scheme == "tcp" and url.port and (host == own or host.is_unspecified):
                ports.append(url.port)
    return ports


class LanDiscovery:
    """A `Discovery` by multicast DNS, on every interface with a private IPv4 address."""

    def __init__(self, *, clock: Clock, entropy: Entropy) -> None:
        self._clock = clock
        self._entropy = entropy

    async def run(
        self, listen: Sequence[str], found: Callable[[str], None], secrets: Callable[[], Sequence[bytes]]
    ) -> None:
        # Anybody on the LAN could otherwise fill the log by sending malformed packets.
        logging.getLogger("zeroconf").setLevel(logging.CRITICAL)
        loop = asyncio.get_running_loop()
        spots: dict[IPv4Interface, _InterfaceDiscovery] = {}
        known: tuple[bytes, ...] = ()
        announcers: tuple[Announcer, ...] = ()
        try:
            while True:
                there = own_interfaces()
                if known != (now := tuple(secrets())):
                    known, announcers = now, tuple(map(Announcer, now))
                    # The announced names depend on the secrets, so every interface starts again.
                    while spots:
                        await spots.popitem()[1].close()
                for own in [own for own, spot in spots.items() if own not in there or spot.renew_at <= loop.time()]:
                    await spots.pop(own).close()
                for own in there:
                    if own not in spots:
                        spots[own] = spot = _InterfaceDiscovery(announcers, own, self._clock, found)
                        ports = announced_ports(own.ip, listen)
                        names = {self._name(announcers[0], own.ip, port): port for port in ports}
                        await spot.open(names, f"{self._entropy.take(8).hex()}.local.")
                await asyncio.sleep(LOOK_SECONDS)
        finally:
            for spot in spots.values():
                await spot.close()

    def _name(self, announcer: Announcer, host: IPv4Address, port: int) -> str:
        return announcer.name(_MAPPED + host.packed, port, nonce=self._entropy.take(NONCE_SIZE), now=self._clock.now())


def own_interfaces() -> list[IPv4Interface]:
    """Return this computer's private addresses, with their networks; none if the system does not tell."""
    # This optional package is installed as a dependency of zeroconf.
    import ifaddr

    try:
        adapters = list(ifaddr.get_adapters())
    except OSError as error:
        _log.warning("cannot list this computer's addresses: %s", error)
        return []
    own = (
        IPv4Interface(f"{address.ip}/{address.network_prefix}")
        for adapter in adapters
        for address in adapter.ips
        if address.is_IPv4
    )
    return [one for one in own if one.ip.is_private and not one.ip.is_loopback][:INTERFACES_MAX]


class _InterfaceDiscovery:
    """The multicast DNS responder and browser of one network interface."""

    def __init__(
        self, announcers: Sequence[Announcer], own: IPv4Interface, clock: Clock, found: Callable[[str], None]
    ) -> None:
        self._announcers = announcers
        self._own = own
        self._clock = clock
        self._found = found
        self._names: Mapping[str, int] = {}
        self._responder: AsyncZeroconf | None = None
        self._browser: AsyncServiceBrowser | None = None
        self.renew_at = asyncio.get_running_loop().time() + RENEW_SECONDS

    async def open(self, names: Mapping[str, int], host: str) -> None:
        """Start browsing, and announce each service name with its port. `host` is a random name for this computer."""
        from zeroconf import Error
        from zeroconf.asyncio import AsyncServiceBrowser, AsyncServiceInfo, AsyncZeroconf

        self._names = names
        try:
            self._responder = AsyncZeroconf(interfaces=[str(self._own.ip)])
            self._browser = AsyncServiceBrowser(self._responder.zeroconf, SERVICE, handlers=[self._changed])
            for name, port in names.items():
                info = AsyncServiceInfo(
                    SERVICE, f"{name}.{SERVICE}", port=port, addresses=[self._own.ip.packed], server=host
                )
                await (await self._responder.async_register_service(info))
        except (OSError, Error) as error:
            self.renew_at = asyncio.get_running_loop().time() + _RETRY_SECONDS
            _log.warning("cannot look for nodes in the local network at %s: %s", self._own.ip, error)

    async def close(self) -> None:
        """Stop browsing, and withdraw the announced names if the interface still exists."""
        from zeroconf import Error

        with suppress(OSError, Error):
            if self._browser is not None:
                await self._browser.async_cancel()
            if self._responder is not None:
                await self._responder.async_close()

    def _changed(self, *, name: str, state_change: ServiceStateChange, **_: Any) -> None:
        """Handle a zeroconf event, and report the address if a new announcement comes from a member on this subnet."""
        name = name.removesuffix(f".{SERVICE}").lower()
        if name in self._names or state_change.name != "Added":
            return
        now = self._clock.now()
        place = next((place for each in self._announcers if (place := each.read(name, now))), None)
        if place is not None and (host := IPv6Address(place[0]).ipv4_mapped) in self._own.network:
            self._found(f"tcp://{host}:{place[1]}")
