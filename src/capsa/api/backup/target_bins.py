"""Empty the bin of a target, so that its space is free before the bin's period has passed."""

from __future__ import annotations

from collections.abc import Set
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.backup.targets import is_calm
from capsa.api.home.connection import HomeConnection
from capsa.api.targets.listing import ask_targets, named_target
from capsa.api.targets.space import find_last_backups, offer_releases
from capsa.api.targets.tasks import run_task
from capsa.client.bin.listing import removed_of
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.target_bins import DescribeTargetBin, TargetBin
from capsa.core.control.targets import TargetLine, Task
from capsa.errors import CapsaError, IntegrityError, NoSpaceError, NotFoundError, RefusedError, UnreachableError
from capsa.stores.targets.directory import is_absence

_NAMED_MAX: Final = 8


class EmptiedTargetBin(Struct, frozen=True):
    """What emptying the bin of a target has deleted, or what it would delete."""

    name: str
    """The target's name."""
    bytes: int
    """The size of the deleted data. In a preview, this is the most that would be deleted."""
    files: int
    """How many removed files or versions can no longer be restored from the target."""
    only_there: int
    """How many of those `files` are not in this computer's bin either."""
    names: tuple[str, ...]
    """The paths of some of those `files`, beginning with the ones that are `only_there`."""
    dropped: int
    """How many of the target's files were current at its last finished update, and have been removed, or renamed and
    changed, since then. They are deleted after the target's update, or before it if it does not fit otherwise."""
    dropped_names: tuple[str, ...]
    """The paths of some of the `dropped` files."""
    retained: int
    """The bytes that stay, because no other member's clock confirms that their retention has ended."""
    full: bool = False
    """Whether the target still has no space for its update. This is false in a preview."""


async def empty_target_bin(
    connection: HomeConnection, name: str, *, preview: bool = False, progress: Progress = ignore_progress
) -> EmptiedTargetBin:
    """Delete this computer's removed data from a target now, and update the target. Needs unlocked keys.

    With `preview`, nothing is changed. Raises `RefusedError` while deleting from the target is not safe, and
    `NotFoundError` if the target is absent.
    """
    line = named_target(await ask_targets(connection), name)
    try:
        planned = await _plan(connection, line)
        if preview:
            return planned
        is_full = not await _empty(connection, line, progress)
        left = await connection.link.ask(DescribeTargetBin(line.id), TargetBin)
    except CapsaError as error:
        if is_absence(error):
            raise NotFoundError(f"{line.name} is not there.", error.hint) from None
        raise
    if left.hindrance and left.size >= planned.bytes > 0:  # it arose after the plan was made
        raise _refusal(line, left.hindrance)
    return replace(planned, bytes=max(0, planned.bytes - left.size), retained=left.retained, full=is_full)


async def _plan(connection: HomeConnection, line: TargetLine) -> EmptiedTargetBin:
    """Return what would be deleted; raises `RefusedError` if nothing may be."""
    if not await is_calm(connection):
        raise RefusedError(
            f"The bin of {line.name} was not emptied, because a mass change has not been acknowledged, or your catalog "
            "is incomplete. The bin may have the only good copies of your files.",
            "See 'capsa status'.",
        )
    claims, only_there, after = set[bytes](), set[bytes](), b""
    while True:
        found = await connection.link.ask(DescribeTargetBin(line.id, after), TargetBin)
        if found.hindrance:
            raise _refusal(line, found.hindrance)
        claims.update(found.claims)
        only_there.update(found.claims[index] for index in found.only_there)
        if not (after := found.last):
            break
    files, lost, names = await _count_removed(connection, claims, only_there)
    dropped = await find_last_backups(connection, line.id)
    return EmptiedTargetBin(
        line.name, found.size, files, lost, names, len(dropped), tuple(dropped[:_NAMED_MAX]), found.retained
    )


async def _count_removed(
    connection: HomeConnection, claims: Set[bytes], only_there: Set[bytes]
) -> tuple[int, int, tuple[str, ...]]:
    """Return how many removed versions have these `claims`, how many are `only_there`, and some of their paths."""
    contents, files, lost = await connection.contents(), 0, 0
    lost_names, other_names = dict[str, None](), dict[str, None]()
    async for view in contents.scan_all(""):
        for version in (one.version for one in (removed_of(view, contents) if view.removed else ())):
            if version.claim in claims and not (version.is_snapshot or version.is_folder_metadata):
                files, lost = files + 1, lost + (version.claim in only_there)
                if len(names := lost_names if version.claim in only_there else other_names) < _NAMED_MAX:
                    names[version.key] = None
    return files, lost, tuple(lost_names | other_names)[:_NAMED_MAX]


async def _empty(connection: HomeConnection, line: TargetLine, progress: Progress) -> bool:
    """Empty the bin, and return whether the update has fitted.

    The files of the last finished update are given up only in a second attempt, so that a renamed and changed file
    keeps a copy on the target whenever its new version fits beside that copy.
    """
    for drop_removed in (False, True):
        with suppress(NotFoundError, IntegrityError, UnreachableError):  # what is in its bin may go all the same
            await offer_releases(connection, line.id, drop_removed=drop_removed)
        with suppress(NoSpaceError):
            done = await run_task(connection, Task.EMPTY, line.id, progress=progress)
            if done.lacking:
                raise _refusal(line, "this computer cannot find all the data that the target should have")
            return True
    return False


def _refusal(line: TargetLine, reason: str) -> RefusedError:
    return RefusedError(
        f"The bin of {line.name} was not emptied, because {reason}.",
        "Run 'capsa target sync' and 'capsa status', and follow their advice.",
    )
