"""Choose the number of the owner's copies, and this computer's name (`capsa.core.members.choices`)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container
from functools import partial
from typing import Final

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.client.members import publish
from capsa.client.needs.walk import NeededData
from capsa.core.members.choices import is_recovering, time_after
from capsa.core.members.roster import Roster
from capsa.core.members.statements import choose_copies, rename_device
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError, RefusedError
from capsa.suppression import suppress_and_log

_SUGGESTED_MAX: Final = 3


class CopyPolicy(Struct, frozen=True):
    """The owner's number of copies, and the number that capsa suggests."""

    copies: int
    """On how many other computers each file is to be kept."""
    holders: int
    """How many other computers offer space, whether they answer or not."""
    suggested: int
    """The recommended number of copies, which is never below the current number.

    It is higher only if enough computers are reachable and no member is recovering a lost computer.
    """
    reachable: int = 0
    """How many of the other computers that offer space are online."""


async def ask_copy_policy(connection: CommandContext) -> CopyPolicy:
    """Return the owner's number of copies; the keys may be locked."""
    home, roster, peers = connection.home, await connection.roster(), await ask_peers(connection.link)
    copies = roster.copy_rule(home.owner).usual
    # A node that has just started takes the others as alive before it has heard from them.
    answering = {one.node for one in peers if one.state == "alive" and one.seen_seconds_ago >= 0}
    holders = {one.node for one in peers if one.capacity > 0 and one.node != home.node}
    reachable = len(holders & answering)
    suggested = max(copies, min(reachable, _SUGGESTED_MAX))
    if suggested > copies and _is_anybody_recovering(connection, roster, answering):
        suggested = copies
    return CopyPolicy(copies, len(holders), suggested, reachable)


def _is_anybody_recovering(connection: CommandContext, roster: Roster, answering: Container[bytes]) -> bool:
    """Whether a member seems to have a lost computer that is not replaced yet."""
    added = defaultdict[bytes, dict[bytes, int]](dict)
    for node, owner in roster.nodes.items():
        added[owner][node] = min((one.body.created for one in roster.ledger.certificates.get(node, ())), default=0)
    return any(is_recovering(computers, answering, connection.clock.now()) for computers in added.values())


async def set_copies(connection: CommandContext, copies: int) -> CopyPolicy:
    """Set the number of remote copies for all the owner's files, including those already stored.

    Lowering it deletes no copy that a file's claim asks for. Raises `RefusedError` if too few computers offer space.
    """
    home, roster = connection.home, await connection.roster()
    sign = partial(choose_copies, connection.keys.signing, home.network)
    # This trial signature only validates the number: it raises an error if the number is out of range.
    sign(copies, created=0)
    before = await ask_copy_policy(connection)
    if copies > max(1, before.copies, before.holders):
        offers = count_of(before.holders, "other computer offers", "other computers offer")
        raise RefusedError(f"Only {offers} space.", "Choose more copies when more members have joined.")
    if steps := roster.copy_rule(home.owner).steps_to(copies, await _find_stored_numbers(connection)):
        first = time_after(roster.ledger.copy_choices.get(home.owner, ()), connection.clock.now())
        choices = [sign(number, created=created) for created, number in enumerate(steps, first)]
        # The newest statement, which determines the number of copies, is published first.
        await publish(connection.link, choices[::-1])
    if (now := await ask_copy_policy(connection)).copies != copies:
        raise _rejection_error()
    return now


async def _find_stored_numbers(connection: CommandContext) -> set[int]:
    """Return the numbers of copies with which the files of the catalog and of the snapshots were stored."""
    numbers, mark = set[int](), connection.link.gaps.mark
    with suppress_and_log(CapsaError, reason="Files that cannot be listed are assumed to have only one copy."):
        needed = await NeededData.open(connection.link, await connection.contents())
        async for version, _ in needed.versions():
            numbers.add(version.copies)
        if not needed.unreadable and not connection.link.gaps.since(mark):
            return numbers
    return numbers | {1}


async def rename_computer(connection: CommandContext, name: str) -> None:
    """Give this computer another name, for all members."""
    home, roster = connection.home, await connection.roster()
    if name != roster.device_name(home.node):
        created = time_after(roster.ledger.renamings.get((home.owner, home.node), ()), connection.clock.now())
        renaming = rename_device(connection.keys.signing, home.network, home.node, name, created=created)
        await publish(connection.link, [renaming])
        if name != (await connection.roster()).device_name(home.node):
            raise _rejection_error()


def _rejection_error() -> RefusedError:
    return RefusedError("The network did not accept this change.", "Wait until you are a member, then try again.")
