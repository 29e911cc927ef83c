"""What a router answers."""

from __future__ import annotations

import asyncio
from itertools import count

from capsa.net.router.base import Request
from capsa.net.router.mapping import PortMapping
from tests.fuzz.target import Target
from tests.net.router.fake import HOP, PROTOCOLS, FakeRouter


async def _talk(protocol, garble):
    router = FakeRouter(protocol)
    router.garble, mapping = garble, PortMapping(router)
    await mapping.refresh(Request(HOP, 4747, 4747, bytes(12)), HOP)
    assert mapping.lease is None or 0 < mapping.lease.port < 65536
    await mapping.remove()


def _target(protocol):
    """The first byte says which answer the others replace."""

    def run(data):
        turns = count()
        asyncio.run(_talk(protocol, lambda answer: data[1:] if bytes([next(turns)]) == data[:1] else answer))

    def seeds():
        answers = []
        asyncio.run(_talk(protocol, lambda answer: answers.append(answer) or answer))
        return [bytes([turn]) + answer for turn, answer in enumerate(answers)]

    return Target(f"router by {protocol}", run, seeds, 500)


TARGETS = [_target(protocol) for protocol in PROTOCOLS]
