"""Find out whether this computer, holders or targets are short of space, and rank the data that takes that space."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from capsa.api.copies.compaction import estimate_compactable
from capsa.api.copies.local_copy import find_other_places, keeps_local_copy
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status
from capsa.api.members.network import ask_balance
from capsa.api.results import Balance
from capsa.api.space.survey import SpaceSurvey, SurveyedFolder
from capsa.api.targets.listing import ask_targets
from capsa.client.files.blocks import unless_unreadable
from capsa.core.control.claims import BIN_DAYS, DescribeBin
from capsa.core.control.target_bins import DescribeTargetBin
from capsa.core.control.targets import TargetLine
from capsa.core.health.space import Place, PlaceKind, Ranking, SpaceUse, Use, is_out_of_space, rank
from capsa.core.store.free_space import Margin
from capsa.errors import CapsaError
from capsa.platform.space import available_space
from capsa.suppression import suppress_and_log

_IN_CATALOG: Final = (Use.CURRENT, Use.OLDER, Use.EXCLUDED)
"""The kinds of file versions that are deleted from this computer when a backup drops its local copy."""


async def rank_space(connection: CommandContext, *, is_disk_full: bool = False) -> list[Ranking]:
    """Rank the largest uses of space for each full computer or target. If none is full, rank all that can be freed.

    `is_disk_full` says that this computer has just refused some data, whatever its free space. Needs unlocked keys.
    """
    status, targets = await ask_status(connection.link), await ask_targets(connection)
    full_targets = [line for line in targets if is_out_of_space(line.name, line.failure)]
    places = [Place(PlaceKind.TARGET, (line.name,), short=True) for line in full_targets]
    if status.refusing:
        is_own = all(one.owner == connection.home.owner for one in status.refusing)
        places.append(Place(PlaceKind.HOLDERS, tuple(one.name for one in status.refusing), short=True, is_own=is_own))
    is_short = is_disk_full or status.full or _is_disk_tight(connection)
    if is_short or not places:
        places.insert(0, Place(PlaceKind.COMPUTER, short=is_short))
    uses = [*await _find_uses(connection), *await _measure_bins(connection, full_targets)]
    return [rank(uses, place, status.shortest_bin or BIN_DAYS) for place in places]


async def measure_excluded(connection: CommandContext, path: str) -> int:
    """Return the bytes of the files that a backup excludes, but that are still stored."""
    folder = (await SpaceSurvey.take(connection)).folders.get(path)
    return folder.excluded_size if folder else 0


def _is_disk_tight(connection: CommandContext) -> bool:
    with suppress(OSError):
        space = available_space(connection.home.root)
        return space.size > 0 and space.free <= Margin.TIGHT.size_on(space.size)
    return False


async def _find_uses(connection: CommandContext) -> list[SpaceUse]:
    """Return all that takes space, except for the bins of targets."""
    balance = await ask_balance(connection)
    contents = await connection.link.ask(DescribeBin())
    shares, retained = contents.owners, contents.retained
    binned = max(0, sum(share.size for share in shares) - retained)
    here = max(0, balance.here - sum(share.size for share in shares if share.owner == connection.home.owner))
    uses = [
        SpaceUse(Use.BIN, binned, local_size=binned),
        SpaceUse(Use.ENDED_RETENTION, retained, local_size=retained),
        *_uses_of_members(balance),
    ]
    with unless_unreadable():
        can_drop = bool(await find_other_places(connection))
        for folder in (await SpaceSurvey.take(connection)).folders.values():
            is_local = keeps_local_copy(connection.home.root, folder.path, "auto") or not can_drop
            of_folder = list(_uses_of(folder, here))
            uses += [
                replace(one, local_size=0) if one.use in _IN_CATALOG and not is_local else one for one in of_folder
            ]
            if is_local and can_drop and folder.is_backup:
                size = min(here, sum(one.size for one in of_folder if one.use in _IN_CATALOG))
                uses.append(SpaceUse(Use.LOCAL_COPY, size, folder.path, local_size=size))
        unused = await estimate_compactable(connection)
        uses.append(SpaceUse(Use.PACKS, unused, local_size=min(unused, here)))
    return uses


def _uses_of(folder: SurveyedFolder, local_size_max: int) -> Iterator[SpaceUse]:
    for use, group in folder.groups.items():
        _, largest = group.largest
        yield SpaceUse(use, group.size, folder.path, largest, min(group.size, local_size_max), folder.is_backup)


def _uses_of_members(balance: Balance) -> Iterator[SpaceUse]:
    names = [one.name.casefold() for one in balance.owners]
    for one in balance.owners:
        name = one.name if one.name and names.count(one.name.casefold()) == 1 else one.owner
        yield SpaceUse(Use.MEMBER, one.kept_for, name, local_size=one.kept_for)


async def _measure_bins(connection: CommandContext, targets: Sequence[TargetLine]) -> list[SpaceUse]:
    """Return the size of the bin on each target that can be read now."""
    uses = []
    for line in targets:
        with suppress_and_log(CapsaError, reason="The report omits the bin of a target that cannot be read."):
            found = await connection.link.ask(DescribeTargetBin(line.id))
            uses.append(SpaceUse(Use.TARGET_BIN, found.size, line.name))
    return uses
