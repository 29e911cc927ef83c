"""`capsa acknowledge`: clear a warning, by confirming that a change was intended or by accepting a loss.

To notice a mass change outside its own backups, the node needs unlocked keys. The command does not ask with `--json`,
or without a terminal.

JSON: `left` (the number of removed or changed files in other folders that are still reported); with `--lost-catalogs`,
`lost_catalogs[]` (the names of the computers); with `--unreadable-records`, `unreadable_records[]` (their paths within
the data directory); with `--bad-sectors`, `bad_sectors[]` (the names of the targets); with `--attributes`,
`attributes` (the number of files)

If conflicts were accepted, `conflicts` is their number.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from typing import Final

from capsa.advice import advise, at_terminal
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.warnings import Acknowledged, Topic, find_unreadable_records
from capsa.api.home.connection import CommandContext
from capsa.api.members.lost_catalogs import find_lost_catalogs
from capsa.api.snapshots.late import find_late_backups
from capsa.api.snapshots.listing import find_snapshots, list_snapshots
from capsa.api.targets.listing import ask_targets, warn_of_bad_sectors
from capsa.core.health.lost_catalogs import warn_of_lost_catalogs
from capsa.core.ids import format_id
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.errors import RefusedError, UsageError
from capsa.frontends.cli.keys.prompts import ask_whether, is_interactive
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "If at least half of your files, and more than twenty, are removed or changed within a day or two, 'capsa status' "
    "reports a mass change, because ransomware behaves like that. The alert ends when you restore the files or run "
    "this command. Run the command on each of your computers: a thief who has one of them cannot silence the "
    "others.\n\n"
    "What a new or stricter lifecycle rule of an S3 bucket expires counts as a change too, because a thief can set a "
    "rule. The command accepts the rules that the buckets have now, so that their expiry no longer counts.\n\n"
    "A backup that finds a mass change pins the previous snapshot, and 'capsa status' reports that change until you "
    "run this command. The command unpins the snapshots that this computer pinned, so that the keep rules apply to "
    "them again. Snapshots that another computer pinned stay until you run the command there, or forget them by id. "
    "The command also clears the warning about files that a backup could not read, or that changed while they were "
    "read.\n\n"
    "If two of your computers stored a file without knowing of each other's change, its versions are in conflict. "
    "The command accepts the current version, on all your computers. FOLDER may also be one file.\n\n"
    "The last backup of a replaced computer may arrive after you have restored an earlier one. Give its FOLDER to "
    "confirm that you have restored all that you need from its late backups.\n\n"
    "If the last catalog of a revoked computer cannot be found, 'capsa status' warns that files may be missing. "
    "--lost-catalogs ends that warning, and acknowledges nothing else. It deletes nothing: if a disk with the catalog "
    "turns up later, you can still add it.\n\n"
    "If a file in which this computer records warnings cannot be read, 'capsa status' reports a risk, and capsa "
    "deletes nothing that such a warning would protect. --unreadable-records discards those files, and acknowledges "
    "nothing else.\n\n"
    "If a target had bad sectors or other damage, 'capsa status' advises you to replace its disk. --bad-sectors "
    "ends that warning until further damage is found, and acknowledges nothing else.\n\n"
    "If a backup cannot store some extended attributes or ACLs, it exits with status 1, and 'capsa status' reports a "
    "risk. --attributes accepts that for the files and attributes that the last backup has found, and acknowledges "
    "nothing else.\n\n"
    "At a terminal, the command lists the warnings that it would end, and asks first."
)
EXAMPLES: Final = (
    ("capsa acknowledge", "acknowledge all removals and changes so far"),
    ("capsa acknowledge photos", "acknowledge only the changes in one folder"),
    ("capsa acknowledge --lost-catalogs", "accept the loss of a catalog"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="FOLDER", help="a stored folder (default: everything)")
    instead = parser.add_mutually_exclusive_group().add_argument
    instead("--lost-catalogs", action="store_true", help="accept that revoked computers' catalogs are lost")
    instead("--unreadable-records", action="store_true", help="discard the unreadable records of warnings and choices")
    instead("--bad-sectors", action="store_true", help="keep using targets that had bad sectors or other damage")
    instead("--attributes", action="store_true", help="do without the attributes that backups could not store")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Clear the warnings that the options select; by default, the warnings about removed and changed files."""
    if options.lost_catalogs:
        await _accept_lost_catalogs(options, screen)
    elif options.unreadable_records:
        await _discard_records(options, screen)
    elif options.bad_sectors:
        await _accept_bad_sectors(options, screen)
    elif options.attributes:
        await _accept_dropped_attributes(options, screen)
    else:
        await _accept_changes(options, screen)


