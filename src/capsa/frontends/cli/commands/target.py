"""`capsa target`: manage the disks, shares, servers and buckets that hold a complete copy of this computer's files.

`target add` exits with status 7 if the target belongs to somebody else, or is a clone of a connected target. Its
`--parity` also applies to an existing target. `target sync --drop-removed` needs your keys. `target remove` first
reads the other copies of this target's data, fetches the data that has no other intact copy within reach, and keeps the
target if that fails. `target import` exits with status 4 if blocks were left out because of the owner's quota, and 5 if
the target has damaged files or lacks blocks.

JSON:

- `list`, `remove`: `id, name, location, updated, current, present, busy, overdue, same_disk, size, only_there,
  bin_days, failure, sentence, may_lack_inherited, kind, condition, files, lacks[], parity, corrected_sectors,
  objects_without_parity, parity_advice`. `kind` is `folder`, `s3`, `sftp`, `rclone` or `unknown`. `condition` is
  `present`, `absent`, `unreadable`, `damaged` or `emptied`. `files` is the number of current files that the target has,
  or null if they are not counted. `lacks[]` has the ids of the snapshots that the target lacks, or is null while the
  keys are locked.
- `add`, `sync`: `target{…}` for a new target, and then for each target `update{id, name, state, copied, repaired,
  freed, failure, advice, same_disk, is_disk, elsewhere, may_lack_inherited, lacks_other_computers, warnings[],
  corrected_sectors, parity_advice, silent_servers[]}`. Here, `corrected_sectors` counts only those that this update has
  found. `state` is `current`, `absent` or `failed`. `silent_servers[]` names the other servers that did not answer.
- `import`: `size` (the bytes that were imported), `left_out` (the number of blocks for which there was no space),
  `unreadable` (the number of blocks that were damaged or missing on the target), `warnings`.
"""

from __future__ import annotations

from argparse import SUPPRESS, ArgumentParser, Namespace
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from capsa.api.backup.jobs.targets import find_left_behind, stop_using_target, use_target
from capsa.api.backup.targets import sync_targets
from capsa.api.health.backups import targets_left_behind
from capsa.api.home.connection import CommandContext
from capsa.api.keystore.unlock import only_unlocked, unlock_with
from capsa.api.targets.listing import ask_targets, list_targets, warn_of_bad_sectors
from capsa.api.targets.tasks import import_target
from capsa.core.health.space import is_out_of_space
from capsa.core.target_kinds import FORMS, kind_of
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import LockedError, NotFoundError, RefusedError
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.inputs import whole_number
from capsa.frontends.cli.keys.passphrases import CommandUnlocker
from capsa.frontends.cli.keys.prompts import ask_whether, is_interactive
from capsa.frontends.cli.options import add_common, add_passphrase_options
from capsa.frontends.cli.output import Screen, safe_line
from capsa.frontends.cli.space import show_shortages
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.targets import add_bucket_options, bucket_arguments_of, show_added, show_updates

EXPLANATION: Final = (
    "A target holds a complete, encrypted copy of this computer's files and snapshots. It can be in a folder, in an S3 "
    "bucket, on a server with SSH, or in any cloud storage that rclone supports. "
    "A target needs no node, and the 24 recovery words are enough to recover everything from it (see "
    "'capsa recover --from'). Every backup updates the connected targets, and a running node updates a disk when it "
    "is plugged in. A disk is recognised wherever it is mounted, and you can rotate several disks.\n\n"
    "'target add' creates a target in an existing folder, or uses the target that is already there, and copies your "
    "data to it.\n\n"
    "'target sync' updates targets now. It exits with status 1 if an update fails, if a target that you name is not "
    "connected, or if no target is connected.\n\n"
    "'target remove' stops using a target, and deletes nothing from it. It also forgets a target of a lost "
    "computer, which 'capsa status' reports until you add or remove it.\n\n"
    "'target import' is run on a friend's computer. The friend's running node reads the copies that it should hold "
    "from your disk, so that a large first backup does not have to cross the network. The import needs none of your "
    "keys."
)
EXAMPLES: Final = (
    ("capsa target add /media/usb --name USB-1", "copy all your files to a disk, now and after each backup"),
    ("capsa target add s3://backups/ann --region eu-west-1 --credentials key", "use an S3 bucket as a target"),
    ("capsa target add sftp://ann@nas/srv/backups", "use a folder on a server with SSH"),
    ("capsa target add rclone:drive:backups", "use a folder on the remote 'drive' of your rclone configuration"),
    ("capsa target list", "show whether each target is up to date"),
    ("capsa target sync --check", "verify all data on the targets, and repair damage"),
    ("capsa target remove USB-1", "stop updating a target; its data stays on it"),
    ("capsa target import /media/usb", "on a friend's computer: import your copies from the disk"),
)


