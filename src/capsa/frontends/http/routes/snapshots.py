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
    """A request to create a snapshot."""

    prefix: str = ""
    """The stored folder to take a snapshot of; by default, all files."""
    name: str = ""
    """An optional name for the snapshot."""


class Between(Struct, frozen=True):
    """The query for comparing the stored files at two times."""

    before: str
    """The earlier time or snapshot."""
    after: str = "now"
    """The later time or snapshot, or `now` for the current files."""
    prefix: str = ""
    """Compare only paths that begin with this prefix."""
    start_after: str = ""
    """List only paths after this path. Pass the `next` of the previous response."""
    limit: Annotated[int, Meta(ge=1, le=_LINES_MAX)] = _LINES_MAX
    """The maximum number of changes."""


class Changes(Struct, frozen=True):
    """One page of the files that differ between two snapshots."""

    changes: tuple[Change, ...]
    next: str | None = None
    """The value to pass as `start_after` for the next page; null on the last page."""


class BringBack(Struct, frozen=True):
    """A request to revert stored files to their versions of an earlier time."""

    at: str
    """The time or snapshot to revert to."""
    key: str = ""
    """The stored path of the file or folder to revert; by default, all files."""


class BroughtBack(Struct, frozen=True):
    """The files that were reverted to an earlier version. Files that had not changed since then are not listed."""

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
    """Forget (delete) a snapshot.

    File versions that only this snapshot kept are moved to the bin.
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
