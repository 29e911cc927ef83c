"""Compare stored paths with the folder on the disk that they were backed up from."""

from __future__ import annotations

import stat
from pathlib import Path

from capsa.api.backup.sources import ExcludeFiles, sources_of
from capsa.api.home.places import local
from capsa.api.home.settings import read_settings
from capsa.client.files.disk_paths import name_of, status_of
from capsa.client.scan.evaluator import Evaluator, Inclusion
from capsa.client.scan.walk import find_tag, open_folder
from capsa.core.files.filenames import plain
from capsa.core.files.gitignore import IGNORE_FILE
from capsa.core.files.names import SEPARATOR, folders_of, last_part
from capsa.core.snapshots.exclusions import ExclusionPolicy
from capsa.core.snapshots.runs import RunRecord
from capsa.errors import CapsaError, NotFoundError
from capsa.suppression import log_suppressed


class SourceFolder:
    """A folder that this computer backs up, with its exclusions. Its methods take stored paths relative to it."""

    def __init__(self, path: Path, evaluator: Evaluator) -> None:
        self._path = path
        self._outermost = evaluator
        self._evaluators: dict[str, Evaluator] = {}
        self._had_ignore_file = set[str]()

    @classmethod
    def of(cls, root: Path, stored_path: str, last_run: RunRecord) -> SourceFolder:
        """Describe a backup's source folder, with the exclusions of its schedule or else of its last run."""
        try:
            for job in read_settings(root).keep or ():
                if job.key == stored_path:
                    sources = sources_of(root, job, ExcludeFiles())
                    return cls(Path(job.folder), Evaluator(sources.exclusions.of(job.folder), sources.scan_limits))
        except CapsaError as error:
            log_suppressed(error, reason="No file counts as excluded while the exclusions are unknown.")
            return cls(local(last_run.folder), Evaluator.of(None))
        return cls(local(last_run.folder), Evaluator.of(ExclusionPolicy.of(last_run)))

    def note_ignore_file(self, within: str) -> None:
        """Note that a `.capsaignore` is stored at this path. Do so for all of them before calling `excludes`."""
        self._had_ignore_file.add(within.rpartition(SEPARATOR)[0])

    def has_file(self, within: str) -> bool:
        """Whether anything but a folder is at a path now."""
        status = status_of(self._local_path(within), follow=False)
        return status is not None and not stat.S_ISDIR(status.st_mode)

    def excludes(self, within: str) -> bool:
        """Whether it is certain that the next backup would leave out a file on purpose. The file need not exist."""
        if not within:
            return False
        evaluator = self._outermost
        for folder in ("", *folders_of(within)):
            if folder not in self._evaluators:
                self._evaluators[folder] = self._enter(folder, evaluator)
            evaluator = self._evaluators[folder]
        status = status_of(self._local_path(within), follow=False)
        return evaluator.judge(plain(last_part(within)), is_folder=False, status=status) is Inclusion.EXCLUDED

    def _enter(self, folder: str, above: Evaluator) -> Evaluator:
        evaluator = above.enter(plain(last_part(folder))) if folder else above
        if evaluator.settled:
            return evaluator
        path, has_ignore_file = str(self._local_path(folder)), False
        try:
            with open_folder(
                path, evaluator.rules, evaluator.folder, evaluator.scan_limits, follow=not folder
            ) as listing:
                entries, rules, _ = listing
                has_ignore_file = IGNORE_FILE in entries
                evaluator = evaluator.with_findings(rules, find_tag(path, entries, evaluator.tags))
        except NotFoundError as error:
            log_suppressed(error, reason="The files of a deleted folder are judged by their paths.")
        except CapsaError as error:
            log_suppressed(error, reason="No file of an unreadable folder counts as excluded.")
            return evaluator.with_all_unknown()
        if folder in self._had_ignore_file and not has_ignore_file:
            return evaluator.with_lost_ignore_file()
        return evaluator

    def _local_path(self, within: str) -> Path:
        return self._path.joinpath(*map(name_of, within.split(SEPARATOR)))
