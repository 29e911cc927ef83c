"""Routes for this computer's backup targets. They name local paths and copy all files, so they need a local session."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.api import AddedTarget, BucketArguments, Target
from capsa.api.backup.jobs.targets import find_removable
from capsa.api.desktop.disks import OfferedDisk, offered_disks
from capsa.api.desktop.local_folders import mounted_disks, typed_folder
from capsa.api.desktop.space import TargetSpace, measure_targets
from capsa.api.targets.listing import ask_targets, named_target
from capsa.core.targets.typed_places import looks_remote, missing_prefix, read_typed_place
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import BusyError, IntegrityError, RefusedError
from capsa.frontends.http.operations import Call, Routes
from capsa.frontends.http.target_jobs import TargetJob, TargetJobs

_TARGETS: Final = "/api/v1/local/targets"

routes = Routes()


class TargetPlace(Struct, frozen=True):
    """The location of a backup target."""

    place: str
    """The absolute path of a local folder, or a remote location such as `s3://BUCKET/PREFIX`."""
    endpoint: str = ""
    """For a bucket, the URL of the S3 service; by default, Amazon's."""
    region: str = ""
    """For a bucket, its region, if the service needs one."""
    credentials: str = ""
    """For a bucket, the absolute path of a file with its access key."""

    def read(self) -> tuple[str, BucketArguments]:
        """Return the normalised location and its bucket options; raise `UsageError` for a relative path."""
        bare = self.place.strip().strip("'\"“”")
        if not looks_remote(bare) or bare.startswith("file:"):
            place = str(typed_folder(self.place))
        else:
            kind, place = read_typed_place(bare)
            if kind.is_path:
                raise missing_prefix(bare)
        credentials = self.credentials and str(typed_folder(self.credentials))
        return place, BucketArguments(endpoint=self.endpoint, region=self.region, credentials=credentials)


class NewTarget(TargetPlace, frozen=True):
    """A request to add a backup target."""

    name: str = ""
    """A name for the target; by default, the name of its folder."""
    bin_days: int | None = None
    """The number of days for which a new target keeps removed files."""
    parity: bool | None = None
    """Whether a folder gets parity data against bad sectors.

    By default, a new target does, and others are unchanged.
    """


class TargetToSync(Struct, frozen=True):
    """A request to update a backup target."""

    name: str
    """The name or id of the target."""
    check: bool = False
    """Whether to verify all data on the target, and rewrite damaged blocks."""


class TargetToRemove(Struct, frozen=True):
    """A request to stop using a backup target."""

    name: str
    """The name or id of the target."""
    force: bool = False
    """Whether to remove the target even if data that only it holds cannot be fetched."""


class TargetList(Struct, frozen=True):
    """This computer's targets."""

    targets: tuple[Target, ...]


class TargetSpaces(Struct, frozen=True):
    """The size and free space of the connected disks and network shares that are backup targets."""

    spaces: tuple[TargetSpace, ...]


class TargetJobList(Struct, frozen=True):
    """The last job of each target, and the last import, since the node started."""

    jobs: tuple[TargetJob, ...]


class MountedDisks(Struct, frozen=True):
    """The external disks of this computer."""

    disks: tuple[str, ...]
    """All folders at which external disks are mounted."""
    offered: tuple[OfferedDisk, ...]
    """The disks that can hold a backup, with their sizes."""


@routes.add("GET", "/api/v1/local/disks", local=True)
async def get_disks(call: Call) -> MountedDisks:
    """List the external disks that are mounted.

    `disks` has their mount points. `offered` leaves out the disks below 16 MB, and gives `path`, `size`, `free` and
    `read_only`. Unknown sizes are null.
    """
    paths = await asyncio.to_thread(mounted_disks)
    return MountedDisks(paths, await offered_disks(call.request.app.state.disk_meter, paths))


@routes.add("GET", _TARGETS, local=True)
async def get_targets(call: Call) -> TargetList:
    """List this computer's targets."""
    return TargetList(tuple(await call.client.targets()))


