"""Start a node at logon without a window, and start it again when it fails.

The user's Run key starts this module with the name of a service. A named event exists for as long as the supervisor
runs, and setting the event stops it.
"""

from __future__ import annotations

import sys

from capsa.platform.programs import python_command

assert sys.platform == "win32"

import ctypes
import json
import os
import subprocess
import time
import winreg
from contextlib import suppress
from ctypes import wintypes
from pathlib import Path
from typing import BinaryIO, Final

import platformdirs

from capsa.errors import RefusedError
from capsa.platform.windows.bindings import check, close_handle, declare, kernel32

RUN_KEY: Final = r"Software\Microsoft\Windows\CurrentVersion\Run"
APPROVED_KEY: Final = r"Software\Microsoft\Windows\CurrentVersion\Explorer\StartupApproved\Run"
_MODULE: Final = "capsa.platform.windows.supervisor"
_COMMAND_LENGTH_MAX: Final = 260
"""The limit of a value of the Run key, according to Microsoft's "Run and RunOnce Registry Keys"."""
_FINAL_EXITS: Final = (0, 2)
"""The exit statuses after which a node is not restarted: it was asked to stop, or has invalid options or settings."""
RESTART_VARIABLE: Final = "CAPSA_SUPERVISED"
RESTART_EXIT: Final = 75
"""The exit status with which a node asks the supervisor for a restart, if `RESTART_VARIABLE` is set."""
_LOG_SIZE_MAX: Final = 10 * 10**6
_RESTARTING: Final = "The node was asked to restart."
_POLL_MS: Final = 500
_END_SECONDS: Final = 5.0
_EVENT_MODIFY_STATE: Final = 0x2
_ERROR_ALREADY_EXISTS: Final = 183
_WAIT_OBJECT_0: Final = 0

_CreateEventW = declare(
    kernel32, "CreateEventW", wintypes.HANDLE, wintypes.LPVOID, wintypes.BOOL, wintypes.BOOL, wintypes.LPCWSTR
)
_OpenEventW = declare(kernel32, "OpenEventW", wintypes.HANDLE, wintypes.DWORD, wintypes.BOOL, wintypes.LPCWSTR)
_SetEvent = declare(kernel32, "SetEvent", wintypes.BOOL, wintypes.HANDLE)
_WaitForSingleObject = declare(kernel32, "WaitForSingleObject", wintypes.DWORD, wintypes.HANDLE, wintypes.DWORD)


def file_of(name: str) -> Path:
    """Return the file that describes a service. It is outside the data directory, whose disk may be missing."""
    return platformdirs.user_data_path("capsa-services", appauthor=False) / f"{name}.json"


def register(name: str) -> None:
    """Have Windows start a service at this user's logon; `RefusedError` if Windows would ignore the entry."""
    line = subprocess.list2cmdline(_command(name))
    if len(line) > _COMMAND_LENGTH_MAX:
        raise RefusedError("The path of capsa is too long to be started at logon.", "Install it in a shorter path.")
    with winreg.CreateKey(winreg.HKEY_CURRENT_USER, RUN_KEY) as key:
        winreg.SetValueEx(key, name, 0, winreg.REG_SZ, line)


def unregister(name: str) -> None:
    """Delete the registry entries that start a service at this user's logon, if they exist."""
    for path in (RUN_KEY, APPROVED_KEY):
        with suppress(FileNotFoundError), winreg.OpenKey(winreg.HKEY_CURRENT_USER, path, 0, winreg.KEY_WRITE) as key:
            winreg.DeleteValue(key, name)


def unregister_program(folder: Path) -> None:
    """Remove every entry of the Run key that starts a program in this folder, and the files of such services."""
    with winreg.CreateKey(winreg.HKEY_CURRENT_USER, RUN_KEY) as key:
        entries = [winreg.EnumValue(key, index) for index in range(winreg.QueryInfoKey(key)[1])]
    inside = os.path.normcase(folder) + os.sep
    for name, line, _ in entries:
        if isinstance(line, str) and os.path.normcase(os.path.expandvars(line)).lstrip('" ').startswith(inside):
            unregister(name)
            # The service would still count as installed while its file exists.
            if _MODULE in line:
                with suppress(OSError):
                    file_of(name).unlink()


def is_disabled(name: str) -> bool:
    """Whether the user has switched the entry off in the list of startup apps, which makes its first byte odd."""
    with suppress(OSError), winreg.OpenKey(winreg.HKEY_CURRENT_USER, APPROVED_KEY) as key:
        flags = winreg.QueryValueEx(key, name)[0]
        return isinstance(flags, bytes) and bool(flags and flags[0] & 1)
    return False


