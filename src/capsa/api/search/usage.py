"""Report storage use by folder, like `du`, including the remote copies and the space that can be freed."""

from __future__ import annotations

from datetime import datetime
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.copies.compaction import estimate_compactable
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_maintenance, ask_status
from capsa.api.members.network import balance_of
from capsa.api.targets.listing import ask_targets
from capsa.client.batches import abatched
from capsa.client.files.blocks import unless_unreadable
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.needs.walk import NeededData
from capsa.client.search.index import NameIndex
from capsa.core.catalog.scan import PathRange
from capsa.core.control.claims import DescribeBin
from capsa.core.control.status import Balance as AskBalance
from capsa.core.control.status import BalanceReply
from capsa.core.files.names import nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.core.hash_set import HashSet
from capsa.core.messages import LIST_MAX
from capsa.core.search.lines import ID_PART
from capsa.core.search.usage import FolderUsage, Usage
from capsa.core.store.free_space import room_for_files
from capsa.core.text.times import moment
from capsa.errors import UsageError
from capsa.runtime import Lane

DEPTH_MAX: Final = 100


class UsedFolder(Struct, frozen=True):
    """The storage use of a stored folder and its subfolders. Identical files are counted separately."""

    key: str
    """The folder's stored path."""
    files: int
    versions: int
    size: int
    """The total size of the current files, in bytes."""
    older: int
    """The total size of the files' older versions, in bytes."""
    snapshots: int
    """The total size of the removed files that only snapshots still contain, in bytes."""

    @classmethod
    def of(cls, key: str, found: FolderUsage) -> UsedFolder:
        return cls(key, found.files, found.versions, found.size, found.older, found.snapshots)


class ClusterRoom(Struct, frozen=True):
    """How much more the owner's servers can store together."""

    size: int
    """The bytes of new files that fit, with all their copies."""
    copies: int
    """The number of servers that store each new file."""
    servers: int
    """The number of servers whose space is counted."""
    unmeasured: tuple[str, ...]
    """The names of the servers whose space is unknown, for example because they did not answer."""


class DiskUsage(Struct, frozen=True):
    """The storage use of the files under a path prefix. All sizes are in bytes.

    For a non-empty prefix, the space actually taken is unknown. It is estimated from the files and their older
    versions, counting identical content once.
    """

    total: UsedFolder
    """The storage use of all files under the prefix together."""
    folders: tuple[UsedFolder, ...]
    """The storage use of each subfolder, the largest first."""
    here: int
    """The bytes that the files take on this computer."""
    elsewhere: int
    """The bytes that the files' copies take on all other computers."""
    missing: int
    """The bytes that this computer still has to send to other nodes, regardless of the prefix."""
    binned: int
    """The bytes in this computer's bin, of all owners and regardless of the prefix."""
    kept_by: int | None = None
    """The bytes that other members store for this owner; None if that is unknown, as it is for a prefix."""
    estimated: bool = True
    """Whether the space taken is an estimate, as it is for a prefix, or if a holder has not reported its figure."""
    removed: int = 0
    """The bytes in this computer's bin that belong to this owner."""
    removed_until: datetime | None = None
    """When the last of this owner's files expires from this computer's bin."""
    bin_days: int | None = None
    """The minimum number of days for which other nodes count removed files against this owner's quota."""
    compactable: int = 0
    """The bytes that `compact` would free in each copy. It is computed only without a prefix."""
    targets: dict[str, int] = {}
    """The bytes that this computer has on each target, by its name, whatever the prefix."""
    room: ClusterRoom | None = None
    """How much more the cluster can store; None for a prefix, and on a computer that is no server in a cluster."""


