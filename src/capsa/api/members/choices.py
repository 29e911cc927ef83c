"""Choose the number of the owner's copies, and this computer's name (`capsa.core.members.choices`)."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_peers
from capsa.client.members import publish
from capsa.core.members.choices import time_after
from capsa.core.members.statements import choose_copies, rename_device
from capsa.core.text.quantities import count_of
from capsa.errors import RefusedError

_ENOUGH: Final = 3


class CopyPolicy(Struct, frozen=True):
    """The owner's `copies` on other computers, how many `holders` offer space, and how many are `suggested`."""

    copies: int
    holders: int
    suggested: int


async def ask_copy_policy(connection: HomeConnection) -> CopyPolicy:
    """Return the owner's number of copies; the keys may be locked."""
    copies = (await connection.roster()).copy_rule(connection.home.owner).usual
    holders = sum(one.capacity > 0 and one.node != connection.home.node for one in await ask_peers(connection.link))
    return CopyPolicy(copies, holders, max(copies, min(holders, _ENOUGH)))


async def set_copies(connection: HomeConnection, copies: int) -> CopyPolicy:
    """Keep all the owner's files on so many other computers, stored ones too.

    Raises `RefusedError` for more than offer space: files that are stored with that number would lack copies for good.
    """
    home, roster = connection.home, await connection.roster()
    created = time_after(roster.ledger.copy_choices.get(home.owner, ()), connection.clock.now())
    choice = choose_copies(connection.keys.signing, home.network, copies, created=created)
    before = await ask_copy_policy(connection)
    if copies > max(1, before.copies, before.holders):
        offers = count_of(before.holders, "other computer offers", "other computers offer")
        raise RefusedError(f"Only {offers} space.", "Choose more copies when more members have joined.")
    if copies != before.copies:
        await publish(connection.link, [choice])
    if (now := await ask_copy_policy(connection)).copies != copies:
        raise _not_taken()
    return now


async def rename_computer(connection: HomeConnection, name: str) -> None:
    """Give this computer another name, for all members."""
    home, roster = connection.home, await connection.roster()
    if name != roster.device_name(home.node):
        created = time_after(roster.ledger.renamings.get((home.owner, home.node), ()), connection.clock.now())
        renaming = rename_device(connection.keys.signing, home.network, home.node, name, created=created)
        await publish(connection.link, [renaming])
        if name != (await connection.roster()).device_name(home.node):
            raise _not_taken()


def _not_taken() -> RefusedError:
    return RefusedError("The network did not accept this change.", "Wait until you are a member, then try again.")
