"""Routes for albums, the folders that members publish. The file routes read them by paths such as `@Ann/Holiday`."""

from __future__ import annotations

from msgspec import Struct
from starlette.responses import Response

from capsa.api import Album
from capsa.api.results import Listing
from capsa.frontends.http.operations import Call, Routes
from capsa.frontends.http.routes.search import Search

routes = Routes()


class Albums(Struct, frozen=True):
    """The albums of all members, by member and name."""

    albums: tuple[Album, ...]


class NewAlbum(Struct, frozen=True):
    """A request to publish a folder to all members."""

    key: str
    """The stored path of the folder."""
    name: str = ""
    """The name that other members see; by default, the folder's own name."""


class SaveAlbum(Struct, frozen=True):
    """A request to copy published files into your own files."""

    source: str
    """The path of a published folder, or of a file or folder in it."""
    to: str
    """The stored path for your copy."""


class SavedAlbum(Struct, frozen=True):
    """The result of copying published files: the number of files in the copy, including those saved earlier."""

    files: int


@routes.add("GET", "/api/v1/albums")
async def list_albums(call: Call) -> Albums:
    """List the folders that members publish.

    To read a published file, use a path such as `@Ann/Holiday/x.jpg` in the requests for files.
    """
    return Albums(tuple(await call.client.albums()))


@routes.add("POST", "/api/v1/albums")
async def publish_album(call: Call, body: NewAlbum) -> Album:
    """Let all members read a folder."""
    return await call.client.publish(body.key, body.name)


@routes.add("DELETE", "/api/v1/albums/{name}", status=204)
async def unpublish_album(call: Call) -> Response:
    """Stop publishing a folder."""
    await call.client.unpublish(call.request.path_params["name"])
    return Response(status_code=204)


@routes.add("GET", "/api/v1/albums/search")
async def search_albums(call: Call, query: Search) -> Listing:
    """Find files and folders that other members publish."""
    return await call.client.search_albums(query.text, after=query.after, limit=query.limit)


@routes.add("POST", "/api/v1/albums/save")
async def save_album(call: Call, body: SaveAlbum) -> SavedAlbum:
    """Copy files from a published folder into your own files."""
    return SavedAlbum(await call.client.save_album(body.source, body.to))
