"""What flows between this computer's node and the others, as it flows."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_transfers
from capsa.core.ids import NodeId, format_id
from capsa.core.meters import Meter


class Flow(Struct, frozen=True):
    """Bytes of files a second to a node and from it, in the last seconds."""

    node: str
    sending: int
    receiving: int


async def watch_traffic(connection: HomeConnection, interval: float) -> AsyncIterator[tuple[Flow, ...]]:
    """Yield the flows whenever they changed, looking every `interval` seconds: first none, and none once all rest."""
    loop, home = asyncio.get_running_loop(), connection.home.node
    meters: dict[NodeId, tuple[Meter, Meter]] = {}
    told: tuple[Flow, ...] | None = None
    while True:
        for line in await ask_transfers(connection.link):
            node = NodeId(line.node)
            if node == home:
                continue  # its own copies are not sent
            sent, received = line.copies_size + line.served_size, line.taken_size + line.fetched_size
            if node not in meters:
                first = (sent, received) if told is None else (0, 0)  # a new node began with nothing
                meters[node] = (Meter(first[0]), Meter(first[1]))
            meters[node][0].note(loop.time(), sent)
            meters[node][1].note(loop.time(), received)
        flows = tuple(
            Flow(format_id(node), round(sending.rate), round(receiving.rate))
            for node, (sending, receiving) in sorted(meters.items())
            if sending.rate or receiving.rate
        )
        if flows != told:
            told = flows
            yield flows
        await asyncio.sleep(interval)
