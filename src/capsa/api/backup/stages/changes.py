"""The first stage of a backup: find out which files must be compared with the catalog, and which are unchanged."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.backup.stages.scan_cache import CachedScan, ScanCache
from capsa.api.files.sources import PutSources, is_folder
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status
from capsa.api.results import Copies, remote_copies
from capsa.api.targets.listing import ask_coverage, ask_targets
from capsa.client.changes.additions import FolderState, find_added, read_state
from capsa.client.copies.counts import each_copies
from capsa.client.encode.local_copy_dropper import can_drop_local_copy
from capsa.client.files.blocks import unless_unreadable
from capsa.client.scan.jobs import Job, Stored
from capsa.client.scan.scanner import CHANGES_MAX, Scan
from capsa.core.backup.settings import BackupSettings
from capsa.core.control.commands import Greet
from capsa.core.copies.redundancy import Redundancy
from capsa.core.files.names import SEPARATOR
from capsa.runtime import Lane

_QUIET_WAITS_MAX: Final = 3
"""How often a run waits for its folder to be quiet, before it reads the folder as it is."""
_CACHED_ENTRIES_MIN: Final = 8192
"""The catalog entries that a very large backup caches: enough for a few batches of files."""
_CACHED_ENTRIES_MAX: Final = 150_000
"""The number of catalog entries that an incremental backup caches, which take about 75 MB.

