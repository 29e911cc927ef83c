"""`@NAME/FOLDER`: what members publish, for commands that list and fetch files."""

from __future__ import annotations

from capsa.api.home.connection import HomeConnection
from capsa.api.publications.folders import PublishedFolder, list_folders, means_published
from capsa.client.publications.reader import SIGN
from capsa.core.files.names import SEPARATOR, Spellings, usual
from capsa.core.text.times import rfc3339
from capsa.faces.cli.output import Json, Screen, one_line


async def show_folders(context: HomeConnection, asked: Spellings, screen: Screen) -> bool:
    """List who publishes what, or what one member does, if a path names no folder; return whether that was asked."""
    path = usual(asked)
    if not path.startswith(SIGN) or not await means_published(await context.contents(), path):
        return False
    folders = await list_folders(context, path.removesuffix(SEPARATOR))
    if folders is None:
        return False
    for folder in folders:
        screen.document(published_as_json(folder))
        screen.result(one_line(folder.path))
    if not folders:
        screen.note("Nothing is published there. 'capsa publish' lets all members read a folder.")
    return True


def published_as_json(folder: PublishedFolder) -> Json:
    """Return a published folder as scripts see it."""
    return {
        "path": folder.path,
        "member": folder.member,
        "owner": folder.owner,
        "name": folder.name,
        "key": folder.key,
        "published": rfc3339(folder.published.timestamp()),
    }
