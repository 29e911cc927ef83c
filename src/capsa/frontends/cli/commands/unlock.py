"""`capsa unlock`: keep the owner's keys unlocked in the running node, so that commands need no passphrase.

The keys stay unlocked for 30 days at most. The exit status is 7 if you give `--keychain` and there is no keychain, or
if the node is not running and you give neither `--keychain` nor `--unattended`.

JSON: `unlocked, until`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.advice import advise
from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.unattended import CREDENTIAL, FILE_WARNING, choose_passphrase_file
from capsa.api.keystore.unlock import OPEN_SECONDS_MAX, unlock_home
from capsa.core.keystore.key_file import OpenKeystore
from capsa.core.text.quantities import parse_duration, show_seconds
from capsa.errors import UsageError
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.keys.passphrases import NO_PASSPHRASE, CommandUnlocker
from capsa.frontends.cli.options import PASSPHRASE, add_passphrase_options
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command
from capsa.shell import platform_wording

_OR_CREDENTIAL: Final = platform_wording(
    f", or give the node's service the systemd credential {CREDENTIAL} instead", on_windows=""
)
EXPLANATION: Final = (
    "While your keys are unlocked, commands do not ask for the passphrase. The running node keeps the keys in memory "
    "only, until the time is up, you run 'capsa lock', or the node stops.\n\n"
    "With --keychain, the keys are also stored in your desktop's keychain (Secret Service, the macOS Keychain, or "
    "Windows' Credential Manager) until you run 'capsa lock --keychain'. The node reads them from there to run "
    "scheduled backups. Commands still ask for the passphrase. This option needs no running node.\n\n"
    "On a computer without a desktop, --unattended lets the node read the file given with --passphrase-file whenever "
    f"it needs the keys, until you run 'capsa lock --unattended'. {FILE_WARNING} "
    "Keep the file on an encrypted or removable "
    f"disk{_OR_CREDENTIAL}.\n\n"
    f"{PASSPHRASE}"
)
EXAMPLES: Final = (
    ("capsa unlock", "unlock the keys for eight hours"),
    ("capsa unlock --keychain", "let the node run scheduled backups whenever you are logged in"),
    ("capsa unlock --unattended --passphrase-file /media/key/pass", "let the node run scheduled backups at any time"),
    (
        "capsa unlock --for 30m --passphrase-file pass.txt",
        "unlock the keys for half an hour, with the passphrase from a file",
    ),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--for", dest="time", default="8h", metavar="TIME", help="how long to keep the keys unlocked (default 8h)"
    )
    parser.add_argument(
        "--keychain", action="store_true", help="also store the keys in this computer's keychain, for scheduled backups"
    )
    parser.add_argument(
        "--unattended", action="store_true", help="let the node read the passphrase file for scheduled backups"
    )
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Unlock the keys in the running node for a limited time, or set up unlocking by keychain or passphrase file."""
    seconds = parse_duration(options.time)
    if seconds > OPEN_SECONDS_MAX:
        raise UsageError(f"--for takes at most {OPEN_SECONDS_MAX // 86400}d.", "Give a shorter time.")
    if options.unattended and options.keychain:
        raise UsageError("--keychain and --unattended cannot be combined.", "Leave out one of them.")
    unlocker = CommandUnlocker(options)
    if isinstance(DataDirectory.open(home_root(options)).keystore(), OpenKeystore):
        screen.document({"unlocked": True, "until": None})
        screen.say(f"{NO_PASSPHRASE} There is nothing to unlock.")
        return
    if options.unattended:
        if options.passphrase_file in (None, "-"):
            raise UsageError("--unattended needs a file with the passphrase.", "Add --passphrase-file FILE.")
        await choose_passphrase_file(DataDirectory.open(home_root(options)), options.passphrase_file)
        screen.document({"unlocked": False, "until": None, "unattended": True})
        screen.say(
            "The node reads the passphrase from that file for backups and programs, until 'capsa lock --unattended'."
        )
        screen.note(FILE_WARNING)
        return
    async with connect_command(options) as context:
        keys = await unlock_home(context, unlocker, options.time, keychain=options.keychain)
    screen.document({"unlocked": keys.unlocked, "until": keys.until})
    if not keys.unlocked and options.keychain:
        screen.say(
            advise("The keychain stores the keys for scheduled backups until you run `capsa lock --keychain`.").text
        )
        return
    screen.say(f"The keys are unlocked for {show_seconds(seconds)}, or until you run 'capsa lock' or the node stops.")
    if options.keychain:
        screen.say("The keychain stores them until you run 'capsa lock --keychain'.")
