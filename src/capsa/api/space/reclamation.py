"""Free a folder's space: remove its excluded files, deleted files, earlier versions, snapshots or local copy."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Container, Sequence
from contextlib import asynccontextmanager

from msgspec import Struct

from capsa.advice import advise
from capsa.api.backup.jobs.editing import choose_local_copy
from capsa.api.backup.mass_changes import accept_own_changes
from capsa.api.backup.targets import is_safe_to_delete
from capsa.api.copies.local_copy import drop_local_copy, find_other_places
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import find_recorded_snapshots
from capsa.api.snapshots.notes import StateFiles, lock_of, named_lock
from capsa.api.space.survey import SpaceSurvey, SurveyedFolder, VersionGroup
from capsa.client.catalog.versions import version_id
from capsa.client.needs.walk import NeededData
from capsa.client.snapshots.earlier_versions import EarlierVersions
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import PathRange
from capsa.core.files.restore_paths import Selection
from capsa.core.health.mass_changes import OwnChange
from capsa.core.health.space import SEE_USAGE, Use
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import CapsaError, ChangedError, NoSpaceError, NotFoundError, RefusedError
from capsa.suppression import suppress_and_log


class Reclamation(Struct, frozen=True):
    """A plan for freeing space by removing one kind of data, such as old versions, from a stored folder."""

    use: Use
    """The kind of data that is freed: `EXCLUDED`, `DELETED` or `OLDER`."""
    path: str
    """The stored folder."""
    versions: tuple[VersionEntry, ...]
    """The file versions to remove, the largest first."""
    size: int
    """The most bytes that this frees in each copy."""
    not_on_disk: int
    """How many of the files have no current version afterwards, and are not in the folder on the disk either."""
    snapshots: tuple[str, ...]
    """The ids of the snapshots that contain the file versions to remove."""
    forgets: bool
    """Whether the affected snapshots are forgotten instead of rewritten.

    If so, the plan also lists every version that only these snapshots contain.
    """


async def find_folder(connection: CommandContext, typed: str) -> SurveyedFolder:
    """Return the space use of a named backup or top-level folder. Raises `NotFoundError` for other names."""
    return (await _survey(connection, typed))[1]


async def _survey(connection: CommandContext, typed: str) -> tuple[SpaceSurvey, SurveyedFolder]:
    Selection.check_named(typed)
    survey = await SpaceSurvey.take(connection)
    for path in Selection.spellings(typed):
        if path in survey.folders:
            return survey, survey.folders[path]
    raise NotFoundError(f"{typed} is neither a backup nor a top-level folder.", SEE_USAGE)


async def plan_reclamation(connection: CommandContext, use: Use, typed: str) -> Reclamation:
    """Plan which file versions to remove from a stored folder to free space, without changing anything.

    `use` selects excluded files, deleted files or older versions, and `typed` is the folder as the user named it.
    Raises `RefusedError` during a mass change that is not acknowledged, and while the catalog is incomplete.
    """
    await _check_safe_to_delete(connection)
    # A full holder could not take the rewritten snapshots, which would then lose their copies.
    forgets = use is Use.OLDER or bool((await ask_status(connection.link)).refusing)
    survey, folder = await _survey(connection, typed)
    return await _plan(survey, folder, use, folder.groups.get(use, VersionGroup()), forgets=forgets)


async def plan_forgetting(connection: CommandContext, typed: str, ids: Collection[str]) -> Reclamation:
    """Plan to forget chosen earlier snapshots of a folder, and list the file versions that only they contain.

    Refuses like `plan_reclamation`, and also if a snapshot is not among `SurveyedFolder.earlier`.
    """
    await _check_safe_to_delete(connection)
    survey, folder = await _survey(connection, typed)
    if not ids or not {one.id for one in folder.earlier}.issuperset(ids):
        raise RefusedError(
            f"Nothing was forgotten, because a chosen snapshot of {folder.path} is gone, or has to stay.",
            "Choose the snapshots again.",
        )
    return await _plan(survey, folder, Use.OLDER, VersionGroup(snapshots=survey.mask_of(ids)), forgets=True)


async def forget_planned(connection: CommandContext, plan: Reclamation) -> None:
    """Forget the snapshots in a plan from `plan_forgetting`.

    Raises `ChangedError`, with nothing forgotten, if the plan is out of date.
    """
    async with _changing(connection, plan.path):
        if await plan_forgetting(connection, plan.path, plan.snapshots) != plan:
            raise _outdated(plan)
        await forget_snapshots(connection, SnapshotChoice(ids=plan.snapshots))


@asynccontextmanager
async def _changing(connection: CommandContext, path: str) -> AsyncIterator[None]:
    """Keep a folder's backups from running while data is removed from it, and explain a lack of space for that."""
    try:
        async with named_lock(connection.home.root, lock_of(path)):
            yield
    except NoSpaceError as error:
        hint = "Recording the removal needs a few megabytes. Delete any file of that size, and try again."
        raise NoSpaceError(error.message, hint) from None


