"""The route for small pictures of photos."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from starlette.responses import Response

from capsa.core.thumbnails.pictures import MEDIA_TYPE
from capsa.frontends.http.operations import Call, Routes

_LASTING: Final = "private, max-age=2592000, immutable"

routes = Routes()


class WhichPicture(Struct, frozen=True):
    """The photo's `version`, or the time `at` which it was there. A `large` picture has up to 1,600 pixels a side."""

    version: str | None = None
    at: str | None = None
    large: bool = False


@routes.add("GET", "/api/v1/thumbnails/{key:path}", gives=MEDIA_TYPE)
async def get_thumbnail(call: Call, query: WhichPicture) -> Response:
    """Fetch a photo's thumbnail as WebP, or status 404 if it has none."""
    picture = await call.client.thumbnail(
        call.stored_path, version=query.version, at=query.at, large=query.large, abandoned=call.request.is_disconnected
    )
    is_fixed = query.version and not query.version.isdecimal()  # a number may come to mean another version
    headers = {
        "cache-control": _LASTING if is_fixed else "private, no-cache",
        "content-security-policy": "default-src 'none'; sandbox",
    }
    return Response(picture, headers=headers, media_type=MEDIA_TYPE)
