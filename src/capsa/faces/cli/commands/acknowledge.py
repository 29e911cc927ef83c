"""`acknowledge`: confirm that a mass change was intended, or accept a lost catalog, which clears its alert."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.backup.mass_changes import confirm_changes
from capsa.api.catalog.conflicts import acknowledge_conflicts
from capsa.api.members.lost_catalogs import acknowledge_lost_catalogs, find_lost_catalogs
from capsa.api.snapshots.late import find_late_backups
from capsa.api.snapshots.listing import find_snapshots, list_snapshots
from capsa.api.targets.listing import ask_targets
from capsa.core.health.lost_catalogs import warn_of_lost_catalogs
from capsa.core.ids import format_id
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.errors import UsageError
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen, one_line
from capsa.faces.cli.start import at_home
from capsa.shell import quote

EXPLANATION: Final = (
    "If at least half of your files, and more than twenty, are removed or changed within a day or two, 'capsa status' "
    "reports a mass change, because ransomware behaves like that. The alert ends when you restore the files or run "
    "this command. Run the command on each of your computers: a thief who has one of them cannot silence the "
    "others.\n\n"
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
    "turns up later, you can still add it."
)
EXAMPLES: Final = (
    ("capsa acknowledge", "acknowledge all removals and changes so far"),
    ("capsa acknowledge photos", "acknowledge only the changes in one folder"),
    ("capsa acknowledge --lost-catalogs", "accept the loss of a catalog"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="FOLDER", help="a stored folder (default: everything)")
    parser.add_argument("--lost-catalogs", action="store_true", help="accept that revoked computers' catalogs are lost")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Accept the lost catalogs, or the removals and changes so far."""
    if options.lost_catalogs:
        await _accept_lost_catalogs(options, screen)
    else:
        await _accept_changes(options, screen)


async def _accept_lost_catalogs(options: Namespace, screen: Screen) -> None:
    if options.prefix:
        raise UsageError("A catalog belongs to a computer, not to a folder.", "Give --lost-catalogs without FOLDER.")
    async with at_home(options, keys=True, members=True) as connection:
        computers = await acknowledge_lost_catalogs(connection)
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
    async with at_home(options, keys=True, members=True) as connection:
        left = await confirm_changes(connection, options.prefix)
        conflicts = await acknowledge_conflicts(connection, options.prefix)
        pinned = [one for one in await list_snapshots(connection) if one.pinned]
        lost = await find_lost_catalogs(connection)
        late = await find_late_backups(connection, await find_snapshots(connection))
    theirs = [one for one in pinned if one.device != format_id(connection.home.node)]
    screen.document({"left": left, **({"conflicts": conflicts} if conflicts else {})})
    screen.say("All deletions and changes so far are acknowledged.")
    if conflicts:
        screen.say(f"Resolved {count_of(conflicts, 'conflict')}: the current versions stay, and no version is removed.")
    for one in theirs:
        stays = f"Another computer has pinned the snapshot {one.id[:ID_SHOWN]} of {one_line(one.prefix)}."
        screen.note(f"{stays} Run 'capsa acknowledge' there or, if it is lost, 'capsa forget {one.id[:ID_SHOWN]}'.")
    for folder in dict.fromkeys(one.prefix for one in late):
        command = f"capsa acknowledge {quote(folder)}"
        screen.note(one_line(f"{folder} has a late backup, which only this command acknowledges: {command}"))
    for warning in warn_of_lost_catalogs(lost):
        screen.note(one_line(warning))
    if left:
        screen.note(f"Also removed or changed in other folders: {count_of(left, 'file')}. See 'capsa status'.")
