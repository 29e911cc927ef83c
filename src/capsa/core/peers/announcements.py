"""The names under which nodes announce themselves in a local network (multicast DNS, RFC 6762).

A name is the base32 of a nonce (8 bytes), the host (16, IPv4 mapped), the port (2) and a tag (12). The tag is keyed by
the network's secret, over the day and all before it: members recognise each other, and others do not see which nodes
belong to the same network. A copied name leads nowhere else, and is void two days later.
"""

from __future__ import annotations

import base64
import hmac
from typing import Final

from blake3 import blake3

from capsa.core.keys import Label, derive

NONCE_SIZE: Final = 8
HOST_SIZE: Final = 16
_TAG_SIZE: Final = 12
_TEXT_SIZE: Final = 61
"""The length in characters of the name under which a node announces itself. DNS allows 63."""
_DAY_SECONDS: Final = 86400


class Announcer:
    """Encodes and verifies the multicast DNS names by which a network's nodes find each other on a LAN.

    A host is an IPv6 address, maybe a mapped IPv4 one, as 16 bytes. `now` is in Unix seconds.
    """

    def __init__(self, secret: bytes) -> None:
        self._key = derive(secret, Label.LAN)

    def name(self, host: bytes, port: int, *, nonce: bytes, now: float) -> str:
        """Encode a node's host and port as the multicast DNS name that it announces on the local network.

        `nonce` is random, and new for each name.
        """
        assert len(nonce) == NONCE_SIZE and len(host) == HOST_SIZE
        said = nonce + host + port.to_bytes(2, "big")
        return base64.b32encode(said + self._tag(said, int(now // _DAY_SECONDS))).decode().rstrip("=").lower()

    def read(self, name: str, now: float) -> tuple[bytes, int] | None:
        """Decode the host and port in a node's multicast DNS name; None if it is of another network, or outdated."""
        if len(name) != _TEXT_SIZE:
            return None
        try:
            data = base64.b32decode(name.upper() + "=" * (-_TEXT_SIZE % 8))
        except ValueError:
            return None
        said, tag = data[:-_TAG_SIZE], data[-_TAG_SIZE:]
        today = int(now // _DAY_SECONDS)
        if not any(hmac.compare_digest(tag, self._tag(said, day)) for day in (today, today - 1, today + 1)):
            return None
        return said[NONCE_SIZE:-2], int.from_bytes(said[-2:], "big")

    def _tag(self, said: bytes, day: int) -> bytes:
        return blake3(day.to_bytes(8, "big", signed=True) + said, key=self._key).digest(_TAG_SIZE)
