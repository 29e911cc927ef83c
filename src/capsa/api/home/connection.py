"""Connect a command to the data directory's running node, or run a temporary node for the command."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection
from contextlib import ExitStack, aclosing, asynccontextmanager, closing, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Concatenate, Final, NoReturn, TypeAlias, cast

from capsa.api.home.folder import DataDirectory
from capsa.api.home.hosting import check_may_host, may_host
from capsa.api.home.read_ahead import ReadAheadBudget
from capsa.api.home.running_node import (
    IN_PROCESS_NODE,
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
from capsa.client.change_gate import ChangeGate
from capsa.client.commit.queue import CommitQueue
from capsa.client.encode.shared_writes import SharedWrites
from capsa.client.link import PATIENCE_SECONDS, ControlClient
from capsa.core.control.commands import Greet, Greeted
from capsa.core.keys import OwnerKeys
from capsa.core.quorum.requirement import Caller
from capsa.errors import HomeInUseError, UsageError
from capsa.net.session import Session
from capsa.platform.space import disk_space
from capsa.runtime import TaskGroup, flat_task_group

if TYPE_CHECKING:
    from capsa.client.gets.reader import FileReader
    from capsa.client.listings.snapshots import StoredSnapshot
    from capsa.client.puts.file_writer import FileWriter
    from capsa.core.members.roster import Roster

SETTLE_SECONDS: Final = 5.0
"""How long a command that runs its own temporary node waits to reach other members before it proceeds."""
_ADMISSION_POLL_SECONDS: Final = 0.1

report_outage: Final = ContextVar[Callable[[str], None]]("report_outage", default=logging.getLogger(__name__).warning)
"""The function that gets a sentence when the node begins to wait for an outage to end, and other notices.

A frontend may set its own.
"""

Unlock: TypeAlias = Callable[[DataDirectory, ControlClient], Awaitable[OwnerKeys]]
"""A function that unlocks the owner's keys, or gets them from the node if it has them. It raises `LockedError`."""


