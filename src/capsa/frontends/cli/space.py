"""Messages about disk space, which `du`, `backup` and `target` share."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from capsa.advice import advise, at_terminal
from capsa.api.home.node_status import ask_status
from capsa.core.health.space import Ranking, is_out_of_space
from capsa.core.text.quantities import show_size
from capsa.errors import CapsaError
from capsa.frontends.cli.output import Json, Screen, path_as_text, safe_line
from capsa.suppression import suppress_and_log

if TYPE_CHECKING:
    from capsa.api.backup.request import BackupSummary
    from capsa.api.home.connection import CommandContext

_SIZE_WIDTH: Final = 10
_LOCAL_COPY_SIZE_MIN: Final = 1_000_000
"""The minimum size of a backup, in bytes, at which the disk space of its local copy is mentioned."""


def ranking_as_lines(ranking: Ranking) -> list[str]:
    """Format a list of the largest uses of disk space, each with advice on freeing it.

    The lines begin with a blank line. There are none if nothing can be freed and space is not short.
    """
    if not (ranking.items or ranking.place.short):
        return []
    lines = ["", safe_line(ranking.heading)]
    for item in ranking.items:
        lines.append(f"{show_size(item.size):>{_SIZE_WIDTH}}  {safe_line(item.description)}")
        lines.append(f"{'':{_SIZE_WIDTH}}  {safe_line(item.advice.text)}")
    return [*lines, safe_line(ranking.advice.text)] if ranking.advice else lines


def ranking_as_json(ranking: Ranking) -> Json:
    items = [
        {"use": item.use, "name": item.name, "size": item.size, "remedies": item.advice.remedies}
        for item in ranking.items
    ]
    return {"place": ranking.place.kind, "names": ranking.place.names, "short": ranking.place.short, "items": items}


async def show_shortages(connection: CommandContext, screen: Screen, *, is_disk_full: bool = False) -> None:
    """Print the largest uses of disk space in each full location. Errors are ignored, and locked keys print nothing."""
    # Imported lazily, because most commands have enough space.
    from capsa.api.space.report import rank_space

    if connection.opened is None or screen.json or screen.quiet:
        return
    with suppress_and_log(CapsaError, reason="The list of the largest uses of space is only additional advice."):
        for ranking in await rank_space(connection, is_disk_full=is_disk_full):
            if ranking.place.short:
                screen.say("\n".join(ranking_as_lines(ranking)))


async def show_space_of_backup(
    connection: CommandContext, done: BackupSummary, screen: Screen, *, has_new_target: bool
) -> None:
    """Print notes on disk space after a backup: the local copy, full destinations, and excluded files still stored."""
    if done.snapshot is None or done.snapshot.imported or screen.json or screen.quiet:
        return
    is_first, has_destination = has_new_target or done.new >= done.snapshot.files, bool(done.targets) or not done.alone
    directory = path_as_text(connection.home.root.absolute())
    if done.local_copy_waits:
        screen.say(safe_line(f"Files keep their local copy in {directory} until all their other copies are verified."))
    elif done.local_copy and is_first and has_destination and done.snapshot.size >= _LOCAL_COPY_SIZE_MIN:
        size = min(done.snapshot.size, (await ask_status(connection.link)).size_bytes)
        how = at_terminal("To do without it, add --local-copy no.")
        screen.say(safe_line(f"A local copy takes up to {show_size(size)} in {directory}. {how}"))
    if done.full or any(is_out_of_space(one.name, one.failure) for one in done.targets):
        await show_shortages(connection, screen)
    elif done.has_leftovers:
        await _show_excluded(connection, done.key, screen)


async def _show_excluded(connection: CommandContext, path: str, screen: Screen) -> None:
    """Say that files which a backup excludes are still stored, if that is so."""
    # Imported lazily, because most backups exclude nothing new.
    from capsa.api.space.report import measure_excluded

    with suppress_and_log(CapsaError, reason="The backup is complete without the advice on excluded files."):
        if excluded := await measure_excluded(connection, path):
            advice = advise(
                "Excluded files are still stored, and take up to {size}. To delete them from the backup, run: "
                "`capsa free excluded {path}`",
                size=show_size(excluded),
                path=path,
            )
            screen.say(safe_line(advice.text))
