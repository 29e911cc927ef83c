"""Parse the location of a target as the user typed it: a folder, a bucket or a server."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from contextlib import aclosing, suppress
from functools import partial
from pathlib import Path
from typing import Final, TypedDict

from msgspec.structs import replace

from capsa.advice import Advice, advise, at_terminal
from capsa.api.home.bucket_settings import check_endpoint, check_region, check_store
from capsa.api.home.places import absolute
from capsa.api.home.target_places import ADAPTERS, SystemPlaces
from capsa.api.keywords import check_keywords
from capsa.core.control.targets import TargetAddress
from capsa.core.target_kinds import RCLONE_KIND, S3_KIND, SFTP_KIND
from capsa.core.targets.layout import DESCRIPTOR, DESCRIPTOR_COPY, FOLDER, is_target_id
from capsa.core.targets.rclone_location import RcloneLocation, parse_rclone_location
from capsa.core.targets.restic_location import advise_to_write
from capsa.core.targets.sftp_location import parse_sftp_location
from capsa.core.targets.typed_places import (
    advise_on_dotted_bucket,
    check_is_no_server,
    looks_remote,
    missing_prefix,
    not_a_target,
    read_typed_place,
)
from capsa.errors import CapsaError, OverstrainedError, UnreachableError, UsageError
from capsa.platform.machine.drives import mount_of
from capsa.platform.machine.physical_disks import disk_of
from capsa.shell import quote
from capsa.stores.targets.contents import read_descriptor
from capsa.stores.targets.directory import in_own_thread

_ANSWER_SECONDS: Final = 20.0
_PATH_SIZE_MAX: Final = 3000
_PREFIX_PART: Final = 3
"""The index at which the prefix begins if `s3://BUCKET/PREFIX` is split at its slashes."""


class BucketArguments(TypedDict, total=False):
    """The keyword arguments for connecting to the S3 service of a target in a bucket."""

    endpoint: str
    """The URL of the S3 service. The default is Amazon S3."""
    region: str
    credentials: str | os.PathLike[str]
    """A file with the access key. Without one, the node reads `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`."""


async def parse_address(
    place: str | os.PathLike[str], service: BucketArguments, known: Sequence[TargetAddress] = ()
) -> TargetAddress:
    """Return the address of a target; raises `UsageError`. A folder need not exist: its disk may be unplugged.

    A place inside a target stands for that target, so that no target is created within another one. `known` has the
    addresses of this computer's targets, whose settings complete the result.
    """
    check_keywords(service, BucketArguments.__annotations__)
    kind, text = read_typed_place(os.fspath(place))
    if kind is S3_KIND:
        credentials = os.fsencode(absolute(os.fspath(service["credentials"]))) if service.get("credentials") else b""
        endpoint, region = check_endpoint(service.get("endpoint", "")), check_region(service.get("region", ""))
        store = _enclosing_prefix(check_store(text, "--"))
        address = with_known_service(TargetAddress(store.encode(), b"", endpoint, region, credentials), known)
        if not address.endpoint and all(one.location != address.location for one in known):
            check_is_no_server(store, "--")
        return address
    if not text or "\0" in text or len(os.fsencode(text)) > _PATH_SIZE_MAX:
        raise not_a_target()
    if any(service.values()):
        raise UsageError("An endpoint, a region and credentials are only for a target in a bucket.", "Leave them out.")
    if not kind.is_path:
        parse = ADAPTERS[kind].parse
        return with_known_service(TargetAddress(str(parse(_enclosing_location(str(parse(text))))).encode()), known)
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            if looks_remote(text) and not await in_own_thread(partial(os.path.isdir, text)):
                raise missing_prefix(text)
            path = await in_own_thread(lambda: _enclosing_folder(Path(os.path.realpath(absolute(text)))))
    except TimeoutError:
        raise UnreachableError(f"{text} does not answer.", "Check the share and the network.") from None
    location = os.fsencode(path)
    return TargetAddress(location, mount_of(location))


def _enclosing_folder(path: Path) -> Path:
    """Return the folder of the innermost target that contains a path, or else the path itself.

    Other folders may be called `capsa-target`, too, such as a mount point. A target's own folder is recognised by its
    descriptor, or by the id that follows in the path, which works also while the disk is unplugged.
    """
    if path.name == FOLDER:
        return path.parent
    if _has_descriptor(path):
        return path
    below = ""
    for folder in (path, *path.parents):
        if folder.name.casefold() == FOLDER and (is_target_id(below) or _has_descriptor(folder.parent)):
            return folder.parent
        below = folder.name
    return path


def _has_descriptor(folder: Path) -> bool:
    return any(os.path.lexists(folder / name) for name in (DESCRIPTOR, DESCRIPTOR_COPY))


def _enclosing_location(location: str) -> str:
    """Shorten a server location that points inside a target to the target's root, judging by the path alone.

    The result may end with a slash.
    """
    outer, found, inner = f"{location}/".rpartition(f"{FOLDER}/")
    # After `//`, the name `capsa-target` would be a host name instead of a folder.
    is_folder = bool(found) and outer.endswith(("/", ":")) and not outer.endswith("//")
    return outer if is_folder and (not inner or is_target_id(inner.partition("/")[0])) else location


def _enclosing_prefix(store: str) -> str:
    """Shorten an S3 location that points inside a target to the target's root.

    Only `capsa-target` followed by a target id counts, since `capsa-target` alone is also a valid prefix for a target.
    """
    parts = store.split("/")
    inside = [at for at in range(_PREFIX_PART, len(parts) - 1) if parts[at] == FOLDER and is_target_id(parts[at + 1])]
    return "/".join(parts[: inside[-1]]) if inside else store


def advise_on_missing_folder(address: TargetAddress) -> Advice:
    """Suggest `/~/` for an absolute SFTP path, in case the home directory was meant; else return empty advice."""
    if address.kind is not SFTP_KIND or b"/~/" in address.location + b"/":
        return Advice()
    location = parse_sftp_location(os.fsdecode(address.location))
    in_login_folder = str(replace(location, path=f".{location.path}"))
    return advise(
        "This path starts at the server's root. For a path in your login folder, write: {word}",
        web="This path starts at the server's root. For a path in your login folder, enter {text}",
        word=quote(in_login_folder),
        text=in_login_folder,
    )


def advise_on_refused_bucket(address: TargetAddress, error: CapsaError) -> Advice:
    """Suggest an endpoint if Amazon S3 has refused a bucket whose name may be a server's; else return empty advice."""
    if address.kind is not S3_KIND or address.endpoint or not isinstance(error, OverstrainedError):
        return Advice()
    return advise_on_dotted_bucket(address.location.decode())


