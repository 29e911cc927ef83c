"""`capsa status`: show the health of the backups and of the local node.

If this is the network's only computer, `status` and `doctor` leave out peers, addresses and whether the node runs,
except for errors. They show everything with `--verbose` or `--json`, while an invite is valid, and if any of the
[settings](settings.md) `peers`, `advertise`, `public_host`, `map_port`, `s3` and `dav` is in use.

JSON: `node, owner, network, blocks, bytes, peers{alive, suspect, gone}, underreplicated, health, disk_failure, as_of`,
and these fields:

- `files{safety, sentence, advice}`: The health status. `safety` is `safe`, `empty`, `working`, `risk` or `lost`.
- `version`: The version of capsa that the node is running.
- `router{map_port, state, addresses[], host, sentence, advice}`: The state of [port
  mapping](networking.md#port-mapping). `state` is `off`, `trying`, `open`, `failed` or `elsewhere`.
- `reachable`: Whether other nodes can connect to this node: `yes`, `no` or `unknown`.
- `bucket`: Null, or the usage of a [store in a bucket](../guides/bucket.md): `month, puts, gets, lists, deletes,
  uploaded_bytes, downloaded_bytes, upkeep_requests, upkeep_bytes, budget_requests, budget_bytes, spool_bytes`, and its
  approximate size in `bytes`. A failure of the bucket is reported in `disk_failure`.
- `s3`, `dav`: The URLs of the running node's [S3](../guides/s3.md) and
  [WebDAV](../guides/drives.md#serve-a-folder-over-webdav) servers, or null.
- `targets`: The targets, in the form of [`target list`](#target).
- `paused_until`: When the [manual pause](health.md#the-manual-pause) of outgoing copies ends, or null.
- `pause_reason`: The cause of an [automatic pause](health.md#the-automatic-pause): `metered`, `battery`, or null.
- `bin_days`: For how many days this computer keeps your removed files.
- `shortest_bin_days`: The lowest `bin_days` among the computers that hold your files, or null.
- `left`: Whether this computer has left the network.
- `offline[{node, name, seen, blocks, away_until}]`: The offline computers that hold copies of this computer's files.
- `repair{bytes, seconds}`: The size of the missing copies that this node is sending, and the estimated time.
- `missed`: The number of blocks that other nodes expect here, but that this node does not have.
- `waits_for[{node, owner, name}]`: The computers that count as offline until their capsa is upgraded.
- `distrusted[{node, owner, name}]`: The nodes whose copies are not counted, because they keep losing blocks.
- `refusing[{node, owner, name}]`: The nodes that have no space for this computer's files.
- `stalled[{node, owner, name}]`: The nodes that answer, but whose disks hang or are very slow.
- `slowed[{owner, name, work}]`: The members who are [throttled](../design/security.md#a-member-who-floods) because they
  cause too many requests, releases, sessions, records or heads.
- `kept[{folder, key, last, due, failed, problem, slower}]`: This computer's scheduled backups. `slower` is the reason
  why the changes of a watched folder are not stored immediately.
- `targets_left_behind[{id, name, location, computer, state, sentence, advice}]`: The [targets of a lost
  computer](targets.md#the-targets-of-a-lost-computer) that are no longer updated.
- `backups[]`: The scheduled backups of your other computers, in the form of [`resume`](#resume). While the keys are
  locked, they are shown as they were last seen.
- `watched[{folder, slower, problem}]`: The folders of running `put --watch` commands. `problem` is the reason why a
  folder is not being stored.
- `drilled`: When a [drill](#drill) last passed, or null.
- `copied{joining, joined}`: If [two copies of the data directory](recovery.md#a-damaged-data-directory) were in use:
  whether their files still have to be merged, and when they were merged.
"""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Sequence
from datetime import datetime
from functools import partial
from typing import Final

from msgspec.structs import asdict, astuple

