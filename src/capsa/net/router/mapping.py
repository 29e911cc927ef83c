"""Keep one port forwarded at the router, with the first protocol that works: PCP, NAT-PMP or UPnP."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final

from capsa.core.peers.port_mapping import Outcome, most_informative
from capsa.net.router.base import Hop, Lease, MappingError, Request, RouterLink

_PROTOCOL_SECONDS: Final = 20.0


class PortMapping:
    """Creates, renews and removes one port mapping at the router, for either IPv4 or IPv6."""

    def __init__(self, link: RouterLink) -> None:
        self._link = link
        self._terms: tuple[Hop, bool] | None = None
        self._missed = False
        self.lease: Lease | None = None
        """The last lease that the router has granted. It is only valid while `outcome` is `OPEN`."""
        self.outcome = Outcome.TRYING

    async def refresh(self, request: Request, ipv4: Hop) -> None:
        """Renew the port forwarding at the router, or else create it with the first protocol that works.

        All protocols are tried after a failed renewal, because a router that has restarted may answer at other ports.
        """
        # This import is deferred, because most nodes map no port.
        from capsa.net.router import pcp, upnp

        # A renewal would repeat the old request, so a changed request needs a new mapping.
        if (terms := (request.hop, request.has_public_host)) != self._terms:
            await self.remove()
            self._terms = terms
        ways: list[Callable[[], Awaitable[Lease]]] = [self.lease.renew] if self.lease else []
        ways.append(partial(pcp.map_by_pcp, self._link, request))
        if not request.hop.is_ipv6:
            ways.append(partial(pcp.map_by_pmp, self._link, request))
        ways.append(partial(upnp.map_by_upnp, self._link, request, ipv4))
        failures = []
        for way in ways:
            try:
                async with asyncio.timeout(_PROTOCOL_SECONDS):
                    self.lease, self.outcome, self._missed = await way(), Outcome.OPEN, False
                return
            except MappingError as error:
                failures.append(error.outcome)
            except TimeoutError:
                failures.append(Outcome.SILENT)
        failure = most_informative(failures)
        # A single unanswered renewal does not withdraw the address, because the lease is still valid.
        self._missed = (self.outcome, failure) == (Outcome.OPEN, Outcome.SILENT) and not self._missed
        if not self._missed:
            self.outcome = failure

    async def remove(self) -> None:
        """Ask the router to end the mapping, if there is one. If it does not, the lease runs out."""
        if self.lease is not None:
            with suppress(MappingError):
                await self.lease.remove()
        self.lease, self.outcome = None, Outcome.TRYING
