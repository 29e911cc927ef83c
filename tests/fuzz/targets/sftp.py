"""The replies of an SFTP server, and the URLs of SFTP targets."""

from __future__ import annotations

import asyncio
import re
from contextlib import suppress

from capsa.core.targets.sftp_location import parse_sftp_location
from capsa.stores.bucket.base import BucketRefusedError
from capsa.stores.targets.remote.sftp.packets import Decoder
from tests.fuzz.target import Target
from tests.stores.targets.remote.fake_sftp import FakeServer, status


def _decode(data):
    whole, decoder = list(Decoder().feed(data)), Decoder()
    assert [reply for at in range(0, len(data), 7) for reply in decoder.feed(data[at : at + 7])] == whole


async def _record_replies():
    packets = []
    async with FakeServer() as server:
        server.greeting, server.garble = b"Welcome\n", lambda packet: packets.append(packet) or packet
        await server.bucket.put("a/b", [b"data"])
        await server.bucket.get("a/b", 0, 9)
        await server.bucket.page("a", "")
        server.intercept = {"write": status(4)}.get
        with suppress(BucketRefusedError):
            await server.bucket.put("a/c", [b"data"])
    return [packets[0] + packet for packet in {packet[4]: packet for packet in packets[1:]}.values()]


def _parse(data):
    location = parse_sftp_location(data.decode(errors="surrogateescape"))
    assert parse_sftp_location(str(location)) == location
    assert not any(re.search(r"^-|[\s'\"`$\\;&|<>(){}]", word) for word in (location.user, location.host))


TARGETS = [
    Target("sftp replies", _decode, lambda: asyncio.run(_record_replies()), 1000),
    Target("sftp location", _parse, lambda: [b"sftp://ann@nas:22/~/a b/capsa-target", b"sftp://[fe80::1%lo]/a"], 1000),
]
