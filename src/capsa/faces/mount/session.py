"""Mount a volume, and unmount it: libfuse runs in a thread of its own meanwhile."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from ctypes.util import find_library
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from capsa.api.mount.volume import Volume
from capsa.errors import CapsaError, RefusedError, UsageError
from capsa.faces.mount.operations import Operations
from capsa.faces.mount.versions import CACHED_SECONDS
from capsa.installation import how_to_add
from capsa.runtime import flat_task_group, wait_uncancelled

DEVICE: Final = Path("/dev/fuse")
_INSTALL: Final = "Install macFUSE." if sys.platform == "darwin" else "Install the package fuse3."
_END_SECONDS: Final = 0.2
_THREADS: Final = 10


def load_fuse() -> Any:
    """Return mfusepy; raise a `UsageError` that says what to install."""
    if sys.platform == "linux" and find_library("fuse3"):
        os.environ.setdefault("FUSE_LIBRARY_NAME", "fuse3")  # it would take libfuse 2, which is unmaintained
    try:
        fuse = import_module("mfusepy")
    except ImportError:
        raise UsageError("A mount needs a package that is not installed.", how_to_add("fuse")) from None
    except (OSError, AttributeError):  # the latter for a library that is too old
        raise UsageError("A mount needs FUSE, which this computer lacks.", _INSTALL) from None
    if sys.platform == "linux" and not os.access(DEVICE, os.R_OK | os.W_OK):
        remedy = f"'chmod 666 {DEVICE}', as most systems have it" if DEVICE.exists() else "'modprobe fuse'"
        hint = f"As root, run {remedy}. A container needs --device {DEVICE}."
        raise UsageError(f"A mount needs {DEVICE}, which this user cannot open.", hint)
    if sys.platform == "linux" and os.geteuid() and not any(map(shutil.which, ("fusermount3", "fusermount"))):
        raise UsageError("A mount needs the program fusermount3, which this computer lacks.", _INSTALL)
    return fuse


async def serve(
    fuse: Any, volume: Volume, folder: Path, ready: Callable[[], None], complain: Callable[[str, CapsaError], None]
) -> None:
    """Show a volume in a folder until it is unmounted, or this is cancelled; `complain` hears why a path gave `EIO`."""
    async with flat_task_group() as tasks:
        operations = Operations(volume, tasks, complain, fuse.fuse_exit)
        running = asyncio.ensure_future(asyncio.to_thread(_run, fuse, operations, folder))
        running.add_done_callback(lambda _: operations.ready.set())
        try:
            await operations.ready.wait()
            if not running.done():
                ready()
            await asyncio.wait([running])
        finally:
            operations.close()
            await wait_uncancelled(asyncio.ensure_future(_unmount(running, folder)))
    running.result()


def _run(fuse: Any, operations: Operations, folder: Path) -> None:
    """Without `allow_other`, the kernel lets no other user in, whatever the modes say."""
    names = {"volname": "capsa", "noappledouble": True} if sys.platform == "darwin" else {"subtype": "capsa"}
    times = dict.fromkeys(("attr_timeout", "entry_timeout"), CACHED_SECONDS)
    options = {"ro": True, "nosuid": True, "nodev": True, "use_ino": True, "fsname": "capsa", **names, **times}
    if fuse.fuse_version_major == 3:
        options["max_idle_threads"] = _THREADS  # libfuse 3.14 complains of its own default
    try:
        fuse.FUSE(operations, str(folder), raw_fi=True, foreground=True, **options)
    except RuntimeError:
        raise RefusedError(f"The system refused a mount at {folder}.", "Choose a folder that is your own.") from None


async def _unmount(running: asyncio.Future[None], folder: Path) -> None:
    """Have libfuse end, also while files are open: it can be told so only by one of its own threads."""
    while not running.done():
        with suppress(OSError):
            await asyncio.to_thread(os.statvfs, folder)
        await asyncio.wait([running], timeout=_END_SECONDS)
    signal.signal(signal.SIGPIPE, signal.SIG_IGN)  # as Python has it; libfuse may leave it deadly
