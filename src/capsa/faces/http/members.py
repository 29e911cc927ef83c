"""The members: who they are, ending a membership or a device's access, and the absence of this computer."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta, Struct

from capsa.api.members.absence import Absence
from capsa.api.members.roster import Member, Revocation
from capsa.faces.http.operations import Call, Operation

_Id: TypeAlias = Annotated[str, Meta(pattern="^[a-z2-7]{52}$")]


class Members(Struct, frozen=True):
    """The members, each behind its inviter."""

    members: tuple[Member, ...]


class Past(Struct, frozen=True):
    """With `revoked`, past members and devices are listed, too."""

    revoked: bool = False


class Subject(Struct, frozen=True):
    """An owner or a device by its whole id; `with_invitees`: and everybody who came through that owner."""

    id: _Id
    with_invitees: bool = False


class Revoking(Struct, frozen=True):
    """As in the preview, with the ids of the `devices` that it named: if others would leave, nothing is done.

    `stolen` also changes the network's secret.
    """

    id: _Id
    devices: tuple[_Id, ...]
    with_invitees: bool = False
    stolen: bool = False


class Until(Struct, frozen=True):
    """When this computer is back: a day, or a time such as `3w`."""

    until: Annotated[str, Meta(min_length=1, max_length=100)]


async def get_members(call: Call) -> Members:
    """Return the members."""
    return Members(tuple(await call.client.members(revoked=call.query.revoked)))


async def preview_revocation(call: Call) -> Revocation:
    """Return what a revocation does."""
    return await call.client.revoke(call.body.id, with_invitees=call.body.with_invitees, preview=True)


async def revoke(call: Call) -> Revocation:
    """Carry out what a preview showed."""
    body: Revoking = call.body
    return await call.client.revoke(
        body.id, with_invitees=body.with_invitees, stolen=body.stolen, shown=frozenset(body.devices)
    )


async def get_absence(call: Call) -> Absence:
    """Return what is announced."""
    return await call.client.away()


async def announce_absence(call: Call) -> Absence:
    """Announce an absence."""
    return await call.client.away(call.body.until)


async def end_absence(call: Call) -> Absence:
    """Say that this computer is here after all."""
    return await call.client.away(back=True)


_PREVIEW: Final = "/api/v1/revocations/preview"
_ABSENCE: Final = "/api/v1/absence"
OPERATIONS: Final = (
    Operation("GET", "/api/v1/members", "List the members.", get_members, query=Past, returns=Members),
    Operation("POST", _PREVIEW, "Tell what a revocation does.", preview_revocation, takes=Subject, returns=Revocation),
    Operation(
        "POST", "/api/v1/revocations", "Revoke an owner or a device.", revoke, takes=Revoking, returns=Revocation
    ),
    Operation("GET", _ABSENCE, "Tell until when this computer is away.", get_absence, returns=Absence),
    Operation("PUT", _ABSENCE, "Say that it will be away.", announce_absence, takes=Until, returns=Absence),
    Operation("DELETE", _ABSENCE, "Say that it is back.", end_absence, returns=Absence),
)
