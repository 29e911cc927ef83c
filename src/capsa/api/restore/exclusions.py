"""Find out from a snapshot which paths its backup left out, so that a restore does not delete their files."""

from __future__ import annotations

import io
import os
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.client.catalog.contents import CatalogView
from capsa.client.scan.evaluator import Evaluator, FoundTag, Inclusion
from capsa.client.scan.exclusions import IGNORE_SIZE_MAX
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.filenames import plain
from capsa.core.files.gitignore import IGNORE_FILE
from capsa.core.files.long_paths import shorten
from capsa.core.files.names import SEPARATOR, folders_of, last_part
from capsa.core.files.pages import Kind
from capsa.core.snapshots.exclusions import ExclusionPolicy
from capsa.core.snapshots.runs import RunRecord
from capsa.errors import RefusedError, UsageError

_NOTHING_DELETED: Final = "Nothing in this folder was deleted."


class SnapshotExclusions:
    """The exclusions of one snapshot: its recorded policy, and the ignore files and marker files in its listing."""

    def __init__(self, connection: CommandContext, contents: CatalogView, top: str, run: RunRecord | None) -> None:
        """Prepare to judge the paths below the stored folder `top`.

        If `run` does not tell its exclusions, only the listing is used. `restore --delete` refuses such a snapshot, but
        other restores still mention the extra files.
        """
        policy = (run and ExclusionPolicy.of(run)) or ExclusionPolicy(excludes_caches=None)
        self._connection = connection
        self._contents = contents
        self._top = top
        self._left_out = {*run.unread, *run.skipped} if run else set()
        self._unknown = set(policy.unknown)
        self._outermost = Evaluator.of(policy)
        self._evaluators: dict[str, Evaluator] = {}
        self.scan_limits = self._outermost.scan_limits
        """The marker files and the size limit of the backup, which also spare what they match on the disk today."""
        self.unclear: dict[str, RefusedError] = {}
        """The errors to report for folders in which `judge` could not tell what the backup excluded, by stored path."""

    async def judge(self, stored_path: str, *, is_folder: bool) -> Inclusion:
        """Return whether the backup left out a path, or would have. What it could not read counts as excluded."""
        enclosing = ("", *folders_of(stored_path))
        if not self._left_out.isdisjoint((stored_path, shorten(stored_path), *enclosing)):
            return Inclusion.EXCLUDED
        evaluator = self._outermost
        folders = [folder for folder in enclosing if len(folder) >= len(self._top)]
        for folder in folders:
            if folder not in self._evaluators:
                self._evaluators[folder] = await self._enter(folder, evaluator)
            evaluator = self._evaluators[folder]
        inclusion = evaluator.judge(plain(last_part(stored_path)), is_folder=is_folder)
        if inclusion is Inclusion.INCLUDED and not self._unknown.isdisjoint((stored_path, *enclosing)):
            inclusion = Inclusion.UNKNOWN
        if inclusion is Inclusion.UNKNOWN and self.unclear.keys().isdisjoint(folders):
            self.unclear[folders[-1] if folders else stored_path] = RefusedError(
                "The snapshot does not tell which of the extra files in this folder were excluded from the backup, or "
                "were removed from it later.",
                "They were not deleted. Delete those that you do not need yourself.",
            )
        return inclusion

    async def _enter(self, folder: str, above: Evaluator) -> Evaluator:
        evaluator = above if folder == self._top else above.enter(plain(last_part(folder)))
        if evaluator.settled:
            return evaluator
        for tag in evaluator.tags:
            if _path_in(folder, FoundTag.of(tag).name) in self._left_out:
                return evaluator.with_all_unknown()
            if await self._has_marker(folder, tag):
                return evaluator.with_findings(evaluator.rules, FoundTag.of(tag))
        path = _path_in(folder, IGNORE_FILE)
        file = await self._contents.current(shorten(path))
        if file and file.kind is Kind.LINK:
            message = f"Its {IGNORE_FILE} was a link, so the backup does not tell which files were excluded."
            self.unclear[folder] = RefusedError(message, _NOTHING_DELETED)
            return evaluator.with_lost_ignore_file()
        if path in self._left_out or (file and file.size > IGNORE_SIZE_MAX):
            return evaluator.with_lost_ignore_file()
        if file and file.kind is Kind.FILE:
            content = await self._read(file)
            try:
                rules = evaluator.rules.within(evaluator.folder, content, path)
            except UsageError:
                message = f"Its {IGNORE_FILE} is not UTF-8 text, so the backup does not tell which files were excluded."
                self.unclear[folder] = RefusedError(message, _NOTHING_DELETED)
                return evaluator.with_lost_ignore_file()
            return evaluator.with_findings(rules, None)
        return evaluator

    async def _has_marker(self, folder: str, tag: str) -> bool:
        name, _, header = tag.partition(":")
        view = await self._contents.look_up(shorten(_path_in(folder, name)))
        if not header:
            return bool(view.current or view.metadata)
        if view.current is None or view.current.kind is not Kind.FILE:
            return False
        return view.current.size > IGNORE_SIZE_MAX or (await self._read(view.current)).startswith(os.fsencode(header))

    async def _read(self, file: VersionEntry) -> bytes:
        reader, content = self._connection.reader(listed=True), io.BytesIO()
        await reader.read(await reader.open(file.cap), content)
        return content.getvalue()


def _path_in(folder: str, name: str) -> str:
    return f"{folder}{SEPARATOR}{name}" if folder else name