def start(name: str) -> None:
    """Start the supervisor of a service now, in a process that outlasts this one and its console."""

    def spawn(flags: int) -> None:
        nowhere, flags = subprocess.DEVNULL, flags | subprocess.DETACHED_PROCESS
        process = subprocess.Popen(
            _command(name),
            stdin=nowhere,
            stdout=nowhere,
            stderr=nowhere,
            cwd=Path.home(),
            env=_environment(),
            creationflags=flags,
        )
        # This keeps `Popen` from warning that the process still runs. Windows has no zombies to reap.
        process.returncode = 0

    try:
        spawn(subprocess.CREATE_BREAKAWAY_FROM_JOB)
    except PermissionError:
        # This process may be in a job object that does not allow children to break away.
        spawn(0)


def is_running(name: str) -> bool:
    """Whether the supervisor of a service runs in this logon session."""
    if event := _OpenEventW(_EVENT_MODIFY_STATE, False, _event_name(name)):
        close_handle(event)
    return bool(event)


def ask_to_stop(name: str) -> None:
    """Ask the supervisor to exit, if it runs. It terminates a node that has not been shut down."""
    if event := _OpenEventW(_EVENT_MODIFY_STATE, False, _event_name(name)):
        _SetEvent(event)
        close_handle(event)


def _environment() -> dict[str, str]:
    """Return the environment without the passphrase, with which the node's keys could never be locked."""
    return {name: value for name, value in os.environ.items() if name != "CAPSA_PASSPHRASE"}


def _event_name(name: str) -> str:
    return f"Local\\{name}-supervisor"


def _command(name: str) -> list[str]:
    return python_command(_MODULE, name, python=_python(sys.executable, "pythonw.exe"))


def _python(program: str, variant: str) -> str:
    """Swap a Python interpreter's path for its `variant`: python.exe, with a console, or pythonw.exe, without one.

    The path is returned unchanged if it is another program, or if the variant does not exist.
    """
    path = Path(program)
    is_python = path.name.lower() in ("python.exe", "pythonw.exe") and os.path.exists(path.with_name(variant))
    return str(path.with_name(variant)) if is_python else program


def _supervise(name: str) -> None:
    # The handle is never closed: an installer may replace the program as soon as the event is gone.
    ctypes.set_last_error(0)
    check(stopping := _CreateEventW(None, True, False, _event_name(name)))
    if ctypes.get_last_error() == _ERROR_ALREADY_EXISTS:
        return
    file = file_of(name)
    facts = json.loads(file.read_bytes())
    while True:
        with _open_log(file.with_suffix(".log")) as log:
            if not (failure := _run_node(facts["command"], log, stopping)):
                return
            # A full disk must not prevent the restart.
            with suppress(OSError):
                log.write(f"{time.strftime('%Y-%m-%d %H:%M:%S')} {failure} It will be started again.\n".encode())
        pause_ms = 0 if failure == _RESTARTING else 1000 * facts["retry_seconds"]
        if _WaitForSingleObject(stopping, pause_ms) == _WAIT_OBJECT_0:
            return


def _run_node(command: list[str], log: BinaryIO, stopping: int) -> str:
    """Run the node until it exits or the supervisor is `stopping`. Return why it failed, if it is to start again."""
    try:
        # The node gets a hidden console for its hooks to inherit. Otherwise each hook would open a window.
        node = subprocess.Popen(
            [_python(command[0], "python.exe"), *command[1:]],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            env={**_environment(), RESTART_VARIABLE: "1"},
            creationflags=subprocess.CREATE_NO_WINDOW,
        )
    except OSError as error:
        return f"The node cannot be started: {error}."
    while node.poll() is None:
        if _WaitForSingleObject(stopping, _POLL_MS) == _WAIT_OBJECT_0:
            with suppress(subprocess.TimeoutExpired):
                node.wait(_END_SECONDS)
            node.kill()
            node.wait()
            return ""
    if node.returncode == RESTART_EXIT:
        return _RESTARTING
    return "" if node.returncode in _FINAL_EXITS else f"The node exited with status {node.returncode}."


def _open_log(path: Path) -> BinaryIO:
    with suppress(OSError):
        if path.stat().st_size > _LOG_SIZE_MAX:
            path.replace(f"{path}.1")
    with suppress(OSError):
        return path.open("ab", buffering=0)
    return Path(os.devnull).open("wb", buffering=0)


if __name__ == "__main__":
    _supervise(sys.argv[1])
