"""Map a port by PCP (RFC 6887), which also opens IPv6 firewalls, or by its predecessor NAT-PMP (RFC 6886)."""

from __future__ import annotations

import struct
from contextlib import suppress
from functools import partial
from ipaddress import IPv6Address
from typing import Final

from msgspec.structs import replace

from capsa.core.peers.port_mapping import LEASE_SECONDS, Outcome
from capsa.net.router.base import Lease, MappingError, Request, RouterLink, check_public

PORT: Final = 5351
_ANSWER: Final = 0x80
_UNSUPPORTED_VERSION: Final = 1
_NOT_AUTHORIZED: Final = 2

_PCP, _MAP, _TCP = 2, 1, 6
_PCP_REQUEST: Final = struct.Struct("!BB2xI16s12sB3xHH16s")  # sections 7.1 and 11.1
_PCP_ANSWER: Final = struct.Struct("!BBxBI16x12sB3xHH16s")
_PCP_FAILURES: Final = {7: Outcome.NO_ADDRESS, 12: Outcome.DOUBLE_NAT}  # NETWORK_FAILURE, ADDRESS_MISMATCH

_PMP, _TELL_ADDRESS, _MAP_TCP = 0, 0, 2
_PMP_REQUEST: Final = struct.Struct("!BB2xHHI")  # section 3.3
_PMP_FAILURES: Final = {_UNSUPPORTED_VERSION: Outcome.SILENT, 3: Outcome.NO_ADDRESS}


async def map_by_pcp(link: RouterLink, request: Request) -> Lease:
    """Create or renew a port mapping with PCP. Raises `MappingError`."""
    result, seconds, port, outer = await _ask_pcp(link, request, LEASE_SECONDS)
    ipv4 = outer.ipv4_mapped
    if result or not port or not seconds:
        # miniupnpd reports its external address even in a refusal, and a private address explains the failure.
        if ipv4 is not None and not ipv4.is_unspecified:
            check_public(ipv4.packed)
        raise MappingError(_PCP_FAILURES.get(result, Outcome.REFUSED))
    remove = partial(_remove_by_pcp, link, request)
    try:
        host = (
            request.hop.local
            if request.hop.is_ipv6
            else check_public(str(ipv4), may_be_private=request.has_public_host)
        )
    except MappingError:
        with suppress(MappingError):
            await remove()
        raise
    return Lease(host, port, seconds, partial(map_by_pcp, link, replace(request, outer_port=port)), remove)


async def _remove_by_pcp(link: RouterLink, request: Request) -> None:
    result, *_ = await _ask_pcp(link, replace(request, outer_port=0), 0)
    # miniupnpd 2.3.1 refuses to delete a pinhole, but accepts shortening its lease to one second.
    if result == _NOT_AUTHORIZED and request.hop.is_ipv6:
        await _ask_pcp(link, request, 1)


async def _ask_pcp(link: RouterLink, request: Request, seconds: int) -> tuple[int, int, int, IPv6Address]:
    """Send a PCP MAP request, and return the result code, the granted lifetime, and the external port and address."""
    hop, subject = request.hop, (request.nonce, _TCP, request.port)
    # No outer address is suggested: miniupnpd refuses one that it no longer has.
    local, outer = map(IPv6Address, (hop.local, "::") if hop.is_ipv6 else (f"::ffff:{hop.local}", "::ffff:0.0.0.0"))

    def fits(answer: bytes) -> bool:
        if len(answer) >= 4 and answer[3] == _UNSUPPORTED_VERSION:
            return True
        fields = _PCP_ANSWER.unpack_from(answer) if len(answer) >= _PCP_ANSWER.size else ()
        return fields[:2] == (_PCP, _ANSWER | _MAP) and fields[4:7] == subject

    data = _PCP_REQUEST.pack(_PCP, _MAP, seconds, local.packed, *subject, request.outer_port, outer.packed)
    answer = await link.ask(hop, PORT, data, fits)
    if answer[3] == _UNSUPPORTED_VERSION:
        raise MappingError(Outcome.SILENT)
    _, _, result, granted, *_, port, address = _PCP_ANSWER.unpack_from(answer)
    return result, granted, port, IPv6Address(address)


async def map_by_pmp(link: RouterLink, request: Request) -> Lease:
    """Create or renew an IPv4 port mapping with NAT-PMP. Raises `MappingError`."""

    async def ask(data: bytes, size: int) -> bytes:
        def fits(answer: bytes) -> bool:
            # A complete answer to a mapping request must repeat the request's internal port.
            is_whole = len(answer) >= size and answer[8:].startswith(data[4:6])
            return answer[:2] == bytes((_PMP, _ANSWER | data[1])) and (is_whole or any(answer[2:4]))

        answer = await link.ask(request.hop, PORT, data, fits)
        if result := int.from_bytes(answer[2:4], "big"):
            raise MappingError(_PMP_FAILURES.get(result, Outcome.REFUSED))
        return answer[8:size]

    async def map_for(outer_port: int, seconds: int) -> bytes:
        return await ask(_PMP_REQUEST.pack(_PMP, _MAP_TCP, request.port, outer_port, seconds), 16)

    host = check_public(await ask(bytes((_PMP, _TELL_ADDRESS)), 12), may_be_private=request.has_public_host)
    port, seconds = struct.unpack("!2xHI", await map_for(request.outer_port, LEASE_SECONDS))
    if not port or not seconds:
        raise MappingError(Outcome.REFUSED)
    renew = partial(map_by_pmp, link, replace(request, outer_port=port))
    return Lease(host, port, seconds, renew, partial(map_for, 0, 0))
