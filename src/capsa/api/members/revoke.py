"""End the membership of an owner, or the access of a device; after a theft, change the network's secret."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, TypedDict

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import PeerLine, ask_peers
from capsa.api.members.loss import rescue, try_predict_loss, try_read_copies
from capsa.api.members.lost_catalogs import record_lost_catalogs
from capsa.api.members.network import ask_balance
from capsa.api.members.quorum import find_quorum_fault, override_majority
from capsa.api.members.roster import Member, MemberDevice, device_of, find_subjects, list_named, member_of
from capsa.api.members.rotation import Rotation, rotate
from capsa.api.results import Loss
from capsa.client.members import publish, read_roster, read_statements
from capsa.core.catalog.chains import TellChain
from capsa.core.control.members import PUBLISHED_MAX
from capsa.core.ids import NodeId, OwnerId, format_id, parse_id
from capsa.core.members.member_list import MemberEntry, list_members
from capsa.core.members.names import ID_SHOWN, Named, check_one_computer, is_id_prefix
from capsa.core.members.revocation import RevocationPlan, plan_revocation
from capsa.core.members.roster import Roster
from capsa.core.members.secrets import read_change
from capsa.core.members.statements import CHAIN_NAME
from capsa.core.text.quantities import join
from capsa.errors import CapsaError, RefusedError, UsageError
from capsa.suppression import suppress_and_log

_PREDICTION_SECONDS: Final = 10.0
"""The time limit for finding out which files were lost with a stolen device, after revoking it."""


class RevokeArguments(TypedDict, total=False):
    """The options for revoking a member or a device.

    By default, all copies of your data are read first, and the data that only the revoked computers have intact is
    fetched. `now` and `stolen` skip these steps and the check for losses.
    """

    with_invitees: bool
    """Also revoke everybody who joined through this member."""
    stolen: bool
    """Revoke the device immediately, and also change the network's secret."""
    preview: bool
    """Only report the consequences, and change nothing."""
    shown: Collection[str] | None
    """The ids of the devices that a preview listed. `RefusedError` is raised if any other device would be revoked."""
    now: bool
    """Revoke immediately, without first fetching last copies or checking for losses."""
    lose: int | None
    """The maximum number of files and versions that may be lost.

    `RefusedError` is raised if more are endangered, or if the number cannot be determined.
    """
    progress: Callable[[int], None]
    """A callback for the bytes that are checked or fetched."""
    override_quorum: bool
    """Let the remaining hosts form a quorum, even if they are no majority of the former hosts.

    Writes that only the revoked hosts had are lost.
    """


class Revocation(Struct, frozen=True):
    """The result or the preview of revoking a member or a device."""

    subject: str
    """The id of the revoked member or device."""
    name: str
    """The name of the revoked member or device."""
    owner: str
    """The id of the revoked member, or of the revoked device's owner."""
    device: bool
    """Whether a single device is revoked, instead of a member."""
    leaving: tuple[Member, ...]
    """The members who lose their membership."""
    devices: tuple[MemberDevice, ...]
    """The devices that can no longer connect."""
    staying: int
    """The number of members whom the revoked member invited, and who remain members."""
    stored: int
    """An upper bound for the bytes that the revoked devices store for others. These are replicated again elsewhere."""
    kept_for: int
    """The bytes that this computer stores for the departing members."""
    kept_by: int
    """The approximate bytes that the departing members store for you."""
    inviters: tuple[str, ...]
    """The member's other inviters. The membership continues until they revoke it too."""
    final: bool
    """Whether the revocation is permanent, so that a new invite cannot undo it."""
    changed: bool
    """Whether anything changes. False if the revocation had been done before."""
    told: int | None = None
    """The number of other nodes that already know of the revocation; None in a preview."""
    secret: Rotation | None = None
    """The result of changing the network's secret, if that was done because the device was stolen."""
    loss: Loss | None = None
    """The effect on stored files; None if it is unknown."""
    fetched: int = 0
    """The bytes of last copies that were fetched to this computer before the revocation."""
    hindrance: str = ""
    """Why some last copies could not be fetched; empty if there was no problem."""
    quorum_fault: str = ""
    """Why the remaining hosts have no quorum; empty if they have one, or if this computer requires none."""


