"""Remove versions: take them out of the owner's catalog, and release their claims once other members know of it.

Versions with the same bytes have claims of their own, and stay. A removal names versions of any device. Versions that
another device adds meanwhile are not named, and stay.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Container, Mapping, Sequence
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct, field

from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.catalog.versions import Expected, pick, version_id
from capsa.client.claim.journal import Journal
from capsa.client.commit.folders import folders_around, forget_folders
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import check_unretained
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import KeyView
from capsa.core.files.names import SEPARATOR, nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, NotFoundError, SurpriseError

KEYS_MAX: Final = 4096
"""Keys that are removed together: one head, one set of catalog pages."""
VERSIONS_MAX: Final = 8192
"""Versions that are removed together; a key that has more takes several heads."""

_Version: TypeAlias = str | Mapping[str, str] | None
_Look: TypeAlias = Callable[[Contents], Awaitable[Sequence[KeyView]]]


class Removed(Struct, frozen=True):
    """The outcome for one key: the number and the bytes of its removed versions; `error` if none was removed.

    The claims of removed versions are released. While `withheld`, no other node can read the removal, and the blocks
    stay.
    """

    key: str
    versions: int = 0
    size: int = 0
    withheld: bool = False
    error: CapsaError | None = None


class Remover:
    """Removes versions from the owner's catalog."""

    def __init__(self, recorder: Recorder, journal: Journal) -> None:
        self._recorder = recorder
        self._journal = journal

    async def remove(
        self,
        keys: Sequence[str],
        version: _Version = None,
        expected: Expected | None = None,
        *,
        spared_folders: Container[str] = (),
    ) -> AsyncIterator[Removed]:
        """Remove all versions of each key, or the one that `version` names (by key); yield the outcomes in order.

        A key that does not hold what is `expected` when its removal is recorded fails of a `SurpriseError`.
        A key that fails (it is empty, or a version is retained) keeps all its versions, and does not stop the rest.
        A folder loses its metadata with its last file, unless it is one of the `spared_folders`.
        Raises errors that end the command, such as those of the node; what was yielded before is removed.
        """
        left = list(dict.fromkeys(keys))
        run = _Run(self._recorder, self._journal, version, expected, spared_folders)
        while left:
            outcomes = await run.step(partial(_of_keys, keys=left[:KEYS_MAX]))
            for outcome in outcomes:
                yield outcome
            done = {outcome.key for outcome in outcomes}
            left = [key for key in left if key not in done]

    async def remove_under(self, selection: Selection, *, only_hidden: bool = False) -> AsyncIterator[Removed]:
        """Remove all versions of the files in a selection, in the order of keys, as `remove` does."""
        run = _Run(self._recorder, self._journal, None)
        for keys in KeyRange.of_folder(selection.key):
            rest = keys
            while outcomes := await run.step(partial(_in_range, keys=rest, only_hidden=only_hidden)):
                for outcome in outcomes:
                    yield outcome
                rest = rest.after(max(outcome.key for outcome in outcomes))
        if not only_hidden:
            await self._forget_empty_folders(selection)

    async def _forget_empty_folders(self, selection: Selection) -> None:
        """Remove the metadata of folders that had no files to remove, as when none of them could be stored."""

        async def forget(transaction: CatalogTransaction, *, folders: Sequence[str]) -> None:
            transaction.before.check_whole("Nothing can be removed now")
            await forget_folders(transaction, folders, (), self._recorder.clock.now())
            await transaction.publish()

        views = (await self._recorder.contents()).scan_folder(selection.key)
        async for some in abatched((view.key async for view in views if view.metadata), KEYS_MAX):
            await self._recorder.transact(partial(forget, folders=some))

    async def preview(self, keys: Sequence[str], version: str | None = None) -> AsyncIterator[Removed]:
        """Yield what `remove` would do, without doing it."""
        contents, left = await self._recorder.contents(), list(dict.fromkeys(keys))
        for some in batched(left, KEYS_MAX):
            for view in await _of_keys(contents, keys=some):
                yield await self._preview(contents, view, version)

    async def preview_under(self, selection: Selection, *, only_hidden: bool = False) -> AsyncIterator[Removed]:
        """Yield what `remove_under` would do, without doing it."""
        contents = await self._recorder.contents()
        for keys in KeyRange.of_folder(selection.key):
            rest = keys
            while views := await _in_range(contents, keys=rest, only_hidden=only_hidden):
                for view in views:
                    yield await self._preview(contents, view, None)
                rest = rest.after(views[-1].key)

    async def _preview(self, contents: Contents, view: KeyView, version: str | None) -> Removed:
        try:
            chosen = await _choose(contents, view, version, self._recorder.clock.now())
        except CapsaError as error:
            return Removed(view.key, error=error)
        return Removed(view.key, len(chosen), sum(entry.size for entry in chosen))


class _Share(Struct, frozen=True):
    """The versions of a key that are removed with one head, the oldest first; `whole` if none is left to remove."""

    key: str
    versions: tuple[VersionEntry, ...]
    whole: bool


