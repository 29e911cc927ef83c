"""Snapshots: made, listed, compared and forgotten; and files brought back from them."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.api import Change, Snapshot
from capsa.api.results import StoredFile
from capsa.faces.http.operations import Call, Operation

_LINES_MAX: Final = 1000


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


async def list_snapshots(call: Call) -> Snapshots:
    """Return all snapshots."""
    return Snapshots(tuple(await call.client.snapshots()))


async def make_snapshot(call: Call) -> Snapshot:
    """Make a snapshot."""
    return await call.client.snapshot(call.body.prefix, call.body.name)


async def forget_snapshot(call: Call) -> Snapshot:
    """Forget a snapshot; what nothing else shows goes into the trash."""
    [forgotten] = await call.client.forget_snapshots(str(call.request.path_params["id"]))
    return forgotten


async def compare_snapshots(call: Call) -> Changes:
    """Return what differs between two times."""
    query: Between = call.query
    found: list[Change] = []
    async for change in call.client.diff(query.before, query.after, query.prefix, start_after=query.start_after):
        if len(found) == query.limit:
            return Changes(tuple(found), found[-1].key)
        found.append(change)
    return Changes(tuple(found))


async def bring_back(call: Call) -> BroughtBack:
    """Store files again as they were."""
    return BroughtBack(tuple(await call.client.bring_back(call.body.key, call.body.at)))


OPERATIONS: Final = (
    Operation("GET", "/api/v1/snapshots", "List the snapshots.", list_snapshots, returns=Snapshots),
    Operation(
        *("POST", "/api/v1/snapshots", "Make a snapshot.", make_snapshot),
        takes=NewSnapshot,
        returns=Snapshot,
        status=201,
    ),
    Operation("DELETE", "/api/v1/snapshots/{id}", "Forget a snapshot.", forget_snapshot, returns=Snapshot),
    Operation(
        *("GET", "/api/v1/snapshots/diff", "List what changed between two times.", compare_snapshots),
        query=Between,
        returns=Changes,
    ),
    Operation(
        *("POST", "/api/v1/snapshots/restore", "Store a file or a folder again as it was.", bring_back),
        takes=BringBack,
        returns=BroughtBack,
    ),
)
