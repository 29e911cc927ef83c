"""Pasting a card or an invite at the terminal, which neither shows it nor cuts off what is longer than its lines."""

from __future__ import annotations

import sys
from contextlib import closing
from typing import Final

from capsa.api.runtime import ThreadWorkers
from capsa.core.members.cards import INVITE_SIZE_MAX
from capsa.core.text.armour import SCHEMES, find_armoured
from capsa.errors import UsageError
from capsa.faces.cli.inputs import STDIN, read_text
from capsa.faces.cli.keys.prompts import ask_pasted, somebody_is_there
from capsa.faces.cli.output import is_terminal
from capsa.faces.cli.runner import run

_MORE: Final = "This is not complete yet. Paste the rest, or press Enter to give up: "


def read_or_paste(source: str, what: str) -> str:
    """Read as `read_text` does; where stdin is a terminal, ask for `what` there."""
    if source != STDIN or not is_terminal(sys.stdin) or not somebody_is_there():
        return read_text(source)

    async def ask() -> str:
        with closing(ThreadWorkers()) as workers:
            return await ask_pasted(f"Paste {what} (it is not shown), and press Enter: ", _missing, workers)

    return run(ask())


def _missing(text: str) -> str:
    return "" if any(_holds(scheme, text) for scheme in SCHEMES) else _MORE


def _holds(scheme: str, text: str) -> bool:
    try:
        return bool(find_armoured(scheme, text, size_max=INVITE_SIZE_MAX))
    except UsageError:
        return False
