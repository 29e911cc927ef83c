"""Routes for members: invite, list and revoke them, and announce that this computer is away."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta, Struct

from capsa.api.members.network import Absence
from capsa.api.members.revoke import Revocation
from capsa.api.members.roster import Member
from capsa.api.results import Invitation
from capsa.frontends.http.operations import Call, Confidential, Routes

Id: TypeAlias = Annotated[str, Meta(pattern="^[a-z2-7]{52}$")]
_PREVIEW: Final = "/api/v1/revocations/preview"
_ABSENCE: Final = "/api/v1/absence"

routes = Routes()


class Members(Struct, frozen=True):
    """The network's members, each listed after the member who invited them."""

    members: tuple[Member, ...]


class Past(Struct, frozen=True):
    """The options for listing members."""

    revoked: bool = False
    """Whether to include revoked members and devices."""


class Subject(Struct, frozen=True):
    """A request to preview the revocation of a member or a device."""

    id: Id
    """The full id of the member or device."""
    with_invitees: bool = False
    """Whether to also revoke everybody who joined through that member."""
    now: bool = False
    """Whether to respond immediately, without predicting which files would be lost."""


class Revoking(Struct, frozen=True):
    """A request to revoke a member or a device, after a preview."""

    id: Id
    """The full id of the member or device."""
    devices: tuple[Id, ...]
    """The ids of the devices that the preview listed. If any other device would be revoked, nothing is done."""
    with_invitees: bool = False
    """Whether to also revoke everybody who joined through that member."""
    stolen: bool = False
    """Whether the device was stolen. If so, it is revoked immediately, and the network secret is changed."""
    now: bool = False
    """Whether to revoke immediately, without first fetching files whose last copies are on those devices."""
    lose: Annotated[int, Meta(ge=0)] | None = None
    """The maximum number of files and versions that may be lost; otherwise nothing is done.

    It does not apply with `stolen` or `now`.
    """


class Until(Struct, frozen=True):
    """A request to announce that this computer will be offline."""

    until: Annotated[str, Meta(min_length=1, max_length=100)]
    """When the computer will be back: a day, or a duration such as `3w`."""


class Card(Confidential, frozen=True):
    """The network's contact card."""

    card: str


class Invite(Struct, frozen=True):
    """A request to create an invite to the network."""

    expires: str = "14d"
    """How long the invite is valid."""


@routes.add("POST", "/api/v1/invites", status=201)
async def invite(call: Call, body: Invite) -> Invitation:
    """Create an invite for one person.

    The response has a `warning` if the invite has no public address.
    """
    return await call.client.invite(expires=body.expires)


@routes.add("GET", "/api/v1/card")
async def get_card(call: Call) -> Card:
    """Return the contact card, a text that tells a computer how to reach this network."""
    return Card(await call.client.card())


@routes.add("GET", "/api/v1/members")
async def get_members(call: Call, query: Past) -> Members:
    """List the members."""
    return Members(tuple(await call.client.members(revoked=query.revoked)))


@routes.add("POST", _PREVIEW)
async def preview_revocation(call: Call, body: Subject) -> Revocation:
    """Return the consequences of revoking a member or a computer."""
    return await call.client.revoke(body.id, with_invitees=body.with_invitees, preview=True, now=body.now)


@routes.add("POST", "/api/v1/revocations")
async def revoke(call: Call, body: Revoking) -> Revocation:
    """Revoke a member or a computer, as the preview described."""
    return await call.client.revoke(
        body.id,
        with_invitees=body.with_invitees,
        stolen=body.stolen,
        shown=frozenset(body.devices),
        now=body.now,
        lose=body.lose,
    )


@routes.add("GET", _ABSENCE)
async def get_absence(call: Call) -> Absence:
    """Return the announced absence of this computer."""
    return await call.client.away()


@routes.add("PUT", _ABSENCE)
async def announce_absence(call: Call, body: Until) -> Absence:
    """Announce that this computer will be offline."""
    return await call.client.away(body.until)


@routes.add("DELETE", _ABSENCE)
async def end_absence(call: Call) -> Absence:
    """Cancel the announced absence of this computer."""
    return await call.client.away(back=True)
