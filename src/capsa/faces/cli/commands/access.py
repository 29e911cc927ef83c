"""`access`: make, list or remove the keys by which programs reach files through S3, WebDAV and HTTP."""

from __future__ import annotations

from argparse import SUPPRESS, ArgumentParser, Namespace
from typing import Final
from urllib.parse import quote

from msgspec.structs import asdict

from capsa.api.home.connection import connect_home
from capsa.api.home.folder import Home
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.view.access_keys import AccessKeys, add_access_key, new_access_key
from capsa.core.access import AccessKey, KeyFacts, Right, parse_rights
from capsa.core.keystore.key_file import SealedKeystore
from capsa.core.text.quantities import show_seconds
from capsa.core.text.times import rfc3339
from capsa.faces.cli.homes import home_root
from capsa.faces.cli.options import add_common
from capsa.faces.cli.output import Json, Screen
from capsa.faces.cli.start import tell_of_silence
from capsa.faces.http.server import S3, WEBDAV
from capsa.faces.s3.setup import BUCKET_RULE, is_bucket_name, lines_to_paste

EXPLANATION: Final = (
    "A key reaches one folder, or all, through S3 ('capsa up --s3'), WebDAV ('capsa up --dav') and the HTTP API's "
    "routes for files. It holds on this computer alone. Folders that capsa backs up can only be read, so a "
    "key for writing to a folder that overlaps a backup is refused.\n\n"
    "Without the right to delete, a program destroys nothing: overwriting adds a version, and deleting only hides a "
    "file. 'capsa bin list' shows hidden files, and 'capsa rm -r --hidden' frees their space. It cannot rename "
    "either, which a drive in Finder or Explorer must.\n\n"
    "With the right to lock, it can retain files, which then fill other members' disks whatever you do: "
    "--longest-lock limits that.\n\n"
    "add shows the secret once, with the lines to paste for rclone, restic and the AWS tools. remove works at once."
)
EXAMPLES: Final = (
    ("capsa access add restic --folder backups", "make a key that can read and add files in one folder"),
    ("capsa access add rclone --all-folders --can read,add,delete --expires 30d", "one for all folders, for a month"),
    ("capsa access add nas --folder vault --can read,add,lock --longest-lock 90d", "one that can retain files"),
    ("capsa access list", "list the keys, without their secrets"),
    ("capsa access remove restic", "end a key; its files stay"),
)


def add_options(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", metavar="ACTION", required=True, help="add, list or remove")
    for name, summary, arguments in (
        ("add", "make a key for a program", _add_add),
        ("list", "list the keys for programs", lambda _: None),
        ("remove", "end a key at once", _add_remove),
    ):
        action = actions.add_parser(name, help=summary, description=f"{summary.capitalize()}.", allow_abbrev=False)
        arguments(action)
        add_common(action, home=SUPPRESS, json=SUPPRESS, quiet=SUPPRESS)


def _add_add(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="NAME", help="what to call the key, such as its program")
    where = parser.add_mutually_exclusive_group(required=True)
    where.add_argument("--folder", metavar="PREFIX", help="the only folder that it reaches; its first part is a bucket")
    where.add_argument("--all-folders", action="store_true", help="let it reach all your files")
    parser.add_argument(
        "--can", default="read,add", metavar="RIGHTS", help="some of read,add,delete,lock (default: read,add)"
    )
    parser.add_argument("--expires", metavar="TIME", help="end it after this time, or on this day (default: never)")
    parser.add_argument("--longest-lock", metavar="TIME", help="with the right to lock: for how long at most")


def _add_remove(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="NAME", help="the name or the id of the key")


async def main(options: Namespace, screen: Screen) -> None:
    """Make, list or remove keys."""
    home = Home.open(home_root(options))
    keys, now = AccessKeys(home.root), SystemClock().now()
    if options.action == "add":
        rights, limits = parse_rights(options.can), {"expires": options.expires, "longest_lock": options.longest_lock}
        key = new_access_key(options.name, options.folder, rights, **limits, now=now, entropy=SystemEntropy())
        async with connect_home(home.root, on_silent=tell_of_silence) as connection:
            warnings = await add_access_key(connection, key)
        _show_new(home, key, screen)
        for warning in warnings:
            screen.warn(warning)
    elif options.action == "remove":
        key = keys.remove(options.name)
        screen.document(_as_json(key))
        screen.say(f"The key {key.name} is removed. The files that it stored stay.")
    else:
        for key in (found := keys.all()):
            screen.document(_as_json(key))
            screen.result(f"{key.id}  {key.name}: {_allowed(key, now)}")
        if not found:
            screen.note("There are no keys for programs. 'capsa access add' makes one.")


def _show_new(home: Home, key: AccessKey, screen: Screen) -> None:
    s3, dav = S3.endpoint(home.root), WEBDAV.endpoint(home.root)
    drive = f"{dav.url}/{quote(key.folder and key.folder + '/')}" if dav.is_on else None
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
        if key.folder and not is_bucket_name(bucket := key.folder.partition("/")[0]):
            screen.note(f"Many clients of S3 refuse the bucket {bucket!r}: they want {BUCKET_RULE}.")
    if not s3.is_on and not dav.is_on:
        screen.note("S3 is off: run 'capsa stop', then 'capsa up --s3 127.0.0.1:4750'. For WebDAV, it is --dav.")
    if isinstance(home.keystore(), SealedKeystore):
        screen.note("Programs are refused while your keys are locked: see 'capsa unlock --unattended'.")


def _allowed(key: AccessKey, now: float) -> str:
    rights = ", ".join(right for right in Right if right in key.rights)
    lock = f" for up to {show_seconds(key.longest_lock)}" if key.longest_lock else ""
    end = f", {'until' if key.expires > now else 'but expired at'} {rfc3339(key.expires)}" if key.expires else ""
    return f"can {rights}{lock} in {key.folder or 'all folders'}{end}"


def _as_json(key: AccessKey) -> Json:
    return asdict(KeyFacts.of(key))