from capsa.api.health.status import BucketUsage, RepairWork, SlowedMember, Status, StatusReport, read_report
from capsa.api.home.addresses import is_loopback
from capsa.api.home.node_status import NodeMaintenance
from capsa.api.home.router import Router
from capsa.api.results import KeptFolder, KeysState, NamedNode, WatchedFolder, moment_if
from capsa.core.health.diagnosis.network import check_router, describe_copies, has_misplaced_files
from capsa.core.health.sentences import SYNC_ADVICE
from capsa.core.schedule import describe_slower
from capsa.core.text.quantities import count_of, join, show_seconds, show_size
from capsa.core.text.times import moment, rfc3339, tell_time
from capsa.frontends.cli.commands.peers import note_stopped_node
from capsa.frontends.cli.drawing.terminal import columns_of
from capsa.frontends.cli.output import Json, Screen, and_more, safe_line, show_name
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.suggestions import wrap
from capsa.frontends.cli.versions import away_as_json, show_away

_NODES_SHOWN: Final = 3
_NETWORK_ROWS: Final = frozenset(("node", "copies", "repair", "peers", "reachable", "listens"))
"""The rows of the status output that are hidden on a computer without other nodes."""
_FIELDS: Final = (
    "node owner network running admitted listening blocks bytes left peers underreplicated repair distrusted missed "
    "offline damaged disk_failure bin scrub reachable waits_for keys health reasons as_of refusing version files kept "
    "watched slowed copied backups drilled bin_days shortest_bin_days router paused_until bucket s3 dav "
    "targets pause_reason targets_left_behind stalled"
)

