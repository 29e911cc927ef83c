"""`mv`: stored files get other names."""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.faces.cli.commands.cp import TARGETS, add_options, copy_or_move_all
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.output import Screen

__all__ = ["EXAMPLES", "EXPLANATION", "add_options", "main"]

EXPLANATION: Final = (
    "No data is sent, so a move takes next to no time. A file keeps all its versions, its privacy and its number of "
    "copies, and the caps that you handed out stay valid. Snapshots go on showing the old name. Retained files and "
    f"published folders are refused.\n\n{TARGETS}"
)
EXAMPLES: Final = (
    ("capsa mv draft.txt report.txt", "rename a file"),
    ("capsa mv sea.jpg sky.jpg photos/", "move files into a folder"),
    ("capsa mv pictures photos --merge", "move all that a folder holds into another"),
)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Move files and folders; a source that fails does not stop the rest."""
    return await copy_or_move_all(options, screen, move=True)
