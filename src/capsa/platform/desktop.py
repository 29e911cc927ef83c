"""The user's desktop: notifications, error dialogs, the keychain, and what the system knows about the user."""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from contextlib import closing, suppress
from enum import StrEnum
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from capsa.platform.programs import python_command

_MARKUP_ESCAPES: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", "\\": "\\\\"})
"""Escapes for a notification's text, in which desktops interpret markup and `notify-send` interprets backslashes."""
_NOTIFY_SCRIPT: Final = "on run argv\ndisplay notification (item 2 of argv) with title (item 1 of argv)\nend run"
_ALERT_SCRIPT: Final = """on run argv
set answer to display alert (item 1 of argv) message (item 2 of argv) giving up after 45
if gave up of answer then error "Nobody has dismissed the alert."
end run"""
"""The AppleScript that shows a critical notification as an alert, which needs no permission.

An ordinary notification from `osascript` is dropped silently unless Script Editor may notify.
"""


class Urgency(StrEnum):
    """How much a notification matters, in the words of the Desktop Notifications Specification."""

    LOW = "low"
    NORMAL = "normal"
    CRITICAL = "critical"


def find_notifier() -> str | None:
    """Return the program that shows notifications; None if this computer has none."""
    if sys.platform == "win32":
        return sys.executable
    else:
        return shutil.which("osascript" if sys.platform == "darwin" else "notify-send")


def notification_command(program: str, title: str, text: str, urgency: Urgency) -> list[str]:
    """Return the command with which a notifier shows a text, which is never interpreted as a script or as markup.

    The command takes less than a minute. It fails if a critical notification is known not to have been seen.
    """
    if Path(program).name == "osascript":
        return [program, "-e", _ALERT_SCRIPT if urgency is Urgency.CRITICAL else _NOTIFY_SCRIPT, title, text]
    if sys.platform == "win32":
        return python_command("capsa.platform.windows.desktop", urgency.value, title, text, python=program)
    else:
        options = ["--app-name=capsa", "--icon=capsa", f"--urgency={urgency}"]
        return [program, *options, "--", title, text.translate(_MARKUP_ESCAPES)]


def is_windowless() -> bool:
    """Whether this process was started without a console, as from the Start menu of Windows: nobody sees its output."""
    return sys.platform == "win32" and Path(sys.executable).name.lower() == "pythonw.exe"


def show_error(text: str) -> None:
    """Show a dialog if this process `is_windowless`, and wait until it is dismissed."""
    if sys.platform == "win32" and is_windowless():
        from capsa.platform.windows import desktop as windows

        windows.show_error(text)


def folders_for_browser() -> list[Path]:
    """Return the folders in which the user's browser may be able to open a file, the likeliest first.

    A browser from a Snap package has a `/tmp` of its own, and cannot read hidden folders, so on Linux `~`
    itself comes first. Flatpak passes the file to its browser wherever it is.
    """
    folders = []
    if sys.platform == "linux":
        with suppress(RuntimeError):
            folders.append(Path.home().absolute())
    with suppress(FileNotFoundError):
        folders.append(Path(tempfile.gettempdir()))
    return folders


def first_name() -> str:
    """Return the first name of this computer's user; empty if the system does not know it, and for root."""
    if sys.platform == "win32":
        from capsa.platform.windows import desktop as windows

        name = windows.display_name()
    else:
        import pwd

        name = ""
        with suppress(KeyError):
            name = pwd.getpwuid(os.getuid()).pw_gecos.partition(",")[0] if os.getuid() else ""
    return next(iter(name.split()), "")


def open_keychain() -> Any:
    """Return the `keyring` backend of the Secret Service, the Keychain or the Credential Manager.

    Raises `ImportError` without `keyring`, and the backend's own errors if this session has no keychain.
    """
    module, name = {"win32": ("Windows", "WinVaultKeyring"), "darwin": ("macOS", "Keyring")}.get(
        sys.platform, ("SecretService", "Keyring")
    )
    backend = getattr(import_module(f"keyring.backends.{module}"), name)
    backend.priority  # noqa: B018 - reading this property raises an error if the backend is unusable
    keychain = backend()
    if sys.platform == "win32":
        # By default, Windows would copy the credential to the other computers of a domain.
        keychain.persist = "local machine"
    return keychain


def is_keychain_unlocked() -> bool:
    """Whether the keychain can be read without a prompt. On macOS and Windows, logging in unlocks it."""
    if sys.platform == "darwin" or sys.platform == "win32":
        return True
    else:
        storage = import_module("secretstorage")
        with closing(storage.dbus_init()) as bus:
            return not storage.get_collection_by_alias(bus, "default").is_locked()