async def check_new_location(address: TargetAddress) -> None:
    """Raise `UsageError` if a target would be created in another folder of an rclone remote than its owner expects.

    A target that exists at such a location is accepted, because earlier releases have created some there.
    """
    if address.kind is not RCLONE_KIND:
        return
    folders = list[Path]()
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(_ANSWER_SECONDS):
            folders = await _follow_remote(address, "")
    if refusal := _refuse_rclone_path(parse_rclone_location(os.fsdecode(address.location)), folders):
        async with aclosing(SystemPlaces()) as places:
            if await read_descriptor(places, address) is None:
                raise refusal


def _refuse_rclone_path(location: RcloneLocation, folders: Sequence[Path]) -> UsageError | None:
    """Return the error for a misleading path, if it is one. `folders` are the local folders to which it leads."""
    first, _, below = location.path.removeprefix("/").partition("/")
    is_local = Path(location.path) in folders
    if first == "~":
        meant = (Path.home() / below).as_posix() if is_local else below
        return UsageError(
            "rclone does not expand ~, and would create a folder of that name.",
            advise_to_write(str(replace(location, path=meant))),
        )
    if all(folder.is_absolute() for folder in folders):
        return None
    return UsageError(
        "This location leads to a relative path on this computer, so it would depend on the current folder.",
        advise_to_write(str(replace(location, path=absolute(location.path or ".").as_posix())))
        if is_local
        else "Give the remote an absolute path with 'rclone config'.",
    )


def with_known_service(address: TargetAddress, known: Sequence[TargetAddress]) -> TargetAddress:
    """Complete the address of a known bucket: its endpoint, region and credentials each stay unless they are given.

    The credentials also stay when the owner gives a new endpoint, as for a server that has moved. A request contains
    only the key's id and a signature that is bound to the host, never the secret key. Dropping the file would not be
    safer, because the key in the environment, which may belong to another provider, would be used in its place.

    A prefix inside a known target stands for that target.

    Raises `UsageError` if several services have a known bucket of this name, and it is unclear which one is meant.
    """
    if address.kind.is_path:
        return address
    locations = {one.location for one in known}
    outer, inside, _ = (address.location + b"/").rpartition(f"/{FOLDER}/".encode())
    if inside and outer in locations and address.location not in locations:
        address = replace(address, location=outer)
    if not (same_name := [one for one in known if one.location == address.location]):
        return address
    if not (address.endpoint or address.region or address.credentials):
        return same_name[0]
    candidates = [one for one in same_name if address.endpoint and one.endpoint == address.endpoint] or same_name
    if len({one.endpoint for one in candidates}) > 1:
        if address.endpoint and address.credentials:
            return address
        raise UsageError(
            f"You have targets at {address.location.decode()} with several services, so it is unclear which you mean.",
            at_terminal(
                "Give the endpoint of one of them with --endpoint. For a further service, also give --credentials."
            ),
        )
    remembered = candidates[0]
    return replace(
        address,
        endpoint=address.endpoint or remembered.endpoint,
        region=address.region or remembered.region,
        credentials=address.credentials or remembered.credentials,
    )


async def is_on_same_disk(address: TargetAddress, path: Path, target_id: str = "") -> bool:
    """Whether a target would be lost together with a path; False if that cannot be found out.

    The folder `capsa-target` decides once it exists, because it may be a link or a mount point. A remote
    location is judged like a folder if it leads to this computer. For some servers, only the `target_id` of an
    existing target shows that. Raises `UsageError` if the location stores nothing durably.
    """

    def compare(place: Path) -> bool:
        # Use the nearest existing parent, because rclone may not have created the folder yet, and the folders of
        # another account may be inaccessible.
        if not address.kind.is_path:
            place = next(filter(os.path.exists, (place, *place.parents)), place)
        return disk_of(place / FOLDER if os.path.lexists(place / FOLDER) else place) == disk_of(path)

    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(_ANSWER_SECONDS):
            if address.kind.is_path:
                folders = [Path(os.fsdecode(address.location))]
            else:
                folders = await _follow_remote(address, target_id)
            return bool(folders) and await in_own_thread(lambda: any(map(compare, folders)))
    return False


async def _follow_remote(address: TargetAddress, target_id: str) -> list[Path]:
    adapter = ADAPTERS.get(address.kind)
    return await adapter.find_local_folders(os.fsdecode(address.location), target_id) if adapter else []
