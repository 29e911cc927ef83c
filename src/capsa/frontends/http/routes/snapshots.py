"""Routes for snapshots: make, list, compare and forget them, and restore files from them."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.api import Change, Snapshot
from capsa.api.results import StoredFile
from capsa.frontends.http.operations import Call, Routes

_LINES_MAX: Final = 1000

routes = Routes()


class Snapshots(Struct, frozen=True):
    """All snapshots, the oldest first."""

    snapshots: tuple[Snapshot, ...]


class NewSnapshot(Struct, frozen=True):
    """A snapshot of the folder `prefix`, by default of everything."""

    prefix: str = ""
    name: str = ""


class Between(Struct, frozen=True):
    """Two times, and which files to compare: those whose keys begin with `prefix`, behind the key `start_after`."""

    before: str
    after: str = "now"
    prefix: str = ""
    start_after: str = ""
    limit: Annotated[int, Meta(ge=1, le=_LINES_MAX)] = _LINES_MAX


class Changes(Struct, frozen=True):
    """The files that differ; `next` is where it goes on, if it does."""

    changes: tuple[Change, ...]
    next: str | None = None


class BringBack(Struct, frozen=True):
    """A file or a folder, by default everything, and the time that it is to be as `at`."""

    at: str
    key: str = ""


class BroughtBack(Struct, frozen=True):
    """The files that were stored again: those that were not as they had been."""

    files: tuple[StoredFile, ...]


@routes.add("GET", "/api/v1/snapshots")
async def list_snapshots(call: Call) -> Snapshots:
    """List the snapshots."""
    return Snapshots(tuple(await call.client.snapshots()))


@routes.add("POST", "/api/v1/snapshots", status=201)
async def make_snapshot(call: Call, body: NewSnapshot) -> Snapshot:
    """Make a snapshot."""
    return await call.client.snapshot(body.prefix, body.name)


@routes.add("DELETE", "/api/v1/snapshots/{id}")
async def forget_snapshot(call: Call) -> Snapshot:
    """Forget a snapshot.

    Files that nothing else shows go into the bin.
    """
    [forgotten] = await call.client.forget_snapshots(str(call.request.path_params["id"]))
    return forgotten


@routes.add("GET", "/api/v1/snapshots/diff")
async def compare_snapshots(call: Call, query: Between) -> Changes:
    """List what changed between two times.

    To continue, pass the value of `next` as `start_after`.
    """
    found: list[Change] = []
    async for change in call.client.diff(query.before, query.after, query.prefix, start_after=query.start_after):
        if len(found) == query.limit:
            return Changes(tuple(found), found[-1].key)
        found.append(change)
    return Changes(tuple(found))


@routes.add("POST", "/api/v1/snapshots/restore")
async def bring_back(call: Call, body: BringBack) -> BroughtBack:
    """Make the versions of an earlier time current again, for a stored file or folder."""
    return BroughtBack(tuple(await call.client.bring_back(body.key, body.at)))
