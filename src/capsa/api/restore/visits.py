"""Restore from holders (storage peers) that are not all online at the same time.

The restore writes the files that are available, prefetches the reachable blocks of the other files, waits for another
holder, and repeats. A holder counts as visited once its blocks have been prefetched.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from enum import Enum, auto
from pathlib import Path
from typing import Final, TypeAlias

from capsa.advice import Hint, advise, at_terminal
from capsa.api.home.connection import CommandContext, report_outage
from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.recovery import INTERNAL_PREFIX
from capsa.client.gets.order import Wanted, selected
from capsa.client.gets.prefetch import Prefetcher
from capsa.client.gets.spool import Spooled
from capsa.client.scan.walk import shown
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.gaps import Gap
from capsa.core.control.visits import ListOnlineNodes, Presence
from capsa.core.files.restore_paths import PART_SUFFIX, Selection
from capsa.core.ids import block_id, format_id
from capsa.core.members.named_nodes import NamedNode
from capsa.core.members.upgrades import advise_on_outdated
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.errors import (
    IncompleteError,
    LostConnectionError,
    NotFoundError,
    RefusedError,
    UnreachableError,
)
from capsa.platform.status import is_directory, is_symbolic_link
from capsa.runtime import Lane

OnWait: TypeAlias = Callable[[Sequence[str]], None]
"""Called with the names of the computers that a restore begins to wait for, and with none when it continues."""
OnPrefetch: TypeAlias = Callable[[Path, bool], None]
"""A callback that announces that a restore is about to download blocks in advance.

It receives the folder for the blocks, and whether all of the owner's blocks are fetched, not only the needed ones.
"""

_POLL_SECONDS: Final = 2.0
_POLLS_MAX: Final = 300
"""The number of polls after which a waiting restore retries even though no further node has come online.

