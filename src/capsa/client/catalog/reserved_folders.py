"""Check that the notes in one of the catalog's reserved folders can all be read, even if other parts cannot."""

from __future__ import annotations

from collections.abc import Container

from capsa.client.catalog.current import CurrentContents
from capsa.core.catalog.gaps import incomplete
from capsa.core.catalog.pages import PageRef, Steps
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.ids import BlockId


async def check_folder_readable(contents: CurrentContents, folder: str, consequence: str) -> None:
    """Raise `IncompleteError` if an unreadable page of another host's catalog may have entries in a folder.

    A revoked host is left out once every node has said that it lacks the page, so that replacing a lost host ends the
    outage. `consequence` begins the error's message.
    """
    for device, gap in contents.open_gaps().items():
        if device in contents.newest:
            root = contents.root_of(contents.newest[device])
            if await contents.drive(_needs_any(_visit_folder(root, folder), contents.missing_pages)):
                raise incomplete([gap], consequence)


def _visit_folder(root: PageRef | None, folder: str) -> Steps[None]:
    cursor = UnionCursor([root], PathRange.under(folder))
    while (yield from cursor.next_entries()) is not None:
        pass


def _needs_any[T](steps: Steps[T], pages: Container[BlockId]) -> Steps[bool]:
    """Run an operation on a tree until it asks for one of the given pages; return whether it did."""
    try:
        wanted = next(steps)
        while wanted.id not in pages:
            wanted = steps.send((yield wanted))
    except StopIteration:
        return False
    return True
