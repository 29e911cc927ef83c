"""Mirror deletions: remove the stored files that are no longer in the local folder that they were stored from.

Files from other devices, other folders or single puts are never removed, nor are files whose absence `StoredFolder`
cannot confirm. The files of a computer that this computer replaced count only once a put or a restore has seen them in
the local folder, so a partly restored folder causes no removals.
"""

from __future__ import annotations

import os
import stat
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from enum import Enum, StrEnum

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.versions import version_id
from capsa.client.changes.findings import Findings
from capsa.client.changes.placeholders import Placeholders
from capsa.client.claim.journal import Origin
from capsa.client.commit.removal import Removed
from capsa.client.puts.file_writer import FileWriter
from capsa.client.scan.exclusions import NO_RULES, Rules
from capsa.client.scan.mounts import NO_SCAN_LIMITS, FolderPlace, Mounts, ScanLimits
from capsa.client.scan.walk import by_part, open_folder
from capsa.core.batches import batched
from capsa.core.catalog.branches import writer_of
from capsa.core.catalog.disk_names import full_path
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import PathView
from capsa.core.files.filenames import plain
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.text.times import show_deadline
from capsa.errors import CapsaError, RefusedError
from capsa.platform.status import read_status
from capsa.runtime import Lane
from capsa.suppression import suppress_and_log


class LocalState(Enum):
    """Whether a stored file still exists in the local folder."""

    THERE = "there"
    UNKNOWN = "unknown"
    """The file was not found, but it may be excluded or in an unreadable folder, so it does not count as deleted."""


class _Level(Struct):
    """One local folder on the way from the top folder to the path that is being looked up."""

    stored_path: str
    path: str
    place: FolderPlace
    rules: Rules
    names: dict[str, str] | None = None
    """The names on disk, by their form in stored paths; None if the folder is unreadable or excluded."""


