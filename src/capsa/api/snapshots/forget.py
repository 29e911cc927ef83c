"""Forget (delete) snapshots by name or by keep rules, and remove single files from snapshots."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence, Set
from contextlib import aclosing
from functools import partial
from typing import Final

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.given_up import note_given_up
from capsa.api.snapshots.late import find_all_late_backups, find_late_backups
from capsa.api.snapshots.listing import Snapshot, describe_snapshots, find_snapshots, find_unreadable
from capsa.api.snapshots.notes import StateFiles
from capsa.api.snapshots.restores import read_all_unfinished
from capsa.api.targets.listing import ask_targets
from capsa.client.copies.replication import cached_summary, wait_for_census
from capsa.client.link import ControlClient
from capsa.client.listings.pages import ListingPages, fetch_all_pages
from capsa.client.listings.snapshots import StoredSnapshot, UnreadableSnapshot, open_snapshot, read_snapshots
from capsa.client.needs.count import grade_snapshots
from capsa.client.needs.walk import NeededData
from capsa.client.snapshots.earlier_versions import EarlierVersions, find_shown_only_by, superseded
from capsa.client.snapshots.forget import NOT_FORGOTTEN
from capsa.client.snapshots.read_back import ReadBack
from capsa.core.catalog.pages import Page
from capsa.core.catalog.scan import PathRange
from capsa.core.files.names import Spellings
from capsa.core.ids import BlockId
from capsa.core.snapshots.lineage import run_order
from capsa.core.snapshots.record import BATCH_SIZE, VERSION, SnapshotRecord
from capsa.core.snapshots.rules import COMPLETE, KeepRules, KeptSnapshot, apply_rules, pair_with_successors
from capsa.core.snapshots.runs import RunRecord
from capsa.core.snapshots.selector import ID_SHOWN, find_exactly
from capsa.errors import CapsaError, NotFoundError, UnreachableError, UsageError
from capsa.suppression import suppress_and_log

_LATE: Final = "never restored"
UNREPLACED: Final = "newer data cannot be read"
"""Why a snapshot stays although no rule keeps it: the snapshots after it are damaged, or on an absent target."""


class SnapshotChoice(Struct, frozen=True):
    """The selection of snapshots that a forget operation considers. By default it includes all snapshots."""

    ids: Sequence[str] = ()
    names: Sequence[str] = ()
    """The names or times of snapshots to select."""
    folder: Spellings = ()
    """The possible spellings of a stored folder to which the selection is limited; empty for all folders."""
    own: bool = False
    """Whether to select only snapshots from this computer and from the computers that it replaces."""
    forgettable: Set[str] | None = None
    """If given, keep rules judge all chosen snapshots, but forget only those with these ids."""


class ForgetResult(Struct, frozen=True):
    """The outcome of forgetting snapshots, or of a preview."""

    judged: list[tuple[Snapshot, tuple[str, ...]]]
    """Each selected snapshot with the reasons for keeping it. A snapshot without reasons is forgotten."""
    freed: int
    """An upper bound on the bytes that are freed in each copy."""

    @property
    def forgotten(self) -> list[Snapshot]:
        """Return the snapshots that no rule keeps."""
        return [snapshot for snapshot, kept_by in self.judged if not kept_by]


async def forget_snapshots(
    connection: CommandContext,
    choice: SnapshotChoice,
    keep: KeepRules | None = None,
    *,
    preview: bool = False,
    measure: bool = False,
    check_copies: bool = False,
    with_versions: bool = True,
) -> ForgetResult:
    """Forget the selected snapshots, except those that the keep rules retain.

    `preview` makes this a dry run. `with_versions` also moves to the bin the old file versions that only the forgotten
    snapshots contain. `measure` computes the freed space. `check_copies` describes the snapshots in the result as
    `list_snapshots` does, which may read their file lists. Raises `NotFoundError` for an unknown id or name.
    """
    if not choice.ids and not choice.names and keep is None:
        raise UsageError("No snapshots were chosen.", "Name some, or give rules that say which to keep.")
    found = await find_snapshots(connection)
    roster, now = await connection.roster(), connection.clock.now()

    def computer(snapshot: StoredSnapshot) -> bytes:
        return roster.successor_of(snapshot.maker)

    # Keep rules cannot be applied to unreadable snapshots, so these can only be selected explicitly.
    unreadable = await find_unreadable(connection) if choice.ids or choice.names else []
    own = [one for one in (*found, *unreadable) if not choice.own or computer(one) == connection.home.node]
    chosen = _choose(choice, own, now)
    judged: Sequence[KeptSnapshot[StoredSnapshot]] = [KeptSnapshot(one, ()) for one in chosen]
    if keep is not None:
        judged = await _find_keep_reasons(connection, keep, chosen, found, computer)
    if (ids := choice.forgettable) is not None:
        judged = [one for one in judged if one.snapshot.id in ids]
    # If two computers have rewritten a snapshot, it has two entries. Both stay if either is kept.
    kept = {one.snapshot.id for one in judged if one.reasons}
    going = [one.snapshot for one in judged if one.snapshot.id not in kept]
    freed = await _size_to_free(connection, going, [one for one in found if one not in going]) if measure else 0
    described = [Snapshot.of(one.snapshot) for one in judged]
    if check_copies:
        with suppress_and_log(CapsaError, reason="The snapshots are described by their records alone."):
            described = await describe_snapshots(connection, [one.snapshot for one in judged])
    if going and not preview:
        await _forget(connection, {one.id for one in going}, by_rules=keep is not None, with_versions=with_versions)
        # Update the saved list of late backups, so that the status does not warn of a forgotten snapshot.
        await find_late_backups(connection, [one for one in found if one not in going])
    return ForgetResult([(snapshot, one.reasons) for snapshot, one in zip(described, judged, strict=True)], freed)


async def predict_forgotten(
    connection: CommandContext, path: str, keep: KeepRules, run: RunRecord, *, of_all_computers: bool = False
) -> list[StoredSnapshot]:
    """Predict which snapshots of a folder the keep rules would forget after the next backup has added its snapshot.

    The backup itself forgets fewer if its snapshot lacks copies, if it pins the previous one, or during a restore.
    `of_all_computers` includes the snapshots that the rules would apply to if this computer replaced the others.
    """
    found, roster = await find_snapshots(connection), await connection.roster()
    here, now = connection.home.node, connection.clock.now()
    late = {one.id for one in await find_all_late_backups(connection, found)}
    own = (one for one in found if one.prefix == path and (of_all_computers or roster.successor_of(one.maker) == here))
    if not (counted := [one for one in own if one.id not in late and not one.interim]):
        return []
    last = max(counted, key=lambda one: one.number)
    record = SnapshotRecord(VERSION, last.record.state, here, last.number + 1, int(now), "", path, bytes(BATCH_SIZE))
    # The future snapshot can borrow another snapshot's catalog entry, because the keep rules do not read it.
    coming = StoredSnapshot(last.entry, record.made_by(here, run))
    *judged, _ = _bind_rules(keep, [*counted, coming], now, lambda one: here)()
    return [one.snapshot for one in judged if not one.reasons]


def _bind_rules(
    keep: KeepRules, snapshots: Sequence[StoredSnapshot], now: float, computer: Callable[[StoredSnapshot], bytes]
) -> Callable[..., Sequence[KeptSnapshot[StoredSnapshot]]]:
    """Return a function that applies the keep rules to the snapshots, optionally given their numbers of copies."""
    by_run = run_order(snapshots)

    def order(snapshot: StoredSnapshot) -> tuple[float, ...]:
        """Return the sort key of a snapshot: by backup order, then a replacement computer's last, then by number."""
        return *by_run(snapshot), snapshot.maker == computer(snapshot), snapshot.number

    return partial(apply_rules, keep, snapshots, now, computer=computer, run_order=order, run_of=lambda one: one.run)


