"""Measure the disk space of the local copy and of targets, and switch the local copy on or off."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from capsa.api.backup.jobs.editing import schedule_local_copy
from capsa.api.backup.jobs.status import request_run
from capsa.api.copies.local_copy import find_other_places
from capsa.api.desktop.disks import DiskMeter
from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import read_settings
from capsa.api.members.network import ask_balance
from capsa.core.control.targets import TargetLine
from capsa.core.targets.layout import FOLDER
from capsa.errors import NotFoundError, RefusedError
from capsa.platform.space import available_space
from capsa.runtime import concurrently


class LocalCopy(Struct, frozen=True):
    """The encrypted copy of the owner's data on this computer."""

    directory: str
    """The data directory, which contains the copy."""
    size: int
    """The bytes of the owner's data on this computer, with earlier versions and the bin, but no other member's data."""
    free: int
    """The free bytes on the disk of the data directory."""


class TargetSpace(Struct, frozen=True):
    """The space on the disk or share of one target."""

    target: str
    """The target's id."""
    free: int
    """The bytes that this user may still write."""
    size: int
    """The bytes of the whole file system."""


async def measure_local_copy(connection: CommandContext) -> LocalCopy:
    """Return where the local copy is, and how large. This may wait for members that are slow to answer."""
    root, balance = connection.home.root.absolute(), await ask_balance(connection)
    space = await asyncio.to_thread(available_space, root)
    return LocalCopy(os.fsencode(root).decode(errors="replace"), balance.here, space.free)


async def switch_local_copy(connection: CommandContext, path: str, *, keep: bool) -> None:
    """Set whether a scheduled backup keeps a local copy from now on.

    Nothing is deleted here. The node soon starts a backup, which drops only data that is verified to be elsewhere.
    Raises `NotFoundError` if the folder has no active schedule, and `RefusedError` if no other place has backups.
    """
    if not any(job.key == path for job in read_settings(connection.home.root).scheduled):
        raise NotFoundError(f"{path} is not backed up from this computer.")
    if not keep and not await find_other_places(connection):
        raise RefusedError(
            f"No other place can replace the local copy of {path} yet.",
            "First back up to another member, or to a separate disk if you use capsa alone.",
        )
    await schedule_local_copy(connection, path, "yes" if keep else "no")
    if not keep:
        # The node does not notice the switch if it has not even read the schedule yet.
        request_run(connection.home.root, path)


async def measure_targets(meter: DiskMeter, lines: Sequence[TargetLine]) -> tuple[TargetSpace, ...]:
    """Return the space of the targets whose disk or share is present and reports its size."""
    disks = [line for line in lines if line.is_present and line.address.kind.is_path]
    # The target's own folder is measured, because an empty mount point would give this computer's space.
    folders = (Path(os.fsdecode(line.address.location), FOLDER, line.id) for line in disks)
    spaces = await concurrently(map(meter.measure, folders))
    return tuple(
        TargetSpace(line.id, space.free, space.size)
        for line, space in zip(disks, spaces, strict=True)
        if space is not None and space.size
    )
