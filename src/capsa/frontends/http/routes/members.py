"""Routes for members: invite, list and revoke them, join a friend, and announce that this computer is away."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta, Struct

from capsa.api.desktop.joining import JoinStatus, begin_joining, finish_joining, forget_attempt, read_join_status
from capsa.api.home.create import read_invite
from capsa.api.members.network import Absence
from capsa.api.members.revoke import Revocation
from capsa.api.members.roster import Member
from capsa.api.network_change.joining import check_can_join
from capsa.api.results import Invitation
from capsa.frontends.http.operations import Call, Confidential, Routes

Id: TypeAlias = Annotated[str, Meta(pattern="^[a-z2-7]{52}$")]
_PREVIEW: Final = "/api/v1/revocations/preview"
_ABSENCE: Final = "/api/v1/absence"
_JOIN: Final = "/api/v1/local/join"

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


class FriendsInvite(Confidential, frozen=True):
    """A request with an invite to another network."""

    invite: str
    """A text that contains the invite."""


class JoinPreview(Struct, frozen=True):
    """The network that this computer can join."""

    founder: str
    """The name of the network's founder; empty if it has none."""


class UpdatedTarget(Struct, frozen=True):
    """The result of updating a backup target after a change of networks."""

    name: str
    state: str
    """`current` if the target has everything now, `absent` if it is not connected, or `failed`."""
    failure: str
    """Why the target was not updated; empty if it was."""
    hint: str
    """What to do about the failure, in the web UI's wording."""
    warnings: tuple[str, ...]
    """The problems that the update found on the target, including those that it repaired."""


class UpdatedTargets(Struct, frozen=True):
    """The results of updating all backup targets after a change of networks."""

    targets: tuple[UpdatedTarget, ...]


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


@routes.add("POST", f"{_JOIN}/preview", local=True)
async def preview_joining(call: Call, body: FriendsInvite) -> JoinPreview:
    """Check that this computer can join a friend's network with its backups.

    Nothing changes, and the invite is not used up.
    """
    invite = read_invite(body.invite)
    await check_can_join(await call.connection(keys=False), invite)
    return JoinPreview(invite.card.founding.name)


@routes.add("POST", _JOIN, status=202, local=True)
async def join_friend(call: Call, body: FriendsInvite) -> JoinStatus:
    """Begin to join a friend's network, with all your backups.

    The node restarts, and answers no requests until it has changed networks or has been refused.
    """
    return await begin_joining(await call.connection(), body.invite)


@routes.add("GET", _JOIN, local=True)
async def get_join_status(call: Call) -> JoinStatus:
    """Return how far the last attempt to join a friend has got."""
    return await read_join_status(await call.connection(keys=False))


@routes.add("POST", f"{_JOIN}/finish", local=True)
async def finish_join(call: Call) -> UpdatedTargets:
    """After joining a friend, update the targets that are connected."""
    updates = await finish_joining(await call.connection())
    return UpdatedTargets(
        tuple(UpdatedTarget(one.name, one.state, one.failure, one.full_advice.web, one.warnings) for one in updates)
    )


@routes.add("DELETE", _JOIN, local=True)
async def forget_join_attempt(call: Call) -> None:
    """Forget the outcome of the last attempt to join a friend."""
    await forget_attempt(call.root)
