"""Routes for recovery: replacing a lost computer, and restoring its folders. No request names a local path."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.members.replacement import Computer, Replacement
from capsa.api.results import Backups, Resumption
from capsa.frontends.http.operations import Call, Routes, is_from_web_ui
from capsa.frontends.http.restorations import Restorations, RestoreJob, web_notes
from capsa.frontends.http.routes.members import Id

_RESTORATIONS: Final = "/api/v1/restorations"

routes = Routes()


class Computers(Struct, frozen=True):
    """The owner's other computers that have not been replaced, and that this computer could replace."""

    computers: tuple[Computer, ...]


class LostComputer(Struct, frozen=True):
    """A request to replace one of the owner's computers that is lost."""

    id: Id
    """The full id of the lost computer."""


class Folder(Struct, frozen=True):
    """A reference to a backed-up folder."""

    key: str
    """The stored path of the folder."""


class PausedFolder(Struct, frozen=True):
    """A request to restore a lost computer's folder, whose backup is paused."""

    key: str
    """The stored path of the folder."""
    wait: bool = False
    """Whether to wait for offline computers that hold needed data."""
    device: Id | None = None
    """The id of a computer whose folder is only restored, without resuming its backup.

    It need not have been replaced.
    """


class Resuming(Struct, frozen=True):
    """A request to resume a paused backup."""

    key: str
    """The stored path of the backed-up folder."""
    anyway: bool = False
    """Whether to resume the backup even if files are missing from the local folder."""


class RestoreJobs(Struct, frozen=True):
    """The last restore job of each folder since the node started."""

    restorations: tuple[RestoreJob, ...]


@routes.add("GET", "/api/v1/replaceable")
async def get_replaceable(call: Call) -> Computers:
    """List your other computers, which this computer could replace."""
    return Computers(tuple(await call.client.replaceable()))


@routes.add("POST", "/api/v1/replacements")
async def replace_computer(call: Call, body: LostComputer) -> Replacement:
    """Revoke a lost computer, and let this computer take over its backups."""
    return await call.client.replace(body.id)


@routes.add("GET", "/api/v1/backups")
async def get_backups(call: Call) -> Backups:
    """List the backed-up folders of all your computers.

    For a paused backup, `target` is the local folder to which it would be restored.
    """
    found = await call.client.backups()
    if not is_from_web_ui(call.request):
        return found
    folders = (replace(one, refusal=one.doubt, warning=one.web_warning) for one in found.folders)
    return replace(found, folders=tuple(folders))


@routes.add("POST", _RESTORATIONS, status=202)
async def restore_backup(call: Call, body: PausedFolder) -> RestoreJob:
    """Restore a lost computer's folder, and then resume its paused backup."""
    return await restorations_of(call).begin(body.key, wait=body.wait, device=body.device or "")


@routes.add("POST", f"{_RESTORATIONS}/stop")
async def stop_restore(call: Call, body: Folder) -> RestoreJob:
    """Stop a restore that waits for offline computers, and keep its progress."""
    return restorations_of(call).stop_waiting(body.key)


@routes.add("GET", _RESTORATIONS)
async def get_restorations(call: Call) -> RestoreJobs:
    """Return the progress of restores.

    `waiting_for` names the computers that a restore is waiting for.
    """
    return RestoreJobs(tuple(restorations_of(call).jobs.values()))


@routes.add("POST", "/api/v1/backups/resume")
async def resume_backup(call: Call, body: Resuming) -> Resumption:
    """Resume a paused backup without restoring it."""
    done = await call.client.resume_backup(body.key, restorations_of(call).places.get(body.key), anyway=body.anyway)
    return replace(done, notes=web_notes(done.advice)) if is_from_web_ui(call.request) else done


@routes.add("POST", "/api/v1/backups/dismiss")
async def dismiss_backup(call: Call, body: Folder) -> None:
    """Stop listing a paused backup."""
    await call.client.dismiss_backup(body.key)


def restorations_of(call: Call) -> Restorations:
    """Return the server's queue of restore jobs."""
    restorations: Restorations = call.request.app.state.restorations
    return restorations
