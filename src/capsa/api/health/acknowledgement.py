"""Acknowledge the warnings of `capsa.api.health.warnings`, for the command line, HTTP and Python alike."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence

from capsa.api.health.warnings import KINDS, Acknowledged, Topic
from capsa.api.home.connection import CommandContext
from capsa.core.files.names import nothing_under
from capsa.core.files.restore_paths import Selection


async def acknowledge(
    connection: CommandContext,
    folder: str = "",
    *,
    topics: Collection[Topic] = (Topic.CHANGES,),
    confirm: Callable[[Sequence[str]], Awaitable[None]] | None = None,
) -> Acknowledged:
    """End the warnings of some topics, for one stored folder or for all files. The keys must be unlocked.

    If there are warnings, `confirm` first gets a line on each, and refuses by raising an error. It is called again if
    a warning has appeared or changed meanwhile, because a question can stay open for hours.

    Raises `NotFoundError` if nothing was ever stored under `folder`.
    """
    path, kinds = await _find_folder(connection, folder), [kind for kind in KINDS if kind.topic in topics]
    confirmed: set[str] = set()
    while confirm is not None:
        lines = [line for kind in kinds for line in await kind.describe(connection, path)]
        if confirmed.issuperset(lines):
            break
        await confirm(lines)
        confirmed.update(lines)
    outcome = Acknowledged()
    for kind in kinds:
        await kind.acknowledge(connection, path, outcome)
    return outcome


async def _find_folder(connection: CommandContext, folder: str) -> str:
    """Return a typed folder's path as the catalog spells it."""
    if not folder:
        return ""
    contents = await connection.contents()
    path = await contents.spelling(Selection.spellings(folder))
    if path and await anext(contents.scan_folder(path), None) is None:
        raise nothing_under(path)
    return path
