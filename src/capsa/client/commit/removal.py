"""Remove versions: take them out of the owner's catalog, and release their claims once other members know of it.

Versions with the same bytes have claims of their own, and stay. A removal names versions of any device. Versions that
another device adds meanwhile are not named, and stay.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Container, Mapping, Sequence
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.versions import Expected, pick, version_id
from capsa.client.claim.journal import Journal
from capsa.client.commit.changes import VERSIONS_MAX, Change, ChangeSet
from capsa.client.commit.folders import forget_folders
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import Edit, check_bucket_kept, check_unretained, current_without
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.files.names import nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.errors import BusyError, CapsaError, IncompleteError, NotFoundError, SurpriseError

PATHS_MAX: Final = 4096
"""The maximum number of paths that are removed in one catalog commit."""
_NOT_NOW: Final = "Nothing can be removed now"

_Version: TypeAlias = str | Mapping[str, str] | None


class Removed(Struct, frozen=True):
    """The outcome of removing one stored path."""

    path: str
    versions: int = 0
    """The number of versions that were removed."""
    size: int = 0
    """The total size of the removed versions, in bytes."""
    withheld: bool = False
    """Whether the data is still kept, because no other node knows of the removal yet."""
    error: CapsaError | None = None
    """Why the path could not be removed; None on success."""


class Remover:
    """Removes versions from the owner's catalog."""

    def __init__(self, recorder: Recorder, journal: Journal) -> None:
        self._recorder = recorder
        self._journal = journal

    async def remove(
        self,
        paths: Sequence[str],
        version: _Version = None,
        expected: Expected | None = None,
        *,
        spared_folders: Container[str] = (),
    ) -> AsyncIterator[Removed]:
        """Remove the versions of stored files, and yield an outcome for each path.

        `version` selects a single version, or maps each path to one; by default, all versions are removed. A path whose
        current version does not satisfy `expected` at the commit fails with `SurpriseError`. A path that fails, as when
        it is missing or retained, keeps all its versions, and does not stop the others. A folder's metadata is removed
        with its last file, unless the folder is in `spared_folders`.

        Errors that end the command, such as those of the node, are raised. The removals yielded before remain in
        effect.
        """
        for some in batched(dict.fromkeys(paths), PATHS_MAX):
            # Check for gaps first, or a file in an unreadable part of the catalog would be reported as missing.
            (await self._recorder.contents()).check_whole(_NOT_NOW)
            left = {path: Removed(path) for path in some}
            while left:
                outcomes = await self._remove_first(left, version, expected, spared_folders)
                # Forget the fingerprints, so that a later put does not consider the files unchanged.
                if version is None:
                    await self._journal.forget([one.path for one in outcomes if one.error is None])
                for outcome in outcomes:
                    yield outcome

    async def _remove_first(
        self, left: dict[str, Removed], version: _Version, expected: Expected | None, spared_folders: Container[str]
    ) -> list[Removed]:
        """Remove as many versions as fit into one commit; pop and return the finished outcomes from `left`."""
        unfinished = set[str]()

        def decide(view: PathView) -> Edit:
            if expected is not None and not expected(None if view.current is None else version_id(view.current)):
                raise SurpriseError(view.path)
            wanted = version[view.path] if isinstance(version, Mapping) else version
            chosen = _choose(view, wanted, self._recorder.clock.now())
            if len(chosen) > VERSIONS_MAX:
                unfinished.add(view.path)
                # Remove the oldest versions first, so that the current version stays current until the end.
                return Edit(chosen[-VERSIONS_MAX:])
            return Edit((*chosen, *(view.markers if len(chosen) == len(view.versions) else ())))

        commit = ChangeSet(self._recorder, [Change(path, decide) for path in left], spared_folders)
        for path, changed in (await commit.publish()).items():
            sizes = [one.size for one in changed.edit.ended if isinstance(one, VersionEntry)]
            left[path] = Removed(path, left[path].versions + len(sizes), left[path].size + sum(sizes), changed.withheld)
        if commit.refused:
            contents = await self._recorder.contents()
        for path, error in commit.refused.items():
            if isinstance(error, IncompleteError):
                raise error
            if isinstance(error, BusyError):
                # This commit has reached its limit of removed versions, so the next commit takes the path.
                unfinished.add(path)
            else:
                unfinished.discard(path)
                left[path] = await _failed(contents, path, error)
        return [left.pop(path) for path in [*left] if path not in unfinished]

    async def remove_under(self, selection: Selection, *, only_hidden: bool = False) -> AsyncIterator[Removed]:
        """Remove all versions of the files in a selection, and yield the outcomes in path order.

        `only_hidden` selects only the files that a delete marker hides.
        """
        (await self._recorder.contents()).check_whole(_NOT_NOW)
        expected = (lambda held: held is None) if only_hidden else None
        async for views in self._views_under(selection, only_hidden=only_hidden):
            async for outcome in self.remove([view.path for view in views], None, expected):
                # These errors only mean that another command has removed or changed the file meanwhile.
                if not isinstance(outcome.error, NotFoundError | SurpriseError):
                    yield outcome
        if not only_hidden:
            await self._forget_empty_folders(selection)

    async def _views_under(self, selection: Selection, *, only_hidden: bool) -> AsyncIterator[list[PathView]]:
        for paths in PathRange.of_folder(selection.path):
            rest = paths
            while views := await (await self._recorder.contents()).kept(rest, PATHS_MAX, only_hidden=only_hidden):
                yield views
                rest = rest.after(views[-1].path)

    async def _forget_empty_folders(self, selection: Selection) -> None:
        """Remove the metadata of folders that had no files to remove, as when none of them could be stored."""

        async def forget(transaction: CatalogTransaction, *, folders: Sequence[str]) -> None:
            transaction.before.check_whole(_NOT_NOW)
            await forget_folders(transaction, folders, (), transaction.retention_time)
            await transaction.publish()

        views = (await self._recorder.contents()).scan_folder(selection.path)
        async for some in abatched((view.path async for view in views if view.metadata), PATHS_MAX):
            await self._recorder.transact(partial(forget, folders=some))

    async def preview(self, paths: Sequence[str], version: str | None = None) -> AsyncIterator[Removed]:
        """Yield for each stored file how many versions and bytes its removal would delete, as a dry run."""
        contents, left = await self._recorder.contents(), list(dict.fromkeys(paths))
        for some in batched(left, PATHS_MAX):
            views = await contents.look_up_all(some)
            for path in some:
                yield await self._preview(contents, views[path], version)

    async def preview_under(self, selection: Selection, *, only_hidden: bool = False) -> AsyncIterator[Removed]:
        """Yield for each selected file how many versions and bytes its removal would delete, as a dry run.

        `only_hidden` selects only the files that a delete marker hides.
        """
        contents = await self._recorder.contents()
        async for views in self._views_under(selection, only_hidden=only_hidden):
            for view in views:
                yield await self._preview(contents, view, None)

    async def _preview(self, contents: CatalogView, view: PathView, version: str | None) -> Removed:
        try:
            chosen = _choose(view, version, self._recorder.clock.now())
        except CapsaError as error:
            return await _failed(contents, view.path, error)
        return Removed(view.path, len(chosen), sum(entry.size for entry in chosen))


def _choose(view: PathView, wanted: str | None, now: float) -> tuple[VersionEntry, ...]:
    """Return the versions of a path to remove, newest first: all, or only the version `wanted`.

    Raises `RefusedError` if a version is retained or has a bucket's default retention, and the errors of `pick`.
    """
    if not view.versions:
        raise nothing_under(view.path)
    chosen = view.versions if wanted is None else (pick(view, wanted),)
    check_unretained(view.path, chosen, now)
    check_bucket_kept(view, current_without(view, chosen))
    return chosen


async def _failed(contents: CatalogView, path: str, error: CapsaError) -> Removed:
    if isinstance(error, NotFoundError) and await contents.is_folder(path):
        error = NotFoundError(
            f"{path} is a folder, not a file.", at_terminal("`capsa rm -r {path}` removes everything in it.", path=path)
        )
    return Removed(path, error=error)
