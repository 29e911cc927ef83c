"""Formatting of file versions and their copies as text and JSON, shared by all commands."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import asdict

from capsa.api.catalog.listing import read_link
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import AwayLine
from capsa.api.results import Copies, VersionCopies, file_of, remote_copies
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import Kind
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of, show_age, show_size
from capsa.core.text.times import rfc3339, show_deadline, show_moment, show_return_day
from capsa.errors import CapsaError
from capsa.frontends.cli.output import Json, one_line, safe_line
from capsa.suppression import suppress_and_log

ID_SHOWN: Final = 10
"""The number of characters of a version's id that are displayed."""
_NAMED_MAX: Final = 3


def file_as_json(version: VersionEntry, copies: VersionCopies | None = None) -> dict[str, object]:
    """Convert a file version to the JSON object that `ls` and `info` print."""
    fields = asdict(file_of(version, copies, with_id=False))
    del fields["offloaded"], fields["version"], fields["safe_on_targets"]
    if not fields["conflict"]:
        del fields["conflict"]
    return fields


def show_mtime(version: VersionEntry) -> str:
    """Format the modification time that a file had when it was stored."""
    return show_moment(version.mtime_ns / 1e9)


def show_retention(version: VersionEntry) -> str:
    """Format the end of a version's retention period, before which it cannot be removed; empty if it has none."""
    return show_deadline(version.retain_until) if version.retain_until else ""


def show_size_of(version: VersionEntry) -> str:
    """Format the size of a regular file, or return the kind of any other entry, such as "link" or "folder"."""
    return show_size(version.size) if version.kind is Kind.FILE else version.kind.name.lower()


async def show_target(context: CommandContext, version: VersionEntry) -> str:
    """Return the suffix for a path in a listing: " -> TARGET" for a link (`?` if unreadable), or "/" for a folder."""
    if version.kind is Kind.LINK:
        with suppress_and_log(CapsaError, reason="The listing shows a question mark as the link's target."):
            return f" -> {one_line(await read_link(context, version))}"
        return " -> ?"
    return SEPARATOR if version.kind is Kind.FOLDER else ""


def show_copies(copies: Copies | VersionCopies, away: Sequence[AwayLine] = (), *, local: bool = True) -> str:
    """Format a number of copies, as in `1 of 3 remote copies` or `3 remote copies, 2 offline for 3 h (Ben, Cleo)`.

    Like `--copies`, the text counts only remote copies. `local` says whether the given numbers include a local copy.
    """
    remote = remote_copies(copies, local=local)
    shown = count_of(remote.wanted, "remote copy", "remote copies") if remote.wanted else "no remote copies"
    shown = shown if remote.complete else f"{remote.durable} of {shown}"
    return f"{shown}, {remote.offline} offline{show_away(away, remote.offline)}" if remote.offline else shown


def show_version_copies(copies: VersionCopies) -> str:
    """Format the number of remote copies of a file version, or "on a target" if a backup target protects it."""
    if copies.is_safe_on_targets:
        return "on a target"
    return show_copies(copies, copies.away, local=not copies.offloaded)


def show_unreadable(durable: int) -> str:
    """Return a remark that offline nodes must come back if a file has no complete copy; otherwise an empty string."""
    return "" if durable else " until nodes that have it are back"


def show_away(away: Sequence[AwayLine], offline: int = 0) -> str:
    """Format which nodes are offline and how long: ` for 3 h (Ben, Cleo)`, or `: Ben for 3 h, Cleo for 5 min`.

    `offline` is the number of offline copies. If there are more nodes than that, each has only some of the blocks, and
    the text is ` (Ben or Cleo)`.
    """
    ages = [_age(line) for line in away[:_NAMED_MAX]]
    names = [safe_line(line.name) or format_id(line.node)[:12] for line in away[:_NAMED_MAX]]
    more = f" and {len(away) - _NAMED_MAX} more" if len(away) > _NAMED_MAX else ""
    if 0 < offline < len(away):
        return f" ({' or '.join(names)}{' or others' if more else ''})"
    if len(set(ages)) > 1:
        return f": {', '.join(f'{name}{age}' for name, age in zip(names, ages, strict=True))}{more}"
    return f"{ages[0]} ({', '.join(names)}{more})" if ages else ""


def show_absent_holders(away: Iterable[AwayLine]) -> str:
    """Return the sentence that some copies are on nodes that do not answer."""
    nodes = sorted(away, key=lambda line: -line.seconds)
    are = "is" if len(nodes) == 1 else "are"
    return f"Some copies are on {count_of(len(nodes), 'node')} that {are} offline{show_away(nodes)}."


def away_as_json(line: AwayLine, now: float) -> Json:
    """Convert an offline node to JSON: when it was last seen, and how many of this computer's blocks it holds."""
    return {
        "node": format_id(line.node),
        "name": line.name,
        "seen": rfc3339(now - line.seconds) if line.seconds >= 0 else None,
        "blocks": line.blocks,
        "away_until": rfc3339(line.until) if line.until else None,
    }


def _age(line: AwayLine) -> str:
    if line.until:
        return f" until {show_return_day(line.until)}"
    return f" for {show_age(max(line.seconds, 1.0))}" if line.seconds >= 0 else " since before this node started"
