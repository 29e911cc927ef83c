"""Mounting and unmounting the FUSE file system. While it is mounted, libfuse runs in a separate thread."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from capsa.api.mount.volume import Volume
from capsa.errors import CapsaError, RefusedError
from capsa.frontends.mount.operations import Operations
from capsa.frontends.mount.versions import CACHED_SECONDS
from capsa.platform.machine.fuse import SYSTEM_OPTIONS, ignore_broken_pipes, refusal_hint
from capsa.platform.space import disk_space
from capsa.runtime import flat_task_group, start_task, wait_uncancelled

_END_SECONDS: Final = 0.2
_THREADS: Final = 10


async def serve(
    fuse: Any, volume: Volume, folder: Path, ready: Callable[[], None], complain: Callable[[str, CapsaError], None]
) -> None:
    """Mount a volume on a folder, and serve it until it is unmounted or this task is cancelled.

    `ready` is called once the mount works. `complain` is called with the path and the cause of each `EIO`.
    """
    async with flat_task_group() as tasks:
        operations = Operations(volume, tasks, complain, fuse.fuse_exit)
        running = start_task(asyncio.to_thread(_run, fuse, operations, folder))
        running.add_done_callback(lambda _: operations.ready.set())
        try:
            await operations.ready.wait()
            if not running.done():
                ready()
            await asyncio.wait([running])
        finally:
            operations.close()
            await wait_uncancelled(start_task(_unmount(running, folder)))
    running.result()


def _run(fuse: Any, operations: Operations, folder: Path) -> None:
    """Run libfuse's main loop until the folder is unmounted.

    `allow_other` is not set, so the kernel denies access to other users, whatever the files' modes are.
    """
    times = dict.fromkeys(("attr_timeout", "entry_timeout"), CACHED_SECONDS)
    options = {"ro": True, "nosuid": True, "nodev": True, "use_ino": True, "fsname": "capsa", **SYSTEM_OPTIONS, **times}
    if fuse.fuse_version_major == 3:
        # libfuse 3.14 prints a warning about its own default for this option.
        options["max_idle_threads"] = _THREADS
    try:
        fuse.FUSE(operations, str(folder), raw_fi=True, foreground=True, **options)
    except RuntimeError:
        raise RefusedError(f"The system refused a mount at {folder}.", refusal_hint()) from None


async def _unmount(running: asyncio.Future[None], folder: Path) -> None:
    """Unmount the folder, even while files are open.

    Only one of libfuse's own threads can make it exit, so this function triggers `statfs` calls until it has exited.
    """
    while not running.done():
        with suppress(OSError):
            await asyncio.to_thread(disk_space, folder)
        await asyncio.wait([running], timeout=_END_SECONDS)
    ignore_broken_pipes()