async def revoke(
    connection: CommandContext,
    name: str,
    *,
    with_invitees: bool = False,
    stolen: bool = False,
    preview: bool = False,
    shown: Collection[str] | None = None,
    now: bool = False,
    lose: int | None = None,
    progress: Callable[[int], None] = lambda size: None,
    override_quorum: bool = False,
) -> Revocation:
    """Remove a member or a device, given by name or id, from the network. Repeating the call changes nothing.

    `RevokeArguments` describes the options. Raises `NotFoundError` for an unknown name, `UsageError` for an ambiguous
    name, `RefusedError` if this owner lacks the permission, and the errors of `rotate`.
    """
    if lose is not None and (now or stolen):
        raise UsageError(
            "capsa cannot both revoke immediately and look for last copies first.", "Choose one of the two."
        )
    roster = await read_roster(connection.link, connection.home.network)
    lines = await ask_peers(connection.link)
    peers, entries = {peer.node: peer for peer in lines}, list_members(roster, revoked=True)
    me = connection.home.owner
    subject = await _find_chain(connection, roster, name) or _find_subject(name, connection.home, entries, peers)
    plan = plan_revocation(
        roster,
        subject,
        key=connection.keys.signing,
        device=connection.home.device(),
        now=int(connection.clock.now()),
        with_invitees=with_invitees,
    )
    found = await _describe(connection, roster, plan, entries, peers)
    if shown is not None and {one.node for one in found.devices}.difference(shown):
        raise RefusedError(
            "The network has changed in the meantime, and more members would be revoked.",
            "Review the consequences again.",
        )
    if stolen and not found.device:
        raise UsageError("Only a device can be stolen.", advise("Name one of yours: `capsa members` lists them."))
    is_own_host = plan.is_device and plan.owner == me
    if override_quorum and not is_own_host:
        raise UsageError(
            "Only your own hosts form a quorum.", advise("Name a lost host of yours: `capsa members` lists them.")
        )
    if plan.nodes and not (now or stolen):
        if is_own_host and not override_quorum:
            await _check_quorum_remains(connection, plan.nodes)
        if preview:
            return replace(found, loss=await _predict_plan_loss(connection, plan))
        was_read = await try_read_copies(connection, progress)
        fetched, hindrance = await rescue(connection.link, plan.nodes, progress)
        loss = await _predict_plan_loss(connection, plan) if was_read else None
        if lose is not None and (loss is None or loss.endangered > lose):
            raise _loss_error(loss, hindrance)
        # Fetching may have taken hours, so the revocation is planned again to keep members who joined meanwhile.
        shown = {one.node for one in found.devices}
        done = await revoke(
            connection,
            found.subject,
            with_invitees=with_invitees,
            shown=shown,
            now=True,
            override_quorum=override_quorum,
        )
        return replace(done, loss=loss, fetched=fetched, hindrance="" if loss and loss.safe else hindrance.text)
    if preview:
        return found
    told = 0
    for start in range(0, len(plan.statements), PUBLISHED_MAX):
        told = await publish(connection.link, plan.statements[start : start + PUBLISHED_MAX])
    secret = await rotate_after(connection, found.subject) if stolen else None
    if is_own_host:
        fault = await (override_majority(connection) if override_quorum else find_quorum_fault(connection.link))
        found = replace(found, quorum_fault=fault)
    with (
        suppress_and_log(CapsaError, reason="The revocation is in effect, and the next put tries the salvage again."),
        connection.link.changes.exempt(),
    ):
        await connection.files().recorder.salvage()
        await record_lost_catalogs(connection)
    if not stolen:
        return replace(found, told=told)
    return replace(
        found, told=told, secret=secret, loss=await _predict_plan_loss(connection, plan, _PREDICTION_SECONDS)
    )


async def _check_quorum_remains(connection: CommandContext, nodes: Collection[NodeId]) -> None:
    """Raise `RefusedError` if reads and writes would fail for lack of a quorum after these hosts were revoked."""
    if fault := await find_quorum_fault(connection.link, without=nodes):
        raise RefusedError(
            f"Nothing was revoked, because reads and writes would fail afterwards. {fault}",
            advise(
                "Start the other hosts first. If hosts are lost, or if only one is to remain, revoke with "
                "--override-quorum: writes that only the revoked hosts have are then lost.",
                web="Start the other hosts first.",
            ),
        )


