"""Snapshots: what was in a folder, or in everything, on any day."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.results import moment
from capsa.api.snapshots.notes import HomeNotes, snapshots_turn
from capsa.client.catalog.contents import Contents
from capsa.client.snapshots.forget import NOT_FORGOTTEN
from capsa.client.snapshots.lookup import StoredSnapshot as Found
from capsa.client.snapshots.lookup import open_snapshots, read_snapshots, recount
from capsa.client.snapshots.maker import SnapshotService
from capsa.client.snapshots.prune import find_shown_only_by, remove_superseded
from capsa.core.files.caps import format_cap
from capsa.core.files.names import nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import format_id
from capsa.core.members.statements import check_name
from capsa.core.snapshots.record import SHARED
from capsa.core.snapshots.rules import KeepRules, apply_rules
from capsa.core.snapshots.selector import check_snapshot_name, means_now, shows
from capsa.core.snapshots.selector import find_snapshots as snapshots_meant
from capsa.errors import NotFoundError, UsageError


class Snapshot(Struct, frozen=True):
    """What was in a folder (`prefix`; empty: in everything) at one time.

    `files` and `size` (bytes) are those that it shows. `lacking` files and folders
    have too few copies, or had when another computer made it. `device` is the id of the computer that made it, and `id`
    names the snapshot for good.
    """

    name: str
    created: datetime
    prefix: str
    files: int
    size: int
    device: str
    lacking: int = 0
    id: str = ""

    @property
    def complete(self) -> bool:
        """Whether all that it shows had its copies."""
        return not self.lacking

    @classmethod
    def of(cls, found: Found) -> Snapshot:
        record = found.record
        return cls(
            record.name,
            moment(record.created),
            record.prefix,
            record.files,
            record.size,
            format_id(record.device),
            record.lacking,
            record.batch.hex(),
        )


async def make_snapshot(
    connection: HomeConnection, prefix: str = "", name: str = "", *, maybe_empty: bool = False
) -> Snapshot:
    """Make a snapshot of all that is stored under a key, or of everything; return once it is whole.

    Raises `NotFoundError` if nothing is stored there, unless it is `maybe_empty`: the key may be mistyped.
    """
    contents = await connection.contents()
    key = await contents.spelling(Selection.spellings(prefix or "."))
    if key and not maybe_empty and not ((await contents.look_up(key)).versions or await contents.is_folder(key)):
        raise nothing_under(key)
    check_name(name)
    check_snapshot_name(name)
    async with snapshots_turn(connection.home.root):
        return Snapshot.of(await make_desk(connection).make(key, name))


async def find_snapshots(connection: HomeConnection) -> list[Found]:
    """Return all snapshots that this home knows, the oldest first."""
    contents = await connection.contents()
    state = frozenset[object](contents.roots.items())
    found = connection.snapshots.get(state)
    if found is None:
        found = await read_snapshots(connection.link, contents, without_lost=True)
        connection.snapshots.clear()
        if not contents.gaps:
            connection.snapshots[state] = found
    return await recount(connection.link, found, connection.home.node)


async def contents_at(connection: HomeConnection, when: str, key: str = "") -> tuple[Contents, list[Snapshot]]:
    """Return what was stored at a time below `key`, and the snapshots that show it, the oldest first.

    `when` is a snapshot's name or id, or a day or time as people write them. Raises `NotFoundError` if there is none.
    """
    snapshots = await find_snapshots(connection)
    found = [one for one in snapshots if one.record.batch.hex() == when and shows(one, key)]
    found = found or snapshots_meant(when, snapshots, key, connection.clock.now())
    return await open_snapshots(connection.link, found), [Snapshot.of(one) for one in found]


async def forget_chosen(
    connection: HomeConnection, chosen: Sequence[Snapshot | str], keep: KeepRules | None, *, preview: bool
) -> list[Snapshot]:
    """Forget the `chosen` snapshots, by default all, but for those that the rules `keep`; return which.

    With `preview`, they are only named. Raises `NotFoundError` for an id that no snapshot has.
    """
    if not chosen and keep is None:
        raise UsageError("It is not said which snapshots to forget.", "Name some, or what to keep.")
    known = {one.record.batch.hex(): one for one in await find_snapshots(connection)}
    ids = list(dict.fromkeys(one.id if isinstance(one, Snapshot) else one for one in chosen))
    if unknown := [one for one in ids if one not in known]:
        raise NotFoundError(f"There is no snapshot {unknown[0]!r}.", "It may be forgotten already.")
    going = [known[one] for one in ids] if ids else list(known.values())
    if keep is not None:
        going = [one.snapshot for one in apply_rules(keep, going, connection.clock.now()) if not one.reasons]
    if going and not preview:
        await forget_snapshots(connection, going)
    return [Snapshot.of(one) for one in going]


async def share_folder(connection: HomeConnection, key: str, when: str | None = None) -> str:
    """Return a cap of all that is stored under a key, or was at some time: for as long as its snapshot is kept.

    That is one of nothing but this folder, since others would show more, and has a name that rules spare.
    """
    async with snapshots_turn(connection.home.root):
        earlier = None
        if when is not None and not means_now(when):
            showing = [one for one in await find_snapshots(connection) if shows(one, key)]
            [earlier] = snapshots_meant(when, showing, key, connection.clock.now())[-1:]
        if earlier is None or (earlier.prefix, earlier.name) != (key, SHARED):
            earlier = await make_desk(connection).make(key, SHARED, earlier)
    return format_cap(earlier.entry.cap)


async def forget_snapshots(connection: HomeConnection, found: Sequence[Found]) -> None:
    """Forget snapshots: what nothing else shows goes into the bin, older versions of files included."""
    async with snapshots_turn(connection.home.root):
        contents, going = await connection.contents(), {one.entry.key for one in found}
        staying = [one for one in await read_snapshots(connection.link, contents) if one.entry.key not in going]
        contents.check_whole(NOT_FORGOTTEN)
        ended = await find_shown_only_by(connection.link, contents, found, staying)
        await remove_superseded(connection.files().recorder, ended)  # first: if this ends here, a repeat goes on
        await make_desk(connection).forget(found)


def make_desk(connection: HomeConnection) -> SnapshotService:
    """Return what makes and forgets snapshots of a home, for whose turn it is."""
    return SnapshotService(connection.files(), HomeNotes(connection.home.root))
