"""Store many small files through the client, made up rather than read from a folder."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.client.claim.signer import Block, OpenClaim, store_small_blocks
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.encode.sealer import SealedFile
from capsa.client.scan.jobs import Job
from capsa.client.scan.sources import Source
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import ClaimItem
from capsa.core.files.tree import Metadata, inline_root, seal_page

_TOGETHER: Final = 1024
AROUND: Final = 10
"""Files that change together."""
_SPREAD: Final = 7919
"""A prime: so the places are all over the catalog."""


def path_of(number: int) -> str:
    """Return where a file lies: a thousand are in a folder."""
    return f"files/{number // 1000:04}/a file of the user {number:07}.txt"


async def fill(connection: CommandContext, files: int) -> None:
    """Add so many files."""
    for some in batched(range(files), _TOGETHER):
        await _add(connection, some, 0)


async def change(connection: CommandContext, files: int, places: int, turn: int) -> None:
    """Give new content to `AROUND` files at each of so many places, which lie far from each other."""
    for place in range(places):
        first = (turn * places + place) * _SPREAD % files
        await _add(connection, range(first, min(first + AROUND, files)), turn + 1)


async def _add(connection: CommandContext, numbers: Sequence[int], content: int) -> None:
    files, owner = connection.files(), connection.owner()
    recorder = files.recorder
    items: list[ClaimItem] = []
    blocks: list[Block] = []
    entries: list[VersionEntry] = []
    openings = await files.journal.open([Job(path_of(number), _unread) for number in numbers], private=False)
    for number, opening in zip(numbers, openings, strict=True):
        root = inline_root(Metadata(f"{number}", "text/plain", number, 0o644), b"%d %d" % (number, content))
        page = seal_page(owner.keys.convergence, root)
        claim = opening.claim
        blocks.append(Block(page.id, memoryview(page.block)))
        items.append(OpenClaim(claim, owner.copies, 0, [blocks[-1].sized]))
        entries.append(SealedFile.of(root, page).entry(path_of(number), items[-1], blocks=1))
    await store_small_blocks(recorder.link, items[0].id, owner.copies, blocks)
    await recorder.signer.commit_all(items)

    async def publish(transaction: CatalogTransaction) -> None:
        for entry in entries:
            transaction.add_version(entry)
        views = await transaction.before.look_up_all(entry.key for entry in entries if content)
        for view in views.values():
            transaction.remove(view.path, view.versions[:1])
        await transaction.publish()

    await recorder.transact(publish)


def _unread() -> Source:
    raise AssertionError("The journal does not open a file.")
