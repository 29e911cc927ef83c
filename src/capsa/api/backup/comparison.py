"""Compare what a restore is to bring back with what is in its place: what differs, and what is extra."""

from __future__ import annotations

import io
import os
import stat
from collections.abc import Sequence
from contextlib import closing, suppress
from itertools import islice
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.api.files.sources import is_folder, make_sources
from capsa.api.home.connection import HomeConnection
from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.gets.restore import Order, selected
from capsa.client.gets.target_tree import Existence, ExistingFile, Look, TargetTree, look
from capsa.client.puts.exclusions import IGNORE_FILE, IGNORE_SIZE_MAX, NO_RULES, Rules
from capsa.client.puts.jobs import Job
from capsa.client.puts.mounts import Mounts
from capsa.client.puts.sources import LinkSource
from capsa.client.puts.walk import walk
from capsa.client.snapshots.lookup import StoredSnapshot
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import read_attributes
from capsa.core.files.filenames import plain
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.core.files.pages import Kind
from capsa.core.hash_set import HashSet
from capsa.errors import CapsaError
from capsa.runtime import Lane

_TOGETHER: Final = 256


class DiskComparison:
    """What a restore would do to the disk; `run` finds out, and writes nothing."""

    def __init__(
        self, connection: HomeConnection, contents: Contents, order: Order, snapshot: StoredSnapshot | None
    ) -> None:
        """Compare what an order selects of the `contents`, which may be those of one `snapshot`."""
        self._connection = connection
        self._contents = contents
        self._order = order
        self._tree = TargetTree(order.target)
        self._run = snapshot.run if snapshot else None
        self._top = snapshot.prefix if snapshot else order.selection.key
        self._wanted = HashSet()
        """All keys that are restored, each with whether it is a folder."""
        self._rules: dict[str, Rules | None] = {}
        self.files = self.size = self.same = 0
        self.different: dict[str, Path] = {}
        """The files and links that are there with other content, by their keys."""
        self.extra: list[Job] = []
        """What is there and is not restored, folders too; but nothing that the backup left out."""

    async def run(self) -> None:
        """Read all files that may be the same, and list the folder."""
        workers, key = self._connection.workers, self._order.selection.key
        folder = self._order.target / self._order.name
        is_there = await workers.run(Lane.SEAL, os.path.lexists, folder)
        with closing(self._tree):
            async for some in abatched(selected(self._contents, self._order.selection), _TOGETHER):
                self._count(some)
                for version, found in await workers.run(Lane.SEAL, self._look_all, some) if is_there else ():
                    await self._note(version, found)
        if is_folder(str(folder)) and not folder.is_symlink() and (key, True) in self._wanted:
            await self._find_extra(str(folder), key)

    def _count(self, versions: Sequence[VersionEntry]) -> None:
        for version in versions:
            self.files, self.size = self.files + (not version.is_folder_metadata), self.size + version.size
            self._wanted.add((version.key, version.kind is Kind.FOLDER))
        parents = {version.key.rpartition(SEPARATOR)[0] for version in versions}
        for key in {key for parent in parents for key in (parent, *folders_of(parent))}:
            self._wanted.add((key, True))

    def _look_all(self, versions: Sequence[VersionEntry]) -> list[tuple[VersionEntry, Look]]:
        looks = []
        for version in (one for one in versions if not one.is_folder_metadata):
            try:
                looks.append((version, self._look(version)))
            except CapsaError:  # the restore reports it, unless what is in the way is deleted
                continue
        return looks

    def _look(self, version: VersionEntry) -> Look:
        place = self._order.place(version.key)
        found = self._tree.find(place)
        if found is None or stat.S_ISDIR(found.st_mode) or version.kind is Kind.FOLDER:
            is_same = found is not None and stat.S_ISDIR(found.st_mode) and version.kind is Kind.FOLDER
            return Existence.SAME if is_same else Existence.NOTHING
        if stat.S_ISLNK(found.st_mode):
            digest = LinkSource(self._tree.path_of(place)).digest_without_content()
            return Existence.SAME if (version.kind, version.digest) == (Kind.LINK, digest) else Existence.OTHER
        if not stat.S_ISREG(found.st_mode):
            return Existence.NOTHING if version.size else Existence.SAME
        if version.kind is Kind.LINK or (not version.size and (one := read_attributes(version)) and one.special):
            return Existence.OTHER
        try:
            return look(self._tree, place, version, overwrite=True)
        except CapsaError:  # it cannot be read
            return Existence.OTHER

    async def _note(self, version: VersionEntry, found: Look) -> None:
        existence = None if isinstance(found, ExistingFile) else found
        if isinstance(found, ExistingFile):
            with closing(found), suppress(CapsaError):
                while existence is None:
                    existence = await self._connection.workers.run(Lane.SEAL, found.compare)
        self.same += existence is Existence.SAME
        if existence in (Existence.OTHER, None):
            self.different[version.key] = self._tree.path_of(self._order.place(version.key))

    async def _find_extra(self, folder: str, key: str) -> None:
        borders = make_sources([folder], key, homes=[self._connection.home.root]).borders
        mounted = {f"{key}{SEPARATOR}{inner}" for inner in Mounts(folder).disks}
        run = self._run
        spared = {*run.unread, *run.skipped, *mounted.difference(run.disks)} if run else mounted
        found = walk(folder, key, borders=replace(borders, caches=False, specials=True))
        while some := await self._connection.workers.run(Lane.SEAL, lambda: list(islice(found, _TOGETHER))):
            for job in some:
                if not isinstance(job, Job) or self._is_wanted(job):
                    continue
                if spared.isdisjoint((job.key, *folders_of(job.key))) and not await self._was_excluded(job):
                    self.extra.append(job)

    def _is_wanted(self, job: Job) -> bool:
        """Whether something is restored under this very name: on Linux, another normal form is another name."""
        if (job.key, job.is_folder) not in self._wanted:
            return False
        if job.path.isascii():
            return True
        with suppress(OSError, CapsaError):
            return os.path.samestat(os.lstat(job.path), self._tree.path_of(self._order.place(job.key)).lstat())
        return False

    async def _was_excluded(self, job: Job) -> bool:
        """Whether the rules of the backup would have left out something, as they were then."""
        rules = await self._rules_in(job.key.rpartition(SEPARATOR)[0])
        return rules is None or rules.exclude(
            plain(job.key[len(self._top) + bool(self._top) :]), is_folder=job.is_folder
        )

    async def _rules_in(self, folder: str) -> Rules | None:
        """Return the rules that held in a folder; None if it was excluded itself."""
        if folder not in self._rules:
            within = plain(folder[len(self._top) + bool(self._top) :])
            rules: Rules | None
            if folder == self._top:
                rules = Rules.of([*map(os.fsdecode, self._run.exclude)]) if self._run else NO_RULES
            elif (rules := await self._rules_in(folder.rpartition(SEPARATOR)[0])) is not None:
                rules = None if rules.exclude(within, is_folder=True) else rules
            key = f"{folder}{SEPARATOR}{IGNORE_FILE}" if folder else IGNORE_FILE
            file = (await self._contents.look_up(key)).current
            if rules is not None and file and file.kind is Kind.FILE and file.size <= IGNORE_SIZE_MAX:
                reader, content = self._connection.reader(listed=True), io.BytesIO()
                await reader.read(await reader.open(file.cap), content)
                rules = rules.within(within, content.getvalue(), key)
            self._rules[folder] = rules
        return self._rules[folder]
