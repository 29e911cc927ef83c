"""Routes that show what takes disk space, and free it. They delete data for good, so they need a local session.

A deletion takes two requests. The first returns a preview with a `fingerprint`. The second carries that fingerprint,
and fails with status 409 and the kind `changed` if it would delete something else than the preview said.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Literal

from msgspec import Struct

from capsa.api import Snapshot
from capsa.api.backup.target_bins import empty_target_bin
from capsa.api.copies.compaction import Compaction, compact
from capsa.api.desktop import deletions
from capsa.api.desktop.deletions import BinPreview, RemovalPreview, TargetBinPreview
from capsa.api.desktop.exclusions import (
    ShrinkagePreview,
    SourceContents,
    add_exclusion,
    confirm_shrinkage,
    measure_source,
    preview_shrinkage,
    remove_exclusion,
)
from capsa.api.files.bin import EmptiedBin
from capsa.api.space.reclamation import find_droppable, free_local_copy
from capsa.api.space.report import rank_space
from capsa.api.targets.listing import ask_targets, named_target
from capsa.core.health.space import Place, Ranking, Use, describe_shortfall
from capsa.core.text.quantities import show_size
from capsa.errors import NoSpaceError
from capsa.frontends.http.operations import Call, Routes
from capsa.frontends.http.routes.recovery import Folder
from capsa.frontends.http.routes.targets import jobs_of
from capsa.frontends.http.target_jobs import TargetJob

_SPACE: Final = "/api/v1/local/space"

routes = Routes()


class SpaceLine(Struct, frozen=True):
    """One thing that takes space."""

    use: Use
    """Why the data takes space, as in the output of `capsa du --json`."""
    name: str
    """The stored folder, the target or the member that the data belongs to."""
    size: int
    """An upper bound of the bytes that the data takes."""
    description: str


class PlaceReport(Struct, frozen=True):
    """The largest things that take the space of this computer, of a target or of other members."""

    place: Place
    heading: str
    items: tuple[SpaceLine, ...]
    advice: str
    """General advice on getting more space there."""

    @classmethod
    def of(cls, ranking: Ranking) -> PlaceReport:
        items = tuple(SpaceLine(one.use, one.name, one.size, one.description) for one in ranking.items)
        return cls(ranking.place, ranking.heading, items, ranking.advice.web)


class SpaceReport(Struct, frozen=True):
    """What takes the space of each full place. If no place is full, one report has all that can be freed."""

    places: tuple[PlaceReport, ...]


class FilesToFree(Folder, frozen=True):
    """A request to preview the removal of one kind of file versions from a stored folder."""

    use: Literal["excluded", "deleted", "older"]


class ConfirmedFiles(FilesToFree, frozen=True):
    """A request to move the file versions of a preview to the bin."""

    fingerprint: str
    """The fingerprint of the preview that the user has confirmed."""


class FreedFiles(Struct, frozen=True):
    """The outcome of moving file versions to the bin."""

    removed: int
    staying: int
    """The number of versions that stay, because no newer backup has as many intact copies."""


class EarlierSnapshots(Struct, frozen=True):
    """The snapshots of a folder that can be forgotten in the web UI, the newest first."""

    snapshots: tuple[Snapshot, ...]


class SnapshotsToForget(Folder, frozen=True):
    """A request to preview what forgetting earlier snapshots of a folder would lose."""

    ids: tuple[str, ...]


class ConfirmedSnapshots(SnapshotsToForget, frozen=True):
    """A request to forget the snapshots of a preview."""

    fingerprint: str
    """The fingerprint of the preview that the user has confirmed."""


class ConfirmedBin(Struct, frozen=True):
    """A request to empty this computer's bin."""

    fingerprint: str
    """The fingerprint of the preview that the user has confirmed."""


class TargetBinToEmpty(Struct, frozen=True):
    """A request to preview what emptying the bin of a target would lose."""

    name: str
    """The name or id of the target."""


class ConfirmedTargetBin(TargetBinToEmpty, frozen=True):
    """A request to empty the bin of a target."""

    fingerprint: str
    """The fingerprint of the preview that the user has confirmed."""


class DroppedLocalCopy(Struct, frozen=True):
    """The outcome of deleting the local copy of a backup."""

    staying: int
    """The bytes that stay on this computer until their other copies are verified."""
    warnings: tuple[str, ...]


class NewExclusion(Folder, frozen=True):
    """A request to exclude a file or subfolder from a scheduled backup."""

    path: str
    """The path within the backed-up folder. It is not a pattern: each character stands for itself."""


class ObsoleteExclusion(Folder, frozen=True):
    """A request to remove an exclude pattern from a scheduled backup."""

    pattern: str


class ConfirmedShrinkage(Folder, frozen=True):
    """A request to back up a folder although its exclusions leave nearly none of its files."""

    fingerprint: str
    """The fingerprint of the preview that the user has confirmed."""


@routes.add("GET", _SPACE, local=True)
async def get_space(call: Call) -> SpaceReport:
    """List the largest things that take disk space, as `capsa du` does."""
    return SpaceReport(tuple(map(PlaceReport.of, await rank_space(await call.connection()))))


@routes.add("POST", f"{_SPACE}/files/preview", local=True)
async def preview_freeing_files(call: Call, body: FilesToFree) -> RemovalPreview:
    """Return what removing a folder's excluded files, deleted files or earlier versions would lose."""
    return await deletions.preview_removal(await call.connection(), Use(body.use), body.key)


