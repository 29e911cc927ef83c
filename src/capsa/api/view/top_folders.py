"""List, create, configure and remove S3 buckets, which are top-level folders with settings in their catalog entries."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.api.view.guard import CatalogContext
from capsa.api.view.objects import NoFolderError, ObjectView
from capsa.client.catalog.current import CurrentContents
from capsa.client.commit.changes import Change, ChangeSet
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.scan.jobs import PutOptions
from capsa.core.access import Right, is_reserved
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import Edit, history_of
from capsa.core.catalog.labels import CorsRule, FolderRules, Labels, labels_of, with_labels
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.files.exact_names import name_of_path, path_of_name, stored_form
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import Kind
from capsa.errors import CapsaError, ChangedError, RefusedError
from capsa.suppression import suppress_and_log

_MISSING_CACHED_MAX: Final = 64
_CHANGES_MAX: Final = 32
"""How often a change of a bucket's settings is tried, if other changes keep coming first."""


class TopFolder(Struct, frozen=True):
    """A top-level folder, and when it was made; if that is not known, when the first file in it was modified."""

    name: str
    mtime_ns: int


class NotEmptyError(RefusedError):
    """A folder has files, or versions that are hidden."""


class TakenError(RefusedError):
    """A file has the name of a folder that is to be made."""


async def list_top_folders(view: ObjectView) -> list[TopFolder]:
    """Return the top-level folders (S3 buckets) that the access key may use, sorted by name."""
    program, contents = view.guard.key, view.sight.contents
    if program.folders:
        names = {folder.partition(SEPARATOR)[0] for folder in program.folders}
        return [TopFolder(name, program.created * 10**9) for name in sorted(names)]
    program.need(Right.READ)
    contents.check_whole("The listing would be incomplete")
    found: dict[str, int] = {}
    cursor = contents.live(PathRange())
    while (one := await contents.drive(cursor.next_path())) is not None:
        top, slash, _ = one.path.partition(SEPARATOR)
        if (slash or one.versions[0].kind is Kind.FOLDER) and not is_reserved(top) and (name := name_of_path(top)):
            found.setdefault(name, one.versions[0].mtime_ns)
        if slash:
            cursor.skip_to(PathRange.under(top + SEPARATOR).high or "")
    return [TopFolder(name, found[name]) for name in sorted(found)]


async def is_unused(view: ObjectView, name: str) -> bool:
    """Whether a top-level folder (S3 bucket) does not exist yet, and is within the access key's reach."""
    try:
        await view.rules(name)
    except NoFolderError:
        return True
    path, contents = path_of_name(name), view.sight.contents
    is_own = path in view.guard.key.folders
    return is_own and await contents.current(path) is None and not await contents.is_folder(path)


async def has_top_folder(view: ObjectView, name: str) -> bool:
    """Whether a top-level folder (S3 bucket) is in the readable catalog, and the access key may use any of it."""
    program, sight, path = view.guard.key, view.sight, stored_form(name)
    if program.folders:
        return program.leads_to_folder(path + SEPARATOR)
    if path in sight.rules:
        return True
    if path in sight.missing_buckets:
        return False
    if _is_folder(await sight.contents.current(path)) or await sight.contents.is_folder(path):
        return True
    if len(sight.missing_buckets) < _MISSING_CACHED_MAX:
        sight.missing_buckets.add(path)
    return False


async def cors_rules_of(sight: CatalogContext, name: str) -> tuple[CorsRule, ...]:
    """Return a bucket's CORS rules; none if there is no such bucket. This checks no permissions."""
    path = stored_form(name)
    if (rules := sight.rules.get(path)) is None and (rules := await sight.rules_of(path)) is not None:
        sight.rules[path] = rules
    return () if rules is None else rules.cors


async def make_top_folder(view: ObjectView, name: str, rules: FolderRules) -> None:
    """Create a top-level folder (S3 bucket) with the given settings. Check the name with `is_unused` first."""
    path = path_of_name(name)
    rights = (Right.ADD, Right.LOCK) if rules.lockable else (Right.ADD,)
    await view.guard.check_change(view.sight, path, *rights, as_folder=True)
    before = await view.sight.contents.current(path)
    if before is not None:
        raise TakenError(f"{name} is a file.", "Choose another name.")
    await _write_rules(view, path, None, rules)


async def give_top_folder_an_entry(view: ObjectView, name: str) -> None:
    """Give a bucket its own catalog entry, if it exists only through its files. This checks no permissions."""
    path = path_of_name(name)
    if (current := await view.sight.contents.current(path)) is None:
        await _write_rules(view, path, None, FolderRules())
    elif not _is_folder(current):
        raise TakenError(f"{name} is a file.", "Choose another name.")


