"""Join a friend's network with an existing data directory, and keep all backups."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, Protocol

from capsa.api.home.connection import CommandContext
from capsa.api.home.create import addresses_of
from capsa.api.home.folder import DataDirectory
from capsa.api.members.choices import CopyPolicy, ask_copy_policy
from capsa.api.members.guest import ask_as_guest, direct_addresses
from capsa.api.members.invite_preview import explain_silence, is_reachable
from capsa.api.network_change.change import FindDestination
from capsa.api.network_change.conversion import Destination
from capsa.api.network_change.obstacles import check_is_newcomer, check_may_join
from capsa.core.gossip.sync import Gossip
from capsa.core.ids import NodeId
from capsa.core.keys import DeviceKey, OwnerKeys
from capsa.core.members import statements
from capsa.core.members.cards import Invite
from capsa.core.members.former import NetworkIdentity, former_computers
from capsa.core.members.revocation import time_after
from capsa.core.members.roster import Roster
from capsa.core.messages import Admit, Message, Request, Sync
from capsa.core.signatures import encode_signed
from capsa.errors import RefusedError, UnreachableError
from capsa.node.members.identity import GuestIdentity

_ANSWER_SECONDS: Final = 15.0
_ROUNDS_MAX: Final = 64
"""The most gossip exchanges in which the members are learnt. One is enough for a network of some hundred members."""
_NOTHING_CHANGED: Final = "Nothing has changed on this computer."


class AskMember(Protocol):
    """Sends a request to a network's members as a guest, like `ask_as_guest`."""

    async def __call__[R: Message](
        self, guest: GuestIdentity, addresses: Sequence[str], request: Request[R], seconds: float, /
    ) -> R | None: ...


async def check_can_join(connection: CommandContext, invite: Invite) -> None:
    """Raise `RefusedError` if this computer cannot move to an invite's network. The invite is not used up.

    Raises `UnreachableError` if no member can be reached, because admission comes before any change.
    """
    home = connection.home
    check_may_join(await connection.roster(), home.owner, home.node, invite.network)
    if not await is_reachable(invite.card):
        raise UnreachableError(
            *explain_silence(invite.card.founding.name or "the other person", direct_addresses(invite.card))
        )


def admission_by(invite: Invite, keys: OwnerKeys, name: str = "") -> FindDestination:
    """Return the function with which `change_network` uses an invite. Without `name`, the owner keeps its name."""
    return partial(_seek_admission_of_home, invite, keys, name)


async def _seek_admission_of_home(
    invite: Invite, keys: OwnerKeys, name: str, home: DataDirectory, roster: Roster
) -> Destination:
    return await seek_admission(invite, keys, home.device(), roster, name=name)


async def seek_admission(
    invite: Invite, keys: OwnerKeys, device: DeviceKey, leaving: Roster, *, name: str, ask: AskMember = ask_as_guest
) -> Destination:
    """Have a member admit this computer, and learn the network's members. Repeating this is harmless.

    `leaving` is the roster of the present network. Raises `RefusedError` or `UnreachableError`.
    """
    network, card, addresses = invite.network, invite.card, direct_addresses(invite.card)
    check_may_join(leaving, keys.owner, device.node, network)
    # With the invite's time, a second attempt signs the same statements.
    created = invite.grant.created
    request = (
        invite.grant_statement,
        statements.join(
            invite.one_time, keys.signing, network, created=created, name=name or leaving.given_name(keys.owner)
        ),
        statements.certify(keys.signing, device, network, created=created, name=leaving.device_name(device.node)),
    )
    founding, signed_request = encode_signed(card.founding_statement), tuple(map(encode_signed, request))
    answer = await ask(GuestIdentity(device, card, request), addresses, Admit(signed_request), _ANSWER_SECONDS)
    gossip = Gossip(founding, Roster.evaluate)
    gossip.absorb(Sync(statements=(*signed_request, *(answer.statements if answer is not None else ()))))
    if gossip.roster.owner_of(device.node) != keys.owner:
        # A member ends the connection without giving a reason.
        raise RefusedError(
            f"No member has accepted the invite. {_NOTHING_CHANGED}",
            "Try again, in case the inviter's node was restarting. If that fails too, the invite was used before or "
            "has been revoked, so ask for a new one.",
        )
    member = GuestIdentity(device, card, gossip.roster.proof(device.node))
    await _learn_members(gossip, lambda offer: ask(member, addresses, offer, _ANSWER_SECONDS))
    try:
        check_is_newcomer(gossip.roster, keys.owner, device.node)
    except RefusedError:
        if (revocation := _withdraw_admission(gossip.roster, keys, device.node, created)) is not None:
            await ask(member, addresses, Sync(statements=(revocation,)), _ANSWER_SECONDS)
        raise
    identity = NetworkIdentity(network, card.secret, (founding, *signed_request), addresses_of(card))
    return Destination(identity, [encode_signed(statement) for statement in gossip.statements()], gossip.records())


def _withdraw_admission(roster: Roster, keys: OwnerKeys, node: NodeId, now: int) -> bytes | None:
    """Sign the revocation of a computer that was admitted in vain, so that the members do not wait for it.

    Returns None if this data directory is a copy of one that was in the network before, and may still be in use.
    """
    if len(roster.ledger.certificates[node]) > 1 or node in former_computers(roster.ledger, keys.owner):
        return None
    created = time_after(roster, keys.owner, now)
    return encode_signed(statements.revoke(keys.signing, roster.network, subject=node, created=created, keeps=()))


async def _learn_members(gossip: Gossip[Roster], ask: Callable[[Sync], Awaitable[Sync | None]]) -> None:
    for _ in range(_ROUNDS_MAX):
        if (answer := await ask(gossip.offer())) is None:
            raise UnreachableError(
                f"The connection to the network was lost. {_NOTHING_CHANGED}", "Try again with the same invite."
            )
        if not gossip.absorb(answer).statements:
            return


async def find_feasible_copies(connection: CommandContext) -> CopyPolicy | None:
    """Return the owner's number of copies with a suggested one that the network can give; None if it is feasible.

    An owner who has kept no remote copies so far is offered one copy.
    """
    policy = await ask_copy_policy(connection)
    feasible = max(1, min(policy.copies, policy.holders))
    return None if feasible == policy.copies else CopyPolicy(policy.copies, policy.holders, feasible, policy.reachable)