That is enough for the tree leaves of about a thousand scattered files, in the catalog and in the last snapshot.
"""


class Unchanged(Struct):
    """The totals for the files that an incremental backup skips because they are unchanged."""

    files: int = 0
    size: int = 0
    remote: int = 0
    """The total size of the unchanged files that have no local copy, in bytes."""
    copies: Copies | None = None
    """The copies of the least replicated unchanged file, including the local copy."""
    remote_copies: Copies | None = None
    """The copies of the least replicated unchanged file, not counting the local copy."""


def worst_copies(one: Copies | None, other: Copies) -> Copies:
    """Return the copies of whichever of two files is less safe."""
    return min(one or other, other, key=lambda copies: (copies.complete, copies.durable, -copies.offline))


class FolderChanges:
    """Finds the files of a folder that have changed since its last backup, so that the others can be skipped.

    The result of the scan is stored in `sources.findings`, for the later stages of the backup.
    """

    def __init__(self, connection: CommandContext, settings: BackupSettings, sources: PutSources) -> None:
        assert sources.findings is not None
        self._connection = connection
        self._settings = settings
        self.sources = sources
        self.findings = sources.findings
        self._cache = ScanCache(connection, settings)
        self._began = connection.clock.now()
        self._local_copy = True
        self._cached: CachedScan | None = None
        self._stored_state: FolderState | None = None

    async def scan(self, *, trust_cache: bool, quiet_s: float = 0.0) -> None:
        """Scan the folder for changed files.

        If a file changed within the last `quiet_s` seconds, it may be half written, so the scan is repeated after a
        pause.
        """
        settings, clock = self._settings, self._connection.clock
        if settings.stdin_from or self.sources.unfinished or not is_folder(settings.folder):
            return
        # This raises an error if the folder must not be backed up. The scan would only report one failed file.
        self.sources.scan_limits_of(Path(settings.folder))
        # With `retain`, the cache is not used, because the retention of unchanged files must be extended too.
        doubtful = await self._read_cache() if trust_cache and not settings.retain else set()
        scan = await self._scan_once(doubtful)
        # There is no wait after a `before` command, because the files that it has just written are complete.
        for _ in range(0 if settings.before else _QUIET_WAITS_MAX):
            if not 0 <= (age := clock.now() - scan.newest_ns / 1e9) < quiet_s:
                break
            await asyncio.sleep(quiet_s - age)
            scan = await self._scan_once(doubtful)
        self.findings.scan = scan
        # Each later stage reads the same leaves of the catalog tree, so a large cache pays off.
        if scan.is_incremental:
            self._connection.catalog.pages.items_max = _CACHED_ENTRIES_MAX
        elif scan.changes is None and not self._connection.facts.serving:
            # Each stage reads more leaves than fit, so none would be found again. The cache keeps its size beside a
            # running node, because that node's servers may share it.
            self._connection.catalog.pages.items_max = _CACHED_ENTRIES_MIN

    async def _read_cache(self) -> set[str]:
        """Load the previous scan, and return the paths that must be compared again despite it.

        The previous scan is not used if the catalog's changes since then cannot be determined.
        """
        if (cached := await self._cache.read()) is None:
            return set()
        contents = await self._connection.contents()
        with unless_unreadable():
            if (added := await find_added(contents, self._settings.key, cached.catalog, CHANGES_MAX)) is not None:
                self.findings.catalog = await read_state(contents, self._settings.key)
                self.findings.snapshot, self._cached = cached.snapshot, cached
                return cached.doubtful | added
        return set()

    async def _scan_once(self, doubtful: set[str]) -> Scan:
        scan = Scan(int(self._connection.clock.now() * 1e9), self._cached.rows if self._cached else None, doubtful)
        await self._connection.workers.run(Lane.SEAL, scan.run, self.sources.find)
        return scan

    @property
    def size(self) -> int | None:
        """Return the bytes of the files that are to be compared, if the folder was scanned."""
        if (scan := self.findings.scan) is None or not scan.is_incremental:
            return scan.size if scan else None
        return sum(one.size or 0 for one in scan.changes or () if isinstance(one, Job))

    async def check_unchanged(self, *, local_copy: bool) -> Unchanged:
        """Return the number, size and copy counts of the files that this incremental backup skips as unchanged.

        If such a file's stored data is lost, or has a local copy although `local_copy` is false, the backup compares
        all files with the catalog instead. Missing copies are no reason for that, because the node and the update of
        the targets make them.
        """
        connection, settings, scan, cached = self._connection, self._settings, self.findings.scan, self._cached
        self._local_copy = local_copy
        if scan is None or cached is None or not scan.unchanged_files:
            return Unchanged()
        unchanged, status = Unchanged(scan.unchanged_files, scan.unchanged_size), await ask_status(connection.link)
        is_intact = not (status.damaged or status.failure or status.joining)
        is_troubled = status.underreplicated or status.away or not is_intact
        facts = connection.facts
        wanted = Redundancy(facts.copies if settings.copies is None else facts.copy_rule.goal(settings.copies)).wanted
        has_sole_targets = (await ask_coverage(connection)).replace_members
        if has_sole_targets and not local_copy and await self._may_leave_for_targets(cached):
            scan.compare_all()
            return Unchanged()
        is_alone = (await connection.link.ask(Greet())).members < 2
        if is_intact and is_alone and (has_sole_targets or not cached.has_remote):
            unchanged.copies, unchanged.remote_copies = Copies(1, wanted), Copies(0, wanted - 1)
            unchanged.remote = unchanged.size if cached.has_remote and not local_copy else 0
            return unchanged
        if local_copy and not (is_troubled or cached.has_remote or cached.has_waiting):
            unchanged.copies, unchanged.remote_copies = Copies(wanted, wanted), Copies(wanted - 1, wanted - 1)
            return unchanged
        return await self._count_copies(scan, cached)

    async def _may_leave_for_targets(self, cached: CachedScan) -> bool:
        """Whether this backup may be able to drop the local copies of unchanged files.

        That is so if the last backup kept them on purpose. Copies that wait until every target has them are tried again
        when all targets are present, or when one that is present is out of date.
        """
        if not cached.has_waiting:
            return not cached.drops_local_copies
        lines = await ask_targets(self._connection, look=True)
        usable = [line for line in lines if line.is_present and not line.failure]
        return len(usable) == len(lines) or not all(line.is_current for line in usable)

    async def _count_copies(self, scan: Scan, cached: CachedScan) -> Unchanged:
        """Compute the totals of the unchanged files by asking the node for each file's copies.

        If a file is lost or keeps an unwanted local copy, fall back to comparing all files.
        """
        connection, settings, local_copy = self._connection, self._settings, self._local_copy
        unchanged = Unchanged(scan.unchanged_files, scan.unchanged_size)
        contents, home = await connection.contents(), connection.home.node
        async for one in each_copies(connection.link, contents, settings.key + SEPARATOR, home=home, prove=False):
            if not scan.is_unchanged(one.version.key):
                continue
            stays_here = not (local_copy or one.offloaded) and can_drop_local_copy(Stored.kept(one.version, one))
            waits_for_copies = one.under_replicated and cached.drops_local_copies
            if not (one.counted and one.durable) or (stays_here and not waits_for_copies):
                scan.compare_all()
                return Unchanged()
            unchanged.remote += one.version.size if one.offloaded else 0
            unchanged.copies = worst_copies(unchanged.copies, Copies(one.durable, one.wanted, one.offline))
            unchanged.remote_copies = worst_copies(unchanged.remote_copies, remote_copies(one, local=not one.offloaded))
        return unchanged

    async def note_stored(self) -> None:
        """Record the catalog's state for the scan cache, between storing the changes and making the snapshot."""
        findings, stored_path = self.findings, self._settings.key
        if (scan := findings.scan) is None:
            return
        contents = await self._connection.contents()
        with unless_unreadable():
            added = (
                await find_added(contents, stored_path, findings.catalog, 2 * CHANGES_MAX)
                if scan.is_incremental
                else set()
            )
            if added is not None and contents.is_plain:
                for overtaken in filter(scan.is_unchanged, added):
                    scan.mark_for_recheck(overtaken)
                self._stored_state = await read_state(contents, stored_path)

    async def remember(self, snapshot: str, *, has_remote: bool) -> None:
        """Write the cache for the next backup; `snapshot` is the id of the one that shows the folder, if any."""
        if (scan := self.findings.scan) is None or self._stored_state is None:
            return
        await self._connection.workers.run(Lane.SEAL, self.findings.recheck_unstored)
        if len(scan.doubtful) <= CHANGES_MAX:
            before, drops = self._cached if scan.is_incremental else None, not self._local_copy
            compared = before.compared if before else self._began
            has_waiting = drops and (self.findings.has_waiting or bool(before and before.has_local_copies))
            state = self._stored_state
            await self._cache.write(
                CachedScan(compared, scan.rows, scan.doubtful, state, snapshot, has_remote, drops, has_waiting)
            )
