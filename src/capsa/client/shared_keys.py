"""Read, add and remove the shared access keys in the owner's catalog (`capsa.core.shared_keys`)."""

from __future__ import annotations

from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.reserved_folders import check_folder_readable
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.client.link import ControlClient
from capsa.core.access import AccessKey
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.shared_keys import FOLDER, NONCE_SIZE, SharedKey, read_key, write_key, write_removal
from capsa.errors import RefusedError
from capsa.runtime import Entropy


async def read_shared_keys(contents: CurrentContents, identifier: str | None = None) -> list[SharedKey]:
    """Return all shared access keys, removed or not, the oldest first; or only the key with the given id."""
    paths = PathRange.under(FOLDER) if identifier is None else PathRange.only(FOLDER + identifier)
    cursor, found = UnionCursor(contents.roots.values(), paths), []
    while (entries := await contents.drive(cursor.next_entries())) is not None:
        if (shared := read_key(contents.owner.keys, *entries)) is not None:
            found.append(shared)
    return sorted(found, key=lambda one: (one.key.created, one.key.id))


async def check_removals_readable(contents: CurrentContents) -> None:
    """Raise `IncompleteError` if an unreadable page of another host's catalog may contain the removal of a key."""
    await check_folder_readable(contents, FOLDER, "Shared access keys cannot be checked now")


async def record_key(recorder: Recorder, key: AccessKey, entropy: Entropy) -> None:
    """Commit a new shared access key to the catalog; `RefusedError` if another key has got its id meanwhile."""

    async def add(transaction: CatalogTransaction) -> None:
        # The key itself may be there already, if the reply to an earlier attempt was lost.
        if any(one.key != key for one in await read_shared_keys(transaction.before, key.id)):
            raise RefusedError(f"Another key already has the id {key.id}.", "Use that key, or another id.")
        owner, nonce = recorder.owner.keys, entropy.take(NONCE_SIZE)
        transaction.entries.append(write_key(owner, key, nonce, transaction.next_dot, transaction.lamport))
        await transaction.publish()

    await recorder.transact(add)


async def record_removal(recorder: Recorder, identifier: str) -> None:
    """Commit the removal of a shared access key to the catalog."""

    async def add(transaction: CatalogTransaction) -> None:
        transaction.entries.append(write_removal(identifier, transaction.next_dot, transaction.lamport))
        await transaction.publish()

    await recorder.transact(add)


async def sync_with_hosts(link: ControlClient) -> tuple[str, ...]:
    """Exchange catalog heads with all reachable nodes; return the names of the owner's hosts that did not take part.

    The other hosts have saved this host's newest head when this returns.
    """
    return tuple(one.called for one in (await link.ask(SyncWithMembers())).silent)
