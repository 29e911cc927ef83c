"""Make this computer the replacement for a lost computer (`find_successors` in `capsa.core.members.roster`)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Final
from urllib.parse import urlsplit

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise, at_terminal
from capsa.api.home.addresses import check_alert_url, check_ntfy_url
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_unfinished, status_polls
from capsa.api.home.settings import HomeSettings, read_settings, write_settings
from capsa.api.members.loss import try_predict_loss
from capsa.api.members.lost_catalogs import find_lost_catalogs
from capsa.api.members.revoke import Revocation, revoke
from capsa.api.members.roster import MemberDevice, ask_members
from capsa.client.batches import abatched
from capsa.client.copies.counts import BATCH_MAX
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.members import publish
from capsa.client.needs.offload import ask_room
from capsa.client.snapshots.series import newest_first
from capsa.client.snapshots.settings import read_settings_records
from capsa.core.backup.records import AlertUrls
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.health.lost_catalogs import warn_of_lost_catalogs
from capsa.core.ids import NodeId, format_id, parse_id
from capsa.core.members.former import former_computers
from capsa.core.members.names import ID_SHOWN, Named, ambiguous_name, find_named
from capsa.core.members.roster import Roster
from capsa.core.members.statements import replace_device
from capsa.core.text.times import moment, show_day
from capsa.errors import CapsaError, NotFoundError, RefusedError, UnreachableError, UsageError
from capsa.runtime import Lane
from capsa.suppression import suppress_and_log

NO_MEMBER_KNOWN: Final = advise(
    "No other member is known. If a friend has joined, they may hold later backups: send them a new invite. "
    "They give it to `capsa join --again`."
).text
_WHERE: Final = "in capsa.toml or in the web UI's settings"
_SEARCH_SECONDS: Final = 600.0


class Computer(Struct, frozen=True):
    """Another of your computers, as a candidate for being replaced by this computer."""

    node: str
    """The computer's id."""
    name: str
    seen: datetime | None
    """When the computer last answered or stored a file; None if that is unknown."""
    files: int
    """The number of files whose current version came from that computer, or from the computers that it replaced."""
    answers: bool
    """Whether the computer is online, in which case it cannot be replaced."""
    revoked: bool


class Replacement(Struct, frozen=True):
    """The result of replacing a lost computer: its id and name, and the effects of revoking it."""

    node: str
    name: str
    revocation: Revocation
    notes: tuple[str, ...] = ()
    """Sentences for the owner: about alert URLs, lost catalogs, and members whom the revocation may have locked out."""


async def list_replaceable(connection: CommandContext) -> list[Computer]:
    """Return the owner's other computers that are not replaced yet, including revoked ones, most files first."""
    await connection.link.ask(SyncWithMembers())
    roster, devices = await _own_devices(connection)
    if not (others := [node for node in devices if roster.successor_of(node) == node != connection.home.node]):
        return []
    files = Counter[NodeId]()
    async for view in (await connection.contents()).scan():
        files[roster.successor_of(view.versions[0].dot.device)] += 1
    found = [
        Computer(one.node, one.name, one.seen, files[node], one.state == "alive", one.state == "revoked")
        for node, one in devices.items()
        if node in others
    ]
    return sorted(found, key=lambda one: -one.files)


async def find_replaced(connection: CommandContext, name: str) -> MemberDevice:
    """Return the computer that `replace_computer` would revoke for a name or an id; raises as that function."""
    roster, devices = await _own_devices(connection)
    home = connection.home
    named = _find(name, {node: one for node, one in devices.items() if node != home.node}, roster)
    return devices[_to_replace(named, home.node, roster.revoked_devices(home.owner), roster)]