class StoredFolder:
    """Checks which stored paths below `prefix` still exist in a local folder.

    Anything that is excluded, skipped or unreadable does not count as missing, nor does anything below it. Look up
    paths in sorted order, because only one listing per level is cached. The methods block, and run in a worker thread.
    """

    def __init__(
        self,
        folder: str,
        prefix: str,
        rules: Rules = NO_RULES,
        *,
        scan_limits: ScanLimits = NO_SCAN_LIMITS,
        former: Sequence[str] = (),
    ) -> None:
        """Prepare to check which stored paths below `prefix` still exist in the local folder `folder`.

        The exclusion rules and limits must be those of the backup's scan. `former` has the folder's earlier locations.
        """
        self._former = former
        self.folder = folder
        self.prefix = f"{prefix}{SEPARATOR}" if prefix else ""
        self._scan_limits = scan_limits
        self._stored_path = prefix
        self._rules = rules
        self.begin()

    @property
    def is_empty(self) -> bool:
        """Whether nothing at all is in the folder, as in a mount point without its disk; also if it is unreadable."""
        try:
            with os.scandir(self.folder) as found:
                return next(found, None) is None
        except OSError:
            return True

    def begin(self) -> None:
        """Start a new pass: read the mounts again, and discard the cached folder listings."""
        self._mounts = Mounts(self.folder)
        self._levels: list[_Level] = []

    def look_up_all(self, stored_paths: Iterable[str]) -> dict[str, LocalState | str]:
        """Return the local state of each stored path or, for a deleted file, its former location (`Job.place`).

        If a disk in the folder was mounted or unmounted since `begin`, all states are unknown.
        """
        found = {stored_path: self._look_up(stored_path) for stored_path in stored_paths}
        return dict.fromkeys(found, LocalState.UNKNOWN) if self._mounts.have_changed() else found

    def with_former(self, place: str) -> list[str]:
        """Return a missing file's location, followed by the locations that it had before its folder was moved."""
        return [place, *(place.replace(f"\0{self._mounts.top.path}/", f"\0{path}/", 1) for path in self._former)]

    def _look_up(self, stored_path: str) -> LocalState | str:
        if not self._levels:
            top = _Level(self._stored_path, self.folder, self._mounts.top, self._rules)
            self._levels = [self._listed(top, follow=True)]
        while len(self._levels) > 1 and not stored_path.startswith(f"{self._levels[-1].stored_path}{SEPARATOR}"):
            self._levels.pop()
        while True:
            here = self._levels[-1]
            if here.names is None:
                return LocalState.UNKNOWN
            rest = stored_path[len(here.stored_path) + 1 :] if here.stored_path else stored_path
            part, _, below = rest.partition(SEPARATOR)
            if part not in here.names:
                return LocalState.UNKNOWN if self._is_excluded(here, rest) else here.place.text_of(rest)
            if not below:
                return LocalState.THERE
            self._levels.append(self._entered(here, part))

    def _is_excluded(self, here: _Level, rest: str) -> bool:
        """Whether the rules exclude a missing file, or a folder on the way to it."""
        if not here.rules.has_patterns:
            return False
        path = plain(f"{here.stored_path}{SEPARATOR}"[len(self.prefix) :] + rest) if here.stored_path else plain(rest)
        start = len(path) - len(plain(rest))
        ends = [end for end in range(start, len(path)) if path[end] == SEPARATOR]
        return any(here.rules.exclude(path[:end], is_folder=True) for end in ends) or here.rules.exclude(
            path, is_folder=False
        )

    def _entered(self, above: _Level, part: str) -> _Level:
        """List a subfolder. An entry that is no folder, or that the scan would skip, is treated as unreadable."""
        assert above.names is not None
        path = os.path.join(above.path, above.names[part])  # noqa: PTH118 - undecodable names must stay unchanged
        stored_path = f"{above.stored_path}{SEPARATOR}{part}" if above.stored_path else part
        here = _Level(stored_path, path, above.place, above.rules)
        try:
            found = read_status(path, follow=False)
        except OSError:
            return here
        if (
            not stat.S_ISDIR(found.st_mode)
            or self._scan_limits.reason(found) is not None
            or self._scan_limits.spares(found)
        ):
            return here
        if above.rules.has_patterns and above.rules.exclude(plain(stored_path[len(self.prefix) :]), is_folder=True):
            return here
        here.place = self._mounts.place(above.place, part, path, found.st_dev)
        return self._listed(here)

    def _listed(self, here: _Level, *, follow: bool = False) -> _Level:
        within = plain(here.stored_path[len(self.prefix) :])
        with (
            suppress_and_log(CapsaError, reason="No file of an unreadable folder counts as deleted."),
            open_folder(here.path, here.rules, within, self._scan_limits, follow=follow) as listing,
        ):
            entries, here.rules, _ = listing
            here.names = by_part(entries)
        return here


class Staying(StrEnum):
    """Why a file stays in the catalog although it is missing from the local folder."""

    UNRESTORED = "unrestored"
    """A computer that this computer replaced stored the file, and it was never restored to this folder."""
    ANOTHERS = "another computer's"
    """The file was in this folder, but another computer, not a replaced one, has stored a version of it."""


class MirrorBatch(Struct, frozen=True):
    """The result of comparing one batch of stored paths with the local folder."""

    there: int
    """The number of files that still exist locally."""
    gone: Sequence[PathView]
    """The files that were deleted locally, and can be removed from the catalog."""
    retained: Sequence[Removed]
    """The files that were deleted locally, but are under retention."""
    staying: Mapping[str, Staying]
    """The files that are missing locally but stay stored for a reason other than retention, each with that reason."""


