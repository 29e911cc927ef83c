"""`capsa access`: create, list or revoke the access keys with which programs use S3, WebDAV and HTTP.

The node does not have to be running. `access add` exits with status 7 if the name or the id is taken, or if the access
key could write to a folder that overlaps a backup. The permission `lock` needs `--longest-lock`. `access remove` also
aborts the key's running uploads. It exits with status 4 if a host has not confirmed the removal of a
[shared key](cluster.md#shared-access-keys).

JSON: a line for each access key, with `name, id, folders[]` and the first of them as `folder` (both null for all
folders), `can[], created, expires, longest_lock` (in seconds), `shared` and `last_used`. `add` also prints `secret`
(null for an imported key), and the addresses `s3` and `dav` (each null if it is off). `remove` also prints
`unconfirmed[]`, the hosts that have not confirmed. `list` also prints a line with `public, read, list` for each
[public prefix](s3.md#public-reading).
"""

from __future__ import annotations

from argparse import SUPPRESS, ArgumentParser, Namespace
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import Final
from urllib.parse import quote

from msgspec.structs import asdict

from capsa.api.home.connection import CommandContext, connect_home
from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.unattended import can_open_unattended, open_unattended
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.view.access_keys import AccessKeys, add_access_key, new_access_key
from capsa.api.view.public import list_public_prefixes
from capsa.api.view.shared_keys import Spread, add_shared_key, describe_unconfirmed, list_shared_keys, remove_shared_key
from capsa.core.access import AccessKey, KeyFacts, Right, parse_rights
from capsa.core.text.quantities import show_seconds
from capsa.core.text.times import show_deadline, show_moment
from capsa.errors import CapsaError, LockedError, NotFoundError, UsageError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.inputs import read_text
from capsa.frontends.cli.options import add_common, add_passphrase_options
from capsa.frontends.cli.output import Json, Screen, safe_line
from capsa.frontends.cli.start import connect_command, report_unresponsive_node
from capsa.frontends.http.server import S3, WEBDAV, Endpoint
from capsa.frontends.s3.setup import BUCKET_RULE, is_bucket_name, lines_to_paste

EXPLANATION: Final = (
    "An access key lets a program reach some folders, or all folders, through S3 ('capsa up --s3'), WebDAV ('capsa up "
    "--dav') and the file routes of the HTTP API. An access key is valid only on this computer, unless you create it "
    "with --shared. Folders that capsa backs up are read-only for programs, so capsa refuses to create a key that "
    "could write to a folder that overlaps a backup.\n\n"
    "Without the delete permission, a program cannot destroy data: overwriting a file adds a version, and deleting a "
    "file only hides it. 'capsa bin list' shows the hidden files, and 'capsa rm -r --hidden' frees their space. "
    "Renaming also needs the delete permission, so grant it for a drive in Finder or Explorer.\n\n"
    "With the lock permission, a program can set retention periods. Retained files take space on other members' "
    "disks, and you cannot remove them before the period ends. --longest-lock limits that period.\n\n"
    "With the public permission, a program can set a bucket policy that lets everybody read objects through S3. "
    "'access list' shows what is public.\n\n"
    "'access add' shows the secret key only once, together with the settings for rclone, restic and the AWS "
    "tools. With --import, it takes over an id and a secret that a program has already.\n\n"
    "'access remove' revokes an access key immediately. For a shared key, it names the hosts that have not confirmed "
    "that. A removed key can never be restored, and its id cannot be imported again."
)
EXAMPLES: Final = (
    ("capsa access add restic --folder backups", "create an access key that can read and add files in one folder"),
    (
        "capsa access add rclone --all-folders --can read,add,delete --expires 30d",
        "create an access key for all folders that expires in a month",
    ),
    (
        "capsa access add nas --folder vault --can read,add,lock --longest-lock 90d",
        "create an access key that can set retention periods of up to 90 days",
    ),
    ("capsa access add app --folder films --shared", "create an access key that is valid on all your hosts"),
    (
        "capsa access add shop --folder images --folder invoices --import key.txt",
        "keep the id and the secret that a program used with another server, for two buckets",
    ),
    ("capsa access list", "list the access keys, without their secrets, and what is public"),
    ("capsa access remove restic", "revoke an access key; the files that it stored are kept"),
)
_S3_IS_OFF: Final = "S3 is off: run 'capsa stop', then 'capsa up --s3 127.0.0.1:4750'. For WebDAV, it is --dav."


