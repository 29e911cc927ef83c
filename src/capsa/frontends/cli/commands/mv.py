"""`capsa mv`: rename or move stored files and folders.

The exit statuses are those of [`cp`](#cp). A retained file, and merging a published folder into another folder, are
refused with status 7.

JSON: the same fields as `cp`
"""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.frontends.cli.commands.cp import TARGETS, add_options, copy_or_move_all
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.output import Screen

__all__ = ["EXAMPLES", "EXPLANATION", "add_options", "main"]

EXPLANATION: Final = (
    "No data is transferred, so moving takes almost no time. A file keeps its versions, its privacy setting and its "
    "number of copies, and the caps that you have shared stay valid. Snapshots continue to show the old path. "
    "A published folder stays published. Retained files cannot be moved.\n\n"
    f"{TARGETS}"
)
EXAMPLES: Final = (
    ("capsa mv draft.txt report.txt", "rename a file"),
    ("capsa mv sea.jpg sky.jpg photos/", "move files into a folder"),
    ("capsa mv pictures photos --merge", "move the contents of one folder into another"),
)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Move files and folders; a source that fails does not stop the rest."""
    return await copy_or_move_all(options, screen, move=True)
