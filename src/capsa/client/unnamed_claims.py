"""Have the node stop counting inherited claims that cannot be repaired, and that no file or snapshot needs.

A computer that is lost in the middle of a put can leave such claims. The node cannot tell them from lost files, since
it reads no catalog. They are not released: a catalog that is found later may name them.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress

from capsa.client.catalog.current import CurrentContents
from capsa.client.link import HomeLink
from capsa.client.snapshots.lookup import open_snapshot, read_snapshots
from capsa.core.batches import batched
from capsa.core.control.commands import Done
from capsa.core.control.copies import Disregard, ListStranded, Stranded
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.listing import pages_of, versions_on
from capsa.errors import IntegrityError, NotFoundError, UnknownKindError, UnreachableError


async def disregard_unnamed(link: HomeLink, contents: CurrentContents) -> None:
    """Do so if there are any, and if the catalog and all snapshots can be read now."""
    with suppress(UnknownKindError, IntegrityError, NotFoundError, UnreachableError):  # an older node inherits nothing
        stranded, reply = set[bytes](), Stranded()
        while (reply := await link.ask(ListStranded(reply.part), Stranded)).part:
            stranded.update(reply.claims)
        if stranded:
            async for claim in _named(link, contents):
                stranded.discard(claim)
        for some in batched(sorted(stranded), LIST_MAX) if not (contents.gaps or contents.awaited) else ():
            await link.ask(Disregard(tuple(some)), Done)


async def _named(link: HomeLink, contents: CurrentContents) -> AsyncIterator[bytes]:
    """Yield the claims of all versions and pages, of the catalog and of the snapshots."""
    async for _, page in contents.pages():
        yield page.claim
    async for view in contents.scan_all():
        for version in (*view.versions, *view.metadata, *view.snapshots):
            yield version.claim
    read = set[bytes]()  # snapshots share most of their leaves
    for snapshot in await read_snapshots(link, contents):
        listing = open_snapshot(link, snapshot)
        leaves, pages = await listing.drive(pages_of(snapshot.record.listing))
        for page in pages.values():
            yield page.claim
        for leaf in (leaf for leaf in leaves if leaf.child.page.id not in read):
            for version in await listing.drive(versions_on(leaf)):
                yield version.claim
        read.update(pages)
