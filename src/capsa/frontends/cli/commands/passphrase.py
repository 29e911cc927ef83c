"""`capsa passphrase`: set, change or remove the passphrase that encrypts the owner's keys. The keys stay the same.

`--phrase-file` and `--kit` imply `--forgotten`. Wrong recovery words change nothing, and the exit status is 2.
`capsa recover` in your existing data directory also sets a new passphrase, if you give one that does not unlock the
keys.

The keychain, and a passphrase that capsa has saved for scheduled backups, keep working after a change. If the node gets
the passphrase from a file of your own, a variable or a credential, the command warns you to update it.

JSON: `passphrase` (whether the keys now have a passphrase)
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from contextlib import closing
from typing import Final

from capsa.advice import at_terminal
from capsa.api.home.folder import DataDirectory, note_words_shown
from capsa.api.keystore.kit import read_own_words
from capsa.api.keystore.new_passphrase import set_passphrase
from capsa.api.runtime import ThreadWorkers
from capsa.core.keystore.key_file import check_new_passphrase
from capsa.errors import UsageError
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.inputs import read_text
from capsa.frontends.cli.keys.passphrases import NO_PASSPHRASE, CommandUnlocker, ask_new_passphrase
from capsa.frontends.cli.keys.prompts import ask_words, can_prompt
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.runner import run

_NO_TERMINAL_HINT: Final = "Give --new-passphrase-file, or --remove to store the keys unencrypted."

EXPLANATION: Final = (
    "The passphrase encrypts your keys on this computer. Changing it does not change the keys or the stored files. "
    "Earlier copies of the data directory can still be unlocked with the old passphrase.\n\n"
    "If you have forgotten the passphrase, --forgotten asks for your 24 recovery words instead. That also repairs a "
    "damaged or missing keystore. It needs neither your backups nor another computer, and the node may keep running."
)
EXAMPLES: Final = (
    ("capsa passphrase", "ask for the old passphrase, and then twice for the new one"),
    ("capsa passphrase --forgotten", "ask for the 24 recovery words, and then twice for the new passphrase"),
    ("capsa passphrase --forgotten --kit kit.txt", "take the recovery words from a recovery kit"),
    ("capsa passphrase --remove", "store the keys unencrypted from now on"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--new-passphrase-file",
        type=expanded,
        metavar="FILE",
        help="read the new passphrase from this file ('-' for stdin)",
    )
    parser.add_argument("--remove", action="store_true", help="store the keys unencrypted from now on")
    parser.add_argument(
        "--forgotten", action="store_true", help="use the 24 recovery words instead of the old passphrase"
    )
    words = parser.add_mutually_exclusive_group().add_argument
    words("--phrase-file", type=expanded, metavar="FILE", help="read the recovery words from this file ('-' for stdin)")
    words("--kit", type=expanded, metavar="FILE", help="read the recovery words from this recovery kit")
    add_passphrase_options(parser)


def main(options: Namespace, screen: Screen) -> None:
    """Set, change or remove the passphrase."""
    if options.remove and options.new_passphrase_file is not None:
        raise UsageError("--remove and --new-passphrase-file exclude each other.", "Leave out one of them.")
    home = DataDirectory.open(home_root(options))
    file = options.phrase_file if options.kit is None else options.kit
    entropy = None
    if options.forgotten or file is not None:
        if options.passphrase_file is not None:
            raise UsageError(
                "--passphrase-file gives the old passphrase, which is not needed with the recovery words.",
                at_terminal("Give the new one with --new-passphrase-file."),
            )
        entropy = read_own_words(home, _ask_for_words() if file is None else read_text(file))
        note_words_shown(home.root)
    run(_change(home, entropy, options, screen))


def _ask_for_words() -> str:
    if not can_prompt():
        raise UsageError(
            "No recovery words were given, and there is no terminal to ask for them.",
            at_terminal("Give --phrase-file or --kit."),
        )
    return ask_words("The 24 recovery words: ")


async def _change(home: DataDirectory, entropy: bytes | None, options: Namespace, screen: Screen) -> None:
    """Set or remove the passphrase.

    `entropy` is the master secret decoded from the recovery words. If it is None, the old passphrase is required.
    """
    before = home.intact_keystore()
    entropy = entropy or await CommandUnlocker(options).reveal(home)
    with closing(ThreadWorkers()) as workers:
        new = None if options.remove else await _read_new_passphrase(options, screen, workers)
    warning = await set_passphrase(home, before, entropy, new)
    screen.document({"passphrase": not options.remove})
    screen.say(
        NO_PASSPHRASE
        if options.remove
        else "The new passphrase is set. Earlier copies of the data directory can still be unlocked as before."
    )
    if warning:
        screen.warn(warning.text)


async def _read_new_passphrase(options: Namespace, screen: Screen, workers: ThreadWorkers) -> str:
    if options.new_passphrase_file is None:
        return await ask_new_passphrase(screen, workers, _NO_TERMINAL_HINT)
    from capsa.frontends.cli.keys.secretfiles import read_passphrases

    return check_new_passphrase((await read_passphrases(options.new_passphrase_file, screen, workers))[0])
