"""Empty the bin of a target, so that its space is free before the bin's period has passed."""

from __future__ import annotations

from collections.abc import Set
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Hint, advise
from capsa.api.backup.targets import is_safe_to_delete
from capsa.api.home.connection import CommandContext
from capsa.api.targets.listing import ask_targets, named_target
from capsa.api.targets.space import find_last_backups, offer_releases
from capsa.api.targets.tasks import run_task
from capsa.client.bin.listing import removed_versions_of
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.bucket.objects import SEGMENT_SIZE
from capsa.core.control.target_bins import DescribeTargetBin
from capsa.core.control.targets import TargetLine, Task
from capsa.core.targets.deletion import reserve_size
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
    """How many of the purged files are not in this computer's bin either."""
    names: tuple[str, ...]
    """The paths of some purged files, beginning with those that this computer's bin does not have."""
    dropped: int
    """The number of files on the target that were removed, or renamed and changed, since its last finished update.

    They are deleted after the target's update, or before it if the update does not fit otherwise.
    """
    dropped_names: tuple[str, ...]
    """The paths of some of the files that were removed since the target's last finished update."""
    retained: int
    """The bytes that stay in the target's bin, because no other member's clock confirms that their retention ended."""
    full: bool = False
    """Whether the target still has no space for its update. This is false in a preview."""
    reserve: int = 0
    """If the target is still full, about how many bytes it needs as a reserve in addition to the backups; else 0."""


class _Deletable(Struct, frozen=True):
    """The data that emptying a backup target's bin (trash) would delete."""

    size: int
    """The number of bytes that emptying the bin would delete."""
    retained: int
    """The bytes that would stay in the bin, because no other member's clock confirms that their retention ended."""
    claims: Set[bytes]
    """The ids of the released (unpinned) claims whose blocks would be deleted from the target."""
    only_there: Set[bytes]
    """The released claims for which the target has a block that this computer does not have."""
    dropped: Set[str]
    """The paths of the files on the target that were removed since its last finished update."""
    hindrance: str = ""
    """Why the target's bin may not be emptied now; empty if it may."""
    advice: str = ""

    def without(self, left: _Deletable) -> _Deletable:
        """Return the data that was really deleted, by subtracting the data that is still on the target afterwards."""
        size = max(0, self.size - left.size)
        dropped = self.dropped - left.dropped if size else set()
        return _Deletable(size, left.retained, self.claims - left.claims, self.only_there, dropped)


async def empty_target_bin(
    connection: CommandContext, name: str, *, preview: bool = False, progress: Progress = ignore_progress
) -> EmptiedTargetBin:
    """Delete this computer's removed data from a target now, and update the target. Needs unlocked keys.

    With `preview`, nothing is changed. Raises `RefusedError` while deleting from the target is not safe, and
    `NotFoundError` if the target is absent.
    """
    line = named_target(await ask_targets(connection), name)
    try:
        await _check_safe_to_delete(connection, line)
        before = await _examine(connection, line)
        if before.hindrance:
            raise _refusal(line, before.hindrance, before.advice)
        if preview:
            return await _describe(connection, line, before)
        is_full = not await _empty(connection, line, progress)
        left = await _examine(connection, line)
    except CapsaError as error:
        if is_absence(error):
            raise NotFoundError(f"{line.name} is not there.", error.advice) from None
        raise
    # If the bin has not shrunk, the node has refused to delete anything.
    if left.size >= before.size > 0 and (left.hindrance or not is_full):
        raise _refusal(line, left.hindrance or "this computer cannot tell which of its data is needed", left.advice)
    emptied = await _describe(connection, line, before.without(left))
    if not is_full:
        return emptied
    stored_size = named_target(await ask_targets(connection), line.id).size
    return replace(emptied, full=True, reserve=reserve_size(stored_size, SEGMENT_SIZE))


async def _check_safe_to_delete(connection: CommandContext, line: TargetLine) -> None:
    if not await is_safe_to_delete(connection):
        raise RefusedError(
            f"The bin of {line.name} was not emptied, because a mass change has not been acknowledged or cannot be "
            "ruled out, or your catalog is incomplete. The bin may have the only good copies of your files.",
            advise(
                "Run `capsa target sync`, and see `capsa status`.",
                web="Choose Update now under Backups.",
            ),
        )


async def _examine(connection: CommandContext, line: TargetLine) -> _Deletable:
    """Return the data that emptying a target's bin would delete now."""
    claims, only_there, after = set[bytes](), set[bytes](), b""
    while True:
        found = await connection.link.ask(DescribeTargetBin(line.id, after))
        claims.update(found.claims)
        only_there.update(found.claims[index] for index in found.only_there)
        if not (after := found.last):
            break
    dropped = [] if found.hindrance else await find_last_backups(connection, line.id)
    return _Deletable(found.size, found.retained, claims, only_there, set(dropped), found.hindrance, found.advice)


async def _describe(connection: CommandContext, line: TargetLine, data: _Deletable) -> EmptiedTargetBin:
    files, lost, names = await _count_files(connection, data.claims, data.only_there)
    dropped_names = tuple(sorted(data.dropped)[:_NAMED_MAX])
    return EmptiedTargetBin(line.name, data.size, files, lost, names, len(data.dropped), dropped_names, data.retained)


async def _count_files(
    connection: CommandContext, claims: Set[bytes], only_there: Set[bytes]
) -> tuple[int, int, tuple[str, ...]]:
    """Count the file versions under the given claims: return the total, the number only on the target, and some paths.

    A catalog that was recovered from a full target still lists the removed files that this target had given up.
    """
    contents, files, lost = await connection.contents(), 0, 0
    lost_names, other_names = dict[str, None](), dict[str, None]()
    async for view in contents.scan_all(""):
        removed = (one.version for one in (removed_versions_of(view, contents) if view.removed else ()))
        for version in (*view.versions, *removed):
            if version.claim in claims and not (version.is_snapshot or version.is_folder_metadata):
                files, lost = files + 1, lost + (version.claim in only_there)
                if len(names := lost_names if version.claim in only_there else other_names) < _NAMED_MAX:
                    names[version.key] = None
    return files, lost, tuple(lost_names | other_names)[:_NAMED_MAX]


async def _empty(connection: CommandContext, line: TargetLine, progress: Progress) -> bool:
    """Empty a target's bin and update the target. Return False if it still has no space for the update.

    The files of the last finished update are given up only in a second attempt, so that a renamed and changed file
    keeps a copy on the target whenever its new version fits beside that copy.
    """
    for drop_removed in (False, True):
        # Even if this fails, the data that is already in the target's bin can be deleted.
        with suppress(NotFoundError, IntegrityError, UnreachableError):
            await offer_releases(connection, line.id, drop_removed=drop_removed)
        with suppress(NoSpaceError):
            done = await run_task(connection, Task.EMPTY, line.id, progress=progress)
            if done.elsewhere:
                reason = "it lacks data that only your other targets have"
                advice = advise(
                    "Connect all targets, or forget the snapshots that `capsa status` names.",
                    web="Connect all targets, or forget the snapshots that this target lacks.",
                )
                raise _refusal(line, reason, advice)
            if done.lacking:
                raise _refusal(line, "this computer cannot find all the data that the target should have")
            return True
    return False


def _refusal(line: TargetLine, reason: str, advice: Hint = "") -> RefusedError:
    return RefusedError(
        f"The bin of {line.name} was not emptied, because {reason}.",
        advice
        or advise(
            "Run `capsa target sync` and `capsa status`, and follow their advice.",
            web="Choose Update now under Backups, and follow its advice.",
        ),
    )