A transfer may have failed, or disk space may have been freed.
"""


class Choice(Enum):
    """Why a snapshot was chosen, which decides whether a holder who is offline could change the choice."""

    NAMED = auto()
    NEWEST = auto()
    """The snapshot is the newest, overall or at a given time, in the readable part of the catalog."""
    FALLBACK = auto()
    """An older snapshot was chosen because a newer snapshot has files that cannot be read now."""


def ignore_waiting(names: Sequence[str]) -> None:
    """Ignore the notice that a restore is waiting for computers. This is the default callback."""


def ignore_prefetch(folder: Path, everything: bool) -> None:
    """Ignore the notice that blocks are being prefetched. This is the default callback."""


async def ask_presence(connection: CommandContext) -> Presence:
    """Return which nodes are online."""
    return await connection.link.ask(ListOnlineNodes())


class HolderVisits:
    """Runs one restore in rounds, collecting blocks from each holder (storage peer) as it comes online.

    If waiting is turned off, `UnreachableError` is raised instead of a wait, and a later run resumes the restore.
    """

    def __init__(
        self,
        connection: CommandContext,
        name: str,
        *,
        wait: bool,
        on_wait: OnWait,
        on_prefetch: OnPrefetch = ignore_prefetch,
    ) -> None:
        """Prepare a restore that collects blocks from each storage peer as it comes online.

        `name` is the restored path, which gives each restore its own folder for prefetched blocks. `wait` says whether
        to wait for offline peers.
        """
        self._connection = connection
        self._wait = wait
        self._on_wait = on_wait
        self._on_prefetch = on_prefetch
        self._spool_name = f".{block_id(os.fsencode(name.rstrip('/'))).hex()[:16]}{PART_SUFFIX}"
        self.blocks = Prefetcher(connection.link, connection.facts, connection.workers)
        self._spool = self.blocks.spool
        self._gaps: list[Gap] = []
        self._is_uncertain = False
        """Whether an offline holder may have a newer catalog than the catalog that is being restored."""

    async def spool_in(self, folder: Path) -> None:
        """Keep prefetched blocks in this folder from now on."""
        await self._connection.workers.run(Lane.SEAL, self._spool.add_folder, folder / self._spool_name)

    async def spool_beside(self, path: Path) -> None:
        """Keep prefetched blocks on the disk of the path that is restored."""
        await self.spool_in(await self._connection.workers.run(Lane.SEAL, _writable_beside, path))

    async def plan[T](self, read: Callable[[], Awaitable[tuple[T, Choice]]]) -> T:
        """Retry the planning function `read` until the catalog and snapshots are available; return its result.

        A restore that does not wait goes on with an incomplete catalog, as all readers do.
        """
        visited = set[bytes]()
        while True:
            before, mark = await ask_presence(self._connection), self._connection.link.gaps.mark
            try:
                found, choice = await read()
            except LostConnectionError:
                raise
            except UnreachableError:
                if visited.issuperset(one.node for one in before.offline):
                    raise
            except NotFoundError, RefusedError:
                if not await self._may_learn_more(mark):
                    raise
            else:
                self._is_uncertain = await self._may_learn_more(mark, choice)
                if not (self._is_uncertain and self._wait):
                    self._gaps = self._connection.link.gaps.since(mark)
                    return found
            visited |= await self._prefetch(before)
            await self._await_visit(before, "The catalog cannot be read yet")

    async def write(
        self,
        contents: CatalogView,
        stored_path: str,
        write_round: Callable[[], Awaitable[None]],
        wanted: Wanted = lambda version: True,
    ) -> None:
        """Restore the files under a stored path in rounds, until no file is postponed for lack of blocks.

        `write_round` writes the files that are available now, reading through `blocks`. `wanted` selects the files
        whose blocks are prefetched between rounds.
        """
        is_snapshot = not isinstance(contents, CurrentContents)
        if is_snapshot and not self._gaps:
            # The catalog has no gaps, so offline holders can only hide an interrupted backup of a revoked computer.
            self._is_uncertain = False
        self.blocks.knows_all_files = not self._is_uncertain
        visited = set[bytes]()
        while True:
            # The restore was planned with these gaps in the catalog, so they apply even if they were filled since.
            for gap in self._gaps:
                self._connection.link.gaps.note(gap)
            before = await ask_presence(self._connection)
            await write_round()
            if not (postponed := self.blocks.postponed):
                break
            problem = f"{count_of(len(postponed), 'file')} cannot be restored yet, such as {postponed[0].key}"
            nodes = {*before.online, *(one.node for one in before.offline)}
            if visited >= nodes:
                raise UnreachableError(f"{problem}: every node was asked, and blocks are missing.", self._hint(before))
            visited |= await self._prefetch(
                before, (one async for one in selected(contents, Selection(stored_path)) if wanted(one))
            )
            if self._is_uncertain:
                await self._prefetch(before)
            if not self.blocks.can_continue and not visited >= nodes:
                await self._await_visit(before, problem)
        if self._is_uncertain and await contents.is_folder(stored_path):
            await self._prefetch(before)
            if not is_snapshot:
                names = join(self._awaited(before))
                raise IncompleteError(f"The catalog is incomplete: waiting for {names}.", self._hint(before))
        else:
            await self._connection.workers.run(Lane.SEAL, self._spool.remove)

    def _unvisited(self, presence: Presence) -> list[NamedNode]:
        return [one for one in presence.offline if block_id(one.node) not in self._spool.stored[Spooled.VISIT]]

    def _awaited(self, presence: Presence) -> list[str]:
        awaited = self._unvisited(presence) or presence.offline
        return sorted(one.name or format_id(one.node)[:ID_SHOWN] for one in awaited) or ["the other nodes"]

    async def _may_learn_more(self, mark: int, choice: Choice = Choice.NEWEST) -> bool:
        """Whether an offline storage peer that has not been asked yet may have a newer catalog or snapshot.

        `mark` is the position in the log of unreadable catalogs from which entries are considered.

        The computers that wrote the missing data are not waited for, since they may be lost for good.
        """
        writers = {gap.device for gap in self._connection.link.gaps.since(mark)}
        writers |= (await self._connection.contents()).awaited
        if choice is Choice.NAMED or (choice is Choice.NEWEST and not writers):
            return False
        return any(one.node not in writers for one in self._unvisited(await ask_presence(self._connection)))

    async def _prefetch(self, presence: Presence, versions: AsyncIterator[VersionEntry] | None = None) -> set[bytes]:
        if not presence.online:
            return set()
        self._on_prefetch(self._spool.folders[-1], versions is None)
        await self._keep_records()
        visited = await self.blocks.prefetch(presence.online, versions)
        for node in visited:
            await self._connection.workers.run(Lane.SEAL, self._spool.write, Spooled.VISIT, node)
        return visited

    async def _keep_records(self) -> None:
        """Have the local node cache the metadata of snapshots and schedules, which a resumed restore needs too."""
        views = (await self._connection.contents()).scan_all(INTERNAL_PREFIX)
        async for roots in abatched((entry.root async for view in views for entry in view.snapshots), LIST_MAX):
            await self._connection.link.gather_blocks(roots)

    async def _await_visit(self, before: Presence, problem: str) -> None:
        """Wait until another node comes online or a retry is due; `UnreachableError` if waiting is off."""
        presence = await ask_presence(self._connection)
        if set(before.online).issuperset(presence.online):
            names = self._awaited(presence)
            if not self._wait:
                raise UnreachableError(f"{problem}: waiting for {join(names)}.", self._hint(presence))
            if presence.outdated:
                report_outage.get()(advise_on_outdated(presence.outdated))
            self._on_wait(names)
            for _ in range(_POLLS_MAX):
                await asyncio.sleep(_POLL_SECONDS)
                before, presence = presence, await ask_presence(self._connection)
                if not set(before.online).issuperset(presence.online):
                    break
        self._on_wait(())

    def _hint(self, presence: Presence) -> Hint:
        hint = advise_on_outdated(presence.outdated) + (
            advise("Run `capsa verify`.")
            if self._wait
            else at_terminal("Run the command again when one is online, or add --wait.")
        )
        if self.blocks.lacks_space:
            hint += "The disk is too full to keep all reachable blocks: free some space to need fewer visits."
        if any(self._spool.stored.values()):
            hint += f"The progress is saved in {shown(str(self._spool.folders[-1]))}; delete it to abandon the restore."
        return hint


def _writable_beside(path: Path) -> Path:
    """Return a path's parent, or the path itself if the parent is on another disk or cannot be written."""
    with suppress(OSError):
        is_folder = is_directory(path) and not is_symbolic_link(path)
        if is_folder and (os.path.ismount(path) or not os.access(path.parent, os.W_OK)):
            return path
    return path.parent
