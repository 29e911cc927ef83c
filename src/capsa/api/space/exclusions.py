"""Compare stored paths with the folder on the disk that they were backed up from."""

from __future__ import annotations

import os
import stat
from pathlib import Path

from capsa.api.backup.sources import ExcludeFiles, sources_of
from capsa.api.home.places import local
from capsa.api.home.settings import read_settings
from capsa.client.files.disk_paths import name_of, status_of
from capsa.client.scan.exclusions import Rules
from capsa.client.scan.mounts import CACHE_TAG, ScanLimits
from capsa.client.scan.walk import find_tag, open_folder
from capsa.core.files.filenames import plain
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.core.snapshots.runs import RunRecord, decode_texts
from capsa.errors import CapsaError, NotFoundError
from capsa.suppression import log_suppressed


class SourceFolder:
    """A folder that this computer backs up, with its exclusions. Its methods take stored paths relative to it."""

    def __init__(self, path: Path, rules: Rules | None, scan_limits: ScanLimits) -> None:
        """Describe a source folder. If `rules` is None, its exclusions are unknown, and nothing counts as excluded."""
        self._path = path
        self._rules = rules
        self._scan_limits = scan_limits
        self._subfolders: dict[str, Rules | bool] = {}

    @classmethod
    def of(cls, root: Path, stored_path: str, last_run: RunRecord) -> SourceFolder:
        """Describe a backup's source folder, with the exclusions of its schedule or else of its last run."""
        path, filters = local(last_run.folder), last_run.filters
        try:
            for job in read_settings(root).keep or ():
                if job.key == stored_path:
                    sources = sources_of(root, job, ExcludeFiles())
                    return cls(Path(job.folder), sources.exclusions.of(job.folder), sources.scan_limits)
        except CapsaError as error:
            log_suppressed(error, reason="No file counts as excluded while the exclusions are unknown.")
            return cls(path, None, ScanLimits())
        rules = Rules.of(decode_texts(last_run.exclude))
        if filters is None:
            return cls(path, rules if last_run.knows_exclusions else None, ScanLimits(tags=(CACHE_TAG,)))
        scan_limits = ScanLimits(tags=(CACHE_TAG, *map(os.fsdecode, filters.tags)), size_max=filters.size_max)
        return cls(path, rules.with_listed(decode_texts(filters.listed), os.fsdecode(filters.top)), scan_limits)

    def has_file(self, within: str) -> bool:
        """Whether anything but a folder is at a path now."""
        status = status_of(self._path / name_of(within), follow=False)
        return status is not None and not stat.S_ISDIR(status.st_mode)

    def excludes(self, within: str) -> bool:
        """Whether the next backup would leave out a file on purpose. The file need not exist."""
        if self._rules is None or not within:
            return False
        rules = self._rules
        for folder in ("", *folders_of(within)):
            if folder not in self._subfolders:
                self._subfolders[folder] = self._enter(folder, rules)
            if isinstance(entered := self._subfolders[folder], bool):
                return entered
            rules = entered
        return rules.exclude(plain(within), is_folder=False) or self._is_too_large(within)

    def _enter(self, folder: str, rules: Rules) -> Rules | bool:
        """Return the rules that apply in a subfolder; True if all of it is excluded, False if it cannot be read."""
        if folder and rules.exclude(plain(folder), is_folder=True):
            return True
        path = str(self._path.joinpath(*map(name_of, folder.split(SEPARATOR))))
        try:
            with open_folder(path, rules, plain(folder), self._scan_limits, follow=not folder) as (entries, inner, _):
                return True if folder and find_tag(path, entries, self._scan_limits.tags) else inner
        except NotFoundError:
            return rules
        except CapsaError as error:
            log_suppressed(error, reason="No file of an unreadable folder counts as excluded.")
            return False

    def _is_too_large(self, within: str) -> bool:
        if self._scan_limits.size_max is None:
            return False
        status = status_of(self._path / name_of(within), follow=False)
        return status is not None and status.st_size > self._scan_limits.size_max
