"""Revocations of stolen devices: the network gets a new secret, which the thief never gets."""

from __future__ import annotations

from collections.abc import Collection
from typing import TypedDict

from msgspec.structs import replace

from capsa.api.home.connection import HomeConnection
from capsa.api.members import roster as members
from capsa.api.members.roster import Revocation
from capsa.api.members.rotation import Rotation, rotate
from capsa.client.members import read_statements
from capsa.core.ids import OwnerId, parse_id
from capsa.core.members.roster import Roster
from capsa.core.members.secrets import read_change
from capsa.errors import UsageError


class RevokeArguments(TypedDict, total=False):
    """How to revoke an owner or a device.

    `with_invitees` also revokes everybody who came through the owner, `stolen` changes the network's secret as well.
    With `preview`, nothing is done. `shown` are the ids of the devices that a preview named: `RefusedError` is raised
    if others would leave.
    """

    with_invitees: bool
    stolen: bool
    preview: bool
    shown: Collection[str] | None


async def revoke(
    connection: HomeConnection,
    name: str,
    *,
    with_invitees: bool = False,
    stolen: bool = False,
    preview: bool = False,
    shown: Collection[str] | None = None,
) -> Revocation:
    """Revoke an owner or a device, as `RevokeArguments` says; raises as `members.revoke` and `rotate`."""
    found = await members.revoke(connection, name, with_invitees=with_invitees, preview=True, shown=shown)
    if stolen and not found.device:
        raise UsageError("Only a device can be stolen.", "Name one of yours: 'capsa members' lists them.")
    if preview:
        return found
    done = await members.revoke(connection, found.subject, with_invitees=with_invitees, shown=shown)
    return replace(done, secret=await rotate_after(connection, done.subject)) if stolen else done


async def rotate_after(connection: HomeConnection, device: str) -> Rotation | None:
    """Change the network's secret, unless that was done after this device, given by its id, was revoked.

    Raises as `rotate`.
    """
    statements = await read_statements(connection.link)
    roster = Roster.evaluate(connection.home.network, statements)
    revocation = roster.ledger.revocations.get((connection.home.owner, parse_id(device)))
    changes = (read_change(signed) for signed in statements if roster.is_member(OwnerId(signed.signer)))
    if revocation is not None and any(change and revocation.digest in change.after for change in changes):
        return None
    return await rotate(connection)
