"""Map a port, or open a pinhole for IPv6, at a UPnP Internet Gateway Device of version 1 or 2.

Of the URLs that a device names, only port and path are used: requests go to the router, and to no other computer.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Final
from urllib.parse import urljoin, urlsplit

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.peers.port_mapping import LEASE_SECONDS, Outcome, most_informative, outer_ports
from capsa.net.router.base import Hop, Lease, MappingError, Request, RouterLink, check_public

_GROUP, _PORT = "239.255.255.250", 1900
_SEARCH: Final = (
    f'M-SEARCH * HTTP/1.1\r\nHOST: {_GROUP}:{_PORT}\r\nMAN: "ssdp:discover"\r\nMX: 1\r\n'
    # Devices of later versions must answer a search for version 1, too.
    "ST: urn:schemas-upnp-org:device:InternetGatewayDevice:1\r\n\r\n"
).encode()
_ENVELOPE: Final = (
    '<?xml version="1.0"?>\r\n<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/" '
    's:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/"><s:Body>'
    '<u:{action} xmlns:u="{kind}">{arguments}</u:{action}></s:Body></s:Envelope>\r\n'
)
_LOCATION: Final = rb"(?im)^location:[ \t]*([!-~]+)"
_ELEMENT: Final = r"<(?:\w{1,32}:)?(\w{1,64})(?:\s[^<>]{0,256})?>([^<]{0,512})(?=</)"
_SERVICES_MAX: Final = 4
_TCP: Final = 6
_WANTS_PERMANENT: Final = ("725", "402")
"""The UPnP error codes by which routers refuse a timed lease: OnlyPermanentLeasesSupported, and Invalid Args."""


def _values_of(xml: str) -> dict[str, str]:
    """Return the texts of the innermost elements, by name. Routers' XML is often not well-formed; no DTD is read."""
    return {name: text.strip().replace("&amp;", "&") for name, text in re.findall(_ELEMENT, xml)}


def _locate(base: str, url: str) -> tuple[int, str]:
    try:
        parts = urlsplit(urljoin(base, url))
        return parts.port or 80, (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    except ValueError:
        raise MappingError(Outcome.SILENT) from None


class _Service(Struct, frozen=True):
    link: RouterLink
    hop: Hop
    kind: str
    port: int
    path: str

    async def call(self, action: str, **arguments: object) -> dict[str, str]:
        """Invoke a SOAP action, and return its results or raise `MappingError`.

        Pass arguments in the standard order.
        """
        listed = "".join(f"<{name}>{value}</{name}>" for name, value in arguments.items())
        body = _ENVELOPE.format(action=action, kind=self.kind, arguments=listed).encode()
        headers = {"Content-Type": 'text/xml; charset="utf-8"', "SOAPAction": f'"{self.kind}#{action}"'}
        status, text = await self.link.http(self.hop, self.port, self.path, headers, body)
        values = _values_of(text)
        if status != 200 or "errorCode" in values:
            raise MappingError(Outcome.REFUSED, values.get("errorCode", ""))
        return values


async def map_by_upnp(link: RouterLink, request: Request, ipv4: Hop) -> Lease:
    """Find the router's services over `ipv4`, and make a mapping with the first that can; raises `MappingError`."""
    if request.hop.is_ipv6:
        found = await _discover(link, ipv4, "WANIPv6FirewallControl")
        # Most routers open a pinhole only to the address that asks; some answer over IPv4 alone.
        services = [*(replace(service, hop=request.hop) for service in found), *found]
    else:
        services = await _discover(link, ipv4, "WAN(IP|PPP)Connection")
    failures = []
    for service in services:
        try:
            return await (_open_pinhole if request.hop.is_ipv6 else _forward)(service, request)
        except MappingError as error:
            failures.append(error.outcome)
    # A router also lists WAN connections that are not in use, so their lack of an address explains nothing.
    raise MappingError(most_informative([one for one in failures if one is not Outcome.NO_ADDRESS] or failures))


async def _discover(link: RouterLink, hop: Hop, kinds: str) -> list[_Service]:
    def fits(answer: bytes) -> bool:
        return b"InternetGatewayDevice" in answer and re.search(_LOCATION, answer) is not None

    location = re.findall(_LOCATION, await link.ask(hop, _PORT, _SEARCH, fits, _GROUP))[0].decode()
    _, description = await link.http(hop, *_locate(location, ""), {}, b"")
    base = _values_of(description).get("URLBase") or location
    return [
        _Service(link, hop, one["serviceType"], *_locate(base, one.get("controlURL", "")))
        for one in map(_values_of, description.split("service>"))
        if re.fullmatch(rf"urn:[a-z-]+:service:{kinds}:[1-9]", one.get("serviceType", ""))
    ][:_SERVICES_MAX]


async def _forward(service: _Service, request: Request) -> Lease:
    address = (await service.call("GetExternalIPAddress")).get("NewExternalIPAddress", "")
    host = check_public(address, may_be_private=request.has_public_host)
    for port in outer_ports(request.outer_port, request.nonce):
        asked = replace(request, outer_port=port)
        # Some routers call the renewal of a mapping a conflict.
        if await _add(service, asked, LEASE_SECONDS) or await _look_up(service, asked):
            return Lease(host, port, LEASE_SECONDS, partial(_forward, service, asked), partial(_delete, service, asked))
    raise MappingError(Outcome.REFUSED)


def _key(request: Request) -> dict[str, object]:
    return {"NewRemoteHost": "", "NewExternalPort": request.outer_port, "NewProtocol": "TCP"}


async def _add(service: _Service, request: Request, seconds: int) -> bool:
    try:
        await service.call(
            "AddPortMapping",
            **_key(request),
            NewInternalPort=request.port,
            NewInternalClient=request.hop.local,
            NewEnabled=1,
            NewPortMappingDescription="capsa",
            NewLeaseDuration=seconds,
        )
    except MappingError as error:
        if error.outcome is Outcome.SILENT:
            raise
        return seconds > 0 and error.code in _WANTS_PERMANENT and await _add(service, request, 0)
    return True


async def _look_up(service: _Service, request: Request) -> bool | None:
    """Ask the router whether it forwards the requested external port to this node; None if it does not say."""
    try:
        found = await service.call("GetSpecificPortMappingEntry", **_key(request))
    except MappingError:
        return None
    return (found.get("NewInternalClient"), found.get("NewInternalPort")) == (request.hop.local, str(request.port))


async def _delete(service: _Service, request: Request) -> None:
    # The mapping is checked first, because a restarted router may have given the port to another computer.
    if await _look_up(service, request) is not False:
        await service.call("DeletePortMapping", **_key(request))


async def _open_pinhole(service: _Service, request: Request) -> Lease:
    """Open this computer's port in the router's IPv6 firewall. Calling this again extends the lease."""
    inner = {"InternalClient": request.hop.local, "InternalPort": request.port, "Protocol": _TCP}
    found = await service.call("AddPinhole", RemoteHost="", RemotePort=0, **inner, LeaseTime=LEASE_SECONDS)
    if not re.fullmatch("[0-9]{1,5}", number := found.get("UniqueID", "")):
        raise MappingError(Outcome.REFUSED)
    remove = partial(service.call, "DeletePinhole", UniqueID=number)
    return Lease(request.hop.local, request.port, LEASE_SECONDS, partial(_open_pinhole, service, request), remove)
