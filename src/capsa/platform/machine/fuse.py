"""What a FUSE mount needs from the operating system. capsa has no mount on Windows."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from capsa.errors import UsageError
from capsa.installation import how_to_add
from capsa.platform.status import path_exists

_DEVICE: Final = Path("/dev/fuse")
_HELPERS: Final = ("fusermount3", "fusermount")
_INSTALL: Final = "Install macFUSE." if sys.platform == "darwin" else "Install the package fuse3."
_ALLOW_EXTENSION: Final = (
    "Allow macFUSE's system extension under System Settings, Privacy & Security, and restart. On Apple silicon, first "
    "enable kernel extensions in the Startup Security Utility. "
)
SYSTEM_OPTIONS: Final[dict[str, object]] = (
    {"volname": "capsa", "noappledouble": True} if sys.platform == "darwin" else {"subtype": "capsa"}
)
"""The mount options that only this system knows."""


def load_fuse() -> Any:
    """Return mfusepy; raise a `UsageError` that says what to install, or on Windows what to use instead."""
    if sys.platform == "win32":
        raise UsageError("capsa cannot mount a folder on Windows: map its WebDAV address as a network drive instead.")
    elif sys.platform == "linux":
        from ctypes.util import find_library

        if find_library("fuse3"):
            # Otherwise mfusepy would prefer libfuse 2, which is unmaintained.
            os.environ.setdefault("FUSE_LIBRARY_NAME", "fuse3")
        fuse = _import_fuse()
        if not os.access(_DEVICE, os.R_OK | os.W_OK):
            remedy = f"'chmod 666 {_DEVICE}', as most systems have it" if path_exists(_DEVICE) else "'modprobe fuse'"
            hint = f"As root, run {remedy}. A container needs --device {_DEVICE}."
            raise UsageError(f"A mount needs {_DEVICE}, which this user cannot open.", hint)
        if os.geteuid() and not any(map(shutil.which, _HELPERS)):
            raise UsageError("A mount needs the program fusermount3, which this computer lacks.", _INSTALL)
        return fuse
    else:
        return _import_fuse()


def _import_fuse() -> Any:
    try:
        return import_module("mfusepy")
    except ImportError:
        raise UsageError("A mount needs a package that is not installed.", how_to_add("fuse")) from None
    except OSError, AttributeError:
        # An `AttributeError` means that the installed libfuse is too old.
        raise UsageError("A mount needs FUSE, which this computer lacks.", _INSTALL) from None


def refusal_hint() -> str:
    """Return what to do if the system refuses a mount: libfuse does not tell the reason."""
    return f"{_ALLOW_EXTENSION if sys.platform == 'darwin' else ''}Choose a folder that is your own."


def unmount_command(folder: Path) -> list[str]:
    """Return the command by which this user ends a mount."""
    helper = next(filter(shutil.which, _HELPERS), None)
    return [helper, "-u", str(folder)] if helper else ["umount", str(folder)]


def force_unmount(folder: Path) -> None:
    """Try to end a mount even if it is in use."""
    program, *words = unmount_command(folder)
    in_use = "-f" if sys.platform == "darwin" else "-l" if program == "umount" else "-z"
    subprocess.run([program, in_use, *words], capture_output=True, check=False, timeout=30)


def ignore_broken_pipes() -> None:
    """Ignore SIGPIPE again, as Python does at startup. libfuse may have restored the default, which kills us."""
    if sys.platform != "win32":
        signal.signal(signal.SIGPIPE, signal.SIG_IGN)
