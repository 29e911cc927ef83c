"""A router in memory, as a `RouterLink`, with the quirks that bug reports of other programs describe."""

from __future__ import annotations

import asyncio
import re
from ipaddress import IPv6Address

from capsa.core.peers.port_mapping import Outcome
from capsa.net.router.base import Gateway, Hop, MappingError

HOP = Hop("127.0.0.1", "127.0.0.1")
PROTOCOLS = ("pcp", "pmp", "upnp")
DESCRIPTION = """<root><friendlyName>Tom & Co</friendlyName><serviceList>
<service><serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType><controlURL>/idle</controlURL></service>
<service><controlURL>
  ctl?a&amp;b </controlURL><serviceType>urn:schemas-upnp-org:service:WANPPPConnection:1</serviceType></service>
</serviceList></root>"""
"""Not well-formed, with a line that is not in use first, and a relative URL."""


class FakeRouter:
    """Its `address` is never to be dialled: no second node may learn it."""

    def __init__(self, *protocols):
        self.protocols = protocols
        self.gateway = Gateway("home", HOP)
        self.address = "203.0.113.7"
        self.table = {}
        """Computer and port, by outer port."""
        self.nonces, self.asked, self.http_port = set(), 0, 5000
        self.refuses = self.only_permanent = self.hates_renewals = False
        self.garble = lambda answer: answer
        self.awake = asyncio.Event()
        self.awake.set()

    async def find(self):
        return self.gateway

    async def ask(self, hop, port, data, fits, group=""):
        self.asked += 1
        await self.awake.wait()
        protocol = "upnp" if group else "pcp" if data[0] else "pmp"
        if protocol in self.protocols and fits(answer := self.garble(getattr(self, f"_{protocol}")(hop, data))):
            return answer
        if protocol == "pcp" and "pmp" in self.protocols and fits(answer := bytes((0, 129, 0, 1, 0, 0, 0, 0))):
            return answer
        raise MappingError(Outcome.SILENT)

    def _map(self, hop, inner, outer, seconds):
        target, port = (hop.local, int.from_bytes(inner)), int.from_bytes(outer)
        if not any(seconds):
            self.table = {port: one for port, one in self.table.items() if one != target}
        elif not self.refuses:
            assert port, "some routers cannot choose one"
            while self.table.setdefault(port, target) != target:
                port += 1
        return port.to_bytes(2)

    def _pcp(self, hop, data):
        self.nonces.add(data[24:36])
        outer = self._map(hop, data[40:42], data[42:44], data[4:8]) + IPv6Address(f"::ffff:{self.address}").packed
        return bytes((2, 129, 0, 2 * self.refuses)) + data[4:8] + bytes(16) + data[24:42] + outer

    def _pmp(self, hop, data):
        head = bytes((0, 128 + data[1], 0, 2 * self.refuses, 0, 0, 0, 0))
        if not data[1]:
            return head + bytes(map(int, self.address.split(".")))
        return head + data[4:6] + self._map(hop, data[4:6], data[6:8], data[8:]) + data[8:]

    def _upnp(self, hop, data):
        return b"HTTP/1.1 200 OK\r\nST: InternetGatewayDevice:2\r\nLocation:http://x.invalid:%d/d/\r\n" % self.http_port

    async def http(self, hop, port, path, headers, body):
        self.asked += 1
        if port != self.http_port or "upnp" not in self.protocols:
            raise MappingError(Outcome.SILENT)
        found = self._act(path, headers["SOAPAction"], body.decode()) if body else {}
        text = "".join(f'<m:{name} a="b">{value}</m:{name}>' for name, value in found.items()) if body else DESCRIPTION
        return 500 if "errorCode" in found else 200, self.garble(text.encode()).decode(errors="replace")

    def _act(self, path, action, body):
        if "GetExternalIPAddress" in action:
            return {"NewExternalIPAddress": self.address if path == "/d/ctl?a&b" else ""}
        given = dict(re.findall(r"<New(\w+)>([^<]*)", body))
        port = int(given["ExternalPort"])
        if "Add" not in action:
            if port not in self.table:
                return {"errorCode": 714}
            client, inner = self.table.pop(port) if "Delete" in action else self.table[port]
            return {"NewInternalClient": client, "NewInternalPort": inner}
        target = given["InternalClient"], int(given["InternalPort"])
        if self.refuses or (self.only_permanent and given["LeaseDuration"] != "0"):
            return {"errorCode": 606 if self.refuses else 725}
        if (self.hates_renewals and port in self.table) or self.table.setdefault(port, target) != target:
            return {"errorCode": 718}
        return {}
