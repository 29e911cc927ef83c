"""Back up the files that a restore will replace or delete, and track which of them are safe to remove."""

from __future__ import annotations

import stat
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.advice import at_terminal
from capsa.api.copies.local_copy import wants_local_copy
from capsa.api.files.put import put_sources
from capsa.api.files.sources import PutSources
from capsa.api.home.connection import CommandContext, despite_invalid_settings
from capsa.api.restore.plan import RestorePlan
from capsa.api.results import StoredFile
from capsa.client.files.disk_paths import encode_name, name_of, part_of, status_of
from capsa.client.scan.attributes import AttributeReader
from capsa.client.scan.jobs import Job, PutOptions
from capsa.client.scan.walk import job_at, shown
from capsa.core.files.caps import Cap, parse_cap
from capsa.core.files.filenames import escape_non_ascii
from capsa.core.files.names import SEPARATOR, last_part
from capsa.core.text.times import rfc3339
from capsa.errors import CapsaError, IntegrityError, RefusedError
from capsa.platform.status import Status, is_same_file
from capsa.runtime import Lane, in_parallel

SAVED: Final = "before-restore"
"""The folder in which a restore stores what it replaces."""
_READ_BACK_AT_ONCE: Final = 4


class SavedFiles:
    """The files that one restore may replace or delete: `path in saved` says whether a file is among them."""

    def __init__(self, connection: CommandContext, plan: RestorePlan) -> None:
        self._connection = connection
        self._plan = plan
        self._statuses: dict[Path, Status | None] = {}
        """The files that the restore may replace, each with its earlier `stat` result, to detect later edits."""
        self._unreadable: dict[Path, CapsaError] = {}
        """The error for each file whose safety copy could not be read back."""

    def __contains__(self, path: Path) -> bool:
        return path in self._statuses

    async def save(self, paths: Collection[Path], *, store: bool) -> None:
        """Make safety copies of the local files that a restore is about to replace or delete.

        A file is marked as replaceable once its copy has been read back. If `store` is false, all the files are marked
        as replaceable without a copy.
        """
        statuses = await self._connection.workers.run(Lane.DISK, _read_statuses, paths)
        if not (paths and store):
            self._statuses = statuses
            return
        top = f"{await _new_saved_folder(self._connection)}{SEPARATOR}{last_part(self._plan.summary.key)}"
        await self._read_back(caps := await self._store(paths, top))
        self._statuses = {path: statuses[path] for path in caps if path not in self._unreadable}
        if self._statuses:
            self._plan.summary.saved = top

    def is_edited(self, path: Path) -> bool:
        """Whether a saved file has changed since, or has left its path. This reads its status from the disk."""
        before, now = self._statuses[path], status_of(path, follow=False)
        # A folder never counts as edited, because it is removed only if it is empty.
        if now is not None and stat.S_ISDIR(now.st_mode):
            return False
        if before is None or now is None:  # a path that is too long for the system never has a status
            return before is not now
        if not is_same_file(before, now):
            return True
        if (before.st_size, before.st_mtime_ns) != (now.st_size, now.st_mtime_ns):
            return True
        # The restore itself sets the change time when it removes another name of the file.
        return before.st_nlink == now.st_nlink and before.st_ctime_ns != now.st_ctime_ns

    def refusal(self, path: Path) -> RefusedError:
        """Return the error for a file that is left unchanged because it could not be backed up first."""
        message = f"{shown(str(path))} could not be backed up first, so it was left unchanged."
        if (cause := self._unreadable.get(path)) is None:
            return RefusedError(message, at_terminal("Add --no-backup if it may be lost."))
        if isinstance(cause, IntegrityError):  # the node has now noticed the damage, and will store that block again
            return RefusedError(f"{message} Its stored copy has a damaged block.", "Run the command again.")
        return RefusedError(f"{message} {cause.message}", cause.advice)

    async def _store(self, paths: Collection[Path], top: str) -> dict[Path, Cap]:
        """Store local files under the stored folder `top`, and return the cap of each file that succeeded."""
        connection, reader, jobs = self._connection, AttributeReader(), dict[str, Job]()
        for path in sorted(paths):
            # A file that cannot be read gets no safety copy, and is therefore not replaced.
            with suppress(OSError):
                parts = map(_exact_part, path.relative_to(self._plan.path).parts)
                job = job_at(str(path), SEPARATOR.join((top, *parts)), reader)
                jobs[job.path] = job
        sources = PutSources(streams=[*jobs.values()])
        options = PutOptions(new_version=True, local_copy=await wants_local_copy(connection, sources, "auto"))
        return {
            Path(jobs[result.key].local_path): parse_cap(result.cap)
            async for result in despite_invalid_settings(put_sources)(connection, sources, options)
            if isinstance(result, StoredFile)
        }

    async def _read_back(self, caps: Mapping[Path, Cap]) -> None:
        """Note which stored files cannot be read now.

        Deduplication lets a stored file rely on blocks that are damaged, or only on a target that is absent. The file
        on the disk may then be the last good copy of that content.
        """
        reader = self._connection.reader(listed=True)

        async def read_back(path: Path) -> None:
            try:
                await reader.read_back(caps[path])
            except CapsaError as error:
                self._unreadable[path] = error

        await in_parallel(read_back, caps, _READ_BACK_AT_ONCE)


def _read_statuses(paths: Collection[Path]) -> dict[Path, Status | None]:
    return {path: status_of(path, follow=False) for path in paths}


async def _new_saved_folder(connection: CommandContext) -> str:
    """Return a folder that no earlier restore has saved files in."""
    contents, second = await connection.contents(), connection.clock.now()
    while await contents.is_folder(folder := f"{SAVED}{SEPARATOR}{rfc3339(second).replace(':', '')}"):
        second += 1
    return folder


def _exact_part(name: str) -> str:
    """Encode a file name as a component of a stored path from which the exact name can be recovered.

    The folders of safety copies have no catalog entries that could record their exact names.
    """
    return part if name_of(part := part_of(name)) == name else escape_non_ascii(encode_name(name))