async def _acknowledge(connection: CommandContext, options: Namespace, screen: Screen, *topics: Topic) -> Acknowledged:
    """Clear the warnings of the given topics, after asking for confirmation at a terminal.

    Scripts are not asked, and need no `--yes`.
    """

    async def ask(warnings: Sequence[str]) -> None:
        listed = "".join(f"  {one_line(warning)}\n" for warning in warnings)
        question = f"You are about to acknowledge:\n{listed}Acknowledge that? [y/N] "
        if not await ask_whether(question, connection.workers, instead="Give --yes."):
            raise RefusedError("Nothing was acknowledged.")

    asks = not options.yes and is_interactive(screen)
    return await acknowledge(connection, options.prefix, topics=topics, confirm=ask if asks else None)


async def _discard_records(options: Namespace, screen: Screen) -> None:
    if options.prefix:
        hint = at_terminal("Give --unreadable-records without FOLDER.")
        raise UsageError("It is not known which folder an unreadable record is about.", hint)
    async with connect_command(options, keys=True, members=True) as connection:
        files = (await _acknowledge(connection, options, screen, Topic.UNREADABLE_RECORDS)).unreadable_records
    screen.document({"unreadable_records": files})
    if files:
        advice = at_terminal("Back up again, and then see which warnings still apply: `capsa status`")
        screen.say(f"Discarded {count_of(len(files), 'unreadable record')}. {advice}")
    else:
        screen.say("There is no unreadable record to discard.")


async def _accept_bad_sectors(options: Namespace, screen: Screen) -> None:
    if options.prefix:
        hint = at_terminal("Give --bad-sectors without FOLDER.")
        raise UsageError("The bad sectors of all targets are acknowledged together.", hint)
    async with connect_command(options, keys=True) as connection:
        names = (await _acknowledge(connection, options, screen, Topic.BAD_SECTORS)).bad_sectors
    screen.document({"bad_sectors": names})
    if names:
        screen.say(f"The bad sectors of {one_line(join(names))} are acknowledged. Further ones will be reported.")
    else:
        screen.say("There is no bad sector to acknowledge.")


async def _accept_dropped_attributes(options: Namespace, screen: Screen) -> None:
    async with connect_command(options, keys=True) as connection:
        count = (await _acknowledge(connection, options, screen, Topic.ATTRIBUTES)).attributes
    screen.document({"attributes": count})
    if count:
        screen.say(f"The missing attributes of {count_of(count, 'file')} are accepted. Further ones will be reported.")
    else:
        screen.say("There is no missing attribute to acknowledge.")


async def _accept_lost_catalogs(options: Namespace, screen: Screen) -> None:
    if options.prefix:
        raise UsageError("A catalog belongs to a computer, not to a folder.", "Give --lost-catalogs without FOLDER.")
    async with connect_command(options, keys=True, members=True) as connection:
        computers = (await _acknowledge(connection, options, screen, Topic.LOST_CATALOGS)).lost_catalogs
        has_targets = bool(await ask_targets(connection))
    screen.document({"lost_catalogs": computers})
    if computers:
        screen.say(f"This computer no longer warns that files from {one_line(join(computers))} may be missing.")
        if has_targets:
            screen.note(
                "Run 'capsa target sync', so that a recovery from your targets does not report the loss either."
            )
    else:
        screen.say("There is no lost catalog to acknowledge.")


async def _accept_changes(options: Namespace, screen: Screen) -> None:
    async with connect_command(options, keys=True, members=True) as connection:
        outcome = await _acknowledge(connection, options, screen, Topic.CHANGES, Topic.CONFLICTS)
        left, conflicts = outcome.left, outcome.conflicts
        pinned = [one for one in await list_snapshots(connection) if one.pinned]
        lost, bad_sectors = await find_lost_catalogs(connection), await warn_of_bad_sectors(connection)
        late = await find_late_backups(connection, await find_snapshots(connection))
    theirs = [one for one in pinned if one.device != format_id(connection.home.node)]
    screen.document({"left": left, **({"conflicts": conflicts} if conflicts else {})})
    screen.say("All deletions and changes so far are acknowledged.")
    if conflicts:
        screen.say(f"Resolved {count_of(conflicts, 'conflict')}: the current versions stay, and no version is removed.")
    for one in theirs:
        stays = f"Another computer has pinned the snapshot {one.id[:ID_SHOWN]} of {one_line(one.prefix)}."
        remedy = advise("Run `capsa acknowledge` there or, if it is lost, `capsa forget {id}`.", id=one.id[:ID_SHOWN])
        screen.note(f"{stays} {remedy}")
    for folder in dict.fromkeys(one.prefix for one in late):
        command = advise("`capsa acknowledge {folder}`", folder=folder)
        screen.note(one_line(f"{folder} has a late backup, which only this command acknowledges: {command}"))
    for warning in (*warn_of_lost_catalogs(lost), *bad_sectors):
        screen.note(one_line(warning))
    for record in find_unreadable_records(connection.home.root):
        finding = record.finding()
        screen.note(one_line(f"{finding.message} {finding.remedy}"))
    if left:
        screen.note(f"Also removed or changed in other folders: {count_of(left, 'file')}. See 'capsa status'.")
