"""The route for the thumbnails of photos."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from starlette.responses import Response

from capsa.core.thumbnails.pictures import MEDIA_TYPE
from capsa.frontends.http.operations import Call, Routes

_LASTING: Final = "private, max-age=2592000, immutable"

routes = Routes()


class WhichPicture(Struct, frozen=True):
    """The options for fetching a photo's thumbnail."""

    version: str | None = None
    """The number or id of the photo's version; by default, the newest."""
    at: str | None = None
    """The time or snapshot whose version of the photo to use."""
    large: bool = False
    """Whether to return a large preview, of up to 1,600 pixels a side."""


@routes.add("GET", "/api/v1/thumbnails/{key:path}", gives=MEDIA_TYPE)
async def get_thumbnail(call: Call, query: WhichPicture) -> Response:
    """Fetch a photo's thumbnail as WebP, or status 404 if it has none."""
    picture = await call.client.thumbnail(
        call.stored_path, version=query.version, at=query.at, large=query.large, abandoned=call.request.is_disconnected
    )
    # Only a version's id allows lasting caching, because its number may later refer to another version.
    is_fixed = query.version and not query.version.isdecimal()
    headers = {
        "cache-control": _LASTING if is_fixed else "private, no-cache",
        "content-security-policy": "default-src 'none'; sandbox",
    }
    return Response(picture, headers=headers, media_type=MEDIA_TYPE)