async def _find_keep_reasons(
    connection: CommandContext,
    keep: KeepRules,
    chosen: Sequence[StoredSnapshot],
    found: Sequence[StoredSnapshot],
    computer: Callable[[StoredSnapshot], bytes],
) -> list[KeptSnapshot[StoredSnapshot]]:
    """Apply the keep rules and safeguards to the selected snapshots; return each with the reasons for keeping it.

    `found` lists all existing snapshots. `computer` returns the id of the computer that made a snapshot, or of its
    replacement.
    """
    late = {one.id for one in await find_all_late_backups(connection, found)}
    # Late backups do not count towards the keep rules, so that they cannot displace the folder's own backups.
    counted = [one for one in chosen if one.id not in late]
    judge = _bind_rules(keep, counted, connection.clock.now(), computer)
    judged: Sequence[KeptSnapshot[StoredSnapshot]] = judge()
    if not all(one.reasons for one in judged):
        judged = judge(copies=await _estimate_copies(connection, judged))
    if (restores := read_all_unfinished(connection.home.root)) is None:
        spared = {one.id: "a restore may need it" for one in chosen}
    else:
        spared = {one.snapshot: "being restored" for one in restores}
    spared = dict.fromkeys(await _find_unreplaced(connection, judged, computer), UNREPLACED) | spared
    spared |= dict.fromkeys(late, _LATE)
    ruled = {one.snapshot.entry.key: one.reasons for one in judged}
    return [
        KeptSnapshot(one, ruled.get(one.entry.key) or ((spared[one.id],) if one.id in spared else ())) for one in chosen
    ]


