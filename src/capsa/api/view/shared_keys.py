"""Add, list and remove shared access keys, which are valid on all of the owner's hosts and need the unlocked keys."""

from __future__ import annotations

import asyncio

from msgspec import Struct

from capsa.api.backup.overlaps import check_new_access_key
from capsa.api.home.connection import CommandContext
from capsa.api.view.access_keys import (
    AccessKeys,
    check_is_new,
    check_was_not_removed,
    is_unknown_to_previous_release,
    no_such_key,
    only_key,
)
from capsa.client.shared_keys import read_shared_keys, record_key, record_removal, sync_with_hosts
from capsa.client.upgrades import check_hosts_upgraded
from capsa.core.access import AccessKey


class Spread(Struct, frozen=True):
    """The result of adding or removing a shared access key."""

    key: AccessKey
    unconfirmed: tuple[str, ...]
    """The names of the owner's hosts that have not confirmed the change."""
    warnings: tuple[str, ...] = ()


def describe_unconfirmed(removal: Spread) -> str:
    """Return the warning that some hosts have not confirmed the removal of a key."""
    return (
        f"These hosts have not confirmed the removal: {', '.join(removal.unconfirmed)}. "
        "They may accept the key until they reach another host."
    )


async def list_shared_keys(connection: CommandContext) -> list[AccessKey]:
    """Return the shared access keys that the catalog does not record as removed, the oldest first."""
    return [one.key for one in await read_shared_keys(await connection.contents()) if not one.is_removed]


async def add_shared_key(connection: CommandContext, key: AccessKey) -> Spread:
    """Store a new shared access key; `RefusedError` if it overlaps a backup, or its name or id is taken."""
    await sync_with_hosts(connection.link)
    check_is_new(key, [*AccessKeys(connection.home.root).all(), *await list_shared_keys(connection)])
    await check_was_not_removed(connection, key)
    if is_unknown_to_previous_release(key):
        refusal = "A shared key cannot be imported, have several folders or have the permission public"
        await check_hosts_upgraded(connection.link, refusal, "would not accept it")
    warnings = await check_new_access_key(connection, key)
    await record_key(connection.files().recorder, key, connection.entropy)
    return Spread(key, await sync_with_hosts(connection.link), tuple(warnings))


async def remove_shared_key(connection: CommandContext, name: str) -> Spread:
    """Remove the shared access key with this name or id for ever. A repeat asks the hosts to confirm again.

    Raises `NotFoundError`, and `UsageError` if two hosts have given the name to different keys at the same time.
    """
    await sync_with_hosts(connection.link)
    named = [one for one in await read_shared_keys(await connection.contents()) if one.key.is_called(name)]
    if not named:
        raise no_such_key()
    valid = [one.key for one in named if not one.is_removed]
    key = only_key(valid) if valid else named[-1].key
    # A repeat commits again, because the hosts confirm only the head, and may lack the pages of the first commit.
    with connection.link.changes.exempt():
        await record_removal(connection.files().recorder, key.id)
    await asyncio.to_thread(AccessKeys(connection.home.root).note_removed, [key.id])
    return Spread(key, await sync_with_hosts(connection.link))