async def replace_computer(connection: CommandContext, name: str) -> Replacement:
    """Revoke a lost computer, given by name or id, and make this computer its replacement.

    Repeating the call resumes an interrupted replacement.

    Raises `NotFoundError` for an unknown name, `UsageError` for one with several meanings, `UnreachableError` if no
    member answers, and `RefusedError` if that computer still answers, or if another one replaces it.
    """
    link, home = connection.link, connection.home
    heard = await link.ask(SyncWithMembers())
    lost = await find_replaced(connection, name)
    old, roster = NodeId(parse_id(lost.node)), await connection.roster()
    if lost.state == "alive":
        raise RefusedError(
            f"{_label(old, roster)} still answers, so it was not replaced.",
            advise(
                "If it was stolen, run `capsa revoke {old} --stolen`; otherwise switch it off. Then run "
                "`capsa recover --replaces={old}`.",
                web="If it was stolen, say so first; otherwise switch it off. Then try again.",
                old=_short(old),
            ),
        )
    if heard.others and not heard.answered:
        raise UnreachableError(
            "No member answers, so nothing was replaced.",
            "Try again when one is online."
            + at_terminal(
                "If they are gone for good, first run `capsa revoke {old}` and `capsa leave --alone`. If you recovered "
                "from a disk or a bucket, you can already restore your folders: `capsa resume --restore`",
                old=_short(old),
            ),
        )
    if old in roster.ledger.certificates:
        # The lost computer does not answer, so no last copies can be fetched from it before it is revoked.
        revocation = await revoke(connection, format_id(old), now=True)
    else:
        revocation = _revocation_in_former_network(lost, format_id(home.owner))
    roster = await _newest_roster(connection)
    if roster.successor_of(old) == old:
        now = int(connection.clock.now())
        await publish(link, [replace_device(connection.keys.signing, home.network, old, home.node, created=now)])
        roster = await _newest_roster(connection)
    if roster.successor_of(old) != home.node:
        raise _replaced_by_another(old, roster)
    with suppress_and_log(CapsaError, reason="Dropping local copies only saves disk space."):
        await drop_large_local_copies(connection, roster.predecessors(home.node))
    notes = await restore_alert_urls(connection, old)
    if not heard.others and old in roster.ledger.certificates:
        notes += (NO_MEMBER_KNOWN,)
    # If the computer had been revoked before, the recovery has already warned of its lost catalog.
    if revocation.changed:
        with suppress_and_log(CapsaError, reason="The health status reports lost catalogs when it counts the files."):
            notes += warn_of_lost_catalogs(await find_lost_catalogs(connection))
    # The prediction comes last, because it may take long.
    loss = await try_predict_loss(connection, {old}) if revocation.changed else None
    if loss is not None:
        # The node is downloading the inherited files for which the other computers are too few.
        loss = replace(loss, offloaded_short=0)
    return Replacement(lost.node, lost.name, replace(revocation, loss=loss), notes)


async def _own_devices(connection: CommandContext) -> tuple[Roster, dict[NodeId, MemberDevice]]:
    roster, me = await connection.roster(), format_id(connection.home.owner)
    own = (
        one for member in await ask_members(connection, revoked=True) if member.owner == me for one in member.devices
    )
    former = {
        node: MemberDevice(format_id(node), computer.name, moment(computer.added), None, "revoked")
        for node, computer in former_computers(roster.ledger, connection.home.owner).items()
    }
    return roster, former | {NodeId(parse_id(one.node)): one for one in own}


def _revocation_in_former_network(lost: MemberDevice, owner: str) -> Revocation:
    """Describe the revocation of a computer that has never been in this network, so that nothing is left to do."""
    return Revocation(
        subject=lost.node,
        name=lost.name,
        owner=owner,
        device=True,
        leaving=(),
        devices=(),
        staying=0,
        stored=0,
        kept_for=0,
        kept_by=0,
        inviters=(),
        final=True,
        changed=False,
    )


async def _newest_roster(connection: CommandContext) -> Roster:
    """Exchange updates with all online members, and return the resulting membership list."""
    await connection.link.ask(SyncWithMembers())
    return await connection.roster()


def _find(word: str, devices: Mapping[NodeId, MemberDevice], roster: Roster) -> NodeId:
    """Return the computer with a given name or id. If it was replaced under the same name, return the latest."""
    last_seen = {node: f"last seen {show_day(one.seen.timestamp())}" for node, one in devices.items() if one.seen}
    found = find_named(word, [Named(node, one.name, b"", last_seen.get(node, "")) for node, one in devices.items()])
    matching = [NodeId(one.id) for one in found]
    if len({roster.successor_of(node) for node in matching}) > 1:
        raise ambiguous_name(word, found)
    if matching:
        return max(matching, key=lambda node: len(roster.predecessors(node)))
    listed = ", ".join(f"{_label(node, roster)} {last_seen.get(node, '')}".strip() for node in devices)
    raise NotFoundError(f"No other computer of yours is called {word!r}.", f"You have {listed or 'no other'}.")