EXAMPLES: Final = (
    ("capsa status", "show the health status, and the reason for each problem"),
    ("capsa --json status | jq -r .health", "print ok, degraded or alone, for a monitoring script"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--verbose", action="store_true", help="show the node and its network even without members")


async def main(options: Namespace, screen: Screen) -> None:
    """Print the health status and the statistics of the local node."""
    async with connect_command(options, members=True) as context:
        report = await read_report(context)
    screen.document(_as_json(report, context.clock.now()))
    with_network = options.verbose or not report.is_standalone
    screen.report("\n".join(status_lines(report, columns_of(sys.stdout), with_network=with_network)))
    if with_network and not report.status.running:
        note_stopped_node(context.home.root, screen)


def _as_json(report: StatusReport, now: float) -> Json:
    """Convert the status report to the JSON object that `status --json` prints, with its fields in a fixed order."""
    status, care = report.status, report.care
    fields = asdict(status) | {
        "offline": [away_as_json(line, now) for line in report.away],
        "bin": {"blocks": care.binned, "bytes": care.binned_size, "hindrance": care.hindrance or None},
        "scrub": {
            "done_percent": care.scrub_percent,
            "since": moment_if(care.scrub_since),
            "last_finished": moment_if(care.scrub_finished),
            "damaged": care.scrub_damaged,
        },
        "keys": _keys(report.keys, lambda until: rfc3339(until.timestamp())),
        "files": {"safety": status.safety, "sentence": status.sentence, "advice": status.advice},
        "kept": [_folder_as_json(folder) for folder in status.kept],
        "watched": [_folder_as_json(folder) for folder in status.watched],
    }
    return {name: fields[name] for name in _FIELDS.split()}


def _folder_as_json(folder: KeptFolder | WatchedFolder) -> Json:
    return asdict(folder) | {"problem": folder.problem or None, "slower": folder.slower or None}


def status_lines(report: StatusReport, width: int, *, with_network: bool = True) -> list[str]:
    """Format the status report for the terminal: the health status, followed by labelled rows of details."""
    status, peers, now = report.status, report.status.peers, report.status.as_of
    joined = int(status.copied.joined.timestamp()) if status.copied.joined else 0
    facts = (
        *(("to do", safe_line(step)) for step in _steps(report)),
        ("node", status.node),
        ("stored", f"{count_of(status.blocks, 'block')}, {show_size(status.bytes)}"),
        *(_bucket(status.bucket) if status.bucket else ()),
        ("copies", _copies(report)),
        ("paused", f"sends no copies until {tell_time(now, status.paused_until)}" if status.paused_until else ""),
        ("repair", _repair(status.repair)),
        ("bin", _bin(report.care)),
        ("recovery", _bin_period(report)),
        ("checked", _scrub(report.care, now) if with_network or report.care.scrub_since else ""),
        ("peers", f"{peers.alive} alive, {peers.suspect} suspect, {peers.gone} gone"),
        ("reachable", _reachable(status)),
        ("router", _router(status.router)),
        ("keys", _keys(report.keys, partial(tell_time, now))),
        *(("keeps", _scheduled_backup(folder, now)) for folder in status.kept),
        *(("backup", safe_line(backup.sentence)) for backup in status.backups),
        *(("watches", _watched(folder)) for folder in status.watched),
        ("drill", f"passed {tell_time(now, status.drilled)}" if status.drilled else ""),
        ("copied", describe_copies(joining=status.copied.joining, joined=joined, now=status.as_of.timestamp())),
        ("listens", ", ".join(map(safe_line, status.listening)) or "nowhere"),
        *(("target", safe_line(f"{target.name}: {target.sentence}")) for target in status.targets),
        *(("target", safe_line(f"{one.sentence} {one.advice}")) for one in status.targets_left_behind),
        ("S3", safe_line(status.s3 or "")),
        ("WebDAV", safe_line(status.dav or "")),
        ("distrusts", _nodes(status.distrusted)),
        ("no space", _nodes(status.refusing, ": no more space there for your files")),
        ("stalled", _nodes(status.stalled, ": the disk hangs or is very slow")),
        ("slowed", _throttled_members(status.slowed)),
        ("too old", _nodes(status.waits_for, ": capsa must be upgraded there")),
    )
    level = f"{status.health}: " if with_network or status.health != "alone" else ""
    lines = wrap(safe_line(level + status.sentence), width, subsequent_indent="  ")
    # A row with an empty text is left out, because `wrap` returns no line for it.
    for name, fact in facts:
        if with_network or name not in _NETWORK_ROWS:
            lines += wrap(fact, width, initial_indent=f"  {name:10} ", subsequent_indent=" " * 13)
    return lines


def _bucket(used: BucketUsage) -> list[tuple[str, str]]:
    requests = f"{used.puts:,} PUT, {used.gets:,} GET, {used.lists:,} LIST, {used.deletes:,} DELETE"
    sizes = f"{show_size(used.uploaded_bytes)} up, {show_size(used.downloaded_bytes)} down"
    waiting = f"; {show_size(used.spool_bytes)} still to upload" if used.spool_bytes else ""
    budget = (
        f"{show_size(used.upkeep_bytes)} of {show_size(used.budget_bytes)} and {used.upkeep_requests:,} of "
        f"{used.budget_requests:,} requests used this month to check the bucket and free space"
    )
    return [("bucket", f"holds {show_size(used.bytes)}; this month {sizes}; {requests}{waiting}"), ("budget", budget)]


def _reachable(status: Status) -> str:
    """Describe whether other nodes have connected to this node, which may have been from the local network only."""
    if status.reachable != "yes":
        return status.reachable
    return "yes, but it listens on this computer only" if all(map(is_loopback, status.listening)) else "yes"


def _steps(report: StatusReport) -> list[str]:
    """Return the advice on each problem, the worst first, without repetitions."""
    steps = dict.fromkeys(notice.advice for notice in report.notices if notice.advice)
    # A problem of one target comes with more precise advice than the general request to update the targets.
    specific = [step for step in steps if step not in SYNC_ADVICE]
    is_sync_advised = any(remedy.action == "target sync" for step in specific for remedy in step.remedies)
    texts = dict.fromkeys(step.text for step in (specific if is_sync_advised else steps))
    return list(texts) or [report.status.advice]


def _router(router: Router | None) -> str:
    if router is None or not router.map_port:
        return ""
    finding = check_router(router.state, router.addresses, router.sentence, router.advice)
    return safe_line(f"{finding.message} {finding.remedy}")


def _scheduled_backup(folder: KeptFolder, now: datetime) -> str:
    """Describe a scheduled backup: when it last ran, and any failure or reason for delay."""
    last = f"stored {tell_time(now, folder.last)}" if folder.last else "not stored yet"
    failed = f", but {count_of(folder.failed, 'file')} could not be" if folder.failed else ""
    problem = f"; the last try failed: {folder.problem}" if folder.problem else ""
    return safe_line(f"{folder.folder}: {last}{failed}{problem}{_slower(folder.slower)}")


def _watched(folder: WatchedFolder) -> str:
    problem = f"; not being stored: {folder.problem}" if folder.problem else _slower(folder.slower)
    return safe_line(f"{folder.folder}: by 'capsa put --watch'{problem}")


def _slower(reason: str) -> str:
    return f"; {describe_slower(reason)}" if reason else ""


def _nodes(nodes: Sequence[NamedNode], remark: str = "") -> str:
    """Format the names and short ids of the first few nodes, followed by a remark; empty if there are no nodes."""
    shown = [f"{safe_line(one.name) or '-'} ({one.node[:12]})" for one in nodes[:_NODES_SHOWN]]
    return f"{', '.join(shown)}{and_more(len(nodes) - len(shown))}{remark}" if nodes else ""


def _throttled_members(members: Sequence[SlowedMember]) -> str:
    """Name the members whom this node rate-limits for sending too many requests; empty if there are none."""
    shown = [show_name(one.name, one.owner) for one in members[:_NODES_SHOWN]]
    names = f"{', '.join(shown)}{and_more(len(members) - len(shown))}"
    return f"{names}: rate-limited for sending too many requests; see 'capsa doctor'" if members else ""


def _repair(work: RepairWork) -> str:
    """Describe the running repair: the bytes of missing copies to send, and the time left; empty if there is none."""
    time = f", about {show_seconds(work.seconds)} left" if work.seconds else ""
    return f"making missing copies: {show_size(work.bytes)} to send{time}" if work.bytes else ""


def _copies(report: StatusReport) -> str:
    """Describe whether the remote copies of this computer's files are complete, missing or offline."""
    if has_misplaced_files(report.status.disk_failure or ""):
        return "not known until the node is restarted"
    if report.status.targets and not any(astuple(report.status.peers)):
        return "none on other computers; the targets are listed below"
    # A claim that no file or snapshot needs may lack copies. The health status ignores that, and so does this row.
    are_missing = report.status.underreplicated and report.status.safety != "safe"
    facts = ["some are missing ('capsa verify' names the files)"] if are_missing else []
    if report.away:
        nodes = count_of(len(report.away), "node with copies is", "nodes with copies are")
        facts.append(f"{nodes} offline{show_away(report.away)}")
    return "; ".join(facts) or ("complete" if report.status.safety == "safe" else "")


def _bin(care: NodeMaintenance) -> str:
    if not care.binned_size:
        return "empty"
    held = f"; nothing is deleted now, because {care.hindrance}" if care.hindrance else ""
    return f"{show_size(care.binned_size)} of removed files or outdated metadata{held}"


def _bin_period(report: StatusReport) -> str:
    """Say for how long removed files can be restored, and from which computers they cannot."""
    without_bin = ["this computer"] * (report.status.bin_days == 0) + [*map(safe_line, report.holders_without_bin)]
    days = report.shortest_bin_days
    if not without_bin:
        return f"removed files can be restored for {count_of(days, 'day')}" if days else ""
    elsewhere = f"; other computers keep their copies for {count_of(days, 'day')}" if days else ""
    if report.status.targets:
        elsewhere += "; your targets have bins of their own"
    return f"your removed files cannot be restored from {join(without_bin)}, where bin_days is 0{elsewhere}"


def _scrub(care: NodeMaintenance, now: datetime) -> str:
    """Describe the progress of the scrub, which rereads all stored blocks to find damage."""
    if not care.scrub_since:
        return "nothing yet"
    found = f", {count_of(care.scrub_damaged, 'block')} damaged" if care.scrub_damaged else ""
    if care.scrub_percent == 100:
        return f"all, done {tell_time(now, moment(care.scrub_finished))}{found}"
    return f"{care.scrub_percent} % since {tell_time(now, moment(care.scrub_since))}{found}"


def _keys(keys: KeysState | None, show_time: Callable[[datetime], str]) -> str:
    if keys is None:
        return "unreadable"
    if keys.until is not None:
        return f"unlocked until {show_time(keys.until)}"
    return "locked" if keys.passphrase else "open"
