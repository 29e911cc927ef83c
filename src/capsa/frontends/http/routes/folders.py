"""Routes that download folders or selected files as a ZIP archive, and that list and restore the bin by folder."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Annotated, Final, Literal, TypeAlias, cast

from msgspec import Meta, Struct
from starlette.responses import Response

from capsa.api.desktop.archives import Archive, find_archive
from capsa.api.desktop.bin_rows import BinRows, TakenBack, list_rows, take_back, undo_removal
from capsa.errors import BusyError, CapsaError, NotFoundError
from capsa.frontends.http.download_response import DownloadResponse
from capsa.frontends.http.operations import Call, Confidential, Routes
from capsa.frontends.http.routes.files import content_headers
from capsa.frontends.http.slots import Client, Slots, client_of
from capsa.runtime import Entropy

_KEPT_MAX: Final = 32
_RUNNING_MAX: Final = 8
_PIECE: Final = 1024 * 1024
_State: TypeAlias = Literal["waiting", "running", "done", "failed", "cancelled"]

routes = Routes()


class Chosen(Confidential, frozen=True):
    """A selection of files and folders to download as a ZIP archive."""

    keys: tuple[str, ...]
    """The stored paths of the files and folders; `.` means all files."""
    at: str | None = None
    """The time or snapshot whose files to download; by default, the current files."""
    lenient: bool = False
    """Whether to skip unreadable files and list them in the archive, instead of aborting the download."""


class Download(Struct):
    """The state of a ZIP download, whose content is at `/api/v1/archives/ID/zip`."""

    id: str
    name: str
    state: _State = "waiting"
    left_out: int = 0
    """The number of unreadable files that were left out of the archive."""
    problem: str = ""
    """Why the download failed; otherwise empty."""


class Downloads:
    """The most recent selections for ZIP downloads, by id. A URL could not hold thousands of paths."""

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy
        self._known: dict[str, tuple[Download, Chosen]] = {}
        self._running = Slots(_RUNNING_MAX)

    def add(self, chosen: Chosen, name: str) -> Download:
        """Register a selection of files under a new download id. If there are too many, an old selection is dropped."""
        if len(self._known) >= _KEPT_MAX:
            del self._known[min(self._known, key=lambda one: self._known[one][0].state == "running")]
        download = Download(self._entropy.take(16).hex(), name)
        self._known[download.id] = download, chosen
        return download

    def find(self, identifier: str) -> tuple[Download, Chosen]:
        """Return the download with this id and its selection of files; raise `NotFoundError` if it is unknown."""
        if identifier not in self._known:
            raise NotFoundError("This download is not known.", "Begin it again.")
        return self._known[identifier]

    def check_room(self) -> None:
        """Raise `BusyError` if too many downloads are making progress, since each needs several megabytes of memory."""
        if not self._running.make_room():
            raise BusyError(f"{_RUNNING_MAX} folders are being downloaded already.", "Wait until one is done.")

    async def send(self, download: Download, archive: Archive, client: Client) -> AsyncGenerator[memoryview]:
        """Yield the bytes of a ZIP archive, and record whether the download succeeded, failed or was cancelled."""
        download.state, download.problem = "running", ""
        end: _State = "cancelled"
        try:
            async with self._running.holding(client), aclosing(archive.stream()) as pieces:
                async for piece in pieces:
                    for start in range(0, len(piece), _PIECE):
                        yield memoryview(piece)[start : start + _PIECE]
            end, download.left_out = "done", archive.left_out
        except CapsaError as error:
            end, download.problem = "failed", error.message
            raise
        finally:
            download.state = end


@routes.add("POST", "/api/v1/archives", status=201)
async def choose_archive(call: Call, body: Chosen) -> Download:
    """Select files and folders for a ZIP download."""
    return _downloads(call).add(body, (await _find(call, body)).name)


@routes.add("GET", "/api/v1/archives/{id}")
async def get_download(call: Call) -> Download:
    """Return the state of a ZIP download, with the reason if it has failed."""
    return _downloads(call).find(call.request.path_params["id"])[0]


@routes.add("GET", "/api/v1/archives/{id}/zip", gives="application/zip")
async def get_archive(call: Call) -> Response:
    """Download the selected files as a ZIP archive.

    Up to eight downloads can run at the same time.
    """
    download, chosen = _downloads(call).find(call.request.path_params["id"])
    headers = content_headers(download.name, "application/zip", download=True)
    headers |= {"accept-ranges": "none", "cache-control": "no-store", "x-accel-buffering": "no"}
    pieces = _downloads(call).send(download, await _find(call, chosen), client_of(call.request.scope))
    return DownloadResponse(pieces, 200, headers)


async def _find(call: Call, chosen: Chosen) -> Archive:
    _downloads(call).check_room()
    return await find_archive(await call.connection(), chosen.keys, at=chosen.at, lenient=chosen.lenient)


def _downloads(call: Call) -> Downloads:
    return cast(Downloads, call.request.app.state.downloads)


class InBin(Struct, frozen=True):
    """The filter and pagination for listing the bin by folder."""

    folder: str = ""
    """List only the files that were removed from this folder; by default, from any folder."""
    after: str = ""
    """The position at which to continue. Pass the `next` of the previous response."""
    limit: Annotated[int, Meta(ge=1, le=1000)] = 500
    """The maximum number of entries."""


class Row(Struct, frozen=True):
    """A request that names one entry of the bin."""

    key: str
    """The stored path of a removed file, or of a removed folder with a trailing slash."""


class RemovedKeys(Struct, frozen=True):
    """A request to undo a removal."""

    keys: tuple[str, ...]
    """The stored paths of the files that the removal's response listed."""


@routes.add("GET", "/api/v1/bin")
async def get_bin(call: Call, query: InBin) -> BinRows:
    """List the bin, with a single entry for a removed folder."""
    return await list_rows(await call.connection(), query.folder, after=query.after, limit=query.limit)


@routes.add("POST", "/api/v1/bin/restore")
async def restore_row(call: Call, body: Row) -> TakenBack:
    """Restore an entry of the bin with all its versions.

    For a browser on the node's own computer, files that belong to that computer's backups are also written to the disk.
    """
    return await take_back(await call.connection(), body.key, to_disk=call.is_local)


@routes.add("POST", "/api/v1/bin/undo")
async def undo(call: Call, body: RemovedKeys) -> TakenBack:
    """Restore exactly the files that the response to a `DELETE` named."""
    return await undo_removal(await call.connection(), body.keys)
