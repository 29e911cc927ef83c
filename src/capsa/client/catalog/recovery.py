"""Recover on a new device: learn the owner's catalogs from the other members, and find out which can be read."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from capsa.client.catalog.contents import CatalogPageCache
from capsa.client.catalog.current import CurrentContents, Owner, ask_heads
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.heads import Head
from capsa.core.control.catalog import (
    FetchRemoteHeads,
    RemoteHeads,
    SyncWithMembers,
)
from capsa.core.ids import BlockId, NetworkId, NodeId, OwnerId
from capsa.core.messages import LIST_MAX, Request
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

ANSWERS_WANTED: Final = 3
"""The number of members that should answer during a recovery. Fewer members could withhold the newest catalogs."""
INTERNAL_PREFIX: Final = ".capsa-"
"""The prefix of the stored paths of capsa's internal files, such as snapshot records."""
_LOST: Final = (IntegrityError, NotFoundError, UnreachableError)


class Recovered(Struct, frozen=True):
    """The result of recovering the owner's catalogs on a new computer."""

    answered: int
    """The number of other members that answered."""
    others: int
    """The total number of other members."""
    paths: int
    """The number of stored paths in the recovered catalogs."""
    fallen_back: tuple[NodeId, ...]
    """The devices for which an earlier catalog is read, because the newest catalog is unavailable."""
    unreadable: tuple[NodeId, ...]
    """The devices for which no complete catalog can be read."""
    behind: tuple[NodeId, ...]
    """The unrevoked devices that are known to have a newer catalog than any that was found."""
    lost_catalogs: tuple[str, ...] = ()
    """The names of the revoked computers whose newest catalogs no member has in full, unless acknowledged."""
    computers: int = 0
    """How many of the owner's other computers answered."""
    silent: tuple[str, ...] = ()
    """The names of the owner's other computers that did not answer."""
    answering: frozenset[OwnerId] = frozenset()
    """The members that answered."""

    @property
    def is_whole(self) -> bool:
        """Whether each newest catalog that is known to exist can be read in full, unless its loss was acknowledged."""
        return not (self.unreadable or self.fallen_back or self.behind or self.lost_catalogs)


async def recover(link: ControlClient, owner: Owner, pages: CatalogPageCache | None = None) -> Recovered:
    """Collect the owner's catalog heads from all reachable members, and read the newest available catalogs.

    A repeated call asks again, and may find more. This computer's own catalog is never read from an earlier head,
    because its next commit would be built on that head. `pages` is an optional cache that keeps the pages that were
    read.
    """
    heard = await link.ask(SyncWithMembers())
    lines, last = list(heard.heads), heard.last
    while last:
        more = await link.ask(SyncWithMembers(last))
        lines, last = lines + list(more.heads), more.last
    pages = pages or CatalogPageCache()
    heads = [Head.parse(line.newest, owner.network) for line in lines]
    await ask_heads(link, may_be_stale=True)
    missing = link.gaps.missing_heads
    lost = [head for head in heads if head.device == owner.device and not await _can_read(link, owner, head, pages)]
    contents = CurrentContents(link, owner, [head.signed for head in heads if head not in lost], pages)
    await contents.read(one for one in missing if one.revoked)
    gaps = contents.open_gaps()
    fallen_back = [device for device in gaps if contents.partial[device]]
    unreadable = [*(head.device for head in lost), *(device for device in gaps if device not in fallen_back)]
    records = [BlockId(entry.root) async for view in contents.scan_all(INTERNAL_PREFIX) for entry in view.snapshots]
    # Fetch the snapshot records now, so that snapshots can be listed while the other nodes are offline.
    for some in batched(records, LIST_MAX):
        await link.gather_blocks(some)
    return Recovered(
        answered=len(heard.answered),
        others=heard.others,
        paths=await _count_paths(contents),
        fallen_back=tuple(fallen_back),
        unreadable=tuple(unreadable),
        behind=tuple(NodeId(one.device) for one in missing if not one.revoked),
        lost_catalogs=tuple(one.computer for one in contents.lost_catalogs),
        computers=heard.computers,
        silent=tuple(one.called for one in heard.silent),
        answering=frozenset(map(OwnerId, heard.answered)),
    )


async def _can_read(link: ControlClient, owner: Owner, head: Head, pages: CatalogPageCache) -> bool:
    """Whether all pages of a catalog are available."""
    try:
        await _count_paths(CurrentContents(link, owner, [head.signed], pages))
    except _LOST:
        return False
    return True


async def _count_paths(contents: CurrentContents) -> int:
    count = 0
    async for _ in contents.scan():
        count += 1
    return count


async def ask_remote_heads(
    link: ControlClient, network: NetworkId, question: Callable[[bytes], Request[RemoteHeads]] = FetchRemoteHeads
) -> tuple[RemoteHeads, list[Head]]:
    """Ask the other nodes for the owner's catalog heads, as a new computer would.

    Return the first reply and the heads.

    The reply says who answered. `question` builds the request for the heads after a given device id.
    """
    reply = first = await link.ask(question(b""))
    heads = list(reply.heads)
    while reply.last:
        reply = await link.ask(question(reply.last))
        heads += reply.heads
    return first, [Head.parse(signed, network) for signed in heads]