@dataclass(frozen=True, slots=True)
class CommandContext:
    """The state that API operations share: the data directory, the connection to its node, keys and caches."""

    home: DataDirectory
    link: ControlClient
    """The connection to the node's control socket."""
    facts: Greeted
    """The node's description of itself, from the greeting on the control connection."""
    workers: ThreadWorkers
    opened: OwnerKeys | None = field(default=None, repr=False)
    """The owner's keys; None if they were not unlocked."""
    clock: SystemClock = field(default_factory=SystemClock)
    entropy: SystemEntropy = field(default_factory=SystemEntropy)
    file_workers: ThreadWorkers = field(default_factory=ThreadWorkers)
    """A separate thread pool for reading open stored files.

    A job in the main pool may wait for such a read, for example when an open file is stored under another path.
    """
    room: ReadAheadBudget = field(default_factory=ReadAheadBudget)
    """The memory budget that all open files share for read-ahead."""
    catalog: CatalogCache = field(default_factory=CatalogCache, repr=False)
    commits: CommitQueue = field(default_factory=CommitQueue, repr=False)
    writes: SharedWrites = field(default_factory=SharedWrites, repr=False)
    snapshots: dict[frozenset[object], list[StoredSnapshot]] = field(default_factory=dict, repr=False)
    """A cache of the snapshots in the most recently read catalog, indexed by the roots of the catalog's trees.

    Like the catalog cache, it contains decryption keys.
    """
    view: CatalogView | None = field(default=None, repr=False)
    """The files to read in place of the current catalog: those of a snapshot, or of another member's folder."""
    covered: tuple[str, ...] = ()
    """The stored folders to which the snapshots being viewed are limited; empty if they cover all files."""

    @property
    def keys(self) -> OwnerKeys:
        """Return the owner's unlocked keys. `connect_home` must have been called with `unlock`."""
        assert self.opened is not None
        return self.opened

    def owner(self) -> Owner:
        """Return the owner's keys, identity and replication settings, as needed to read and write the catalog."""
        facts = self.facts
        return Owner(self.keys, self.home.network, self.home.node, facts.copies, facts.raised_by, facts.lowered)

    async def contents(self, caller: Caller | None = None) -> CurrentContents:
        """Read the catalog as it is now. `caller` replaces the caller of the connection."""
        heads = await ask_heads(self.link, caller=caller)
        needs_quorum = self.link.gaps.needs_quorum
        contents = await self.catalog.read(self.link, self.owner(), heads)
        if needs_quorum:
            contents.check_current()
        return contents

    async def roster(self) -> Roster:
        """Read the network's membership from the node."""
        # This import is deferred because most commands do not need the membership.
        from capsa.client.members import read_roster

        return await read_roster(self.link, self.home.network)

    async def shown(self) -> CatalogView:
        """Return the catalog view that reads use: the selected snapshot or shared folder, else the current catalog."""
        return self.view or await self.contents()

    def files(self) -> FileWriter:
        """Create a writer that stores files and commits them to the catalog."""
        # This import is deferred because most commands only read.
        from capsa.client.puts.file_writer import FileWriter

        owner, pages = self.owner(), self.catalog.pages
        return FileWriter(
            self.link, owner, workers=self.workers, clock=self.clock, entropy=self.entropy, packs=True, pages=pages
        )

    def reader(self, *, listed: bool = False, workers: ThreadWorkers | None = None) -> FileReader:
        """Create a reader that fetches files by their caps (read capabilities).

        Set `listed` for files from the catalog, so that a missing block is reported as data loss.
        """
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
    """Connect to the data directory's node. If none runs, run a temporary node for the duration of the context.

    A temporary node does not listen on the network. It serves other local commands that connect to it until they are
    idle; if this command fails, one of them takes over as the node.

    - `unlock` unlocks the owner's keys.
    - `settle` is the number of seconds to wait for a temporary node to be admitted and to reach a member.
    - `on_lost` is called when the connection to the node breaks, before the wait for a new connection.
    - `on_silent` is called when a running node has not answered for some seconds, with the error that will be raised if
      it never does.

    While `capsa.toml` is invalid, requests that store or remove data raise `UsageError`: see `ChangeGate`.

    Raises `HomeError`, and any error of `unlock`. On a read-only disk, only locally stored files can be read: see
    `capsa.api.home.read_only`. A program that changes the catalog also enters
    `capsa.api.publications.renewal.renewing`.
    """
    home = DataDirectory.open(root)
    with ExitStack() as copied, closing(ThreadWorkers()) as workers:
        async with flat_task_group() as group:
            done = asyncio.Event()
            # The frontends of a running node go on with the valid settings with which the node has started.
            changes = ChangeGate(None if IN_PROCESS_NODE.get() else partial(_validate_settings, home.root))
            joined = await join_node(home, on_silent)
            lasting = joined is not None and joined[1].serving
            patience = PATIENCE_SECONDS
            if joined is None and is_read_only(home):
                # This import is deferred because it is rarely needed.
                from capsa.api.home.read_only import writable_copy

                home, settle = copied.enter_context(writable_copy(home)), 0.0
                group.create_task(_serve_until(home, workers, done, changes, read_only=True))
            elif not lasting and may_host(home.root):
                group.create_task(_serve_until(home, workers, done, changes))
            elif joined is None:
                check_may_host(home.root)
            elif not lasting:
                # This process cannot take over when the temporary node ends, so there is no node to wait for.
                patience = 0.0
            session, facts = joined or await _connect_with_retries(home)
            link = link_to_node(home, session, patience=patience, on_lost=on_lost)
            link.changes = changes
            link.on_notice = partial(_notify, report_outage.get(), has_names=not IN_PROCESS_NODE.get())
            catalog, commits = CatalogCache(SpentIndex(home.root)), CommitQueue()
            watching = group.create_task(link.waits.run(report_outage.get()))
            try:
                await link.check_release()
                keys = None if unlock is None else await unlock(home, link)
                facts = facts if lasting else await _wait_until_settled(link, facts, settle)
                with closing(ThreadWorkers()) as file_workers:
                    yield CommandContext(
                        home, link, facts, workers, keys, file_workers=file_workers, catalog=catalog, commits=commits
                    )
            finally:
                await commits.close()
                watching.cancel()
                catalog.clear()
                link.close()
                done.set()


