"""Make an owner a member again with a new invite, keeping their keys and all that their computer stores.

Revoking a computer ends those of its admissions that the revoker does not know, because a thief could have signed
them. So a recovery from an old disk locks out the members who joined later, and they may hold the newest backups.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.home.create import read_invite
from capsa.api.members.guest import ask_as_guest, direct_addresses
from capsa.api.members.network import dial_contacts, use_card
from capsa.client.members import publish
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.ids import OwnerId
from capsa.core.members import statements
from capsa.core.members.cards import Invite
from capsa.core.messages import Admit
from capsa.core.signatures import Signed, decode_signed, encode_signed
from capsa.errors import UnreachableError
from capsa.node.members.identity import GuestIdentity

_ADMISSION_SECONDS: Final = 15.0


async def join_again(connection: CommandContext, text: str) -> None:
    """Rejoin the network with a new invite. The invite stays unused if members already accept this computer.

    Raises `UsageError` for an invite to another network, `RefusedError` for an expired one, and `UnreachableError` if
    the inviter does not accept this computer afterwards: members disconnect without giving a reason.
    """
    invite = read_invite(text)
    # A node that is no member by its own roster opens no session, so an answer does not mean that it is accepted.
    if not (await use_card(connection, text) and await _is_in_own_roster(connection)):
        await _seek_admission(connection, invite)
    # Another member may accept this computer only because it has not heard of the revocation yet.
    inviter = [contact for contact in invite.card.members if contact.owner == invite.grant_statement.signer]
    if not (await _is_in_own_roster(connection) and await dial_contacts(connection, inviter)):
        raise UnreachableError(
            "The inviter has not accepted this computer: their node cannot be reached directly, the invite was used, "
            "or the revocation is final.",
            "Keep this data directory. Try again with a new invite, while the inviter's node accepts connections.",
        )
    # Gossip now, so that the members learn of this node even if it does not keep running.
    await connection.link.ask(SyncWithMembers())


async def _is_in_own_roster(connection: CommandContext) -> bool:
    return (await connection.roster()).owner_of(connection.home.node) is not None


async def _seek_admission(connection: CommandContext, invite: Invite) -> None:
    """Request admission from the members on an invite, and pass the signed admission to the local node."""
    credentials = await _credentials(connection, invite)
    guest = GuestIdentity(connection.home.device(), invite.card, credentials)
    request = Admit(tuple(map(encode_signed, credentials)))
    answer = await ask_as_guest(guest, direct_addresses(invite.card), request, _ADMISSION_SECONDS)
    if answer is not None:
        await publish(connection.link, map(decode_signed, answer.statements))


async def _credentials(connection: CommandContext, invite: Invite) -> tuple[Signed, ...]:
    """Return the invite, this owner's acceptance of it, and the certificate that this computer already has."""
    home, roster = connection.home, await connection.roster()
    own = [decode_signed(blob) for blob in home.credentials().statements]
    certificate = next(one for one in own if one.kind == statements.KIND_CERTIFICATE)
    certified = statements.read_statement(certificate)
    assert isinstance(certified, statements.Certificate)
    # `Roster.has_rejoined` recognises a repeated join by its being later than the device's certificate.
    created = max(int(connection.clock.now()), certified.created + 1)
    name = roster.given_name(home.owner) or _name_in_join(own, home.owner)
    joined = statements.join(invite.one_time, connection.keys.signing, home.network, created=created, name=name)
    return invite.grant_statement, joined, certificate


def _name_in_join(own: Iterable[Signed], owner: OwnerId) -> str:
    """Return the name that an owner gave to `capsa join`. No roster has that name until a member admits the owner."""
    grants = (body for body in map(statements.read_statement, own) if isinstance(body, statements.Grant))
    return next((grant.name for grant in grants if grant.subject == owner), "")
