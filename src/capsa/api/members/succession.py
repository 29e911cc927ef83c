"""Hand over the leadership of the network: name the member who may take over, and carry out the takeover."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.home.running_node import attempts
from capsa.api.members.roster import find_subjects
from capsa.client.members import publish, read_roster
from capsa.core.ids import OwnerId, format_id
from capsa.core.members.member_list import list_members
from capsa.core.members.names import ID_SHOWN
from capsa.core.members.revocation import owner_of
from capsa.core.members.roster import Roster
from capsa.core.members.statements import KEEPS_MAX, name_follower, take_over
from capsa.core.members.succession import choose_witnesses, witnesses_needed, witnesses_of
from capsa.core.signatures import Signed
from capsa.errors import RefusedError, UsageError

CONFIRM_SECONDS: Final = 10.0
"""How long a takeover of the leadership waits for the witnesses. Online nodes confirm immediately."""
_POLL_SECONDS: Final = 0.2


class Witness(Struct, frozen=True):
    """A member whose node has to confirm a takeover of the network's leadership."""

    owner: str
    name: str
    confirmed: bool
    able: bool = True
    """Whether the member still has a node with which to confirm."""


class Successors(Struct, frozen=True):
    """The network's leader, and the member who may take over the leadership."""

    leader: str
    leader_name: str
    follower: str | None
    """The id of the member who may take over; None if the leader has named nobody."""
    follower_name: str
    witnesses: tuple[Witness, ...]
    needed: int
    """The number of witnesses who must confirm a takeover."""
    pending: bool
    """Whether a takeover has been requested, and is waiting for confirmations."""


async def ask_successors(connection: CommandContext) -> Successors:
    """Return the network's leader, and the member who may take over the leadership."""
    return _successors(await read_roster(connection.link, connection.home.network))


async def name_successor(connection: CommandContext, name: str | None) -> Successors:
    """Designate, by name or id, the member who may take over the leadership. None withdraws the designation.

    Raises `RefusedError` for an owner who does not lead the network, or if no third member could confirm a takeover,
    and `NotFoundError` and `UsageError` for names that mean nobody, or several members.
    """
    roster, me = await read_roster(connection.link, connection.home.network), connection.home.owner
    if roster.leader != me:
        raise RefusedError(
            f"Only the network's leader, {_display_name(roster, roster.leader)}, can name who may take over."
        )
    follower = None if name is None else _find_member(roster, name)
    if follower == me:
        raise UsageError("You lead the network already.", "Name another member.")
    present = {OwnerId(peer.owner) for peer in await ask_peers(connection.link) if peer.state == "alive"}
    able = roster.members & set(roster.nodes.values())  # a member whose last computer left cannot confirm
    witnesses = () if follower is None else choose_witnesses(able, present, leader=me, follower=follower)
    if follower is not None and not witnesses:
        raise RefusedError("A third member has to confirm when somebody takes over.", "Invite one first.")
    last = roster.succession.naming
    if follower != roster.succession.follower or (last is not None and set(last.body.witnesses) != set(witnesses)):
        ended = roster.succession.ended.get(me, (0, b""))[0]
        created = max(int(connection.clock.now()), ended + 1, last.body.created + 1 if last else 0)
        named = name_follower(
            connection.keys.signing, roster.network, follower=follower or b"", witnesses=witnesses, created=created
        )
        await publish(connection.link, [named])
    return await ask_successors(connection)


async def succeed(connection: CommandContext, *, seconds: float = CONFIRM_SECONDS) -> Successors:
    """Take over the network's leadership, and wait a limited time for enough witnesses to confirm it.

    Witnesses can still confirm later, and repeating the call only waits again. Raises `RefusedError` unless the leader
    has designated this owner.
    """
    roster, me = await read_roster(connection.link, connection.home.network), connection.home.owner
    check_follower(roster, me)
    if roster.leader != me and not roster.succession.pending:
        await publish(connection.link, [_takeover(connection, roster)])
    async for _ in attempts(seconds, _POLL_SECONDS):
        if (state := await ask_successors(connection)).leader == format_id(me):
            break
    return state


def check_follower(roster: Roster, me: OwnerId) -> None:
    """Raise `RefusedError` unless the member `me` is the network's leader, or was named to take over from the
    leader.
    """
    follower = roster.succession.follower
    if me in (roster.leader, follower):
        return
    leader = _display_name(roster, roster.leader)
    named = "nobody" if follower is None else _display_name(roster, follower)
    raise RefusedError(f"You cannot take over: {leader} leads the network, and has allowed {named} to take over.")


def _takeover(connection: CommandContext, roster: Roster) -> Signed:
    naming = roster.succession.naming
    assert naming is not None
    keeps = roster.leaders_revocations
    if len(keeps) > KEEPS_MAX:
        raise RefusedError(f"More than {KEEPS_MAX} owners were revoked, and some of them would become members again.")
    now = int(connection.clock.now())
    return take_over(connection.keys.signing, roster.network, naming=naming.digest, created=now, keeps=keeps)


def _find_member(roster: Roster, name: str) -> OwnerId:
    """Return the member of this name or id, or whose device has it."""
    subject = find_subjects(name, list_members(roster), {})[0]
    return owner_of(roster, subject) or OwnerId(subject)


def _successors(roster: Roster) -> Successors:
    succession = roster.succession
    naming, follower = succession.naming, succession.follower
    witnesses = sorted(witnesses_of(naming.body, roster.leader)) if naming is not None and follower is not None else []
    able = roster.members & set(roster.nodes.values())
    return Successors(
        format_id(roster.leader),
        roster.name_of(roster.leader),
        None if follower is None else format_id(follower),
        "" if follower is None else roster.name_of(follower),
        tuple(
            Witness(format_id(one), _display_name(roster, OwnerId(one)), one in succession.confirmed, one in able)
            for one in witnesses
        ),
        witnesses_needed(naming.body, roster.leader) if naming is not None and witnesses else 0,
        bool(succession.pending),
    )


def _display_name(roster: Roster, owner: OwnerId) -> str:
    return roster.name_of(owner) or format_id(owner)[:ID_SHOWN]