def despite_invalid_settings[**P, T](
    operation: Callable[Concatenate[CommandContext, P], AsyncIterator[T]],
) -> Callable[Concatenate[CommandContext, P], AsyncIterator[T]]:
    """Let an asynchronous generator that restores data change the catalog while `capsa.toml` is invalid.

    What its caller does between the results is not exempt.
    """

    @wraps(operation)
    async def exempted(connection: CommandContext, /, *arguments: P.args, **keywords: P.kwargs) -> AsyncIterator[T]:
        async with aclosing(cast(AsyncGenerator[T], operation(connection, *arguments, **keywords))) as results:
            while True:
                with connection.link.changes.exempt():
                    try:
                        result = await anext(results)
                    except StopAsyncIteration:
                        return
                yield result

    return exempted


def _notify(report: Callable[[str], None], text: str, paths: Collection[str], *, has_names: bool) -> None:
    """Report a notice about stored files. In a node, it goes to the log, which must have no file names."""
    others = f" and {len(paths) - 1:,} more" if len(paths) > 1 else ""
    report(f"{min(paths) if has_names else 'A file'}{others}: {text}")


def _validate_settings(root: Path) -> None:
    # This import is deferred because most commands only read.
    from capsa.api.home.settings import read_valid_settings

    read_valid_settings(root)


def _refuse_changes(root: Path) -> NoReturn:
    """Raise `UsageError` for a temporary node that has started with invalid settings, even if they are valid now."""
    _validate_settings(root)
    raise UsageError("capsa.toml was invalid when this program opened the data directory.", "Start the program again.")


def is_read_only(home: DataDirectory) -> bool:
    """Whether the data directory is on a read-only file system."""
    return disk_space(home.root).read_only


@asynccontextmanager
async def connect_running_node(root: Path, on_silent: OnSilent = lambda _: None) -> AsyncIterator[CommandContext]:
    """Connect to the running node without ever starting a temporary node. Raises `RefusedError` if none runs.

    If the connection breaks, a request fails at once with `LostConnectionError`, and may be repeated.
    """
    home = DataDirectory.open(root)
    joined = await join_serving(home, on_silent)
    if joined is None:
        raise no_node()
    with closing(link_to_node(home, joined[0])) as link, closing(ThreadWorkers()) as workers:
        link.on_notice = partial(_notify, report_outage.get(), has_names=False)
        await link.check_release()
        yield CommandContext(home, link, joined[1], workers)


async def _connect_with_retries(home: DataDirectory) -> tuple[Session, Greeted]:
    """Retry connecting until a node answers: this process's temporary node, or the process that holds the lock."""
    async for _ in attempts(START_SECONDS):
        if (joined := await join_node(home)) is not None:
            return joined
    raise HomeInUseError(f"Another process uses {home.root} and does not answer.", "Stop that process, then try again.")


async def _wait_until_settled(link: ControlClient, facts: Greeted, settle: float) -> Greeted:
    """Poll the node until it has reached the other members or the time is up; return its last greeting."""
    if settle and not facts.settled:
        async for _ in attempts(settle, _ADMISSION_POLL_SECONDS):
            if (facts := await link.ask(Greet())).settled:
                break
    return facts


async def _serve_until(
    home: DataDirectory, workers: ThreadWorkers, done: asyncio.Event, changes: ChangeGate, *, read_only: bool = False
) -> None:
    """Run a temporary node until the `done` event is set and all commands connected to the node are idle.

    The node does any due maintenance before it stops. While another process runs the node, keep trying to take over,
    because that process may be killed at any moment.
    """
    while not done.is_set():
        try:
            # On a read-only disk, the node runs in a private copy of the data directory, which needs no lock.
            with nullcontext() if read_only else home.locked():
                # This import is deferred because most commands find a running node.
                from capsa.api.home.node_factory import make_temporary_node

                node = make_temporary_node(home, workers, read_only=read_only)
                if node.config.settings_error:
                    changes.validate = partial(_refuse_changes, home.root)
                async with TaskGroup() as group:
                    running = group.create_task(node.run())
                    await done.wait()
                    await node.maintain()
                    await node.wait_unused()
                    running.cancel()
                return
        except HomeInUseError:
            await asyncio.sleep(RETRY_SECONDS)
