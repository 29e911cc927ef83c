"""Ask the node what the members publish."""

from __future__ import annotations

from capsa.client.link import ControlClient
from capsa.core.ids import NetworkId
from capsa.core.publications import ListPublications, SignedPublication


async def read_publications(link: ControlClient, network: NetworkId, *, own: bool = False) -> list[SignedPublication]:
    """Return the signed records of the members' published folders that the local node knows.

    With `own`, only this owner's records are returned, without waiting for other members.
    """
    values: list[SignedPublication] = []
    after = b""
    while True:
        reply = await link.ask(ListPublications(own, after))
        values += [SignedPublication.parse(value, network) for value in reply.values]
        if not reply.last:
            return values
        after = reply.last