async def measure(connection: CommandContext, prefix: str = "", depth: int = 1) -> DiskUsage:
    """Compute the storage use under a path prefix; `NotFoundError` if nothing was ever stored there."""
    if not 0 <= depth <= DEPTH_MAX:
        raise UsageError(f"Folders cannot be listed {depth} levels deep.", f"Give 0 to {DEPTH_MAX}.")
    contents = await connection.contents()
    selection = Selection(await contents.spelling(Selection.spellings(prefix or ".")))
    usage = Usage(selection, depth, connection.home.node)
    index = NameIndex(connection.home.root, connection.keys, connection.workers, contents)
    async for part, _ in index.parts(PathRange(selection.path, PathRange.under(selection.prefix).high)):
        await connection.workers.run(Lane.SEAL, usage.add, part)
    total = usage.folders[""]
    await _add_imported(connection, usage, selection)
    if usage.removed:
        needed = await NeededData.open(connection.link, contents)
        async for version, _ in needed.pages.versions(map(PathRange.only, usage.removed)):
            name = version.dot.device[:ID_PART], version.dot.sequence, version.dot.index
            usage.add_shown(version.key, usage.removed.get(version.key, {}).pop(name, 0))
    elif selection.path and not (total.versions or total.snapshots):
        raise nothing_under(selection.path)
    folders = [
        UsedFolder.of(path, found) for path, found in usage.folders.items() if path and found.versions + found.snapshots
    ]
    status, care = await ask_status(connection.link), await ask_maintenance(connection.link)
    found = DiskUsage(
        UsedFolder.of(selection.prefix, total),
        tuple(sorted(folders, key=lambda one: (-one.size - one.older - one.snapshots, one.key))),
        usage.here.size,
        usage.elsewhere.size,
        status.repair_size,
        care.binned_size,
        bin_days=0 if status.holders_without_bin else status.shortest_bin or None,
        targets={line.name: line.size for line in await ask_targets(connection)},
    )
    shares = (await connection.link.ask(DescribeBin())).owners
    for share in shares:
        if share.owner == connection.home.owner:
            found = replace(found, removed=share.size, removed_until=moment(share.until))
    if not selection.path:
        with unless_unreadable():
            found = replace(found, compactable=await estimate_compactable(connection))
    if selection.path:
        return found
    reply = await connection.link.ask(AskBalance())
    balance, found = balance_of(reply), replace(found, room=_room_of(reply, contents.copies))
    elsewhere, estimated = balance.kept_by + balance.own_computers, any(one.estimated for one in balance.owners)
    # No holder has reported its usage, and only other computers have the receipts, so keep the estimate.
    if estimated and not elsewhere:
        return replace(found, here=balance.here)
    return replace(found, here=balance.here, elsewhere=elsewhere, kept_by=balance.kept_by, estimated=estimated)


def _room_of(reply: BalanceReply, remote_copies: int) -> ClusterRoom | None:
    if not (servers := len(reply.rooms) + len(reply.unmeasured)):
        return None
    copies = min(1 + remote_copies, servers)
    unmeasured = tuple(sorted(one.called for one in reply.unmeasured))
    # While servers are away, writes go on with fewer copies.
    size = room_for_files(reply.rooms, min(copies, len(reply.rooms))) if reply.rooms else 0
    return ClusterRoom(size, copies, len(reply.rooms), unmeasured)


async def _add_imported(connection: CommandContext, usage: Usage, selection: Selection) -> None:
    """Add the size of the files that exist only in imported snapshots, and are therefore not in the catalog."""
    link, contents, seen = connection.link, await connection.contents(), HashSet()
    needed = await NeededData.open(
        link, contents, [one for one in await read_snapshots(link, contents) if one.imported]
    )
    async for batch in abatched(needed.pages.versions(PathRange.of_folder(selection.path)), LIST_MAX):
        views = await contents.look_up_all(version.key for version, _ in batch)
        for version, _ in batch:
            is_listed = any(one.digest == version.digest for one in views[version.key].versions)
            if version.size and not is_listed and (version.key, version.digest) not in seen:
                seen.add((version.key, version.digest))
                usage.add_shown(version.key, version.size)
