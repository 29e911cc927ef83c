"""Routes that open, download and copy files which other members share. A cap is secret, and never appears in a URL."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress
from functools import partial
from typing import Final, cast

from msgspec import Struct
from msgspec.structs import replace
from starlette.responses import Response

from capsa.api.desktop.archives import find_archive
from capsa.api.files.album_copy import as_foreign
from capsa.api.results import StoredFile
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import check_new_path
from capsa.core.files.pages import MEDIA_TYPE_SNAPSHOT
from capsa.errors import NotFoundError, SurpriseError, UsageError
from capsa.frontends.http.conditions import Validators
from capsa.frontends.http.operations import Call, Confidential, Routes
from capsa.frontends.http.routes.files import content_headers, send_content
from capsa.runtime import Entropy

_OPEN_MAX: Final = 100
_PIECE: Final = 1024 * 1024

routes = Routes()


class OpenCap(Confidential, frozen=True):
    """A request to open a shared file or folder."""

    cap: str
    """The cap (share token) that another member has sent."""


class SharedFile(Struct, frozen=True):
    """A shared file that was opened with a cap. Its content is at `/api/v1/shared/ID` until the node stops."""

    id: str
    name: str
    size: int
    media_type: str
    folder: bool = False
    """Whether the cap refers to a folder, which is downloaded as an archive."""


class Show(Struct, frozen=True):
    """The options for fetching a shared file."""

    download: bool = False
    """Whether a browser should save the file instead of displaying it."""


class CopyFile(Struct, frozen=True):
    """A request to store a copy of one of your files, or of a shared file."""

    source: str
    """The stored path or the cap of the file to copy."""
    to: str
    """The stored path for the copy."""
    version: str | None = None
    """The number or id of the version to copy; by default, the newest."""
    only_new: bool = False
    """Whether to refuse if a file exists at the destination."""

    def __repr__(self) -> str:
        return f"CopyFile(to={self.to!r})"


class SharedFiles:
    """The most recently opened caps (share tokens), by random ids that are safe to put into URLs."""

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy
        self._files: dict[str, tuple[SharedFile, str]] = {}

    def add(self, cap: str, name: str, size: int, media_type: str) -> SharedFile:
        """Register a cap under a new random id, and return the shared file's description with that id."""
        while len(self._files) >= _OPEN_MAX:
            del self._files[next(iter(self._files))]
        file = SharedFile(self._entropy.take(16).hex(), name, size, media_type)
        self._files[file.id] = file, cap
        return file

    def find(self, identifier: str) -> tuple[SharedFile, str]:
        """Return the shared file with this id and its cap; raise `NotFoundError` if the id is unknown."""
        if identifier not in self._files:
            raise NotFoundError("This shared file is not open any more.", "Paste its text again.")
        return self._files[identifier]


@routes.add("POST", "/api/v1/shared")
async def open_shared(call: Call, body: OpenCap) -> SharedFile:
    """Open a shared file by its cap, and return an id for downloading the file."""
    cap = body.cap.strip()
    if not looks_like_cap(cap):
        raise UsageError("This is not the text of a shared file.", "It begins with 'capsa-cap:'.")
    async with await call.client.open(cap) as file:
        opened = _shared(call).add(cap, file.name, file.size, file.media_type)
    if opened.media_type != MEDIA_TYPE_SNAPSHOT:
        return opened
    return replace(opened, name=(await find_archive(await call.connection(keys=False), [cap])).name, folder=True)


@routes.add(
    "GET",
    "/api/v1/shared/{id}",
    gives="*/*",
    headers=("Range", "If-Range"),
    also=((206, "The part that was asked for."),),
)
async def get_shared(call: Call, query: Show) -> Response:
    """Fetch a shared file, or a part of it."""
    file, cap = _shared(call).find(str(call.request.path_params["id"]))
    headers = {**content_headers(file.name, file.media_type, download=query.download), "etag": f'"{file.id}"'}
    current = Validators(headers["etag"], 0)
    return await send_content(call.request, file.size, current, headers, partial(call.client.open, cap))


@routes.add("POST", "/api/v1/copies")
async def copy(call: Call, body: CopyFile) -> StoredFile:
    """Store one file under a new path.

    The source is a stored path, or a cap that another member has shared with you.
    """

    async def pieces() -> AsyncIterator[bytes]:
        while piece := await file.read(_PIECE):
            yield piece

    # This early check avoids copying the file in vain. `expected` repeats it at the commit.
    if body.only_new:
        with suppress(NotFoundError):
            await call.client.look_up(body.to)
            raise SurpriseError(body.to)
    expected = (lambda version: version is None) if body.only_new else None
    if not looks_like_cap(body.source):
        found = await call.client.look_up(body.source, version=body.version)
        [copied] = await call.client.copy(
            found.key, check_new_path(body.to), version=found.version, new_version=True, expected=expected
        )
        return copied
    await call.files.check_write(body.to, {})
    async with await call.client.open(body.source, version=body.version) as file:
        content = as_foreign(await call.connection(), pieces())
        return await call.client.write(body.to, content, expected=expected, new_version=True, wait=False)


def _shared(call: Call) -> SharedFiles:
    return cast(SharedFiles, call.request.app.state.shared)
