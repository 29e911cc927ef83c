"""List the file versions in the bin, and find out whether and until when each can be restored."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from enum import StrEnum
from functools import reduce
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import NumberedVersion, number_removed, number_versions
from capsa.client.files.blocks import block_ids
from capsa.client.link import ControlClient
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import PathView
from capsa.core.control.claims import LocateBlocks
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import BlockId
from capsa.core.messages import LIST_MAX
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError
from capsa.runtime import flat_task_group

_WALKED_AT_ONCE: Final = 8
OnSilent: TypeAlias = Callable[[frozenset[str]], None]


class BinState(StrEnum):
    """How much of a removed version can be restored."""

    WHOLE = "whole"
    PARTLY = "partly"
    GONE = "gone"
    UNKNOWN = "unknown"
    """Some blocks were not found, but a node that did not answer may have them."""


class RemovedVersion(Struct, frozen=True):
    """A version of a file that was removed, as the catalog records it."""

    version: VersionEntry
    number: int
    """The version's number in the history of its file."""
    recorded: int | None
    """The Unix time of the removal; None if the catalog head that recorded it is no longer known."""
    hidden: bool = False
    """Whether the version is only hidden by a delete marker. A hidden version never expires."""


class BlockCounts(Struct, frozen=True):
    """How many blocks of a removed version are still available, and where."""

    asked: int = 0
    """The number of blocks that were looked for."""
    here: int = 0
    """The number of blocks that the local node has."""
    elsewhere: int = 0
    """The number of blocks that only other nodes have."""
    since: int | None = None
    """The Unix time at which the first of the local blocks went into the bin; None if no block did."""
    silent: int = 0
    """The number of nodes that did not answer."""
    walked: bool = True
    """Whether the file's whole Merkle tree could be read. Blocks below a missing tree node are not counted."""
    bin_seconds: int = 0
    """How long the local node keeps blocks in its bin."""
    silent_names: frozenset[str] = frozenset()

    @property
    def found(self) -> int:
        """The number of blocks that the local node or a node that answered has."""
        return self.here + self.elsewhere

    def plus(self, other: BlockCounts) -> BlockCounts:
        """Add up the counts of two sets of blocks."""
        binned = [since for since in (self.since, other.since) if since is not None]
        return BlockCounts(
            self.asked + other.asked,
            self.here + other.here,
            self.elsewhere + other.elsewhere,
            min(binned, default=None),
            max(self.silent, other.silent),
            self.walked and other.walked,
            max(self.bin_seconds, other.bin_seconds),
            self.silent_names | other.silent_names,
        )


class BinnedVersion(Struct, frozen=True):
    """A removed version of a file, and whether it can be restored from the bin."""

    removed: RemovedVersion
    blocks: BlockCounts
    at: int | None
    """The Unix time of the removal, or else the time at which the blocks went into the local bin; None if unknown."""
    until: int | None
    """The Unix time until which the version can be restored from the local bin, unless the bin is emptied.

    None if the local node lacks some blocks, or if the version is only hidden.
    """

    @property
    def state(self) -> BinState:
        """How much of the version can be restored from the local node and the nodes that answered."""
        if self.blocks.found and self.blocks.walked and self.blocks.found == self.blocks.asked:
            return BinState.WHOLE
        return BinState.UNKNOWN if self.blocks.silent else BinState.PARTLY if self.blocks.found else BinState.GONE


def removed_versions_of(view: PathView, contents: CurrentContents) -> list[RemovedVersion]:
    """Return the removed versions of a path, newest first and without duplicates.

    A version is left out if the path has the same content again, or had it in a later version that was moved elsewhere.
    """
    present = {_content(version) for version in view.versions}
    moved = {_content(version): version.lamport for version in reversed(view.removed) if view.has_moved(version)}
    found: dict[bytes, NumberedVersion] = {}
    for one in number_removed(view):
        content = _content(one.version)
        if content not in present and moved.get(content, -1) <= one.version.lamport:
            found.setdefault(one.version.root_key, one)
    return [
        RemovedVersion(one.version, one.number, _removal_time(one.version, view, contents)) for one in found.values()
    ]