async def change_rules(
    view: ObjectView, name: str, change: Callable[[FolderRules], FolderRules], *, spares_backups: bool = False
) -> None:
    """Update a bucket's settings, such as versioning.

    The function `change` maps the old settings to the new settings. It is called again if they change meanwhile.
    The bucket may contain a backed-up folder only if the change `spares_backups`.
    """
    for _ in range(_CHANGES_MAX - 1):
        with suppress(ChangedError):
            return await _try_change_rules(view, name, change, spares_backups=spares_backups)
        await view.refresh()
    return await _try_change_rules(view, name, change, spares_backups=spares_backups)


async def _try_change_rules(
    view: ObjectView, name: str, change: Callable[[FolderRules], FolderRules], *, spares_backups: bool
) -> None:
    path, before = path_of_name(name), await view.rules(name)
    view.guard.key.check_reach(path, as_folder=True)
    view.guard.key.need(Right.DELETE)
    rules = change(before)
    if (rules.lockable, rules.retention) != (before.lockable, before.retention):
        view.guard.key.check_lock(view.now + rules.retention, view.now)
    await view.guard.check_change(view.sight, path, as_folder=True, spares_backups=spares_backups)
    current = await view.sight.contents.current(path)
    if rules != before:
        await _write_rules(view, path, current, rules)
        return

    def decide(now: PathView) -> Edit:
        if now.current != current:
            raise ChangedError(f"{path} was changed meanwhile.", "Try again.")
        return Edit()

    # An earlier change that has failed must not take effect after this one.
    await view.submit(Change(path, decide, sets_rules=True))


async def remove_top_folder(view: ObjectView, name: str) -> None:
    """Remove a top-level folder (S3 bucket). Raises `NotEmptyError` if it has files, even hidden files."""
    path = path_of_name(name)
    await view.rules(name)
    await view.guard.check_change(view.sight, path, Right.DELETE, as_folder=True)

    def decide(now: PathView) -> Edit:
        return Edit(tuple(history_of(now)) if _is_folder(now.current) else ())

    async def remove(transaction: CatalogTransaction) -> None:
        await _check_empty(transaction.before, name)
        await ChangeSet(recorder, [Change(path, decide, sets_rules=True)]).add_to(transaction)
        await transaction.publish()

    # The usual refusal needs no lock.
    await _check_empty(view.sight.contents, name)
    recorder = view.sight.files.recorder
    await recorder.transact(remove)


async def _check_empty(contents: CurrentContents, name: str) -> None:
    contents.check_whole("Nothing can be removed now")
    async for one in contents.scan_all(path_of_name(name) + SEPARATOR):
        if one.versions:
            hint = at_terminal("Files in it are only hidden: `capsa rm -r --hidden {name}` removes them.", name=name)
            raise NotEmptyError(f"{name} is not empty.", "" if one.current else hint)


@asynccontextmanager
async def keeping_top_folder(view: ObjectView, name: str) -> AsyncIterator[None]:
    """Wrap a deletion so that the bucket survives it, even if the bucket existed only through its files."""
    await view.rules(name)
    path = stored_form(name)
    is_implied = not view.guard.key.folders and await view.sight.contents.current(path) is None
    yield
    if is_implied:
        with suppress_and_log(CapsaError, reason="The deletion has succeeded; only an empty bucket may vanish."):
            await view.refresh()
            if await is_unused(view, name):
                await _write_rules(view, path, None, FolderRules())


async def _write_rules(view: ObjectView, path: str, before: VersionEntry | None, rules: FolderRules) -> None:
    files = view.sight.files
    intake = files.intake(await files.destination_after(path, None, PutOptions()))
    arrival = intake.folder(before.mtime_ns if before else view.room.unique_time(view.now))
    arrival.entry = with_labels(arrival.entry, Labels(rules=rules))

    def decide(now: PathView) -> Edit:
        # It is no conflict if another program has concurrently written the same settings.
        is_same = now.current is not None and labels_of(now.current).rules == rules
        if now.current != before and not is_same:
            raise ChangedError(f"{path} was changed meanwhile.", "Try again.")
        return Edit((now.current,) if now.current and now.current.retain_until <= view.now else ())

    await view.submit(Change(path, decide, arrival, needs_holder=True, sets_rules=True))


def _is_folder(version: VersionEntry | None) -> bool:
    return version is not None and version.kind is Kind.FOLDER
