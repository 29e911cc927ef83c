"""The way to a home: through its running node, or as its node for as long as it takes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import ExitStack, asynccontextmanager, closing, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypeAlias

from capsa.api.home.folder import DataDirectory
from capsa.api.home.read_ahead import ReadAheadBudget
from capsa.api.home.running_node import (
    RETRY_SECONDS,
    START_SECONDS,
    OnSilent,
    attempts,
    join_node,
    join_serving,
    link_to_node,
    no_node,
)
from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.client.catalog.cache import CatalogCache
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents, Owner, ask_heads
from capsa.client.catalog.spent import SpentIndex
from capsa.client.commit.queue import CommitQueue
from capsa.client.link import PATIENCE_SECONDS, ControlClient
from capsa.core.control.commands import Greet, Greeted
from capsa.core.keys import OwnerKeys
from capsa.errors import HomeInUseError, UnknownKindError
from capsa.net.session import Session
from capsa.platform.space import disk_space
from capsa.runtime import flat_task_group

if TYPE_CHECKING:
    from capsa.client.gets.reader import FileReader
    from capsa.client.listings.snapshots import StoredSnapshot
    from capsa.client.puts.file_writer import FileWriter
    from capsa.core.members.roster import Roster

SETTLE_SECONDS: Final = 5.0
"""How long a program that runs without a node looks for members first."""
_ADMISSION_POLL_SECONDS: Final = 0.1

Unlock: TypeAlias = Callable[[DataDirectory, ControlClient], Awaitable[OwnerKeys]]
"""Opens a home's keystore, by way of its node where that keeps the keys open; `LockedError` if it cannot."""


@dataclass(frozen=True, slots=True)
class CommandContext:
    """A home, the line to its node, what that node said of itself, and the owner's keys if they were opened."""

    home: DataDirectory
    link: ControlClient
    facts: Greeted
    workers: ThreadWorkers
    opened: OwnerKeys | None = field(default=None, repr=False)
    clock: SystemClock = field(default_factory=SystemClock)
    entropy: SystemEntropy = field(default_factory=SystemEntropy)
    file_workers: ThreadWorkers = field(default_factory=ThreadWorkers)
    """Those of open files: `workers` may wait for one of them, as when it is stored under another key."""
    room: ReadAheadBudget = field(default_factory=ReadAheadBudget)
    """What open files may hold in memory."""
    catalog: CatalogCache = field(default_factory=CatalogCache, repr=False)
    commits: CommitQueue = field(default_factory=CommitQueue, repr=False)
    snapshots: dict[frozenset[object], list[StoredSnapshot]] = field(default_factory=dict, repr=False)
    """Those of the catalog that was read last, by the roots of its trees. They hold keys, as the `catalog` does."""
    view: CatalogView | None = field(default=None, repr=False)
    """The files to read in place of the current catalog: those of a snapshot, or of another member's folder."""
    covered: tuple[str, ...] = ()
    """The folders that the snapshots of the `view` show, unless they show everything."""

    @property
    def keys(self) -> OwnerKeys:
        """Return the owner's keys, which `connect_home` was asked to open."""
        assert self.opened is not None
        return self.opened

    def owner(self) -> Owner:
        """Return the owner whose catalog this home writes."""
        facts = self.facts
        return Owner(self.keys, self.home.network, self.home.node, facts.copies, facts.raised_by, facts.lowered)

    async def contents(self) -> CurrentContents:
        """Read the catalog as it is now."""
        return await self.catalog.read(self.link, self.owner(), await ask_heads(self.link))

    async def roster(self) -> Roster:
        """Read who the members are. A node of capsa 0.1.0 cannot tell: then it is what the home's own papers say."""
        from capsa.client.members import read_roster, roster_of  # here, since most commands need none

        try:
            return await read_roster(self.link, self.home.network)
        except UnknownKindError:
            return roster_of(self.home.network, self.home.credentials().statements)

    async def shown(self) -> CatalogView:
        """Return the files to read: the `view`, by default the catalog as it is now."""
        return self.view or await self.contents()

    def files(self) -> FileWriter:
        """Return what puts files, and writes the catalog."""
        from capsa.client.puts.file_writer import FileWriter  # here, since most commands only read

        owner, pages = self.owner(), self.catalog.pages
        return FileWriter(
            self.link, owner, workers=self.workers, clock=self.clock, entropy=self.entropy, packs=True, pages=pages
        )

    def reader(self, *, listed: bool = False, workers: ThreadWorkers | None = None) -> FileReader:
        """Return what reads files by their caps. A missing block of a file that is `listed` in the catalog is lost."""
        from capsa.client.gets.blocks import RequiredBlocks
        from capsa.client.gets.reader import FileReader

        return FileReader(RequiredBlocks(self.link) if listed else self.link, workers=workers or self.workers)


