"""Preview and carry out the deletions with which the web UI frees space.

The operations are those of `capsa free`, `capsa forget` and `capsa bin empty`. A browser cannot hold a plan between
two requests, so each preview has a fingerprint of what would be lost. The deletion makes the preview again, and raises
`ChangedError` if its fingerprint is not the one that the user has confirmed.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from blake3 import blake3
from msgspec import Struct, msgpack
from msgspec.structs import replace

from capsa.api.backup.target_bins import EmptiedTargetBin, empty_target_bin
from capsa.api.files.bin import EmptiedBin, empty_bin
from capsa.api.home.connection import CommandContext
from capsa.api.results import Loss
from capsa.api.snapshots.listing import Snapshot, describe_snapshots, find_snapshots
from capsa.api.space.reclamation import (
    Reclamation,
    find_folder,
    forget_planned,
    plan_forgetting,
    plan_reclamation,
    reclaim,
)
from capsa.api.targets.listing import ask_targets
from capsa.core.control.claims import DescribeBin
from capsa.core.health.space import Use
from capsa.errors import ChangedError

_NAMED_MAX: Final = 100


class PlannedVersion(Struct, frozen=True):
    """A file version that would be moved to the bin."""

    key: str
    """The stored path of the file."""
    size: int


class RemovalPreview(Struct, frozen=True):
    """The file versions and snapshots that freeing a folder's space would remove."""

    fingerprint: str
    """The value to send back once the user has confirmed this preview."""
    versions: int
    """The number of file versions that would be moved to the bin."""
    largest: tuple[PlannedVersion, ...]
    """The 100 largest of those versions."""
    size: int
    """The most bytes that the removal frees in each copy."""
    not_on_disk: int
    """How many of the files would have no version left, and are not in the folder on the disk either."""
    snapshots: tuple[Snapshot, ...]
    """The affected snapshots, the oldest first."""
    forgets: bool
    """Whether the affected snapshots are forgotten. Otherwise only the files are removed from them."""
    loses_last_complete: bool
    """Whether a snapshot with all its copies would be forgotten, although no remaining one has all its copies."""


class BinPreview(Struct, frozen=True):
    """What emptying this computer's bin would delete."""

    fingerprint: str
    """The value to send back once the user has confirmed this preview."""
    size: int
    """The bytes in the bin."""
    loss: Loss | None
    """The effect on your removed files; null if their other copies could not be counted."""
    members: tuple[str, ...]
    """The names of the other members whose removed files are deleted from this computer too."""
    targets: tuple[str, ...]
    """The names of the targets, whose own bins may still have the files. `loss` does not count them."""


class TargetBinPreview(Struct, frozen=True):
    """What emptying the bin of a target would delete."""

    fingerprint: str
    """The value to send back once the user has confirmed this preview."""
    contents: EmptiedTargetBin


async def preview_removal(connection: CommandContext, use: Use, path: str) -> RemovalPreview:
    """Return what removing a folder's excluded files, deleted files or earlier versions would lose."""
    return await _describe(connection, await plan_reclamation(connection, use, path))


async def remove_confirmed(connection: CommandContext, use: Use, path: str, fingerprint: str) -> tuple[int, int]:
    """Carry out a preview of `preview_removal`; return the numbers of versions that were removed, and that stay."""
    plan = await plan_reclamation(connection, use, path)
    check_confirmed(fingerprint_of(plan), fingerprint)
    staying = await reclaim(connection, plan)
    return len(plan.versions) - staying, staying


async def list_forgettable(connection: CommandContext, path: str) -> list[Snapshot]:
    """Return the earlier snapshots of a folder that the user may choose to forget, the newest first."""
    return [Snapshot.of(one) for one in (await find_folder(connection, path)).earlier]


async def preview_forgetting(connection: CommandContext, path: str, ids: Collection[str]) -> RemovalPreview:
    """Return what forgetting some earlier snapshots of a folder would lose."""
    return await _describe_forgetting(connection, await plan_forgetting(connection, path, ids))


