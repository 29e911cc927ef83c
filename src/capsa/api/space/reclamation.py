"""Move the excluded files, the deleted files or the earlier versions of a folder to the bin."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from capsa.advice import advise
from capsa.api.backup.targets import is_calm
from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.notes import HomeNotes, lock_of, snapshots_turn
from capsa.api.space.survey import SpaceSurvey, SurveyedFolder, VersionGroup
from capsa.client.catalog.versions import version_id
from capsa.client.needs.walk import NeededData
from capsa.client.snapshots.earlier_versions import EarlierVersions
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.restore_paths import Selection
from capsa.core.health.space import SEE_USAGE, Use
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import ChangedError, NotFoundError, RefusedError


class Reclamation(Struct, frozen=True):
    """What freeing one kind of data in a folder would remove."""

    use: Use
    """`EXCLUDED`, `DELETED` or `OLDER`."""
    key: str
    """The stored folder."""
    versions: tuple[VersionEntry, ...]
    """The versions that go, the largest first."""
    size: int
    """The most bytes that this frees in each copy."""
    not_on_disk: int
    """How many of the excluded or deleted files are not in the folder on the disk, so that their last copies go."""
    snapshots: tuple[str, ...]
    """The ids of the snapshots that are rewritten or, for `OLDER`, forgotten."""


async def find_folder(connection: HomeConnection, typed: str) -> SurveyedFolder:
    """Return the folder with a typed name; `NotFoundError` unless it is a backup or a top-level folder."""
    return (await _survey(connection, typed))[1]


async def _survey(connection: HomeConnection, typed: str) -> tuple[SpaceSurvey, SurveyedFolder]:
    Selection.check_named(typed)
    survey = await SpaceSurvey.take(connection)
    for key in Selection.spellings(typed):
        if key in survey.folders:
            return survey, survey.folders[key]
    raise NotFoundError(f"{typed} is neither a backup nor a top-level folder.", SEE_USAGE)


async def plan_reclamation(connection: HomeConnection, use: Use, typed: str) -> Reclamation:
    """Return what `reclaim` would remove from a folder, and change nothing.

    Raises `RefusedError` during a mass change that is not acknowledged, and while the catalog is incomplete.
    """
    await _check_calm(connection)
    return _plan(*await _survey(connection, typed), use)


async def _check_calm(connection: HomeConnection) -> None:
    if not await is_calm(connection):
        raise RefusedError(
            "Nothing was removed, because a mass change has not been acknowledged, or your catalog is incomplete. "
            "The earlier files may be the only good ones.",
            advise("See `capsa status`."),
        )


def _plan(survey: SpaceSurvey, folder: SurveyedFolder, use: Use) -> Reclamation:
    group = folder.groups.get(use, VersionGroup())
    versions, size, whole_files = group.versions, group.size, group.versions
    if use is Use.OLDER:
        if folder.returned and group.snapshots:
            raise RefusedError(
                f"Nothing was removed, because only earlier snapshots have {folder.returned}, which is on your disk.",
                "Back up the folder first.",
            )
        whole_files = survey.find_shown_only_by(group.snapshots)
        versions, size = [*versions, *whole_files], size + sum(one.size for one in whole_files)
    return Reclamation(
        use,
        folder.key,
        tuple(sorted(versions, key=lambda one: (-one.size, one.key, one.digest))),
        size,
        len({one.key for one in whole_files if not folder.has_on_disk(one)}),
        tuple(one.id for one in survey.needed.select(group.snapshots)),
    )


async def reclaim(connection: HomeConnection, plan: Reclamation) -> int:
    """Carry out a plan, and return how many of its versions had to stay. A repeat continues an interrupted run.

    Raises `ChangedError`, with nothing removed, if the plan is out of date.
    """
    async with snapshots_turn(connection.home.root, lock_of(plan.key)):  # no backup of the folder runs meanwhile
        await _check_calm(connection)
        if plan.use is Use.OLDER:
            await _remove_earlier_versions(connection, plan)
        else:
            await _remove_files(connection, plan)
    await count_needed(connection)
    return await _count_remaining(connection, plan.versions)


async def _check_unchanged(connection: HomeConnection, plan: Reclamation) -> tuple[SpaceSurvey, SurveyedFolder]:
    survey, folder = await _survey(connection, plan.key)
    if _plan(survey, folder, plan.use) != plan:
        raise ChangedError(f"Nothing was removed, because {plan.key} has changed meanwhile.", "Run the command again.")
    return survey, folder


async def _remove_files(connection: HomeConnection, plan: Reclamation) -> None:
    """Remove whole files from the snapshots, and then from the catalog."""
    async with snapshot_service(connection) as service:
        survey, _ = await _check_unchanged(connection, plan)
        views = await survey.needed.contents.look_up_all(one.key for one in plan.versions)
        if showing := [one for one in survey.needed.snapshots if one.id in plan.snapshots]:
            await service.take_out([KeyRange.only(key) for key in views], showing)
        listed = {version_id(view.current): key for key, view in views.items() if view.current}
        async for removed in connection.files().remover.remove(sorted(listed.values()), None, listed.__contains__):
            if removed.error is not None:
                raise removed.error


async def _remove_earlier_versions(connection: HomeConnection, plan: Reclamation) -> None:
    """Forget the snapshots of a plan, and remove those of its versions that are in no snapshot.

    Both steps are taken as by keep rules, which spare a version as long as the newer ones have fewer intact copies.
    """
    _, folder = await _check_unchanged(connection, plan)
    if plan.snapshots and folder.newest:
        await forget_snapshots(connection, SnapshotChoice([*plan.snapshots, folder.newest.id]), KeepRules(last=1))
    async with snapshot_service(connection):
        needed = await NeededData.open(connection.link, await connection.contents())
        going = {(one.key, one.digest) for one in plan.versions}
        ranges = _ranges_of(plan.versions)
        going -= {(one.key, one.digest) async for one, _ in needed.pages.versions(ranges)}
        listed = [need.version async for need in needed.in_catalog(ranges) if need.version]
        earlier = EarlierVersions(connection.files().recorder, HomeNotes(connection.home.root), needed)
        await earlier.remove([one for one in listed if (one.key, one.digest) in going], by_rules=True)


async def _count_remaining(connection: HomeConnection, versions: Sequence[VersionEntry]) -> int:
    needed = await NeededData.open(connection.link, await connection.contents())
    remaining = {(one.key, one.digest) async for one, _ in needed.versions(_ranges_of(versions))}
    return sum((one.key, one.digest) in remaining for one in versions)


def _ranges_of(versions: Sequence[VersionEntry]) -> list[KeyRange]:
    return [KeyRange.only(key) for key in sorted({one.key for one in versions})]