def _outdated(plan: Reclamation) -> ChangedError:
    return ChangedError(f"Nothing was removed, because {plan.path} has changed meanwhile.", "Run the command again.")


async def _check_safe_to_delete(connection: CommandContext) -> None:
    if not await is_safe_to_delete(connection):
        raise RefusedError(
            "Nothing was removed, because a mass change has not been acknowledged, or your catalog is incomplete. "
            "The earlier files may be the only good ones.",
            advise("See `capsa status`.", web="See the warning at the top of the page."),
        )


async def _plan(
    survey: SpaceSurvey, folder: SurveyedFolder, use: Use, group: VersionGroup, *, forgets: bool
) -> Reclamation:
    further = set(survey.find_shown_only_by(group.snapshots) if forgets else ()).difference(group.versions)
    if returned := sorted(survey.returned.intersection(one.key for one in further)):
        raise RefusedError(
            f"Nothing was removed, because only earlier snapshots have {returned[0]}, which is on your disk.",
            "Back up the folder first.",
        )
    views = await survey.needed.contents.look_up_all(one.key for one in further)
    whole_files = [one for one in further if not views[one.key].versions] + ([] if use is Use.OLDER else group.versions)
    return Reclamation(
        use,
        folder.path,
        tuple(sorted((*group.versions, *further), key=lambda one: (-one.size, one.key, one.digest))),
        group.size + sum(one.size for one in further),
        len({one.key for one in whole_files if folder.newest and not folder.has_on_disk(one)}),
        tuple(one.id for one in survey.needed.select(group.snapshots)),
        forgets,
    )


async def reclaim(connection: CommandContext, plan: Reclamation) -> int:
    """Remove the file versions in a plan, and return how many had to stay.

    Repeating the call resumes after an interruption.

    Raises `ChangedError`, with nothing removed, if the plan is out of date.
    """
    async with _changing(connection, plan.path):
        await _check_safe_to_delete(connection)
        survey, folder = await _survey(connection, plan.path)
        group = folder.groups.get(plan.use, VersionGroup())
        if await _plan(survey, folder, plan.use, group, forgets=plan.forgets) != plan:
            raise _outdated(plan)
        await _remove_from_snapshots(connection, plan)
        await _remove_from_catalog(connection, plan, group.versions)
    await count_needed(connection)
    return await _count_remaining(connection, plan.versions)


async def _remove_from_snapshots(connection: CommandContext, plan: Reclamation) -> None:
    if not plan.snapshots:
        return
    # A keep rule is used, because it spares a snapshot as long as the newer ones have fewer intact copies.
    if plan.forgets:
        choice = SnapshotChoice(folder=(plan.path,), own=True, forgettable=frozenset(plan.snapshots))
        await forget_snapshots(connection, choice, KeepRules(last=1))
        return
    async with snapshot_service(connection) as service:
        showing = [one for one in await find_recorded_snapshots(connection) if one.id in plan.snapshots]
        await service.remove_paths(_ranges_of(plan.versions), showing)