def _find_subject(
    word: str, home: DataDirectory, entries: Sequence[MemberEntry], peers: Mapping[bytes, PeerLine]
) -> bytes:
    """Return the id of the member or device that a word means, whether or not this owner may revoke it.

    A computer has its owner's name by default. Such a name means the person if that is another member, and the computer
    if it is one's own.
    """
    subjects = find_subjects(word, entries, peers)
    found = [one for one in list_named(entries, peers) if one.id in subjects]
    if found[0].owner != home.owner:
        return found[0].id
    check_one_computer(word, found)
    if others := [one for one in found if one.id not in (home.owner, home.node)]:
        return others[0].id
    if found[0].is_member:
        _check_not_revoked(word, [entry for entry in entries if entry.owner == home.owner], peers)
    return found[0].id


def _check_not_revoked(word: str, own: Sequence[MemberEntry], peers: Mapping[bytes, PeerLine]) -> None:
    """Raise `RefusedError` if a name that matches the owner really means one of their already revoked computers."""
    devices = (device_of(device, peers, 0.0) for entry in own for device in entry.devices if device.revoked)
    if named := [one for one in devices if one.name.casefold() == word.strip().casefold()]:
        ids = join([one.node[:ID_SHOWN] for one in named])
        raise RefusedError(
            f"Your computer {named[0].name} ({ids}) is revoked already.",
            advise("If it was stolen, run `capsa rotate` to change the network's secret."),
        )


async def _predict_plan_loss(
    connection: CommandContext, plan: RevocationPlan, seconds: float | None = None
) -> Loss | None:
    """Predict how a planned revocation affects the files of the remaining members; None if that fails."""
    loss = await try_predict_loss(connection, plan.nodes or {NodeId(plan.subject)}, seconds)
    return loss and replace(loss, others=tuple(one for one in loss.others if parse_id(one.owner) not in plan.leaving))


def _loss_error(loss: Loss | None, hindrance: Advice) -> RefusedError:
    what = (
        f"files of yours may be lost, such as {loss.names[0]!r}"
        if loss and loss.names
        else "your files cannot be checked"
    )
    return RefusedError(
        f"Nothing was revoked: {what}.",
        hindrance + advise("Try again later, or revoke with --now.", web="Try again later."),
    )


async def rotate_after(connection: CommandContext, device: str) -> Rotation | None:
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


async def _find_chain(connection: CommandContext, roster: Roster, word: str) -> bytes | None:
    """Return the device id with a given prefix under which a clone of the owner's data directory writes its catalog.

    Such ids have no node and appear in no list, but an error message names one if its catalog is unreadable. This
    computer's own id is excluded.
    """
    found = [
        node
        for node, certificates in roster.ledger.certificates.items()
        if is_id_prefix(word, node)
        if any((one.signer, one.body.name) == (connection.home.owner, CHAIN_NAME) for one in certificates)
    ]
    own = (await connection.link.ask(TellChain())).device if found else None
    others = [Named(node, "", connection.home.owner) for node in found if node != own]
    check_one_computer(word, others)
    return others[0].id if others else None


async def _describe(
    connection: CommandContext,
    roster: Roster,
    plan: RevocationPlan,
    entries: Sequence[MemberEntry],
    peers: Mapping[bytes, PeerLine],
) -> Revocation:
    """Summarize a planned revocation: the affected members and devices, and the bytes that they store."""
    now = connection.clock.now()
    members = [member_of(entry, peers, now, roster) for entry in entries]
    leaving = tuple(one for one, entry in zip(members, entries, strict=True) if entry.owner in plan.leaving)
    gone = {format_id(node) for node in plan.nodes}
    devices = tuple(device for one in members for device in one.devices if device.node in gone)
    names = {one.owner: one.name for one in members}
    names |= {device.node: device.name for one in members for device in one.devices}
    balance = await ask_balance(connection) if leaving else None
    shares = [one for one in balance.owners if one.owner in {each.owner for each in leaving}] if balance else []
    subject, owner = format_id(plan.subject), format_id(plan.owner)
    return Revocation(
        subject=subject,
        name=names.get(subject, CHAIN_NAME),
        owner=owner,
        device=plan.is_device,
        leaving=leaving,
        devices=devices,
        staying=0
        if plan.is_device
        else sum(one.inviter == owner and not one.revoked for one in members)
        - sum(one.inviter == owner for one in leaving),
        stored=sum(peer.capacity - peer.free for peer in peers.values() if peer.node in plan.nodes),
        kept_for=sum(one.kept_for for one in shares),
        kept_by=sum(one.kept_by for one in shares),
        inviters=tuple(names.get(format_id(one), "") or format_id(one)[:ID_SHOWN] for one in sorted(plan.inviters)),
        final=plan.is_device or connection.home.owner == roster.leader,
        changed=bool(plan.statements),
    )
