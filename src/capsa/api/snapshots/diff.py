"""Tell what differs between two moments: those of snapshots, or now."""

from __future__ import annotations

from collections.abc import AsyncIterator

from capsa.client.catalog.contents import Contents
from capsa.core.catalog.scan import KeyRange
from capsa.core.snapshots.differences import Difference, Differences


async def compare(before: Contents, after: Contents, prefix: str = "") -> AsyncIterator[Difference]:
    """Yield the keys that begin with a prefix and have another content, or none, in order.

    Of two snapshots, only the pages are read that one of them lacks.
    """
    differences = Differences([*before.roots.values()], [*after.roots.values()], KeyRange.under(prefix))
    while (found := await after.drive(differences.next_one())) is not None:
        yield found