async def _find_unreplaced(
    connection: CommandContext,
    judged: Sequence[KeptSnapshot[StoredSnapshot]],
    computer: Callable[[StoredSnapshot], bytes],
) -> list[str]:
    """Return the ids of the snapshots that no rule keeps, but that may have the last intact version of a file."""
    if all(one.reasons for one in judged) or not await ask_targets(connection):
        return []
    reader, unreplaced = ReadBack(connection.link), list[str]()
    for going, successors in pair_with_successors(judged, computer):
        left = going
        for successor in successors:
            left = await reader.find_irreplaceable(left, successor) if left else []
        unreplaced += [one.id for one in left]
    return unreplaced


async def _estimate_copies(
    connection: CommandContext, judged: Sequence[KeptSnapshot[StoredSnapshot]]
) -> list[Mapping[str, int]]:
    """Estimate how well snapshots are replicated, so that the keep rules can spare those with the most copies.

    Returns several estimates, each a number of copies by snapshot id; an empty list if all snapshots are fully
    replicated. They come from the node's count and, if that is uncertain, also from the snapshots' own records.

    Like the check before data is released, this ignores that the owner may have lowered the wanted number of copies. In
    that case it therefore does not rely on the node's replication summary.
    """
    link, is_lowered = connection.link, bool(connection.facts.lowered)
    snapshots = [one.snapshot for one in judged]
    if any(one.device != connection.home.node for one in snapshots):
        await wait_for_census(link)
    elif (
        not is_lowered
        and (await cached_summary(link)).is_all_replicated
        and not any(one.record.lacking for one in snapshots)
        and await _can_list_newest(link, [one.snapshot for one in judged if one.reasons])
    ):
        return []
    grading = await grade_snapshots(link, await connection.contents(), snapshots, as_claimed=True)
    recorded = {one.id: 0 if one.record.lacking else COMPLETE for one in snapshots}
    counted = [grading.copies(), grading.copies(despite_damage=True), grading.copies(with_records=False)]
    return [*counted] if grading.is_exact else [*counted, recorded]


async def _can_list_newest(link: ControlClient, kept: Sequence[StoredSnapshot]) -> bool:
    """Whether the file lists of each folder's newest kept snapshots can be read in full.

    This detects unnoticed bit rot.
    """
    newest = {(one.prefix, one.displaces): one for one in kept}
    return all([await fetch_all_pages(link, one.record.listing) for one in newest.values()])


def _choose(choice: SnapshotChoice, found: list[StoredSnapshot], now: float) -> list[StoredSnapshot]:
    # Two folders may differ only in their Unicode normal form. The first spelling that has snapshots is used.
    if choice.folder:
        found = next((some for path in choice.folder if (some := [one for one in found if one.prefix == path])), [])
    by_id = {one.id: one for one in found}
    if unknown := [one for one in choice.ids if one not in by_id]:
        raise NotFoundError(f"There is no snapshot {unknown[0]!r}.", "It may be forgotten already.")
    named = [by_id[one] for one in choice.ids] + [find_exactly(text, found, now) for text in choice.names]
    return list({one.entry.key: one for one in named or found}.values())