@routes.add("POST", f"{_SPACE}/files", local=True)
async def free_files(call: Call, body: ConfirmedFiles) -> FreedFiles:
    """Move the file versions of a confirmed preview to the bin, as `capsa free --keep-bin` does.

    If the preview is out of date, the request fails with status 409 and the kind `changed`. So do the other requests
    that take a `fingerprint`.
    """
    connection = await call.connection()
    removed, staying = await deletions.remove_confirmed(connection, Use(body.use), body.key, body.fingerprint)
    return FreedFiles(removed, staying)


@routes.add("GET", f"{_SPACE}/snapshots", local=True)
async def get_earlier_snapshots(call: Call, query: Folder) -> EarlierSnapshots:
    """List this computer's earlier snapshots of a folder, except those that are pinned, shared or being restored."""
    return EarlierSnapshots(tuple(await deletions.list_forgettable(await call.connection(), query.key)))


@routes.add("POST", f"{_SPACE}/snapshots/preview", local=True)
async def preview_forgetting_snapshots(call: Call, body: SnapshotsToForget) -> RemovalPreview:
    """Return the file versions that only the chosen snapshots contain."""
    return await deletions.preview_forgetting(await call.connection(), body.key, body.ids)


@routes.add("POST", f"{_SPACE}/snapshots", local=True)
async def forget_earlier_snapshots(call: Call, body: ConfirmedSnapshots) -> None:
    """Forget the snapshots of a confirmed preview."""
    await deletions.forget_confirmed(await call.connection(), body.key, body.ids, body.fingerprint)


@routes.add("POST", f"{_SPACE}/bin/preview", local=True)
async def preview_emptying_bin(call: Call) -> BinPreview:
    """Return what emptying this computer's bin would lose."""
    return await deletions.preview_bin(await call.connection())


@routes.add("POST", f"{_SPACE}/bin", local=True)
async def empty_local_bin(call: Call, body: ConfirmedBin) -> EmptiedBin:
    """Permanently delete the contents of this computer's bin, after a confirmed preview."""
    return await deletions.empty_confirmed_bin(await call.connection(), body.fingerprint)


@routes.add("POST", f"{_SPACE}/target-bin/preview", local=True)
async def preview_emptying_target_bin(call: Call, body: TargetBinToEmpty) -> TargetBinPreview:
    """Return what emptying the bin of a target would lose."""
    return await deletions.preview_target_bin(await call.connection(), body.name)


@routes.add("POST", f"{_SPACE}/target-bin", status=202, local=True)
async def empty_bin_of_target(call: Call, body: ConfirmedTargetBin) -> TargetJob:
    """Begin to empty the bin of a target and to update that target, after a confirmed preview."""
    connection = await call.connection()
    target = named_target(await ask_targets(connection), body.name).id
    await deletions.check_target_bin(connection, target, body.fingerprint)

    async def work(count: Callable[[int], None]) -> str:
        emptied = await empty_target_bin(connection, target, progress=count)
        outcome = f"Deleted {show_size(emptied.bytes)} from {emptied.name}."
        if emptied.retained:
            outcome += f" {show_size(emptied.retained)} of retained files stay."
        if emptied.full:
            raise NoSpaceError(outcome, describe_shortfall(emptied.name, emptied.reserve))
        return f"{outcome} It is up to date now."

    return jobs_of(call).begin(target, "empty", work)


@routes.add("POST", f"{_SPACE}/compact", local=True)
async def compact_packs(call: Call) -> Compaction:
    """Rewrite the packs that are mostly unused, and move the old packs to the bin, as `capsa compact` does."""
    return await compact(await call.connection())


@routes.add("POST", f"{_SPACE}/local-copy", local=True)
async def delete_local_copy(call: Call, body: Folder) -> DroppedLocalCopy:
    """Delete the local copy of a backup now, as far as its other copies are verified, and keep none from now on."""
    connection = await call.connection()
    staying, warnings = await free_local_copy(connection, await find_droppable(connection, body.key))
    return DroppedLocalCopy(staying, warnings)


@routes.add("GET", f"{_SPACE}/exclusions", local=True)
async def get_source_contents(call: Call, query: Folder) -> SourceContents:
    """List the largest files and subfolders that a scheduled backup includes, and its exclude patterns."""
    return await measure_source(call.root, query.key)


@routes.add("POST", f"{_SPACE}/exclusions", local=True)
async def exclude_path(call: Call, body: NewExclusion) -> None:
    """Exclude a file or subfolder from a scheduled backup, and start that backup. No stored file is deleted."""
    await add_exclusion(await call.connection(), body.key, body.path)


@routes.add("POST", f"{_SPACE}/exclusions/remove", local=True)
async def remove_exclude_pattern(call: Call, body: ObsoleteExclusion) -> None:
    """Remove an exclude pattern from a scheduled backup, and start that backup."""
    await remove_exclusion(await call.connection(), body.key, body.pattern)


@routes.add("POST", f"{_SPACE}/exclusions/confirm/preview", local=True)
async def preview_confirming_exclusions(call: Call, body: Folder) -> ShrinkagePreview:
    """Return what a backup would change that is refused because its exclusions leave nearly no files."""
    return await preview_shrinkage(await call.connection(), body.key)


@routes.add("POST", f"{_SPACE}/exclusions/confirm", local=True)
async def confirm_exclusions(call: Call, body: ConfirmedShrinkage) -> None:
    """Run such a backup after a confirmed preview, as `capsa backup --acknowledge` does."""
    await confirm_shrinkage(await call.connection(), body.key, body.fingerprint)
