"""`capsa kit`: create the printable recovery kit.

The kit contains the steps to take after a loss, your recovery words, and the contact card as numbered lines. Its QR
code contains only the contact card, so that a photograph of the code is not enough to read your files. If the card is
too long for one sheet, addresses are left out, beginning with the addresses of your own computers.

JSON: `path, format` with `-o`, and `phrase, card` without it
"""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.api.home.folder import note_words_shown
from capsa.api.home.new_files import check_new, write_new_file
from capsa.api.keystore.kit import make_kit
from capsa.core.ids import format_id
from capsa.core.keystore.kit import Kit, format_kit
from capsa.core.members.cards import format_card
from capsa.frontends.cli.commands.init import record_words_printed
from capsa.frontends.cli.drawing.codes import code_rows
from capsa.frontends.cli.keys.passphrases import CommandUnlocker
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.outlets import is_stdout
from capsa.frontends.cli.output import Screen, is_terminal
from capsa.frontends.cli.start import connect_command
from capsa.frontends.kit_page import draw_kit, text_code

_TEXT: Final = "text"
_HTML: Final = "html"
_PAGES: Final = {".html", ".htm"}
_TEXT_CODE_MAX: Final = 666
"""The maximum number of characters in the QR code of a plain-text recovery kit.

This is the capacity of version 14 (ISO/IEC 18004), the largest that fits in 80 columns: 73 modules and a margin.
"""

EXPLANATION: Final = (
    "Anyone who has the recovery kit can read all your files and act as you. Print the kit, keep it in a safe place, "
    "and delete the file."
)
EXAMPLES: Final = (
    ("capsa kit -o kit.html", "write a printable recovery kit with a QR code"),
    ("capsa kit --format text | lpr", "print the kit without writing it to a disk"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--output", "-o", type=expanded, metavar="PATH", help="write the kit to this new file (default or '-': stdout)"
    )
    parser.add_argument(
        "--format", choices=("text", "html"), help="plain text or printable HTML (default: by the extension of PATH)"
    )
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Write the recovery kit to a file or to stdout."""
    path = None if options.output is None or is_stdout(options.output) else Path(options.output)
    form = options.format or (_HTML if path is not None and path.suffix.lower() in _PAGES else _TEXT)
    if path is not None:
        check_new(path)
    unlocker = CommandUnlocker(options)
    async with connect_command(options) as context:
        made = await make_kit(context, unlocker)
    if not made.card.members:
        screen.note(
            "This kit recovers your files from a backup disk. It has no addresses of other computers, "
            "so print a new kit if you keep copies at friends later."
        )
    if path is None:
        _show(made, form, screen)
        record_words_printed(context.home.root)
        return
    write_new_file(path, _rendered(made, form).encode())
    note_words_shown(context.home.root)
    screen.document({"path": str(path.absolute()), "format": form})
    screen.say(
        f"{path}: print it, keep the paper safe, and delete the file. Anyone who has it can read all your files."
    )


def _show(made: Kit, form: str, screen: Screen) -> None:
    if is_terminal(sys.stdout):
        screen.note("This is secret: anyone who sees it can read all your files. Use -o to write it to a file instead.")
    screen.document(
        {
            "format": form,
            "owner": format_id(made.owner),
            "network": format_id(made.card.network),
            "phrase": " ".join(made.words),
            "card": format_card(made.card),
        }
    )
    screen.result(_rendered(made, form).rstrip("\n"))


def _rendered(made: Kit, form: str) -> str:
    if form == _HTML:
        return draw_kit(made)
    code = text_code(format_card(made.card_within(_TEXT_CODE_MAX)))
    return format_kit(made, "\n".join(row.rstrip() for row in code_rows(code)))