async def _remove_from_catalog(connection: CommandContext, plan: Reclamation, versions: Sequence[VersionEntry]) -> None:
    """Remove versions from the catalog, unless a snapshot still shows them or their file has changed meanwhile."""
    async with snapshot_service(connection):
        needed, ranges = await NeededData.open(connection.link, await connection.contents()), _ranges_of(versions)
        going = {(one.key, one.digest) for one in versions}
        going -= {(one.key, one.digest) async for one, _ in needed.pages.versions(ranges)}
        views = await needed.contents.look_up_all(sorted({path for path, _ in going}))
        listed = [one for view in views.values() for one in view.versions if (one.key, one.digest) in going]
        if plan.use is Use.EXCLUDED:
            paths, ids = sorted({one.key for one in listed}), {version_id(one) for one in versions}
            await _remove_excluded(connection, plan.path, paths, ids)
            return
        if plan.use is Use.DELETED:
            listed = [one for one in listed if views[one.key].current is None]
        notes = StateFiles(connection.home.root)
        earlier = EarlierVersions(connection.files().recorder, notes, needed, of_programs=True)
        await earlier.remove(sorted(listed, key=lambda one: one.key), by_rules=plan.use is Use.OLDER)


async def _remove_excluded(connection: CommandContext, folder: str, paths: Sequence[str], ids: Container[str]) -> None:
    """Remove the files whose current versions have the given ids, and keep that from counting as a mass change."""
    outcomes = [one async for one in connection.files().remover.remove(paths, None, ids.__contains__)]
    with suppress_and_log(CapsaError, reason="The health status then asks the owner to acknowledge the removal."):
        here, contents = connection.home.node, await connection.contents()
        views = await contents.look_up_all(one.path for one in outcomes if one.error is None)
        newest = (view.removals[0] for view in views.values() if view.removals and view.current is None)
        # The commits are named one by one, because another command may have changed the folder between two of them.
        times = sorted({removal.lamport for removal in newest if removal.dot.device == here})
        await accept_own_changes(connection, [OwnChange(folder, here, time, time) for time in times])
    for outcome in outcomes:
        if outcome.error is not None:
            raise outcome.error


async def _count_remaining(connection: CommandContext, versions: Sequence[VersionEntry]) -> int:
    needed = await NeededData.open(connection.link, await connection.contents())
    remaining = {(one.key, one.digest) async for one, _ in needed.versions(_ranges_of(versions))}
    return sum((one.key, one.digest) in remaining for one in versions)


def _ranges_of(versions: Sequence[VersionEntry]) -> list[PathRange]:
    return [PathRange.only(path) for path in sorted({one.key for one in versions})]


async def find_droppable(connection: CommandContext, typed: str) -> str:
    """Return the stored path of a backup whose local copy may be deleted. Raises `RefusedError` if it may not."""
    folder = await find_folder(connection, typed)
    path = folder.path
    if not folder.is_backup:
        raise RefusedError(
            f"{path} is no backup of this computer.", advise("Run: `capsa offload -r {path}`", path=path)
        )
    if not await find_other_places(connection):
        raise RefusedError(
            f"The local copy is the only backup of {path}, so it stays.",
            advise(
                "First add a disk with `capsa target add FOLDER`, or a friend with `capsa invite`.",
                web="First add a disk, or invite a friend.",
            ),
        )
    return path


async def free_local_copy(connection: CommandContext, path: str) -> tuple[int, tuple[str, ...]]:
    """Delete a backup's local copy as far as its other copies are verified, and keep none in later backups.

    `path` is from `find_droppable`. Returns the bytes that stay, and a warning if the choice could not be saved.
    """
    staying = await drop_local_copy(connection, path)
    # The choice is saved last, because the disk may have been too full to write it before.
    return staying, await choose_local_copy(connection, path, "no")
