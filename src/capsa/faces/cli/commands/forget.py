"""`forget`: let snapshots go, by name or by rules."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from typing import Final

from capsa.api.snapshots.forget import size_to_free
from capsa.api.snapshots.operations import Snapshot, find_snapshots, forget_snapshots
from capsa.client.snapshots.lookup import StoredSnapshot as Found
from capsa.core.files.names import spellings
from capsa.core.snapshots.rules import KeepRules, KeptSnapshot, apply_rules, parse_keep_count, parse_keep_within
from capsa.core.snapshots.selector import find_exactly
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import UsageError
from capsa.faces.cli.commands.snapshots import names_of_devices, snapshot_as_json, snapshot_as_text
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen
from capsa.faces.cli.start import at_home

_PERIODS: Final = {"hourly": "hours", "daily": "days", "weekly": "weeks", "monthly": "months", "yearly": "years"}

EXPLANATION: Final = (
    "Give names or times (to the minute) of snapshots, or rules that say which to keep. A rule keeps the last snapshot "
    "of each hour, day and so on, for the last N that have one; a snapshot stays if any rule keeps it. The rules apply "
    "to each folder and each computer by itself, and spare snapshots that have a name. N may be 'unlimited'.\n\n"
    "Versions of files that only these snapshots showed go into the bin for seven days, unless they are current or "
    "retained. Versions that never were in a snapshot stay."
)
EXAMPLES: Final = (
    ("capsa forget --keep-daily 30 --keep-monthly 12 --dry-run", "show what these rules keep, and what they free"),
    ("capsa forget --keep-within 30d --prefix photos", "forget older snapshots of one folder"),
    ("capsa forget 'before the trip'", "forget one snapshot"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("snapshots", nargs="*", metavar="WHEN", help="names or times, as 'capsa snapshots' shows them")
    parser.add_argument("--keep-last", metavar="N", help="keep the last N snapshots")
    for name, periods in _PERIODS.items():
        parser.add_argument(f"--keep-{name}", metavar="N", help=f"keep the last one of each of N {periods}")
    parser.add_argument("--keep-within", metavar="TIME", help="keep all within this time before the newest: 30d, 1y")
    parser.add_argument("--prefix", metavar="PREFIX", help="only snapshots of this folder ('.': of everything)")
    parser.add_argument("--dry-run", action="store_true", help="show what would be forgotten, and forget nothing")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Forget the snapshots that are named, or that no rule keeps."""
    rules = _rules_of(options)
    async with at_home(options, keys=True, members=True) as context:
        found = await find_snapshots(context)
        judged = _judge(options.snapshots, rules, _below(options.prefix, found), context.clock.now())
        going = [each.snapshot for each in judged if not each.reasons]
        size = 0
        if options.dry_run:
            size = await size_to_free(context, going, [one for one in found if one not in going])
        elif going:
            await forget_snapshots(context, going)
        names = {} if screen.json else await names_of_devices(context)
    gone = "would be forgotten" if options.dry_run else "forgotten"
    for each in judged:
        snapshot = Snapshot.of(each.snapshot)
        screen.document({**snapshot_as_json(snapshot), "forgotten": not each.reasons, "kept_by": list(each.reasons)})
        what = f"kept: {', '.join(each.reasons)}" if each.reasons else gone
        screen.say(f"{snapshot_as_text(snapshot, names)}  {what}")
    freed = f", which frees up to {show_size(size)} in each copy" if options.dry_run and going else ""
    screen.say(f"{count_of(len(going), 'snapshot')} {gone}{freed}.")
    if options.dry_run:
        screen.document({"would_forget": len(going), "would_free": size})


def _below(prefix: str | None, found: Sequence[Found]) -> Sequence[Found]:
    if prefix is None:
        return found
    keys = ("",) if prefix == "." else spellings(prefix.rstrip("/"))
    # Two folders may differ only in their normal form: the first spelling that has snapshots is meant.
    return next((some for key in keys if (some := [one for one in found if one.prefix == key])), [])


def _rules_of(options: Namespace) -> KeepRules:
    counts = {
        name: parse_keep_count(number)
        for name in ("last", *_PERIODS)
        if (number := getattr(options, f"keep_{name}")) is not None
    }
    within = 0 if options.keep_within is None else parse_keep_within(options.keep_within)
    rules = KeepRules(**counts, within=within)
    if options.snapshots and rules:
        raise UsageError("Both snapshots and rules were given.", "Leave out one of them.")
    if not options.snapshots and not rules:
        raise UsageError("Nothing says which snapshots to keep.", "Give a rule such as --keep-daily 30, or name some.")
    return rules


def _judge(typed: Sequence[str], rules: KeepRules, found: Sequence[Found], now: float) -> Sequence[KeptSnapshot[Found]]:
    if not typed:
        return apply_rules(rules, found, now)
    named = {one.entry.key: one for one in (find_exactly(text, found, now) for text in typed)}
    return [KeptSnapshot(one, ()) for one in named.values()]