def add_options(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(
        dest="action", metavar="ACTION", required=True, help="add, list, sync, remove or import"
    )
    for name, summary, arguments in (
        ("add", "add a folder, a server or cloud storage as a target, and copy your data to it", _add_add),
        ("list", "list the targets, and whether each is up to date", lambda _: None),
        ("sync", "update the connected targets", _add_sync),
        ("remove", "stop using a target", _add_remove),
        ("import", "import another member's copies from their target", _add_place),
    ):
        action = actions.add_parser(
            name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.", allow_abbrev=False
        )
        arguments(action)
        add_common(action, home=SUPPRESS, json=SUPPRESS, quiet=SUPPRESS)


def _add_place(parser: ArgumentParser) -> None:
    parser.add_argument("place", metavar="PLACE", help=f"the location of the target: {FORMS}")
    add_bucket_options(parser)


def _add_add(parser: ArgumentParser) -> None:
    _add_place(parser)
    parser.add_argument(
        "--name", default="", metavar="NAME", help="a name for the target (default: the name of its folder)"
    )
    parser.add_argument("--bin-days", metavar="N", help="days for which a new target keeps removed files (default: 30)")
    parser.add_argument(
        "--parity",
        choices=("on", "off"),
        help="whether a folder gets parity against bad sectors (default: on, or your last choice)",
    )
    parser.add_argument("--yes", action="store_true", help="do not ask before using the target of a lost computer")
    add_passphrase_options(parser)


def _add_sync(parser: ArgumentParser) -> None:
    parser.add_argument("names", nargs="*", metavar="NAME", help="the targets to update (default: all)")
    parser.add_argument("--check", action="store_true", help="verify all data on the targets, and repair damage")
    parser.add_argument(
        "--drop-removed",
        action="store_true",
        help="let a full target give up its copies of the files that you have removed, or renamed and changed",
    )
    add_passphrase_options(parser)


def _add_remove(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="NAME", help="the name or id of the target")
    parser.add_argument(
        "--force", action="store_true", help="remove the target even if data that only it holds cannot be fetched"
    )
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit | None:
    """Add, list, update, remove or import a target."""
    needs_keys = options.action == "add" or (options.action == "sync" and bool(options.drop_removed))
    needs_keys |= options.action in ("sync", "remove") and bool(options.passphrase_file)
    async with connect_command(options, keys=needs_keys, members=options.action in ("add", "sync")) as connection:
        if options.action == "add":
            days = None if options.bin_days is None else whole_number(options.bin_days, "--bin-days")
            parity = None if options.parity is None else options.parity == "on"
            await _confirm_inherited(connection, options, screen)
            added = await use_target(
                connection, options.place, bucket_arguments_of(options), name=options.name, bin_days=days, parity=parity
            )
            show_added(added, screen)
            if parity is not None:
                screen.note(safe_line(f"Parity is {options.parity} for new data on {added.target.name}."))
            return await _sync(connection, [added.target.id], screen)
        if options.action == "sync":
            opened = connection if needs_keys else await _with_keys_if_unlocked(connection)
            return await _sync(opened, options.names, screen, check=options.check, drop_removed=options.drop_removed)
        if options.action == "list":
            await _list(await _with_keys_if_unlocked(connection), screen)
        elif options.action == "remove":
            await _remove(connection if needs_keys else await _with_keys_if_unlocked(connection), options, screen)
        else:
            return await _import(connection, options, screen)
    return None


async def _confirm_inherited(connection: CommandContext, options: Namespace, screen: Screen) -> None:
    """Ask for confirmation before adding a backup target whose location comes from a revoked computer's record."""
    if options.yes or not is_interactive(screen) or not (target := find_left_behind(connection, options.place)):
        return
    location = f"{options.place} at {options.endpoint}" if options.endpoint else options.place
    question = f"{target.computer} recorded the target {location}. Is it yours, and should backups go there? [y/N] "
    if not await ask_whether(safe_line(question), connection.workers, instead="Give --yes."):
        raise RefusedError("The target was not added.")


async def _with_keys_if_unlocked(connection: CommandContext) -> CommandContext:
    """Return the context with the owner's keys unlocked, or unchanged if unlocking would need a passphrase."""
    with suppress(LockedError):
        return replace(connection, opened=await unlock_with(only_unlocked)(connection.home, connection.link))
    return connection


async def _sync(
    connection: CommandContext, names: Sequence[str], screen: Screen, *, check: bool = False, drop_removed: bool = False
) -> Exit | None:
    with Progress(screen, "target") as progress:
        updates = await sync_targets(connection, names, check=check, drop_removed=drop_removed, progress=progress)
    if not updates:
        raise NotFoundError("This computer has no target.", "Add one with 'capsa target add FOLDER'.")
    is_all_absent = all(one.state == "absent" for one in updates)
    wanted = [one.id for one in updates if names or is_all_absent]
    show_updates(updates, wanted, screen)
    if any(is_out_of_space(one.name, one.failure) for one in updates):
        await show_shortages(connection, screen)
    for update in updates:
        screen.document({"update": update})
    return Exit.FAILED if any(one.state == "failed" or (one.state == "absent" and wanted) for one in updates) else None


async def _list(connection: CommandContext, screen: Screen) -> None:
    targets = await list_targets(connection)
    for target in targets:
        screen.document(target)
        only = f", {show_size(target.only_there)} of it only there" if target.only_there else ""
        parity = "; parity is off" if kind_of(target.location).has_parity and not target.parity else ""
        facts = f"{show_size(target.size)}{only}; {target.sentence}{parity}"
        screen.report(safe_line(f"{target.name}  {target.location}  {facts}"))
        if target.failure:
            screen.warn(target.failure)
        if target.parity_advice:
            screen.note(safe_line(target.parity_advice))
    for warning in await warn_of_bad_sectors(connection):
        screen.warn(warning)
    for other in targets_left_behind(connection.home.root, await ask_targets(connection)):
        screen.warn(f"{other.sentence} {other.advice}")
    if not targets:
        screen.note("This computer has no target. 'capsa target add FOLDER' makes one.")


async def _remove(connection: CommandContext, options: Namespace, screen: Screen) -> None:
    async def unlock() -> CommandContext:
        return replace(connection, opened=await CommandUnlocker(options)(connection.home, connection.link))

    with Progress(screen, "target") as progress:
        target = await stop_using_target(
            connection, options.name, unlock, force=options.force, progress=progress, on_warning=screen.warn
        )
    screen.document(target)
    screen.say(safe_line(f"{target.name} is no longer updated. Nothing was deleted from it."))


async def _import(connection: CommandContext, options: Namespace, screen: Screen) -> Exit | None:
    with Progress(screen, "import") as progress:
        done = await import_target(connection, options.place, bucket_arguments_of(options), progress)
    screen.document(done)
    screen.say(f"This computer took {show_size(done.size)}. The owner's node sends only what is still missing.")
    if done.left_out:
        screen.warn(
            f"There is no space for {count_of(done.left_out, 'further block')}: see 'capacity' and 'owner_limit'."
        )
    for warning in done.warnings:
        screen.warn(warning)
    if done.warnings:
        return Exit.INTEGRITY
    return Exit.FEWER_COPIES if done.left_out else None
