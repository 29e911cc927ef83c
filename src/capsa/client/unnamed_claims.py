"""Have the node stop counting inherited claims that cannot be repaired, and that no file or snapshot needs.

A computer that is lost in the middle of a put can leave such claims. The node cannot tell them from lost files, since
it reads no catalog. They are not released: a catalog that is found later may name them.
"""

from __future__ import annotations

from contextlib import suppress

from capsa.client.catalog.current import CurrentContents
from capsa.client.file_count import find_needed
from capsa.client.link import HomeLink
from capsa.core.batches import batched
from capsa.core.control.commands import Done
from capsa.core.control.copies import Disregard, ListStranded, Stranded
from capsa.core.messages import LIST_MAX
from capsa.errors import IntegrityError, NotFoundError, UnknownKindError, UnreachableError


async def disregard_unnamed(link: HomeLink, contents: CurrentContents) -> None:
    """Do so if there are any, and if the catalog and all snapshots can be read now."""
    with suppress(UnknownKindError, IntegrityError, NotFoundError, UnreachableError):  # an older node inherits nothing
        stranded, reply = set[bytes](), Stranded()
        while (reply := await link.ask(ListStranded(reply.part), Stranded)).part:
            stranded.update(reply.claims)
        if stranded:
            async for needed in find_needed(link, contents):
                stranded.discard(needed.claim)
        for some in batched(sorted(stranded), LIST_MAX) if not (contents.gaps or contents.awaited) else ():
            await link.ask(Disregard(tuple(some)), Done)
