"""Recover on a new device: learn the owner's catalogs from the other members, and find out which can be read."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from capsa.client.catalog.contents import LastingPages
from capsa.client.catalog.current import CurrentContents, Owner
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.heads import Head
from capsa.core.control.catalog import Gather, Gathered, HearAll, HeardAll, HeardElsewhere, HearElsewhere
from capsa.core.ids import BlockId, NetworkId, NodeId
from capsa.core.messages import LIST_MAX, Message
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

ANSWERS_WANTED: Final = 3
"""If fewer members answer, these could hide the newest catalogs."""
OWN_FILES: Final = ".capsa-"
"""How the keys of the small files begin that stand for snapshots."""
_LOST: Final = (IntegrityError, NotFoundError, UnreachableError)


class Recovered(Struct, frozen=True):
    """The result of a recovery.

    `answered` counts the owners that did, of `others` there are; `keys` the keys that can be read. For the devices in
    `fallen_back`, an earlier catalog is read, since the newest is unavailable; for those in `unreadable`, none can be.
    The devices in `behind` have newer catalogs than any that was found.
    """

    answered: int
    others: int
    keys: int
    fallen_back: tuple[NodeId, ...]
    unreadable: tuple[NodeId, ...]
    behind: tuple[NodeId, ...]
    lost_catalogs: tuple[str, ...] = ()
    """The names of the revoked computers whose newest catalogs no member has in full, unless acknowledged."""
    computers: int = 0
    """How many of the owner's other computers answered."""
    silent: tuple[str, ...] = ()
    """The names of the owner's other computers that did not."""


async def recover(link: ControlClient, owner: Owner, pages: LastingPages | None = None) -> Recovered:
    """Ask all members that can be reached, and read the newest catalogs, or the ones before if these are unavailable.

    A repeat asks again, and may find more. This home's own catalog is never read from an earlier head, since its next
    entries would be built on that. What is read stays in the cache `pages`, if the caller gives one.
    """
    heard = await link.ask(HearAll(), HeardAll)
    lines, last = list(heard.heads), heard.last
    while last:
        more = await link.ask(HearAll(last), HeardAll)
        lines, last = lines + list(more.heads), more.last
    pages = pages or LastingPages()
    heads = [Head.parse(line.newest, owner.network) for line in lines]
    lost = [head for head in heads if head.device == owner.device and not await _can_read(link, owner, head, pages)]
    contents = await CurrentContents(link, owner, [head.signed for head in heads if head not in lost], pages).read()
    fallen_back = [device for device in contents.gaps if contents.partial[device]]
    unreadable = [*(head.device for head in lost), *(device for device in contents.gaps if device not in fallen_back)]
    records = [BlockId(entry.root) async for view in contents.scan_all(OWN_FILES) for entry in view.snapshots]
    for some in batched(records, LIST_MAX):  # so that snapshots are listed while the others are off
        await link.ask(Gather(tuple(some)), Gathered)
    return Recovered(
        answered=len(heard.answered),
        others=heard.others,
        keys=await _count_paths(contents),
        fallen_back=tuple(fallen_back),
        unreadable=tuple(unreadable),
        behind=tuple(NodeId(line.device) for line in heard.behind),
        lost_catalogs=tuple(one.computer for one in contents.lost_catalogs),
        computers=heard.computers,
        silent=tuple(one.called for one in heard.silent),
    )


async def _can_read(link: ControlClient, owner: Owner, head: Head, pages: LastingPages) -> bool:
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


async def hear_elsewhere(
    link: ControlClient, network: NetworkId, question: Callable[[bytes], Message] = HearElsewhere
) -> tuple[HeardElsewhere, list[Head]]:
    """Have the other nodes send the owner's heads, as to a new computer; return who answered, and the heads.

    `question` makes the request for the heads after a device.
    """
    reply = first = await link.ask(question(b""), HeardElsewhere)
    heads = list(reply.heads)
    while reply.last:
        reply = await link.ask(question(reply.last), HeardElsewhere)
        heads += reply.heads
    return first, [Head.parse(signed, network) for signed in heads]
