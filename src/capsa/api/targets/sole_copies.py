"""Name the data that has no other known location than one target."""

from __future__ import annotations

from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.client.copies.targets import ask_sole_claims
from capsa.client.needs.walk import NeededData
from capsa.core.control.targets import TargetLine
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.errors import CapsaError
from capsa.suppression import suppress_and_log

_NAMED_MAX: Final = 3


async def describe_sole_copies(connection: CommandContext, target: TargetLine) -> str:
    """Return a sentence on what would be lost without a target; empty if nothing would.

    Files and snapshots are named only if the keys are unlocked and the catalog can be read.
    """
    if not (claims := await ask_sole_claims(connection.link, target.id)):
        return ""
    if connection.opened is not None:
        with suppress_and_log(CapsaError, reason="The warning is given without the names of the files."):
            if named := await _name_needs(connection, claims):
                return f"Only {target.name} has {named}."
    return f"Only {target.name} has some of your data."


async def _name_needs(connection: CommandContext, claims: set[bytes]) -> str:
    """Return `2 files (a and b) and data of 1 snapshot (1a2b3c4d)` for the needed data under these claims."""
    needed = await NeededData.open(connection.link, await connection.contents())
    paths, files, earlier_versions, snapshot_bits = list[str](), 0, 0, 0
    async for need in needed.everything():
        if need.claim not in claims:
            continue
        snapshot_bits |= need.snapshots
        if need.version is not None and need.is_current:
            files += 1
            paths += [need.version.key] if len(paths) < _NAMED_MAX else []
        elif need.version is not None and need.view is not None:
            earlier_versions += 1
    snapshots = [one.id[:ID_SHOWN] for one in needed.select(snapshot_bits)]
    named = []
    if files:
        named.append(f"{count_of(files, 'file')} ({_list_first(paths, files)})")
    if earlier_versions:
        named.append(count_of(earlier_versions, "earlier version"))
    if snapshots:
        named.append(f"data of {count_of(len(snapshots), 'snapshot')} ({_list_first(snapshots, len(snapshots))})")
    return join(named)


def _list_first(names: list[str], total: int) -> str:
    more = [f"{total - _NAMED_MAX:,} more"] if total > _NAMED_MAX else []
    return join([*names[:_NAMED_MAX], *more])