class FolderMirror:
    """Finds the stored files that were deleted from a local folder, and removes them from the catalog."""

    def __init__(
        self,
        files: FileWriter,
        folder: StoredFolder,
        unstored: Collection[tuple[int, int]],
        predecessors: Collection[NodeId],
        findings: Findings | None = None,
        placeholders: Placeholders | None = None,
    ) -> None:
        """Compare a local folder with the files that this device and its `predecessors` stored from it.

        `unstored` has the sizes and times of the files that could not be stored. Such a file may have been renamed, so
        matching stored files are kept. The parents of failed files are not empty, so they keep their metadata. If
        `findings` tells which paths have changed, only these are compared.
        """
        self._occupied = {
            folder for stored_path in (findings.failed if findings else ()) for folder in folders_of(stored_path)
        }
        self._findings = findings or Findings()
        self._placeholders = placeholders or Placeholders()
        self.folder = folder
        self._files = files
        self._unstored = unstored
        self._predecessors = predecessors
        self._own = {files.device, *predecessors}

    async def shares(self) -> AsyncIterator[MirrorBatch]:
        """Compare the stored paths with the local folder, and yield the results in batches, in path order.

        Raises `IncompleteError` if files seem deleted while a part of the catalog is unreadable.
        """
        self.folder.begin()
        contents = await self._files.catalog.contents()
        batches = abatched(contents.scan(prefix := self.folder.prefix), LIST_MAX)
        if (scan := self._findings.scan) and scan.is_incremental:
            batches = contents.views_of(
                stored_path for stored_path in scan.changed_paths if stored_path.startswith(prefix)
            )
            yield MirrorBatch(scan.unchanged_files, (), (), {})
        async for views in batches:
            share = await self._compare([view for view in views if view.current])
            if share.gone:
                contents.check_whole("--mirror removed nothing")
            yield share

    def remove(self, views: Sequence[PathView]) -> AsyncIterator[Removed]:
        """Remove the paths with all their versions, except paths that have got a new version since the comparison."""
        expected = {version_id(view.versions[0]) for view in views}
        return self._files.remover.remove(
            [view.path for view in views], expected=lambda held: held in expected, spared_folders=self._occupied
        )

    async def _compare(self, views: Sequence[PathView]) -> MirrorBatch:
        paths = {view.path: full_path(view.versions[0]) for view in views}
        by_path = await self._files.workers.run(Lane.SEAL, self.folder.look_up_all, sorted(paths.values()))
        states = {stored_path: by_path[path] for stored_path, path in paths.items()}
        missing = [
            (view, place)
            for view in views
            if isinstance(place := states[view.path], str) and not self._may_be_renamed(view)
        ]
        origins = (
            Origin(view.path, version_id(one), place)
            for view, last in missing
            for place in self.folder.with_former(last)
            for one in self._placed(view)
        )
        found, journal = set[str](), self._files.journal
        for some in batched(origins, LIST_MAX):
            for recall in (journal.came_from, journal.announced_from, journal.restored_to):
                found |= await recall(some)
        own = {view.path for view in views if all(writer_of(one, view.removals) in self._own for one in view.versions)}
        gone, retained, staying, now = [], [], {}, self._files.clock.now()
        for view, _ in missing:
            if view.path not in found:
                if self._is_inherited(view):
                    staying[view.path] = Staying.UNRESTORED
            elif view.path not in own:
                staying[view.path] = Staying.ANOTHERS
            elif (until := max(version.retain_until for version in view.versions)) > now:
                text = (
                    f"{view.path} is no longer in the local folder, but it stays stored because it is retained until "
                    f"{show_deadline(until)}."
                )
                retained.append(Removed(view.path, error=RefusedError(text)))
            else:
                gone.append(view)
        return MirrorBatch(sum(states[stored_path] is LocalState.THERE for stored_path in own), gone, retained, staying)

    def _placed(self, view: PathView) -> Sequence[VersionEntry]:
        """Return the versions of a missing file to check for evidence that it was stored from this local folder.

        That is normally only the newest version. For a file of a computer that this computer replaced, all versions
        count, because a restore skips the versions of an interrupted backup.
        """
        return view.versions if self._is_inherited(view) else view.versions[:1]

    def _is_inherited(self, view: PathView) -> bool:
        return writer_of(view.versions[0], view.removals) in self._predecessors

    def _may_be_renamed(self, view: PathView) -> bool:
        version = view.versions[0]
        return (version.size, version.mtime_ns) in self._unstored or self._placeholders.may_be_renamed(version)
