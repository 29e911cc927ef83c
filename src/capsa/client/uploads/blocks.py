"""Store, fetch and free the chunks and records of multipart uploads, which wait unclaimed under an upload's claim id.

They are in no journal of unfinished puts. A node keeps them until the owner releases that id, or for seven days.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from capsa.client.claim.signer import Block, store_small_blocks
from capsa.client.commit.recorder import Recorder
from capsa.client.link import ControlClient
from capsa.core.batches import BATCH_MAX, batched
from capsa.core.control.catalog import FindReleased
from capsa.core.control.commands import Route
from capsa.core.control.uploads import FindLocal
from capsa.core.files.pages import BlockRef
from capsa.core.ids import ClaimId
from capsa.core.messages import LIST_MAX
from capsa.core.uploads import NoUploadError, PartContent, UploadOptions, open_record, seal_record
from capsa.errors import CapsaError, NotFoundError
from capsa.runtime import in_parallel
from capsa.suppression import suppress_and_log

_DOWNLOADED_AT_ONCE: Final = 4 * BATCH_MAX


async def store_record(
    link: ControlClient,
    claim: ClaimId,
    record: UploadOptions | PartContent,
    *,
    secret: bytes,
    copies: int,
    route: Route = Route.HOME,
    may_use_reserve: bool = False,
) -> BlockRef:
    """Encrypt and store a record of an upload, and return the reference to it."""
    reference, sealed = seal_record(secret, record)
    block = Block(reference.id, memoryview(sealed))
    await store_small_blocks(link, claim, copies, [block], record=may_use_reserve, route=route)
    return reference


async def fetch_records[R: (UploadOptions, PartContent)](
    link: ControlClient, kind: type[R], references: Sequence[BlockRef]
) -> list[R]:
    """Fetch and decrypt records of an upload, from any node. Raises like `fetch_blocks`."""
    records: list[R] = []
    for some in batched(references, LIST_MAX):
        blocks = await link.fetch_several([one.id for one in some]) if len(some) > 1 else {}
        if left := [one for one in some if one.id not in blocks]:
            blocks |= zip((one.id for one in left), await fetch_blocks(link, left), strict=True)
        records += [open_record(kind, one, blocks[one.id]) for one in some]
    return records


async def fetch_blocks(link: ControlClient, references: Sequence[BlockRef]) -> list[memoryview]:
    """Fetch blocks of an upload, from any node.

    Raises `NoUploadError` if no node has one of them, and `UnreachableError` if an offline node may have it.
    """
    try:
        return await in_parallel(lambda one: link.fetch(one.id, one.length), references)
    except NotFoundError:
        raise NoUploadError from None


async def find_absent(link: ControlClient, chunks: Iterable[BlockRef]) -> list[BlockRef]:
    """Return the chunks that the local node does not store, each once."""
    absent: list[BlockRef] = []
    for some in batched({chunk.id: chunk for chunk in chunks}.values(), LIST_MAX):
        present = set((await link.ask(FindLocal(tuple(chunk.id for chunk in some)))).indexes)
        absent += [chunk for index, chunk in enumerate(some) if index not in present]
    return absent


async def download_absent(link: ControlClient, claim: ClaimId, chunks: Iterable[BlockRef]) -> None:
    """Store an upload's chunks on the local node, which can claim only blocks that it has."""
    for some in batched(await find_absent(link, chunks), _DOWNLOADED_AT_ONCE):
        blocks = [Block(chunk.id, data) for chunk, data in zip(some, await fetch_blocks(link, some), strict=True)]
        await store_small_blocks(link, claim, 0, blocks, spread=False)


async def free_blocks(recorder: Recorder, claims: Sequence[ClaimId]) -> None:
    """Have all nodes delete the unclaimed blocks of uploads that are over. An offline node does so when it returns."""
    with suppress_and_log(CapsaError, reason="The blocks only take disk space until the upload expires."):
        await recorder.release(claims)


async def free_blocks_once(recorder: Recorder, claims: Sequence[ClaimId]) -> None:
    """Free the blocks of those uploads for which no host has done so yet."""
    for some in batched(claims, LIST_MAX):
        released = set((await recorder.link.ask(FindReleased(tuple(some)))).indexes)
        await recorder.release([claim for index, claim in enumerate(some) if index not in released])
