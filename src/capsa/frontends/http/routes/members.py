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
    """The members, each behind its inviter."""

    members: tuple[Member, ...]


class Past(Struct, frozen=True):
    """With `revoked`, past members and devices are listed, too."""

    revoked: bool = False


class Subject(Struct, frozen=True):
    """An owner or a device by its whole id; `with_invitees`: and everybody who came through that owner.

    With `now`, the answer comes at once, without the `loss`.
    """

    id: Id
    with_invitees: bool = False
    now: bool = False


class Revoking(Struct, frozen=True):
    """As in the preview, with the ids of the `devices` that it named: if others would leave, nothing is done.

    `stolen` also changes the network's secret. Unless `stolen` or `now`, last copies are fetched first, and nothing is
    done if more than `lose` files and versions may be lost nevertheless.
    """

    id: Id
    devices: tuple[Id, ...]
    with_invitees: bool = False
    stolen: bool = False
    now: bool = False
    lose: Annotated[int, Meta(ge=0)] | None = None


class Until(Struct, frozen=True):
    """When this computer is back: a day, or a time such as `3w`."""

    until: Annotated[str, Meta(min_length=1, max_length=100)]


class Card(Confidential, frozen=True):
    """The network's contact card."""

    card: str


class Invite(Struct, frozen=True):
    """How long an invite is good."""

    expires: str = "14d"


@routes.add("POST", "/api/v1/invites", status=201)
async def invite(call: Call, body: Invite) -> Invitation:
    """Create an invite for one person.

    The response has a `warning` if the invite has no public address.
    """
    return await call.client.invite(expires=body.expires)


@routes.add("GET", "/api/v1/card")
async def get_card(call: Call) -> Card:
    """Return the contact card."""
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