async def _forget(connection: CommandContext, ids: Set[str], *, by_rules: bool, with_versions: bool) -> None:
    """Delete the snapshots with the given ids, under the snapshot lock.

    The snapshots are looked up again, because a compaction or a repair may have rewritten them meanwhile.
    """
    async with snapshot_service(connection) as service:
        contents = await connection.contents()
        found = await read_snapshots(connection.link, contents, with_unreadable=True)
        contents.check_whole(NOT_FORGOTTEN)
        going = [one for one in found if one.id in ids]
        # The versions are removed before the snapshots, so that an interrupted command can be repeated.
        if with_versions:
            staying = await NeededData.open(connection.link, contents, [one for one in found if one.id not in ids])
            earlier = EarlierVersions(connection.files().recorder, StateFiles(connection.home.root), staying)
            versions = await find_shown_only_by(going, staying)
            for folder in set[str]() if by_rules else {one.prefix for one in going}:
                note_given_up(connection.home.root, folder, versions)
            await earlier.remove(versions, by_rules=by_rules)
        await service.forget(going)
    if (count := (await cached_summary(connection.link)).count) and not ids.isdisjoint(count.damaged):
        await count_needed(connection)


async def _size_to_free(
    connection: CommandContext, going: Sequence[StoredSnapshot], staying: Sequence[StoredSnapshot]
) -> int:
    """Return at most how many bytes forgetting these snapshots frees in each copy: files may share blocks."""
    contents, now = await connection.contents(), connection.clock.now()
    versions = await find_shown_only_by(going, await NeededData.open(connection.link, contents, staying))
    dots = {version.dot for version in versions}
    views = await contents.look_up_all(version.key for version in versions)
    kept = {
        version.digest
        for view in views.values()
        for version in set(view.versions).difference(superseded(view, dots, now))
    }
    return sum({version.digest: version.size for version in versions if version.digest not in kept}.values())


# --- single files


class ContainingSnapshots(Struct, frozen=True):
    """The snapshots that contain certain paths, divided by whether this computer may rewrite them."""

    own: list[StoredSnapshot]
    """The snapshots of this computer and of revoked computers, the oldest first."""
    others: list[StoredSnapshot]
    """The snapshots of the owner's other computers, the oldest first."""


async def find_containing_snapshots(connection: CommandContext, ranges: Sequence[PathRange]) -> ContainingSnapshots:
    """Return the snapshots that contain any file in the given path ranges."""
    pages: dict[BlockId, Page] = {}
    found, snapshots = ContainingSnapshots([], []), await find_snapshots(connection)
    revoked = (await connection.roster()).revoked_devices(connection.home.owner) if snapshots else ()
    for snapshot in snapshots:
        contents = open_snapshot(connection.link, snapshot, pages)
        try:
            is_showing = any([await contents.kept(paths, 1) for paths in ranges])
        except NotFoundError:
            is_showing = await _remains_may_show(connection, snapshot, ranges)
        if is_showing:
            (found.own if snapshot.device in (connection.home.node, *revoked) else found.others).append(snapshot)
    return found


async def _remains_may_show(connection: CommandContext, snapshot: StoredSnapshot, ranges: Sequence[PathRange]) -> bool:
    """Whether the surviving part of a damaged snapshot may contain a file in the given path ranges."""
    pages = await ListingPages.read(connection.link, [snapshot.record.listing])
    async with aclosing(pages.versions(ranges)) as versions:
        return await anext(versions, None) is not None or pages.is_awaited


async def check_all_searched(connection: CommandContext) -> None:
    """Raise `UnreachableError` if one of this computer's snapshots cannot be searched for files at the moment."""
    for one in await find_unreadable(connection):
        if isinstance(one, UnreadableSnapshot) and not one.lost:
            raise UnreachableError(
                f"The files may still be in the snapshot {one.id[:ID_SHOWN]}, which cannot be read now.",
                "Run the command again when more nodes answer.",
            )


async def remove_from_snapshots(connection: CommandContext, ranges: Sequence[PathRange]) -> ContainingSnapshots:
    """Remove files from the snapshots of this computer and of revoked computers; return all snapshots that had them."""
    async with snapshot_service(connection) as service:
        showing = await find_containing_snapshots(connection, ranges)
        if showing.own:
            await service.remove_paths(ranges, showing.own)
    return showing