def add_options(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", metavar="ACTION", required=True, help="add, list or remove")
    for name, summary, arguments in (
        ("add", "create an access key for a program", _add_add),
        ("list", "list the access keys, and what is public", lambda _: None),
        ("remove", "revoke an access key immediately", _add_remove),
    ):
        action = actions.add_parser(
            name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.", allow_abbrev=False
        )
        arguments(action)
        add_common(action, home=SUPPRESS, json=SUPPRESS, quiet=SUPPRESS)


def _add_add(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="NAME", help="a name for the access key, such as the program's name")
    where = parser.add_mutually_exclusive_group(required=True)
    where.add_argument(
        "--folder",
        metavar="PREFIX",
        action="append",
        help="limit access to this folder, whose first part is the S3 bucket; can be repeated",
    )
    where.add_argument("--all-folders", action="store_true", help="allow access to all your files")
    parser.add_argument(
        "--can",
        default="read,add",
        metavar="RIGHTS",
        help="permissions, from read,add,delete,lock,public (default: read,add)",
    )
    parser.add_argument("--expires", metavar="TIME", help="expire after this duration or on this day (default: never)")
    parser.add_argument(
        "--longest-lock", metavar="TIME", help="the longest retention period that the lock permission allows"
    )
    parser.add_argument("--shared", action="store_true", help="make the key valid on all your hosts, not only this one")
    parser.add_argument(
        "--import",
        dest="key_file",
        metavar="FILE",
        help="use the id and the secret on the two lines of this file, or of stdin for -",
    )
    add_passphrase_options(parser)


def _add_remove(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="NAME", help="the name or id of the access key")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Create, list or revoke access keys."""
    home = DataDirectory.open(home_root(options))
    if options.action == "remove":
        return await _remove(home, options, screen)
    if options.action == "add":
        await _add(home, options, screen)
    else:
        await _list(home, screen)
    return Exit.DONE


async def _add(home: DataDirectory, options: Namespace, screen: Screen) -> None:
    key = new_access_key(
        options.name,
        options.folder,
        parse_rights(options.can),
        expires=options.expires,
        longest_lock=options.longest_lock,
        shared=options.shared,
        imported=None if options.key_file is None else read_text(options.key_file),
        now=SystemClock().now(),
        entropy=SystemEntropy(),
    )
    is_imported = options.key_file is not None
    if is_imported:
        _check_buckets(key)
    async with connect_command(options, keys=key.is_shared or is_imported, members=key.is_shared) as connection:
        if key.is_shared:
            added = await add_shared_key(connection, key)
            warnings = list(added.warnings)
            if added.unconfirmed:
                warnings.append(f"These hosts get the key when they answer again: {', '.join(added.unconfirmed)}.")
        else:
            warnings = await add_access_key(await _unlocked_if_possible(connection), key)
        stays_unlocked = await can_open_unattended(connection)
    (_show_imported if is_imported else _show_new)(home, key, screen)
    if not stays_unlocked:
        screen.note("Programs are refused while your keys are locked: see 'capsa unlock --unattended'.")
    for warning in warnings:
        screen.warn(safe_line(warning))


def _check_buckets(key: AccessKey) -> None:
    """Refuse the usual typing errors in the folders of an imported key, whose id could not be imported again."""
    for folder in key.folders:
        if "*" in folder or not is_bucket_name(folder.partition("/")[0]):
            raise UsageError(
                f"{folder} is neither the name of a bucket nor a folder in one.",
                "Give each bucket or folder its own --folder, without a wildcard.",
            )


async def _unlocked_if_possible(connection: CommandContext) -> CommandContext:
    with suppress(LockedError):
        return replace(connection, opened=connection.opened or await open_unattended(connection))
    return connection


async def _remove(home: DataDirectory, options: Namespace, screen: Screen) -> Exit:
    keys = AccessKeys(home.root)
    shared = None
    if keys.has_name(options.name):
        shared = await _read_catalog(home, screen, "Shared access keys", list_shared_keys)
    try:
        removal = Spread(keys.remove(options.name, shared or ()), unconfirmed=())
    except NotFoundError:
        removal = await _remove_shared(options)
    screen.document({**_as_json(removal.key), "unconfirmed": removal.unconfirmed})
    screen.say(f"The access key {removal.key.name} is removed. The files that it stored are kept.")
    if removal.unconfirmed:
        screen.warn(safe_line(f"{describe_unconfirmed(removal)} Repeat this command to ask them again."))
        return Exit.FEWER_COPIES
    return Exit.DONE


async def _remove_shared(options: Namespace) -> Spread:
    try:
        async with connect_command(options, keys=True, members=True) as connection:
            return await remove_shared_key(connection, options.name)
    except LockedError as error:
        raise NotFoundError(
            f"No local access key has this name, and shared access keys were not looked at. {error.message}",
            error.advice,
        ) from None


async def _list(home: DataDirectory, screen: Screen) -> None:
    keys, now = AccessKeys(home.root), SystemClock().now()
    shared = await _read_catalog(home, screen, "Shared access keys", list_shared_keys)
    for key in (found := [*keys.all(), *(shared or ())]):
        last_use = keys.last_use(key)
        screen.document(asdict(KeyFacts.of(key, last_use)))
        use = f"last used here about {show_moment(last_use)}" if last_use else "no use recorded here"
        screen.result(f"{key.id}  {key.name}: {_allowed(key, now)}; {use}")
        if key.is_shared and keys.is_noted(key.id):
            screen.warn(
                f"The removal of {key.name} was lost with a host, so other hosts may accept it. Remove it again."
            )
    for prefix in await _read_catalog(home, screen, "Public objects", list_public_prefixes) or ():
        screen.document(asdict(prefix))
        actions = " and ".join(
            word for word, is_allowed in (("read", prefix.read), ("list", prefix.list)) if is_allowed
        )
        screen.result(safe_line(f"public  Everybody can {actions} {prefix.public}* through S3."))
    if not found:
        kind = "local access keys" if shared is None else "access keys"
        screen.note(f"There are no {kind}. 'capsa access add' creates one.")


async def _read_catalog[T](
    home: DataDirectory, screen: Screen, what: str, read: Callable[[CommandContext], Awaitable[list[T]]]
) -> list[T] | None:
    """Return what a function reads from the catalog, or None after a warning. This asks for no passphrase."""
    try:
        async with connect_home(home.root, on_silent=report_unresponsive_node) as connection:
            return await read(replace(connection, opened=await open_unattended(connection)))
    except CapsaError as error:
        screen.warn(f"{what}, if you have any, were not looked at. {error.message}")
        return None


def _show_imported(home: DataDirectory, key: AccessKey, screen: Screen) -> None:
    s3, dav = S3.endpoint(home.root), WEBDAV.endpoint(home.root)
    screen.document({**_as_json(key), "secret": None, "s3": s3.url if s3.is_on else None, "dav": _drive_url(key, dav)})
    screen.say(f"The key {key.name} has the imported id {key.id}, and {_allowed(key, key.created)}.")
    if key.secret == key.id:
        screen.warn("The secret of this key is the same as its id, which is not kept secret. Replace the key soon.")
    if not s3.is_on and not dav.is_on:
        screen.note(_S3_IS_OFF)


def _drive_url(key: AccessKey, dav: Endpoint) -> str | None:
    """Return the address at which a key sees its folders through WebDAV; None if WebDAV is off."""
    folder = f"{key.folders[0]}/" if len(key.folders) == 1 else ""
    return f"{dav.url}/{quote(folder)}" if dav.is_on else None


def _show_new(home: DataDirectory, key: AccessKey, screen: Screen) -> None:
    s3, dav = S3.endpoint(home.root), WEBDAV.endpoint(home.root)
    drive = _drive_url(key, dav)
    screen.document({**_as_json(key), "secret": key.secret, "s3": s3.url if s3.is_on else None, "dav": drive})
    screen.say(f"The key {key.name} {_allowed(key, key.created)}. Its secret is shown only now.")
    screen.result(f"id      {key.id}")
    screen.result(f"secret  {key.secret}")
    if drive is not None:
        screen.say(f"WebDAV is at {drive}. Log in with the user name {key.id}, and the secret as password.")
        if dav.outside:
            screen.say(f"Other devices find it at {' or '.join(drive.replace(dav.url, url) for url in dav.outside)}.")
        if dav.certificate:
            screen.say(f"Other devices must trust the certificate {dav.certificate}.")
        if Right.DELETE not in key.rights and Right.ADD in key.rights:
            screen.note("This key cannot rename: Finder, Explorer and editors need one with --can read,add,delete.")
    if s3.is_on or not dav.is_on:
        for line in lines_to_paste(key, s3):
            screen.say(line)
        for bucket in sorted({folder.partition("/")[0] for folder in key.folders}):
            if not is_bucket_name(bucket):
                screen.note(f"Many clients of S3 refuse the bucket {bucket!r}: they want {BUCKET_RULE}.")
    if not s3.is_on and not dav.is_on:
        screen.note(_S3_IS_OFF)


def _allowed(key: AccessKey, now: float) -> str:
    lock = f"lock for up to {show_seconds(key.longest_lock)}" if key.longest_lock else "lock"
    rights = ", ".join(lock if right is Right.LOCK else right.verb for right in Right if right in key.rights)
    end = f", {'until' if key.expires > now else 'but expired at'} {show_deadline(key.expires)}" if key.expires else ""
    hosts = " on all your hosts" if key.is_shared else ""
    return f"can {rights} in {', '.join(key.folders) or 'all folders'}{hosts}{end}"


def _as_json(key: AccessKey) -> Json:
    return asdict(KeyFacts.of(key))