class _Step(Struct):
    """The result of one head; `seen` are the keys that were looked at, in order."""

    shares: list[_Share]
    failed: list[Removed] = field(default_factory=list)
    seen: list[str] = field(default_factory=list)
    withheld: bool = False


class _Run:
    """The removals of one command, head by head."""

    def __init__(
        self,
        recorder: Recorder,
        journal: Journal,
        version: _Version,
        expected: Expected | None = None,
        spared_folders: Container[str] = (),
    ) -> None:
        self._recorder = recorder
        self._journal = journal
        self._version = version
        self._expected = expected
        self._spared_folders = spared_folders
        self._gone: dict[str, tuple[int, int]] = {}
        """For keys that need several heads: how many versions were removed so far, and their bytes."""
        self._tried: list[_Share] = []
        """Removals under way when the node went away; they may have been published."""

    async def step(self, look: _Look) -> list[Removed]:
        """Remove the first of the keys that `look` finds; return their outcomes, nothing if it finds none."""
        while True:
            step = await self._recorder.transact(partial(self._remove, look=look))
            self._tried = []
            done = [outcome for share in step.shares if (outcome := self._count(share, step.withheld)) is not None]
            if self._version is None:
                await self._forget([outcome.key for outcome in done])
            if done or step.failed or not step.shares:
                by_key = {outcome.key: outcome for outcome in (*done, *step.failed)}
                return [by_key.pop(key) for key in step.seen if key in by_key] + list(by_key.values())

    async def _remove(self, transaction: CatalogTransaction, *, look: _Look) -> _Step:
        transaction.before.check_whole("Nothing can be removed now")
        step = _Step(await self._published(transaction.before))
        done = {share.key for share in step.shares}
        fresh: list[_Share] = []
        emptied: set[str] = set()
        for view in await look(transaction.before):
            room = VERSIONS_MAX - len(transaction.ended)
            step.seen.append(view.key)
            if view.key in done:
                continue
            if not room:
                break
            try:
                held = None if view.current is None else version_id(view.current)
                if self._expected is not None and not self._expected(held):
                    raise SurpriseError(view.key)
                wanted = self._version[view.key] if isinstance(self._version, Mapping) else self._version
                chosen = await _choose(transaction.before, view, wanted, self._recorder.clock.now())
            except CapsaError as error:
                step.failed.append(Removed(view.key, error=error))
                continue
            share = _Share(view.key, chosen[-room:], len(chosen) <= room)
            fresh.append(share)
            markers = view.markers if len(share.versions) == len(view.versions) else ()
            transaction.remove(share.key, (*share.versions, *markers))
            if len(share.versions) == len(view.versions):
                emptied.add(view.key)
        folders = (folder for folder in folders_around(emptied) if folder not in self._spared_folders)
        await forget_folders(transaction, folders, emptied, self._recorder.clock.now())
        self._tried = fresh or self._tried
        if spread := await transaction.publish():
            step.withheld = spread.withheld
            step.shares += fresh
        return step

    async def _published(self, contents: Contents) -> list[_Share]:
        """Return the removals that were published although the node went away before it answered."""
        views = await contents.look_up_all(share.key for share in self._tried)
        return [share for share in self._tried if not set(share.versions) & set(views[share.key].versions)]

    def _count(self, share: _Share, withheld: bool) -> Removed | None:
        versions, size = self._gone.pop(share.key, (0, 0))
        versions, size = versions + len(share.versions), size + sum(entry.size for entry in share.versions)
        if share.whole:
            return Removed(share.key, versions, size, withheld)
        self._gone[share.key] = versions, size
        return None

    async def _forget(self, keys: Sequence[str]) -> None:
        """Forget the files' fingerprints, so that a later put does not take them for unchanged."""
        for some in batched(keys, LIST_MAX):
            await self._journal.forget(some)


async def _choose(contents: Contents, view: KeyView, wanted: str | None, now: float) -> tuple[VersionEntry, ...]:
    """Return the versions of a key to remove, newest first; raises as `pick`, and `RefusedError` if one is retained."""
    if not view.versions:
        raise await _nothing(contents, view.key)
    chosen = view.versions if wanted is None else (pick(view, wanted),)
    check_unretained(view.key, chosen, now)
    return chosen


async def _nothing(contents: Contents, key: str) -> NotFoundError:
    if await contents.views(KeyRange.under(key + SEPARATOR), 1):
        return NotFoundError(f"{key} is a folder, not a file.", f"'capsa rm -r {key}' removes everything in it.")
    return nothing_under(key)


async def _of_keys(contents: Contents, *, keys: Sequence[str]) -> list[KeyView]:
    views = await contents.look_up_all(keys)
    return [views[key] for key in keys]


async def _in_range(contents: Contents, *, keys: KeyRange, only_hidden: bool) -> list[KeyView]:
    return await contents.kept(keys, KEYS_MAX, only_hidden=only_hidden)
