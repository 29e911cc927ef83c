"""Ask a person how the node is to open the keys for scheduled backups."""

from __future__ import annotations

from capsa.api.home.connection import HomeConnection
from capsa.api.keystore.unattended import MEANING, WAYS, can_open_unattended, choose_passphrase_file
from capsa.faces.cli.keys.prompts import ask_shown, somebody_is_there
from capsa.faces.cli.losses import paragraphs
from capsa.faces.cli.options import expanded
from capsa.faces.cli.output import Screen


async def offer_passphrase_file(connection: HomeConnection, screen: Screen) -> None:
    """Ask a person at the terminal for a passphrase file, if the node has no way to open the keys."""
    if not somebody_is_there() or await can_open_unattended(connection):
        return
    why = (
        "The keys have a passphrase, which the node needs for scheduled backups. The node can read it from a file "
        "that you create."
    )
    question = f"{paragraphs([why, MEANING])}\nPath of that file (Enter shows other ways): "
    if path := await ask_shown(question, connection.workers, instead=WAYS.text):
        await choose_passphrase_file(connection.home, expanded(path))
        screen.note("The node reads the passphrase from that file until you run 'capsa lock --unattended'.")