@asynccontextmanager
async def connect_home(
    root: Path,
    *,
    unlock: Unlock | None = None,
    settle: float = 0.0,
    on_lost: Callable[[], None] = lambda: None,
    on_silent: OnSilent = lambda _: None,
) -> AsyncIterator[CommandContext]:
    """Connect to the home's node; without a running one, be a node that does not listen for as long.

    `unlock` opens the owner's keys. `settle` is how many seconds a node of our own may take to be admitted and to meet
    a member. `on_lost` is called when the line to the node is lost, before waiting for it; `on_silent` when a node that
    runs does not answer for some seconds, with what is raised if it never does. Raises `HomeError`, and what
    `unlock` raises. Other programs that joined this node are served until they pause, unless this one fails; then one
    of them is the node.

    A home whose disk cannot be written can be read, as far as its files lie there: see `capsa.api.home.read_only`.
    A program that changes the catalog also enters `capsa.api.publications.renewal.renewing`.
    """
    home = DataDirectory.open(root)
    with ExitStack() as copied, closing(ThreadWorkers()) as workers:
        async with flat_task_group() as group:
            done = asyncio.Event()
            joined = await join_node(home, on_silent)
            lasting = joined is not None and joined[1].serving
            if joined is None and is_read_only(home):
                from capsa.api.home.read_only import writable_copy  # here, since it is rarely needed

                home, settle = copied.enter_context(writable_copy(home)), 0.0
                group.create_task(_serve_until(home, workers, done, read_only=True))
            elif not lasting:
                group.create_task(_serve_until(home, workers, done))
            session, facts = joined or await _join_patiently(home)
            link = link_to_node(home, session, patience=PATIENCE_SECONDS, on_lost=on_lost)
            catalog, commits = CatalogCache(SpentIndex(home.root)), CommitQueue()
            try:
                keys = None if unlock is None else await unlock(home, link)
                facts = facts if lasting else await _settled(link, facts, settle)
                with closing(ThreadWorkers()) as file_workers:
                    yield CommandContext(
                        home, link, facts, workers, keys, file_workers=file_workers, catalog=catalog, commits=commits
                    )
            finally:
                await commits.close()
                catalog.clear()
                link.close()
                done.set()


def is_read_only(home: DataDirectory) -> bool:
    """Whether the disk that a home lies on takes no changes."""
    return disk_space(home.root).read_only


@asynccontextmanager
async def watch_node(root: Path, on_silent: OnSilent = lambda _: None) -> AsyncIterator[CommandContext]:
    """Connect to the home's running node, and never become one: `RefusedError` if none runs.

    A question that it does not answer fails at once, as `LostConnectionError`, and may be asked again.
    """
    home = DataDirectory.open(root)
    joined = await join_serving(home, on_silent)
    if joined is None:
        raise no_node()
    with closing(link_to_node(home, joined[0])) as link, closing(ThreadWorkers()) as workers:
        yield CommandContext(home, link, joined[1], workers)


async def _join_patiently(home: DataDirectory) -> tuple[Session, Greeted]:
    """Join our own node once it serves, or the one that holds the home's lock."""
    async for _ in attempts(START_SECONDS):
        if (joined := await join_node(home)) is not None:
            return joined
    raise HomeInUseError(f"Another process uses {home.root} and does not answer.", "Stop that process, then try again.")


async def _settled(link: ControlClient, facts: Greeted, settle: float) -> Greeted:
    """Return what the node says once it has met the others, or after so many seconds."""
    if settle and not facts.settled:
        async for _ in attempts(settle, _ADMISSION_POLL_SECONDS):
            if (facts := await link.ask(Greet(), Greeted)).settled:
                break
    return facts


async def _serve_until(
    home: DataDirectory, workers: ThreadWorkers, done: asyncio.Event, *, read_only: bool = False
) -> None:
    """Run the home's node until `done`, and until the programs that joined it ask nothing for a moment.

    Before it ends, the node does the maintenance that is due.
    While another program is the node, wait for its end, and take over: that one may be killed at any moment.
    """
    while not done.is_set():
        try:
            with nullcontext() if read_only else home.locked():  # no other process has the copy
                from capsa.api.home.node_factory import make_temporary_node  # here, since most find a node running

                node = make_temporary_node(home, workers, read_only=read_only)
                async with asyncio.TaskGroup() as group:
                    running = group.create_task(node.run())
                    await done.wait()
                    await node.maintain()
                    await node.wait_unused()
                    running.cancel()
                return
        except HomeInUseError:
            await asyncio.sleep(RETRY_SECONDS)