def _hidden_in(view: PathView) -> list[RemovedVersion]:
    newest = number_versions(view)[:1] if view.hidden else ()
    return [RemovedVersion(one.version, one.number, view.markers[0].mtime_ns // 10**9, hidden=True) for one in newest]


def _content(version: VersionEntry) -> tuple[object, ...]:
    return version.kind, version.size, version.digest


def _removal_time(version: VersionEntry, view: PathView, contents: CurrentContents) -> int | None:
    """Return the Unix time at which a version was removed; None unless a device's newest catalog head removed it."""
    times = []
    for removal in view.removals:
        head = contents.newest.get(removal.dot.device)
        if version.dot in removal.removed and head is not None and head.sequence == removal.dot.sequence:
            times.append(head.created)
    return min(times, default=None)


async def list_binned(
    link: ControlClient,
    contents: CurrentContents,
    prefix: str = "",
    *,
    now: float,
    after: str = "",
    shape: Shape = DEFAULT_SHAPE,
    on_silent: OnSilent = lambda names: None,
) -> AsyncIterator[BinnedVersion]:
    """Yield the removed versions of all paths that begin with `prefix`, in order, starting after the path `after`.

    Versions of which no block is found are left out, unless they were removed more recently than the bin lasts.
    `on_silent` gets the names of the nodes that did not answer, and may have blocks that were not found.
    """
    views = (view async for view in contents.scan_all(prefix, after) if view.removed or view.hidden)
    removed = (one async for view in views for one in (*_hidden_in(view), *removed_versions_of(view, contents)))
    async for batch in abatched(removed, LIST_MAX):
        for binned in await check_restorable(link, batch, now=now, shape=shape):
            recorded = binned.removed.recorded
            if binned.state is BinState.UNKNOWN:
                on_silent(binned.blocks.silent_names)
            if binned.blocks.found or (recorded is not None and recorded + binned.blocks.bin_seconds > now):
                yield binned


async def check_restorable(
    link: ControlClient, removed: Sequence[RemovedVersion], *, now: float, shape: Shape = DEFAULT_SHAPE
) -> list[BinnedVersion]:
    """Find out which blocks of up to 1,024 removed versions still exist.

    The root blocks are looked up in one request, and then the files' trees are walked. If the local node has stopped
    and does not return in time, this raises `LostConnectionError`.
    """
    roots = await ask_blocks(link, [BlockId(one.version.root) for one in removed])
    slots = asyncio.Semaphore(_WALKED_AT_ONCE)

    async def look(one: RemovedVersion, root: BlockCounts) -> BlockCounts:
        if one.version.blocks == 1 or not root.found:
            return root
        async with slots:
            return await _count_tree_blocks(link, one.version, shape)

    async with flat_task_group() as group:
        looks = [group.create_task(look(one, root)) for one, root in zip(removed, roots, strict=True)]
    return [_as_binned(one, task.result(), now) for one, task in zip(removed, looks, strict=True)]


def _as_binned(one: RemovedVersion, blocks: BlockCounts, now: float) -> BinnedVersion:
    at = one.recorded if one.recorded is not None else blocks.since
    until = None
    if blocks.walked and blocks.here == blocks.asked and not one.hidden:
        until = int((now if blocks.since is None else blocks.since) + blocks.bin_seconds)
    return BinnedVersion(one, blocks, at, until)


async def _count_tree_blocks(link: ControlClient, version: VersionEntry, shape: Shape) -> BlockCounts:
    blocks = BlockCounts()
    batch: list[BlockId] = []
    try:
        async for block in block_ids(link, version.cap, shape=shape, whole=True):
            batch.append(block)
            if len(batch) == LIST_MAX:
                blocks = blocks.plus(await _count_blocks(link, batch))
                batch.clear()
    except LostConnectionError:
        # Losing the connection to the local node must not be mistaken for a loss of the file.
        raise
    except IntegrityError, NotFoundError, UnreachableError:
        blocks = blocks.plus(BlockCounts(walked=False))
    return blocks.plus(await _count_blocks(link, batch)) if batch else blocks


async def _count_blocks(link: ControlClient, blocks: Sequence[BlockId]) -> BlockCounts:
    return reduce(BlockCounts.plus, await ask_blocks(link, blocks), BlockCounts())


async def ask_blocks(link: ControlClient, blocks: Sequence[BlockId]) -> list[BlockCounts]:
    """Ask for each of up to `LIST_MAX` blocks whether the local node, its bin or another node has the block."""
    reply = await link.ask(LocateBlocks(tuple(blocks)))
    here, elsewhere = set(reply.here), set(reply.elsewhere)
    since = dict(zip(reply.binned, reply.since, strict=False))
    names = frozenset(line.name for line in reply.silent_nodes)
    return [
        BlockCounts(
            1,
            int(index in here),
            int(index in elsewhere),
            since.get(index),
            0 if index in here else reply.silent,
            bin_seconds=reply.bin_seconds,
            silent_names=frozenset() if index in here else names,
        )
        for index in range(len(blocks))
    ]
