"""Warn of files with conflicting versions."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.api.catalog.conflicts import find_conflicts
from capsa.api.home.connection import CommandContext
from capsa.core.files.names import Spellings
from capsa.core.text.consistency import (
    advise_on_conflict,
    advise_on_hidden_conflict,
    describe_conflicts,
    describe_hidden_conflicts,
)
from capsa.frontends.cli.output import Screen


def warn_of_conflicts(screen: Screen, first: str, count: int) -> None:
    """Warn that files have conflicting versions, unless `count` is 0. `first` is the path of the first such file."""
    if count:
        screen.warn(f"{describe_conflicts(first, count)} {advise_on_conflict(first)}")


def warn_of_hidden_conflicts(screen: Screen, paths: Sequence[str]) -> None:
    """Warn that delete markers hide conflicting versions of these files, if there are any."""
    if paths:
        screen.warn(f"{describe_hidden_conflicts(paths[0], len(paths))} {advise_on_hidden_conflict(paths[0])}")


async def report_conflicts(screen: Screen, connection: CommandContext, path: Spellings) -> None:
    """Warn of the conflicts of a file, or of all files in a folder."""
    first, count = "", 0
    hidden = []
    async for view in find_conflicts(connection, path):
        if view.hidden:
            hidden.append(view.path)
        else:
            first, count = first or view.path, count + 1
    warn_of_conflicts(screen, first, count)
    warn_of_hidden_conflicts(screen, hidden)