def _to_replace(named: NodeId, here: NodeId, revoked: Container[NodeId], roster: Roster) -> NodeId:
    """Return the computer to revoke: the named computer, or the last in its chain of replacements.

    Raises `RefusedError` if another computer that is still in use has replaced it.
    """
    last = roster.successor_of(named)
    if last == here:
        return named
    if last != named and last not in revoked:
        raise _replaced_by_another(named, roster)
    return last


def _replaced_by_another(old: NodeId, roster: Roster) -> RefusedError:
    last = roster.successor_of(old)
    return RefusedError(
        f"{_label(old, roster)} is replaced by {_label(last, roster)} already.",
        advise(
            "If that one is lost, too, run `capsa recover --replaces={last}`.",
            web="If that one is lost, too, replace that one.",
            last=_short(last),
        ),
    )


def _label(node: NodeId, roster: Roster) -> str:
    return f"{roster.device_name(node) or 'The computer'} ({_short(node)})"


def _short(node: NodeId) -> str:
    return format_id(node)[:ID_SHOWN]


async def restore_alert_urls(connection: CommandContext, lost: NodeId) -> tuple[str, ...]:
    """Set the alert URLs of a lost computer that are not set here; return sentences that tell the owner the outcome."""
    root = connection.home.root
    with suppress_and_log(CapsaError, reason="The owner is told to set the alert URLs again."):
        records = await read_settings_records(connection.link, await connection.contents(), frozenset({lost}))
        if lost in records:
            here = await connection.workers.run(Lane.DISK, read_settings, root)
            stored = records[lost].alerts or AlertUrls()
            ntfy, of_ntfy = _choose("ntfy_url", here.ntfy_url, stored.ntfy, check_ntfy_url)
            ping, of_ping = _choose("healthcheck_url", here.healthcheck_url, stored.healthcheck, check_alert_url)
            if ntfy or ping:
                restored = HomeSettings(ntfy_url=ntfy, healthcheck_url=ping)
                await connection.workers.run(Lane.DISK, write_settings, root, restored)
            return tuple(filter(None, (of_ntfy, of_ping)))
    return (f"If the lost computer had alert URLs, set them again {_WHERE}.",)


def _choose(name: str, own: str | None, stored: str, check: Callable[[str], str]) -> tuple[str | None, str]:
    """Return the URL to set, if any, and a sentence for the owner that shows only the URL's host.

    A thief of the keys may have written the record. Without a trusted certificate, its URL could direct this node's
    requests at any service in the local network, so only HTTPS is accepted.
    """
    if own or not stored:
        return None, ""
    with suppress(UsageError):
        if (parts := urlsplit(url := check(stored))).scheme == "https":
            advice = "If the lost computer was stolen, replace it with a new URL."
            return url, f"The setting {name} is restored, with a URL at {parts.hostname}. {advice}"
    return None, f"The setting {name} is not restored, because it is not an https:// URL. Set it again {_WHERE}."


async def drop_large_local_copies(connection: CommandContext, predecessors: Container[NodeId]) -> None:
    """Drop the local copies of replaced computers' largest backups, until the rest fits in half the free space.

    A file is left unchanged if a further member is available to store a copy in place of this computer.

    This mirrors `--local-copy auto`. Claims do not record that the lost computer kept no local copy, so the new node
    would fetch these files, and leave no space to restore them.
    """
    link, contents = connection.link, await connection.contents()
    room = await ask_room(link)
    snapshots = newest_first(one for one in await read_snapshots(link, contents) if one.run)
    last = {one.prefix: one for one in reversed(snapshots) if one.run and one.run.owns}
    sizes, total = sorted((one.record.size, path) for path, one in last.items() if one.maker in predecessors), 0
    if not (large := [path for size, path in sizes if 2 * (total := total + size) > room.room]):
        return
    # Wait until the node has found the inherited claims, because only their local copies can be dropped.
    async for _ in status_polls(_SEARCH_SECONDS):
        if not (await ask_unfinished(link)).inheriting:
            break
    for path in large:
        views = contents.scan_folder(path)
        paths = (view.path async for view in views if view.current and view.current.copies >= room.takers)
        async for some in abatched(paths, BATCH_MAX):
            await connection.files().dropper.drop_files(some)
