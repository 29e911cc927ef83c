"""`bin restore`: what was removed, brought back."""

from __future__ import annotations

import time
from argparse import Namespace
from collections.abc import AsyncIterator, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.api.catalog.lookup import find_keys
from capsa.api.home.connection import HomeConnection
from capsa.client.bin.listing import BinState, RemovedVersion, examine, removed_of
from capsa.client.bin.restorer import RESTORED_MAX, RestoreRequest
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import pick_removed
from capsa.client.puts.jobs import Stored
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import Spellings, check_key, spellings, typed_new_key
from capsa.core.files.restore_paths import Selection
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError, NotFoundError, UsageError
from capsa.faces.cli.drawing.progress import Progress
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.line_buffer import gathering
from capsa.faces.cli.output import Screen
from capsa.faces.cli.reports import PutReport
from capsa.faces.cli.start import at_home


async def restore(options: Namespace, screen: Screen) -> Exit:
    """Bring removed files back; one that fails does not stop the rest."""
    asked = _Asked.of(options)
    async with at_home(options, keys=True, members=True) as context, gathering(screen):
        many = asked.selection is not None
        later = "the node makes the others" if context.facts.serving else "'capsa up' makes the others"
        with Progress(screen, "restore", None, time.monotonic) as progress:
            report = PutReport(screen, later, many=many, make_room=progress.clear, clock=time.monotonic)
            async with progress.watching(context.link, context.home.node):
                passed_over = await _bring_back(context, asked, report, progress)
            report.sum_up()
    if passed_over:
        screen.note(
            f"{count_of(passed_over, 'removed file')} not restored, because no node that answers has the data: "
            "see 'capsa bin list'."
        )
    return report.exit


class _Asked(Struct, frozen=True):
    """What is to come back: versions of keys, or all that lay under a prefix; and what it is to be called."""

    keys: Sequence[str]
    selection: Selection | None
    version: str | None
    key: str | None
    typed: Sequence[Spellings] = ()
    """Of the keys, or of the prefix."""

    @classmethod
    def of(cls, options: Namespace) -> _Asked:
        """Read the options; raise `UsageError` if they make no sense together."""
        typed, version = options.keys, options.version
        key = None if options.key is None else typed_new_key(options.key, folder=options.recursive)
        for one in typed:
            Selection.check_named(one)
        if any(looks_like_cap(one) for one in typed):  # a secret: it is not repeated
            raise UsageError("This is a cap, but a key is needed.", "'capsa bin list' shows keys.")
        several = len(set(typed)) > 1
        if several and (key is not None or version is not None or options.recursive):
            raise UsageError("--as, --version and -r are for one file or prefix.", "Restore them one at a time.")
        if not options.recursive:
            keys = list(dict.fromkeys(spellings(one) for one in typed))
            return cls([each[0] for each in keys], None, version, key, keys)
        if version is not None:
            raise UsageError("--version is for one file, and -r for a prefix.", "Leave out one of them.")
        return cls((), Selection.of(typed[0]), None, key, [Selection.spellings(typed[0])])

    async def spelt(self, context: HomeConnection) -> _Asked:
        """Return the same, with keys and prefix as they are stored."""
        keys = await find_keys(context, self.typed)
        return replace(self, keys=keys) if self.selection is None else replace(self, selection=Selection(keys[0]))

    def renamed(self, key: str) -> str:
        """Return the key under which `key` is restored; `UsageError` if that is not a valid one."""
        if self.key is None:
            return key
        if self.selection is None or key == self.selection.key:
            return self.key
        return check_key(f"{self.key}/{key.removeprefix(self.selection.prefix)}")


class _Found(Struct):
    """What is to come back of a batch, and what will not; `passed_over` counts files that cannot be had."""

    returns: list[RestoreRequest] = field(default_factory=list)
    failed: list[Stored] = field(default_factory=list)
    passed_over: int = 0


async def _bring_back(context: HomeConnection, asked: _Asked, report: PutReport, progress: Progress) -> int:
    """Tell of each file what became of it; how many were passed over."""
    asked = await asked.spelt(context)
    contents, restorer = await context.contents(), context.files().restorer
    told = passed_over = 0
    await context.files().catalog.release_stale()
    async for found in _find(context, asked, contents):
        passed_over += found.passed_over
        began = time.monotonic()
        if found.returns:
            progress.begin(found.returns[0].key)
        for stored in (*found.failed, *(await restorer.restore(found.returns, progress) if found.returns else ())):
            progress.end()
            report.tell(stored, round(time.monotonic() - began, 3))
            told += 1
    if asked.selection is not None and not told:
        under = f" under {asked.selection.key}" if asked.selection.key else ""
        raise NotFoundError(
            f"No removed file{under} can be restored.",
            "See 'capsa bin list'. If a file's key is in use again, restore that file by itself, with --as.",
        )
    return passed_over


async def _find(context: HomeConnection, asked: _Asked, contents: CurrentContents) -> AsyncIterator[_Found]:
    """Yield what is to be restored, in batches that are recorded together."""
    if asked.selection is None:
        for start in range(0, len(asked.keys), RESTORED_MAX):
            yield await _of_keys(asked, contents, asked.keys[start : start + RESTORED_MAX])
        return
    batch: list[RemovedVersion] = []
    async for view in contents.scan_removed(asked.selection.key):
        if view.versions or not _lies_in(view.key, asked.selection):
            continue
        batch.append(removed_of(view, contents)[0])
        if len(batch) == RESTORED_MAX:
            yield await _in_the_bin(context, asked, batch)
            batch = []
    if batch:
        yield await _in_the_bin(context, asked, batch)


def _lies_in(key: str, selection: Selection) -> bool:
    return key == selection.key or key.startswith(selection.prefix)


async def _of_keys(asked: _Asked, contents: CurrentContents, keys: Sequence[str]) -> _Found:
    views, found = await contents.look_up_all(keys), _Found()
    for key in keys:
        try:
            found.returns.append(RestoreRequest(pick_removed(views[key], asked.version), asked.renamed(key)))
        except CapsaError as error:
            found.failed.append(Stored(key, error=error))
    return found


async def _in_the_bin(context: HomeConnection, asked: _Asked, batch: Sequence[RemovedVersion]) -> _Found:
    """Select the removed files of which a node still has data."""
    found = _Found()
    for trashed in await examine(context.link, batch, now=context.clock.now()):
        version = trashed.removed.version
        if trashed.state is BinState.GONE:
            found.passed_over += 1
            continue
        try:
            found.returns.append(RestoreRequest(version, asked.renamed(version.key)))
        except CapsaError as error:
            found.failed.append(Stored(version.key, error=error))
    return found
