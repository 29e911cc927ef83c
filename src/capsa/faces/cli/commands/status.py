"""`status`: how this node is."""

from __future__ import annotations

import sys
import textwrap
from argparse import Namespace
from collections.abc import Sequence
from typing import Final

from capsa.api.health.verdict import FileCounter, ask_health
from capsa.api.home.folder import Home
from capsa.api.home.node_status import (
    NamedNode,
    NodeCare,
    NodeStatus,
    SlowedOwner,
    ask_care,
    ask_status,
    has_misplaced_files,
    judge_health,
)
from capsa.api.keystore.unlock import ask_how_long
from capsa.api.results import KeptFolder, WatchedFolder
from capsa.api.schedule.status import describe_unstored, kept_folders, watched_folders, with_overdue
from capsa.client.link import HomeLink
from capsa.core.catalog.gaps import tell_gaps
from capsa.core.health.diagnosis.network import describe_copies
from capsa.core.ids import format_id
from capsa.core.keystore.key_file import OpenKeystore
from capsa.core.schedule import describe_slower
from capsa.core.text.quantities import count_of, show_seconds, show_size
from capsa.core.text.times import rfc3339
from capsa.errors import HomeError, LockedError
from capsa.faces.cli.commands.peers import NO_NODE, and_more
from capsa.faces.cli.drawing.terminal import columns_of
from capsa.faces.cli.output import Screen, safe_line
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import away_as_json, show_away

_NODES_SHOWN: Final = 3

EXAMPLES: Final = (
    ("capsa status", "show whether all is well, and why not"),
    ("capsa --json status | jq -r .health", "ok, degraded or alone: for a monitoring script"),
)


async def main(options: Namespace, screen: Screen) -> None:
    """Show how this node is."""
    async with at_home(options, members=True) as context:
        told = await ask_status(context.link)
        care = await ask_care(context.link)
        now = context.clock.now()
        home = context.home
        keys = await _show_keys(home, context.link, now)
        files = await ask_health(context, FileCounter())
        kept, overdue = kept_folders(home.root, now)
        if kept and not told.serving:
            overdue = [f"no node runs, so {count_of(len(kept), 'folder is', 'folders are')} not kept", *overdue]
        overdue = [*tell_gaps(context.link.gaps.since()), *overdue]  # `ask_health` has looked
    watched = watched_folders(home.root)
    overdue += describe_unstored(watched)
    health, reasons = with_overdue(*judge_health(told), overdue)
    screen.document(
        {
            "node": format_id(home.node),
            "owner": format_id(home.owner),
            "network": format_id(home.network),
            "running": told.serving,
            "admitted": told.admitted,
            "listening": list(told.listening),
            "blocks": told.blocks,
            "bytes": told.size_bytes,
            "left": told.left,
            "peers": {"alive": told.alive, "suspect": told.suspect, "gone": told.gone},
            "underreplicated": told.underreplicated,
            "repair": {"bytes": told.repair_size, "seconds": told.repair_seconds or None},
            "distrusted": [_as_json(one) for one in told.distrusted],
            "missed": told.missed,
            "offline": [away_as_json(line, now) for line in told.away],
            "damaged": told.damaged,
            "disk_failure": told.failure or None,
            "bin": {"blocks": care.binned, "bytes": care.binned_size, "hindrance": care.hindrance or None},
            "scrub": {
                "done_percent": care.scrub_percent,
                "since": rfc3339(care.scrub_since) if care.scrub_since else None,
                "last_finished": rfc3339(care.scrub_finished) if care.scrub_finished else None,
                "damaged": care.scrub_damaged,
            },
            "reachable": told.reachable,
            "waits_for": [_as_json(one) for one in told.outdated],
            "keys": keys,
            "health": health,
            "reasons": reasons,
            "as_of": rfc3339(now),
            "refusing": [_as_json(one) for one in told.refusing],
            "version": context.facts.version or None,
            "files": {"safety": files.safety, "sentence": files.sentence},
            "kept": [_kept_as_json(folder) for folder in kept],
            "watched": [
                {"folder": one.folder, "slower": one.slower or None, "problem": one.problem or None} for one in watched
            ],
            "slowed": [
                {"owner": format_id(one.owner), "name": one.name, "work": list(one.work)} for one in told.slowed
            ],
            "copied": {"joining": told.joining, "joined": rfc3339(told.joined) if told.joined else None},
        }
    )
    width, sentence = columns_of(sys.stdout), safe_line(files.sentence)
    copied = describe_copies(joining=told.joining, joined=told.joined, now=now)
    lines = status_lines(
        told, care, home.node, keys, width, sentence, kept=kept, watched=watched, overdue=overdue, copied=copied
    )
    screen.result("\n".join(lines))
    if not told.serving:
        screen.note(NO_NODE)