async def forget_confirmed(connection: CommandContext, path: str, ids: Collection[str], fingerprint: str) -> None:
    """Carry out a preview of `preview_forgetting`."""
    plan = await plan_forgetting(connection, path, ids)
    check_confirmed((await _describe_forgetting(connection, plan)).fingerprint, fingerprint)
    await forget_planned(connection, plan)


async def _describe(connection: CommandContext, plan: Reclamation) -> RemovalPreview:
    affected = (one for one in await find_snapshots(connection) if one.id in plan.snapshots)
    return RemovalPreview(
        fingerprint=fingerprint_of(plan),
        versions=len(plan.versions),
        largest=tuple(PlannedVersion(one.key, one.size) for one in plan.versions[:_NAMED_MAX]),
        size=plan.size,
        not_on_disk=plan.not_on_disk,
        snapshots=tuple(map(Snapshot.of, affected)),
        forgets=plan.forgets,
        loses_last_complete=False,
    )


async def _describe_forgetting(connection: CommandContext, plan: Reclamation) -> RemovalPreview:
    """Describe a plan to forget chosen snapshots. Unlike `reclaim`, that spares no snapshot for its better copies."""
    of_folder = [one for one in await find_snapshots(connection) if one.prefix == plan.path]
    complete = {one.id for one in await describe_snapshots(connection, of_folder) if one.complete}
    loses_last_complete = bool(complete) and complete.issubset(plan.snapshots)
    return replace(
        await _describe(connection, plan),
        fingerprint=fingerprint_of(plan, loses_last_complete),
        loses_last_complete=loses_last_complete,
    )


async def preview_bin(connection: CommandContext) -> BinPreview:
    """Return what emptying this computer's bin would lose. This needs unlocked keys."""
    planned = await empty_bin(connection, preview=True)
    shares = (await connection.link.ask(DescribeBin())).owners
    # The size of the owner's share is left out, because outdated metadata adds to it without any further loss.
    of_others = sorted((one.owner, one.size) for one in shares if one.owner != connection.home.owner)
    # Only the endangered files count. The rest of a prediction, such as the state of the nodes, changes all the time.
    at_risk = planned.loss and (planned.loss.endangered, planned.loss.names)
    return BinPreview(
        fingerprint=fingerprint_of(at_risk, of_others, await _digest_of_removals(connection)),
        size=sum(one.size for one in shares),
        loss=planned.loss,
        members=planned.members,
        targets=tuple(line.name for line in await ask_targets(connection) if line.updated),
    )


async def empty_confirmed_bin(connection: CommandContext, fingerprint: str) -> EmptiedBin:
    """Carry out a preview of `preview_bin`."""
    check_confirmed((await preview_bin(connection)).fingerprint, fingerprint)
    return await empty_bin(connection)


async def preview_target_bin(connection: CommandContext, target: str) -> TargetBinPreview:
    """Return what emptying the bin of a target would lose. `target` is its name or id."""
    contents = await empty_target_bin(connection, target, preview=True)
    # The size is left out, because each failed update of a full target changes it without any further loss.
    fingerprint = fingerprint_of(replace(contents, bytes=0), await _digest_of_removals(connection))
    return TargetBinPreview(fingerprint, contents)


async def check_target_bin(connection: CommandContext, target: str, fingerprint: str) -> None:
    """Raise `ChangedError` unless a preview of `preview_target_bin` still holds."""
    check_confirmed((await preview_target_bin(connection, target)).fingerprint, fingerprint)


async def _digest_of_removals(connection: CommandContext) -> bytes:
    """Return a hash of all removed versions and forgotten snapshots, since the preview of a bin names only a few."""
    digest = blake3()
    async for view in (await connection.contents()).scan_all():
        for version in view.removed:
            digest.update(msgpack.encode((view.path, version.id)))
    return digest.digest()


def fingerprint_of(*facts: object) -> str:
    """Return a hash of the facts that a user confirms with a preview."""
    return blake3(msgpack.encode(facts)).hexdigest()


def check_confirmed(current: str, confirmed: str) -> None:
    """Raise `ChangedError` unless the fingerprint of a new preview is the confirmed one."""
    if current != confirmed:
        raise ChangedError(
            "Nothing was deleted, because the data has changed since the preview.", "Confirm a new preview."
        )
