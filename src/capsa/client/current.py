"""Read the owner's catalog as it is now, according to the heads that the home's node knows."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.client.contents import Contents
from capsa.client.link import HomeLink
from capsa.core.catalog.branches import lacks
from capsa.core.catalog.pages import Page, PageRef
from capsa.core.commands import Heads, HeadsReply
from capsa.core.heads import Head, newest, open_root
from capsa.core.ids import BlockId, NetworkId, NodeId
from capsa.core.keys import OwnerKeys
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

_PATIENCE_SECONDS: Final = 3.0
"""How long to wait for the pages of a branch on other nodes."""


class Branch(StrEnum):
    """What the catalog of an older head of a device has beside that of its newest one."""

    CONTAINED = "contained"
    BEYOND = "beyond"
    LOST = "lost"
    """No node has some of its pages."""
    AWAY = "away"


class Owner(Struct, frozen=True):
    """The owner of a catalog, and the device that writes it."""

    keys: OwnerKeys
    network: NetworkId
    device: NodeId
    copies: int
    """The network's default, which applies to catalog pages whatever the options of a put are."""


class CurrentContents(Contents):
    """The catalog according to these heads."""

    def __init__(
        self,
        link: HomeLink,
        owner: Owner,
        heads: Iterable[bytes],
        pages: dict[BlockId, Page],
        lasting: dict[BlockId, Page] | None = None,
    ) -> None:
        """Read these heads; pages are cached as for `Contents`."""
        self.copies = owner.copies
        self.heads = [Head.parse(head, owner.network) for head in heads]
        self._keys = owner.keys
        newest_heads = newest(head for head in self.heads if head.owner == owner.keys.owner)
        self.newest = {device: head for (_, device), head in newest_heads.items()}
        super().__init__(
            link, {device: open_root(head, owner.keys) for device, head in self.newest.items()}, pages, lasting
        )
        self.entries = sum(head.entries for head in self.newest.values())
        self.lamport = max((head.lamport for head in self.newest.values()), default=0)
        self.branches: dict[Head, Branch] = {}
        """Further heads of the same devices, where a device's chain has forked (`read_branches`)."""

    @property
    def all_heads(self) -> list[Head]:
        """Return the newest heads, then the others."""
        return [*self.newest.values(), *self.branches]

    def root_of(self, head: Head) -> PageRef | None:
        """Return where the catalog of one of these heads begins."""
        return open_root(head, self._keys)

    async def read_branches(self) -> CurrentContents:
        """Find out what the older heads of a device have that its newest one lacks, and read that, too; return this.

        Heads whose pages cannot be had now are left out.
        """
        for head in self.heads:
            if head.owner == self._keys.owner and head != self.newest[head.device] and head not in self.branches:
                branch = self.branches[head] = await self._compare(head)
                if branch is Branch.BEYOND:
                    self.roots[NodeId(head.digest)] = self.root_of(head)
                    self.entries += head.entries
                    self.lamport = max(self.lamport, head.lamport)
        return self

    async def _compare(self, head: Head) -> Branch:
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                missing = await self.drive(lacks(self.roots[head.device], self.root_of(head)))
        except (IntegrityError, NotFoundError):
            return Branch.LOST
        except (UnreachableError, TimeoutError):
            return Branch.AWAY
        return Branch.BEYOND if missing else Branch.CONTAINED


async def ask_heads(link: HomeLink, last: bytes = b"") -> list[bytes]:
    """Return the newest heads of the owner's devices behind the device `last`, in as many requests as necessary."""
    heads: list[bytes] = []
    while True:
        reply = await link.ask(Heads(last), HeadsReply)
        heads += reply.heads
        if not reply.last:
            return heads
        last = reply.last


async def read_contents(
    link: HomeLink,
    owner: Owner,
    pages: dict[BlockId, Page] | None = None,
    lasting: dict[BlockId, Page] | None = None,
) -> CurrentContents:
    """Return the catalog as it is now; `pages` is the cache to use, `lasting` as for `Contents`."""
    contents = CurrentContents(link, owner, await ask_heads(link), {} if pages is None else pages, lasting)
    return await contents.read_branches()