@routes.add("POST", _TARGETS, status=201, local=True)
async def add_target(call: Call, body: NewTarget) -> AddedTarget:
    """Add a folder, a server or cloud storage as a backup target, and start copying your data to it."""
    place, service = body.read()
    added = await call.client.add_target(place, name=body.name, bin_days=body.bin_days, parity=body.parity, **service)
    # A target that was added before may already have a running job.
    with suppress(BusyError):
        begin_sync(call, added.target.id, check=False)
    return added


@routes.add("POST", f"{_TARGETS}/sync", status=202, local=True)
async def sync_target(call: Call, body: TargetToSync) -> TargetJob:
    """Begin to update a target."""
    return begin_sync(call, await _id_of(call, body.name), check=body.check)


@routes.add("POST", f"{_TARGETS}/remove", status=202, local=True)
async def remove_target(call: Call, body: TargetToRemove) -> TargetJob:
    """Stop using a target, once the data that is only there is fetched."""
    target = (await find_removable(await call.connection(keys=False), body.name)).id

    async def work(count: Callable[[int], None]) -> str:
        removed = await call.client.remove_target(target, force=body.force, progress=count)
        return f"{removed.name} is no longer updated. Nothing was deleted from it."

    return jobs_of(call).begin(target, "remove", work)


@routes.add("POST", f"{_TARGETS}/import", status=202, local=True)
async def import_target(call: Call, body: TargetPlace) -> TargetJob:
    """Start importing the copies that this computer should hold for another member from that member's target."""
    place, service = body.read()

    async def work(count: Callable[[int], None]) -> str:
        done = await call.client.import_target(place, progress=count, **service)
        took = f"This computer took {show_size(done.size)}."
        if done.left_out:
            raise RefusedError(
                f"{took} There is no space for {count_of(done.left_out, 'further block')}.",
                "Give the others more space under Settings, and import the disk again.",
            )
        if done.warnings:
            raise IntegrityError(" ".join((took, *done.warnings)), "The owner's computer sends what is still missing.")
        return f"{took} The owner's computer sends only what is still missing."

    return jobs_of(call).begin("", "import", work)


@routes.add("GET", f"{_TARGETS}/jobs", local=True)
async def get_target_jobs(call: Call) -> TargetJobList:
    """Return the last job of each target, and the last import.

    Each job has a `state`, the number of bytes `copied`, and a description of the `outcome`. Jobs continue when the
    browser is closed.
    """
    return TargetJobList(tuple(jobs_of(call).jobs.values()))


@routes.add("GET", f"{_TARGETS}/space", local=True)
async def get_target_space(call: Call) -> TargetSpaces:
    """Return the free space and the size of the disk of each target that is plugged in."""
    targets = await ask_targets(await call.connection(keys=False))
    return TargetSpaces(await measure_targets(call.request.app.state.disk_meter, targets))


def begin_sync(call: Call, target: str, *, check: bool) -> TargetJob:
    """Start a background job that updates a backup target.

    With `check`, the job first verifies all the target's data.
    """

    async def work(count: Callable[[int], None]) -> str:
        [update] = await call.client.sync_targets(target, check=check, progress=count)
        if update.state != "current":
            raise RefusedError(update.failure, update.full_advice)
        if update.repaired:
            blocks = count_of(update.repaired, "damaged block")
            return f"{update.name} was repaired: {blocks} replaced." + " Its disk may be failing." * update.is_disk
        if update.corrected_sectors:
            return f"{update.name} was repaired: {count_of(update.corrected_sectors, 'bad sector')} corrected."
        if check and update.warnings:
            return f"{update.name} was checked, and no further damage was found."
        return f"{update.name} was checked, and no damage was found." if check else f"{update.name} was updated."

    return jobs_of(call).begin(target, "check" if check else "sync", work)


async def _id_of(call: Call, name: str) -> str:
    return named_target(await ask_targets(await call.connection(keys=False)), name).id


def jobs_of(call: Call) -> TargetJobs:
    """Return the web UI's background jobs on targets."""
    jobs: TargetJobs = call.request.app.state.target_jobs
    return jobs
