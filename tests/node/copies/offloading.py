"""Offload files on real nodes, and restart these with another timing."""

from __future__ import annotations

from capsa.client.needs.offload import FileOffloader, Offloaded
from capsa.core.ids import NodeId
from capsa.node.settings import Timing
from tests.node.network import FAST, Client, Network

PAGE_SIZE = 2_000
"""Above the pages of these small trees, and below their chunks."""


async def offload(client: Client, home: NodeId, *paths: str, undo: bool = False) -> list[Offloaded]:
    contents = await client.files.catalog.contents()
    offloader = FileOffloader(client.link, contents, home=home, undo=undo, small=PAGE_SIZE)
    return [one async for one in offloader.offload(paths)]


def timed(**seconds: float) -> Timing:
    return Timing(**{name: getattr(FAST, name) for name in FAST.__struct_fields__} | seconds)


async def restart(network: Network, name: str) -> None:
    """Let a node know how large pages are here."""
    await network.down(name)
    await network.up(name, page_size=PAGE_SIZE)
    await network.acquainted(*network.running)
