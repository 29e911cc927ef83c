"""`capsa forget`: delete snapshots, by name or according to a retention policy.

The exit status is 2 if you give neither snapshots nor [keep rules](files.md#keep-rules).

JSON: the fields of `snapshots`, and `forgotten, kept_by[]` (the rules that keep the snapshot). With `--dry-run`, the
last line has `would_forget` and `would_free` (the bytes in each copy).
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.advice import at_terminal
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.core.files.names import Spellings, spellings
from capsa.core.snapshots.rules import KeepRules, parse_keep_count, parse_keep_within
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import UsageError
from capsa.frontends.cli.commands.snapshots import names_of_devices, snapshot_as_json, snapshot_as_text
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

_PERIODS: Final = {"hourly": "hours", "daily": "days", "weekly": "weeks", "monthly": "months", "yearly": "years"}

EXPLANATION: Final = (
    "Give either the snapshots to forget, by id, name or time (to the minute), or rules for which snapshots to keep. "
    "A rule such as --keep-daily N keeps the last snapshot of each of the last N days that have a snapshot. N may be "
    "'unlimited'. A snapshot is kept if any rule keeps it, and rules never forget a named snapshot. The rules apply "
    "separately to each folder and each computer; a computer is grouped with the computers that it replaced.\n\n"
    "File versions that were only in the forgotten snapshots are moved to the bin, unless they are current or "
    "retained. Versions that were never in a snapshot are kept."
)
EXAMPLES: Final = (
    (
        "capsa forget --keep-daily 30 --keep-monthly 12 --dry-run",
        "show which snapshots these rules keep, and how much space they free",
    ),
    (
        "capsa forget --keep-within 30d --prefix photos",
        "forget the snapshots of one folder, except for those of the last 30 days",
    ),
    ("capsa forget 'before the trip'", "forget one snapshot by its name"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "snapshots", nargs="*", metavar="WHEN", help="ids, names or times, as 'capsa snapshots' shows them"
    )
    add_rules(parser)
    parser.add_argument(
        "--prefix", metavar="PREFIX", help="only snapshots of this folder ('.': snapshots of everything)"
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="show what would be forgotten, without forgetting anything"
    )
    add_passphrase_options(parser)


def add_rules(parser: ArgumentParser) -> None:
    """Add the `--keep-*` options, which define the retention policy for snapshots."""
    parser.add_argument("--keep-last", metavar="N", help="keep the last N snapshots")
    for name, periods in _PERIODS.items():
        parser.add_argument(f"--keep-{name}", metavar="N", help=f"keep the last snapshot of each of N {periods}")
    parser.add_argument(
        "--keep-within",
        metavar="TIME",
        help="keep all snapshots this close to the newest, such as 30d or 1y; long pauses do not count",
    )


async def main(options: Namespace, screen: Screen) -> None:
    """Forget the snapshots that are named, or that no rule keeps."""
    rules, dry_run = _rules_of(options), options.dry_run
    async with connect_command(options, keys=True, members=True) as context:
        choice = SnapshotChoice(names=options.snapshots, folder=_folder_of(options.prefix))
        result = await forget_snapshots(
            context, choice, rules or None, preview=dry_run, measure=dry_run, check_copies=True
        )
        names = {} if screen.json else await names_of_devices(context)
    gone, count = "would be forgotten" if dry_run else "forgotten", len(result.forgotten)
    for snapshot, kept_by in result.judged:
        screen.document({**snapshot_as_json(snapshot), "forgotten": not kept_by, "kept_by": kept_by})
        what = f"kept: {', '.join(kept_by)}" if kept_by else gone
        screen.say(f"{snapshot_as_text(snapshot, names)}  {what}")
    freed = f", which frees up to {show_size(result.freed)} in each copy" if dry_run and count else ""
    screen.say(f"{count_of(count, 'snapshot')} {gone}{freed}.")
    if dry_run:
        screen.document({"would_forget": count, "would_free": result.freed})


def _folder_of(prefix: str | None) -> Spellings:
    return () if prefix is None else ("",) if prefix == "." else spellings(prefix.rstrip("/"))


def rules_of(options: Namespace) -> KeepRules:
    """Return the retention policy that the `--keep-*` options define. It is empty if none was given."""
    counts = {
        name: parse_keep_count(number)
        for name in ("last", *_PERIODS)
        if (number := getattr(options, f"keep_{name}")) is not None
    }
    within = 0 if options.keep_within is None else parse_keep_within(options.keep_within)
    return KeepRules(**counts, within=within)


def _rules_of(options: Namespace) -> KeepRules:
    rules = rules_of(options)
    if options.snapshots and rules:
        hint = at_terminal(
            "To apply the rules to one folder, write --prefix before its name. To forget a snapshot, give no rules."
        )
        raise UsageError("Both snapshots and rules were given.", hint)
    if not options.snapshots and not rules:
        raise UsageError("No snapshots and no rules were given.", "Name snapshots, or give a rule: --keep-daily 30.")
    return rules
