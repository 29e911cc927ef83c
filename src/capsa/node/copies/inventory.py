"""Ask another node which claim parts it has."""

from __future__ import annotations

from collections.abc import AsyncIterator
from itertools import pairwise

from capsa.core.messages import LIST_MAX, Inventory, Parts
from capsa.errors import ProtocolError
from capsa.net.session import Session


async def list_parts(session: Session, *, timeout: float) -> AsyncIterator[bytes]:
    """The digests of all claim parts that a node has, in order. Raises `ProtocolError` on a list that may never end."""
    after = b""
    while True:
        reply = await session.call(Inventory(after), timeout=timeout)
        if not isinstance(reply.body, Parts):
            raise ProtocolError("A node sent an unexpected answer when asked for its claims.")
        if any(one >= other for one, other in pairwise((after, *reply.body.digests))):
            raise ProtocolError("A node lists its claims out of order: the list might never end.")
        for digest in reply.body.digests:
            yield digest
        if len(reply.body.digests) < LIST_MAX:
            return
        after = reply.body.digests[-1]
