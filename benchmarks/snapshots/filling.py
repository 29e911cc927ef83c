"""Store many small files through the client, made up rather than read from a folder."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from blake3 import blake3
from msgspec.structs import replace

from capsa.api.home.connection import HomeConnection
from capsa.client.catalog.recorder import CatalogTransaction
from capsa.client.catalog.writer import UNPLACED
from capsa.client.puts.jobs import Job
from capsa.client.puts.sealer import Block
from capsa.client.puts.sources import Source
from capsa.client.puts.upload import keep_small
from capsa.core.batches import batched
from capsa.core.catalog.entries import RemovalEntry, VersionEntry
from capsa.core.claims import ClaimItem
from capsa.core.files.pages import Kind
from capsa.core.files.tree import Metadata, inline_root, seal_page

_TOGETHER: Final = 1024
AROUND: Final = 10
"""Files that change together."""
_SPREAD: Final = 7919
"""A prime: so the places are all over the catalog."""


def key_of(number: int) -> str:
    """Return where a file lies: a thousand are in a folder."""
    return f"files/{number // 1000:04}/a file of the user {number:07}.txt"


async def fill(connection: HomeConnection, files: int) -> None:
    """Add so many files."""
    for some in batched(range(files), _TOGETHER):
        await _add(connection, some, 0)


async def change(connection: HomeConnection, files: int, places: int, turn: int) -> None:
    """Give new content to `AROUND` files at each of so many places, which lie far from each other."""
    for place in range(places):
        first = (turn * places + place) * _SPREAD % files
        await _add(connection, range(first, min(first + AROUND, files)), turn + 1)


async def _add(connection: HomeConnection, numbers: Sequence[int], content: int) -> None:
    files, owner = connection.files(), connection.owner()
    recorder = files.recorder
    items: list[ClaimItem] = []
    blocks: list[Block] = []
    entries: list[VersionEntry] = []
    openings = await files.journal.open([Job(key_of(number), _unread) for number in numbers], private=False)
    for number, opening in zip(numbers, openings, strict=True):
        root = inline_root(Metadata(f"{number}", "text/plain", number, 0o644), b"%d %d" % (number, content))
        page = seal_page(owner.keys.convergence, root)
        claim = opening.claim
        blocks.append(Block(page.id, memoryview(page.block)))
        items.append(ClaimItem(claim, owner.copies, 0, (page.id,), (len(page.block),)))
        entries.append(
            VersionEntry(
                key=key_of(number),
                dot=UNPLACED,
                lamport=0,
                kind=Kind.FILE,
                size=root.size,
                media_type=root.media_type,
                mtime_ns=root.mtime_ns,
                root=page.id,
                root_key=page.key,
                claim=claim,
                digest=blake3(root.inline).digest(),
                blocks=1,
                copies=owner.copies,
                retain_until=0,
            )
        )
    await keep_small(recorder.link, items[0].claim, owner.copies, blocks)
    await recorder.signer.commit_all(items)

    async def publish(transaction: CatalogTransaction) -> None:
        new = [
            replace(entry, dot=transaction.dot(index), lamport=transaction.lamport)
            for index, entry in enumerate(entries)
        ]
        if not content:
            await transaction.publish(new)
            return
        views = await transaction.before.look_up_all(entry.key for entry in entries)
        old = [view.versions[0] for view in views.values() if view.versions]
        removals = [
            RemovalEntry(entry.key, transaction.dot(index), transaction.lamport, (entry.dot,))
            for index, entry in enumerate(old, start=len(new))
        ]
        await transaction.publish([*new, *removals], ended=[entry.claim for entry in old])

    await recorder.transact(publish)


def _unread() -> Source:
    raise AssertionError("The journal does not open a file.")
