"""Warnings and exit statuses for commands whose result may be incomplete.

That is the case if the newest catalog of one of the owner's computers could not be read (a "gap"), or if such a
computer did not answer.
"""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Coroutine
from typing import Final

from capsa.errors import IncompleteError, NotFoundError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.output import Screen, safe_line, sentence

_NOT_READERS: Final = frozenset({"put", "wait", "leave", "revoke", "unpublish"})
"""Commands that do not need the complete catalog. If a part is unreadable, they warn but keep their exit status."""
_READING_ACTIONS: Final = {"bin": ("list", "restore"), "access": ("remove",)}
"""For each of these commands, the only actions that need the complete catalog."""
_DIAGNOSTIC_COMMANDS: Final = frozenset({"status", "doctor", "support-bundle"})
"""Commands that report unreadable catalogs themselves, and so need no extra warning."""
_QUERY_COMMANDS: Final = frozenset({"get", "ls", "info", "history", "find", "du", "diff", "snapshots"})
"""Commands that read the catalog, and end by naming the offline computers whose latest changes may be missing."""
_OVERRIDDEN_STATUSES: Final = (Exit.DONE, Exit.NOT_FOUND, Exit.FEWER_COPIES)


async def run_reporting_gaps(work: Coroutine[None, None, int | None], options: Namespace, screen: Screen) -> int:
    """Run a command, and then report any parts of the owner's catalogs that it could not read.

    Raises `IncompleteError` if the command depends on the complete catalog and has no worse failure. `connect_command`
    puts the record of the unreadable parts into the options.
    """
    try:
        code = await work or Exit.DONE
    except NotFoundError as error:
        if (unread := _incomplete_error(options)) is None or not _reads(options):
            if "gaps" in options and _reads(options):
                options.gaps.explain(error)
            raise
        screen.complain(error)
        raise unread from None
    if (unread := _incomplete_error(options)) is None or options.command in _DIAGNOSTIC_COMMANDS:
        if "gaps" in options and options.command in _QUERY_COMMANDS and (silent := options.gaps.describe_silent()):
            screen.note(safe_line(silent))
        return code
    if _reads(options) and code in _OVERRIDDEN_STATUSES:
        raise unread
    if _reads(options):
        screen.complain(unread)
    else:
        screen.note(sentence(_incomplete_error(options, "Some of your files may be hidden") or unread))
    return code


def _reads(options: Namespace) -> bool:
    if options.command in _READING_ACTIONS:
        return options.action in _READING_ACTIONS[options.command]
    return options.command not in _NOT_READERS


def _incomplete_error(options: Namespace, *consequence: str) -> IncompleteError | None:
    if "gaps" not in options or not (gaps := options.gaps.since()):
        return None
    # Imported lazily, because many commands need no catalog.
    from capsa.core.catalog.gaps import incomplete

    return incomplete(gaps, *consequence)
