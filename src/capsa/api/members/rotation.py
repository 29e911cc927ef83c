"""Change the network's secret."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.results import NamedNode
from capsa.client.members import read_statements
from capsa.core.ids import OwnerId, format_id
from capsa.core.members.roster import Roster
from capsa.core.members.secrets import (
    AFTER_MAX,
    OWNER_CHANGES_MAX,
    SECRET_SIZE,
    ChangeSecret,
    SecretChange,
    SecretOrder,
    change_secret,
    commit,
    order_secrets,
    read_change,
)
from capsa.core.members.statements import digest
from capsa.core.signatures import Signed, encode_signed
from capsa.errors import RefusedError

_NUMBER_MAX = 2**53 - 1


class Rotation(Struct, frozen=True):
    """The result of changing the network's shared secret."""

    number: int
    """The serial number of the newest secret."""
    taken: int
    """The number of other nodes that have adopted the new secret."""
    outdated: tuple[NamedNode, ...]
    """Always empty, because every node that can connect also adopts the new secret."""
    finished: bool
    """Whether an earlier change was finished, instead of a new secret being made."""


async def newest_secret(connection: CommandContext) -> bytes:
    """Return the newest network secret that the local node knows, for use in contact cards."""
    return (await connection.link.ask(ChangeSecret())).secret


async def rotate(connection: CommandContext, *, finish: bool = False) -> Rotation:
    """Replace the network's shared secret. This needs the owner's keys.

    If `finish` is set, an earlier change is finished instead, so that the nodes of the previous release also refuse
    the nodes that cannot adopt a new secret.

    Raises `RefusedError` if the owner is not a member, or has changed the secret too often.
    """
    network, link = connection.home.network, connection.link
    if not connection.facts.admitted:
        raise RefusedError(
            "This computer is not a member yet, so it cannot change the network's secret.",
            advise("Keep `capsa up` running until a member accepts it."),
        )
    statements = {digest(signed): signed for signed in await read_statements(link)}
    roster = Roster.evaluate(network, statements.values())
    order = order_secrets(statements.values(), roster, statements.__contains__)
    _check_bounds(connection, roster, order, statements.values())
    now, (number, commitment) = int(connection.clock.now()), order.newest
    if finish:
        if not number:
            raise RefusedError("The network's secret was never changed.", advise("Change it with `capsa rotate`."))
        change = SecretChange(number, commitment, commitment, now, final=True)
        secret = b""
    else:
        before = (await link.ask(ChangeSecret())).secret
        secret = connection.entropy.take(SECRET_SIZE)
        after = newest_revocations(roster, connection.home.owner)[:AFTER_MAX]
        change = SecretChange(number + 1, commit(network, secret), commit(network, before), now, after)
    signed = change_secret(connection.keys.signing, network, change)
    reply = await link.ask(ChangeSecret(encode_signed(signed), secret))
    return Rotation(change.number, reply.taken, (), finish)


def newest_revocations(roster: Roster, owner: OwnerId) -> tuple[bytes, ...]:
    """Return the digests of the valid revocations, the owner's own first, and then the newest first.

    Callers truncate the list, and other members could otherwise crowd out the owner's revocations.
    """
    known = sorted(roster.ledger.revocations.values(), key=lambda each: (each.signer != owner, -each.body.created))
    return tuple(each.digest for each in known)


def _check_bounds(connection: CommandContext, roster: Roster, order: SecretOrder, statements: Iterable[Signed]) -> None:
    """Raise `RefusedError` if the owner or the network has reached the limit on changes of the secret."""
    owner = connection.home.owner
    if owner not in roster.leaders and order.changes.get(owner, 0) >= OWNER_CHANGES_MAX:
        raise RefusedError(
            f"You have changed the network's secret {OWNER_CHANGES_MAX} times, which is the limit for one member.",
            advise("Ask another member to run `capsa rotate`."),
        )
    if order.newest[0] >= _NUMBER_MAX:
        changes = ((read_change(signed), OwnerId(signed.signer)) for signed in statements)
        owners = {owner for change, owner in changes if change and change.number >= _NUMBER_MAX}
        names = ", ".join(sorted(roster.name_of(owner) or format_id(owner)[:12] for owner in owners))
        raise RefusedError(f"{names} used up the numbers of the network's secrets.", "Revoke that member first.")