def status_lines(
    told: NodeStatus,
    care: NodeCare,
    node: bytes,
    keys: str,
    width: int,
    files: str = "",
    *,
    kept: Sequence[KeptFolder] = (),
    watched: Sequence[WatchedFolder] = (),
    overdue: Sequence[str] = (),
    copied: str = "",
) -> list[str]:
    """Format how a node is: in one word, what is wrong, and the figures."""
    health, reasons = with_overdue(*judge_health(told), list(overdue))
    facts = (
        *([("files", files)] if files else []),
        ("node", format_id(node)),
        ("stored", f"{count_of(told.blocks, 'block')}, {show_size(told.size_bytes)}"),
        ("copies", _copies(told)),
        *([("repair", _repair(told))] if told.repair_size else []),
        ("bin", _bin(care)),
        ("checked", _scrub(care)),
        ("peers", f"{told.alive} alive, {told.suspect} suspect, {told.gone} gone"),
        ("reachable", f"{told.reachable}, from outside" if told.reachable == "yes" else told.reachable),
        ("keys", keys),
        *(("keeps", _kept(folder)) for folder in kept),
        *(("watches", _watched(one)) for one in watched),
        *([("copied", copied)] if copied else []),
        ("listens", ", ".join(map(safe_line, told.listening)) or "nowhere"),
        *([("distrusts", _names(told.distrusted))] if told.distrusted else []),
        *([("no room", f"{_names(told.refusing)}: no more space there for your files")] if told.refusing else []),
        *([("slowed", _slowed(told.slowed))] if told.slowed else []),
        *([("waits for", _outdated(told.outdated))] if told.outdated else []),
    )
    verdict = safe_line(f"{health}: {'; '.join(reasons)}") if reasons else health
    lines = textwrap.wrap(verdict, width, subsequent_indent="  ")
    for name, fact in facts:
        lines += textwrap.wrap(fact, width, initial_indent=f"  {name:10} ", subsequent_indent=" " * 13)
    return lines


def _as_json(one: NamedNode) -> dict[str, str]:
    return {"node": format_id(one.node), "owner": format_id(one.owner), "name": one.name}


def _kept_as_json(folder: KeptFolder) -> dict[str, object]:
    return {
        "folder": folder.folder,
        "key": folder.key,
        "last": rfc3339(folder.last.timestamp()) if folder.last else None,
        "due": rfc3339(folder.due.timestamp()) if folder.due else None,
        "failed": folder.failed,
        "problem": folder.problem or None,
        "slower": folder.slower or None,
    }


def _kept(folder: KeptFolder) -> str:
    """Say when a folder was stored last, and why not since, or not at once."""
    last = f"stored {rfc3339(folder.last.timestamp())}" if folder.last else "not stored yet"
    failed = f", but {count_of(folder.failed, 'file')} could not be" if folder.failed else ""
    problem = f"; the last try failed: {folder.problem}" if folder.problem else ""
    return safe_line(f"{folder.folder}: {last}{failed}{problem}{_slower(folder.slower)}")


def _watched(folder: WatchedFolder) -> str:
    problem = f"; not being stored: {folder.problem}" if folder.problem else _slower(folder.slower)
    return safe_line(f"{folder.folder}: by 'capsa put --watch'{problem}")


def _slower(reason: str) -> str:
    return f"; {describe_slower(reason)}" if reason else ""


def _names(nodes: Sequence[NamedNode]) -> str:
    shown = [f"{safe_line(one.name) or '-'} ({format_id(one.node)[:12]})" for one in nodes[:_NODES_SHOWN]]
    return f"{', '.join(shown)}{and_more(len(nodes) - len(shown))}"


def _slowed(owners: Sequence[SlowedOwner]) -> str:
    """Name the members who ask too much of this node, and what to do."""
    shown = [safe_line(one.name) or format_id(one.owner)[:12] for one in owners[:_NODES_SHOWN]]
    names = f"{', '.join(shown)}{and_more(len(owners) - len(shown))}"
    return f"{names}: asks too much of this computer; 'capsa revoke NAME' ends a membership"


def _outdated(nodes: Sequence[NamedNode]) -> str:
    """List the nodes that keep newer formats from being used: an older capsa, or one that has not run yet."""
    return f"{_names(nodes)} to run a current capsa; until then no newer formats are used"


def _repair(told: NodeStatus) -> str:
    """Describe the missing copies that this node makes."""
    time = f", about {show_seconds(told.repair_seconds)} left" if told.repair_seconds else ""
    return f"making missing copies: {show_size(told.repair_size)} to send{time}"


def _copies(told: NodeStatus) -> str:
    """Say which copies are missing or offline, of all files that were put from this home."""
    if has_misplaced_files(told):
        return "not known until the node is restarted"
    short = "some are missing ('capsa verify' names the files)" if told.underreplicated else ""
    offline = (
        f"{count_of(len(told.away), 'node with copies is', 'nodes with copies are')} offline{show_away(told.away)}"
        if told.away
        else ""
    )
    return "; ".join(filter(None, (short, offline))) or "complete"


def _bin(care: NodeCare) -> str:
    if not care.binned:
        return "empty"
    held = f"; nothing is deleted now, because {care.hindrance}" if care.hindrance else ""
    return f"{count_of(care.binned, 'block')}, {show_size(care.binned_size)}{held}"


def _scrub(care: NodeCare) -> str:
    """Say how much of the stored data was read again and checked."""
    if not care.scrub_since:
        return "nothing yet"
    found = f", {count_of(care.scrub_damaged, 'block')} damaged" if care.scrub_damaged else ""
    if care.scrub_percent == 100:
        return f"all, done {rfc3339(care.scrub_finished)}{found}"
    return f"{care.scrub_percent} % since {rfc3339(care.scrub_since)}{found}"


async def _show_keys(home: Home, link: HomeLink, now: float) -> str:
    """Return `open`, `locked`, `unlocked until` a time, or `unreadable`."""
    try:
        if isinstance(home.keystore(), OpenKeystore):
            return "open"
    except (HomeError, LockedError):
        return "unreadable"
    seconds = await ask_how_long(link)
    return f"unlocked until {rfc3339(now + seconds)}" if seconds else "locked"
