"""Choose the snapshot to restore: the newest that is complete, and whose files can be read."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from itertools import pairwise
from typing import Final

from msgspec import Struct

from capsa.api.backup.ownership import last_backup
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_peers, ask_status
from capsa.api.snapshots.listing import find_unreadable
from capsa.client.catalog.contents import Contents
from capsa.client.catalog.versions import version_id
from capsa.client.copies.verification import CopyVerifier
from capsa.client.snapshots.lookup import StoredSnapshot, UnreadableSnapshot, open_snapshot
from capsa.client.snapshots.series import newest_first
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.names import SEPARATOR
from capsa.core.snapshots.differences import Differences
from capsa.core.snapshots.record import SHARED
from capsa.core.text.quantities import join
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError

NAMED_MAX: Final = 10


async def choose_snapshot(
    connection: HomeConnection, key: str, showing: Sequence[StoredSnapshot]
) -> tuple[StoredSnapshot | None, StoredSnapshot | None]:
    """Return the best of some snapshots that has a key, and a newer one that it is not; None if none has the key.

    Those of backups come first: of the computer that has the key, or of this one if it only put files there. A
    computer that adopted the key displaces no complete backup by a partial one. A snapshot whose listing is lost is
    passed over, and named as the newer one.
    """
    roster, last = await connection.roster(), last_backup(showing)
    computer = roster.successor_of(last.maker if last and last.run and last.run.owns else connection.home.node)

    def rank(one: StoredSnapshot) -> tuple[bool, bool]:
        return one.run is None, roster.successor_of(one.maker) != computer

    ordered = sorted(newest_first(one for one in showing if one.name != SHARED), key=rank)
    ranked = sorted(ordered, key=lambda one: ((False, False) if one.run and one.run.owns else rank(one), one.partial))
    unreadable = await find_unreadable(connection)
    for place, snapshot in enumerate(ranked):
        series = [one for one in ranked[place:] if (one.prefix, one.partial) == (snapshot.prefix, snapshot.partial)]
        chosen = await last_whole(connection, series) or snapshot
        contents = open_snapshot(connection.link, chosen)
        try:
            if not ((await contents.look_up(key)).current or await contents.is_folder(key)):
                continue
        except NotFoundError:
            unreadable.append(UnreadableSnapshot(chosen.entry, chosen.record, lost=True))
            continue
        later = [one for one in unreadable if one.created >= chosen.created]
        return chosen, later[-1] if later else None if chosen is ordered[0] else ordered[0]
    return None, unreadable[-1] if unreadable else None


async def find_unasked(connection: HomeConnection, snapshot: StoredSnapshot) -> tuple[str, ...]:
    """Name the members that this computer has never reached, and that may have a later backup of another computer."""
    if snapshot.maker == connection.home.node:
        return ()
    silent = (line for line in await ask_peers(connection.link) if line.state != "alive" and line.seen_seconds_ago < 0)
    return tuple(sorted({line.name for line in silent if line.node != snapshot.maker}))


def describe_unasked(names: Sequence[str]) -> str:
    """Say what the result of `find_unasked` means."""
    return f"This computer has not reached {join(names)} yet. If a later backup is found there, its status will say so."


async def last_whole(connection: HomeConnection, snapshots: Sequence[StoredSnapshot]) -> StoredSnapshot | None:
    """Return the newest snapshot whose new files can be read: a run does not wait long for their copies."""
    for snapshot, earlier in pairwise(snapshots):
        before, after = (open_snapshot(connection.link, one) for one in (earlier, snapshot))
        try:
            if not snapshot.record.lacking or not (await find_later(connection, snapshot.prefix, before, after)).lost:
                return snapshot
        except LostConnectionError:
            raise
        except (IntegrityError, NotFoundError, UnreachableError):  # its list of files has no copy, either
            continue
    return snapshots[-1] if snapshots else None


class Later(Struct):
    """What followed some moment: how many files are `readable`, the `first` of them, and how many were `removed`.

    `lost` has the ids of versions by their keys; these are lost for `certain` if all members answered.
    """

    readable: int
    lost: dict[str, str]
    first: list[str] = []
    removed: int = 0
    certain: bool = False


async def find_later(connection: HomeConnection, key: str, before: Contents | None, after: Contents) -> Later:
    roots = [*before.roots.values()] if before else []
    differences = Differences(roots, [*after.roots.values()], KeyRange.under(key + SEPARATOR))
    later, verifier, folders = Later(0, {}), CopyVerifier(connection.link), set[str]()

    async def versions() -> AsyncIterator[VersionEntry]:
        while (found := await after.drive(differences.next_one())) is not None:
            if found.after is None:
                later.removed += 1
            elif found.after.dot.device != connection.home.node:  # else its copies may be on their way
                later.lost[found.key] = version_id(found.after)
                if found.after.is_folder_metadata:
                    folders.add(found.key)
                yield found.after

    async for verified in verifier.verify(versions()):
        if not verified.lost and verified.copies.durable > verified.copies.offline:
            if verified.key not in folders:
                later.readable += 1
                later.first = [*later.first, verified.key][:NAMED_MAX]
            del later.lost[verified.key]
    if later.lost and not verifier.away:
        later.certain = (await ask_status(connection.link)).alive >= len((await connection.roster()).nodes) - 1
    return later
