"""`capsa man`: print or install the man pages.

JSON: `page, text`; with `-o`, `written`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.errors import UsageError, from_os_error
from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.commands.help import known_command
from capsa.frontends.cli.manual.pages import page, page_name
from capsa.frontends.cli.options import expanded
from capsa.frontends.cli.output import Screen

EXAMPLES: Final = (
    ("capsa man put | man -l -", "read the man page of one command"),
    ("capsa man -o ~/.local/share/man/man1", "install all man pages where man(1) finds them"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "page", nargs="?", metavar="COMMAND", help="print the man page of this command (default: capsa)"
    )
    parser.add_argument("--output", "-o", type=expanded, metavar="DIR", help="write all man pages into this folder")


def main(options: Namespace, screen: Screen) -> None:
    """Print one man page, or write all man pages into a folder, replacing existing ones."""
    name = known_command(options.page)
    if options.output is None:
        text = page(name)
        screen.document({"page": f"{page_name(name)}.1", "text": text})
        screen.result(text.rstrip("\n"))
        return
    if name is not None:
        raise UsageError("-o writes all pages, but one was named.", "Leave out the name or -o.")
    folder = Path(options.output)
    written = _write_all(folder)
    screen.document({"written": [str(path.absolute()) for path in written]})
    screen.say(f"{len(written)} pages are in {folder}.")


def _write_all(folder: Path) -> list[Path]:
    paths = []
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name in (None, *SUMMARIES):
            path = folder / f"{page_name(name)}.1"
            draft = path.with_suffix(".1.new")
            draft.write_text(page(name), "ascii")
            draft.replace(path)
            paths.append(path)
    except OSError as error:
        raise from_os_error(error, f"The manual cannot be written to {folder}", "Choose another folder.") from None
    return paths
