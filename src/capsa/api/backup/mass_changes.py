"""Detect the removal or change of most files, as by ransomware, and warn until the owner acknowledges it.

`capsa.core.health.mass_changes` has the rules. Each computer keeps its own record, so that a thief at one computer
cannot silence the others. A mass change that a backup notices in one folder is recorded too, so that the health status
can report it without the keys.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import backed_up_by
from capsa.api.snapshots.notes import StateFiles
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.lifecycle import find_buckets_with_rules, read_timeline
from capsa.client.listings.snapshots import read_snapshots
from capsa.core.catalog.heads import Head
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.control.catalog import FindOldHeads
from capsa.core.health.diagnosis.findings import Finding
from capsa.core.health.mass_changes import ChangeTally, ChangeWatch, FolderChange, OwnChange
from capsa.core.lifecycle.acceptance import ExpiryJudge, RulesByBucket, find_unaccepted, removing_rules
from capsa.errors import CapsaError, DiskError, IntegrityError
from capsa.runtime import Lane
from capsa.stores.health_records import RecordKind, as_json, as_msgpack, name_for
from capsa.suppression import log_suppressed, suppress_and_log

_PRECAUTION: Final = "Meanwhile, no space is freed on targets."
WATCH: Final = RecordKind("mass changes", "changes.json", as_json(ChangeWatch, "since", "hit"), _PRECAUTION)
FOLDER_CHANGES: Final = RecordKind(
    "a mass change in a folder", "snapshots/changed-*", as_msgpack(FolderChange), _PRECAUTION
)
_FRESH_SECONDS: Final = 60
_COMPARED: Final = "compared"


def may_have_mass_change(root: Path) -> bool:
    """Whether a mass change of all files is recorded and not acknowledged, or the records cannot rule one out."""
    stored = WATCH.read(root)
    if not stored.records or stored.unreadable or FOLDER_CHANGES.read(root).unreadable:
        return True
    return any(watch.hit for watch in stored.records.values())


def check_changes(root: Path) -> list[Finding]:
    """Return the health findings for unacknowledged mass changes. This works while the keys are locked."""
    if (watch := WATCH.get(root)) and watch.hit:
        return watch.findings()
    return [change.finding() for change in FOLDER_CHANGES.read(root).records.values()]


def note_folder_change(root: Path, change: FolderChange) -> None:
    """Remember a mass change that a backup has noticed, if it hit most files and none is noted for the folder yet."""
    if change.is_most:
        try:
            FOLDER_CHANGES.update(root, lambda earlier: earlier or change, name_for(change.key))
        except CapsaError as error:
            log_suppressed(error, reason="The last good snapshot must be pinned even if the disk is full.")
            FOLDER_CHANGES.note_unsaved(root, name_for(change.key))


def was_compared(root: Path, heads: bytes) -> bool:
    """Whether the catalog state with the given digest has been checked for a mass change, and the result is saved."""
    return StateFiles(root).read(_COMPARED) == heads and WATCH.get(root) is not None


async def look_for_changes(
    connection: CommandContext, contents: CurrentContents, heads: bytes = b""
) -> ChangeWatch | None:
    """Check for a mass change by comparing the files with their state a day or two ago, and try to save the result.

    Returns None if the catalog is incomplete. `heads` is the digest of the catalog state that is saved for
    `was_compared`, so it must not be newer than the catalog that is passed in.
    """
    if contents.gaps or contents.awaited:
        return None
    root = connection.home.root
    stored = WATCH.get(root)
    watch = await _compare(connection, contents, stored or await _first_watch(connection, contents))

    def replace_stored(latest: ChangeWatch | None) -> ChangeWatch | None:
        return watch if latest == stored else latest  # the owner may have acknowledged while the catalog was read

    with suppress_and_log(CapsaError, reason="The caller gets the result, and the next check tries to save it again."):
        await connection.workers.run(Lane.DISK, WATCH.update, root, replace_stored)
        if heads:
            StateFiles(root).write(_COMPARED, heads)
    return watch


async def check_unsaved_changes(connection: CommandContext, contents: CurrentContents, heads: bytes) -> list[Finding]:
    """Call `look_for_changes`, and return the finding of a mass change that could not be saved, as on a full disk.

    `check_changes` reports the mass changes that are saved.
    """
    root = connection.home.root
    watch = await look_for_changes(connection, contents, heads)
    if watch is None or was_compared(root, heads) or check_changes(root):
        return []
    return watch.findings()


async def accept_changes(connection: CommandContext, stored_path: str) -> int:
    """Acknowledge all changes so far in a stored folder, or everywhere, as intended. Pinned snapshots stay pinned.

    This also acknowledges the lifecycle rules of the buckets that it covers. Returns how many files in other folders
    still count as a mass change.
    """
    contents = await connection.contents()
    rules = await _find_rules(contents, stored_path)

    def accepting(watch: ChangeWatch) -> ChangeWatch:
        return watch.accepting(stored_path, contents.lamport).accepting_rules(rules)

    return (await _accept(connection, contents, accepting)).hit


async def find_new_rules(connection: CommandContext, stored_path: str = "") -> list[tuple[str, LifecycleRule]]:
    """Return the lifecycle rules of one bucket, or of all, that are not acknowledged yet, each with its bucket."""
    accepted = (WATCH.get(connection.home.root) or ChangeWatch()).rules
    return [
        (bucket, rule)
        for bucket, rules in (await _find_rules(await connection.contents(), stored_path)).items()
        for rule in find_unaccepted(rules, accepted.get(bucket, ()))
    ]


async def _find_rules(contents: CurrentContents, stored_path: str) -> RulesByBucket:
    buckets = await find_buckets_with_rules(contents)
    return {path: removing_rules(one.lifecycle) for path, one in buckets.items() if stored_path in ("", path)}


async def accept_own_changes(connection: CommandContext, changes: Iterable[OwnChange]) -> None:
    """Acknowledge the changes that a command has just made with the owner's consent.

    All other changes, also earlier ones in the same folder, still count towards a mass change.
    """
    await _accept(connection, await connection.contents(), lambda watch: watch.accepting_own(changes))


async def _accept(
    connection: CommandContext, contents: CurrentContents, accepting: Callable[[ChangeWatch], ChangeWatch]
) -> ChangeWatch:
    root = connection.home.root
    watch = WATCH.get(root) or await _first_watch(connection, contents)
    watch = await _compare(connection, contents, accepting(watch))
    await connection.workers.run(Lane.DISK, WATCH.put, root, watch)
    return watch


async def _compare(connection: CommandContext, contents: CurrentContents, watch: ChangeWatch) -> ChangeWatch:
    timeline = await read_timeline(contents, connection.clock.now())
    backed_up = backed_up_by(await read_snapshots(connection.link, contents) if watch.rules else ())
    tally = ChangeTally(watch, ExpiryJudge(watch.rules, timeline, backed_up))
    async for view in contents.scan_all():
        # Readers go by a path's summary, with which a thief could hide the current version.
        is_new_summary = view.summarised_at is not None and view.summarised_at > watch.since
        if is_new_summary and view.current and await contents.current(view.path) != view.current:
            tally.add_falsified(view.current)
        else:
            tally.add(view)
    return tally.result(contents.lamport, connection.clock.now())


async def _first_watch(connection: CommandContext, contents: CurrentContents) -> ChangeWatch:
    """Create the first baseline for detecting mass changes, as needed after an upgrade or a recovery.

    The baseline is the catalog as it was when the node began to keep old catalog heads.
    """
    link = connection.link
    here = (connection.home.node,)
    try:
        first = (await link.ask(FindOldHeads(0, here))).first
        heads = (await link.ask(FindOldHeads(first + 1, here))).heads
    except (IntegrityError, DiskError) as error:
        log_suppressed(error, reason="Without a readable history, every change since the first backup is counted.")
        return ChangeWatch(0, 0)
    found = [Head.parse(head, connection.home.network) for head in heads]
    since = max((head.lamport for head in found if head.created < first - _FRESH_SECONDS), default=0)
    return ChangeWatch(since, since)
