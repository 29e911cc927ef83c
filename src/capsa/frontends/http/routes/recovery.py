"""Routes for the day after a loss: replace the lost computer, and bring its folders back. None names a local path."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.members.replacement import Computer, Replacement
from capsa.api.results import Backups, Resumption
from capsa.frontends.http.operations import Call, Routes, is_from_page
from capsa.frontends.http.restorations import Restorations, RestoreJob, web_notes
from capsa.frontends.http.routes.members import Id

_RESTORATIONS: Final = "/api/v1/restorations"

routes = Routes()


class Computers(Struct, frozen=True):
    """The owner's other computers that nothing has replaced."""

    computers: tuple[Computer, ...]


class LostComputer(Struct, frozen=True):
    """A computer of the owner, by its whole id."""

    id: Id


class Folder(Struct, frozen=True):
    """A backed-up folder, by its key."""

    key: str


class PausedFolder(Struct, frozen=True):
    """A paused folder, by its key. With `wait`, its restore waits for holders that are offline."""

    key: str
    wait: bool = False
    device: Id | None = None
    """A computer that this one need not have replaced. Its folder is restored, and no backup is resumed."""


class Resuming(Struct, frozen=True):
    """A backed-up folder, by its key; `anyway`: although files are missing in it."""

    key: str
    anyway: bool = False


class RestoreJobs(Struct, frozen=True):
    """The last job of each folder, since the node started."""

    restorations: tuple[RestoreJob, ...]


@routes.add("GET", "/api/v1/replaceable")
async def get_replaceable(call: Call) -> Computers:
    """List your other computers, which this computer could replace."""
    return Computers(tuple(await call.client.replaceable()))


@routes.add("POST", "/api/v1/replacements")
async def replace_computer(call: Call, body: LostComputer) -> Replacement:
    """Replace a lost computer."""
    return await call.client.replace(body.id)


@routes.add("GET", "/api/v1/backups")
async def get_backups(call: Call) -> Backups:
    """List the backed-up folders of all your computers.

    For a paused backup, `target` is the local folder to which it would be restored.
    """
    found = await call.client.backups()
    if not is_from_page(call.request):
        return found
    folders = (replace(one, refusal=one.doubt, warning=one.web_warning) for one in found.folders)
    return replace(found, folders=tuple(folders))


@routes.add("POST", _RESTORATIONS, status=202)
async def restore_backup(call: Call, body: PausedFolder) -> RestoreJob:
    """Restore a paused folder, then resume its backup."""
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
    return replace(done, notes=web_notes(done.advice)) if is_from_page(call.request) else done


@routes.add("POST", "/api/v1/backups/dismiss")
async def dismiss_backup(call: Call, body: Folder) -> None:
    """Stop listing a paused backup."""
    await call.client.dismiss_backup(body.key)


def restorations_of(call: Call) -> Restorations:
    """Return the jobs of the node that is asked."""
    restorations: Restorations = call.request.app.state.restorations
    return restorations
