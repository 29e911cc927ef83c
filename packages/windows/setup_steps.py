"""The steps of the installer and the uninstaller that need capsa or long strings. See `installer.nsi`.

Usage: python.exe setup_steps.py STEP PROGRAM LIST. PROGRAM is the folder of the installed program. LIST is a temporary
file in which the step `stop` names the data directories whose nodes the step `start` starts again.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import subprocess
import sys
import winreg
from argparse import ArgumentParser, Namespace
from contextlib import suppress
from ctypes import wintypes
from importlib import import_module
from pathlib import Path
from typing import Final

import psutil

from capsa.api.home.folder import DataDirectory
from capsa.api.home.running_node import stop_node, wait_for_node
from capsa.errors import CapsaError
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.options import expanded
from capsa.frontends.service.homes import installed_service, stop_service
from capsa.platform.windows.supervisor import unregister_program

REFUSED: Final = 3
"""The exit status of a step that has printed why it failed. Any other failure means that the program is damaged."""
_END_SECONDS: Final = 30.0
_PROCESS_QUERY_LIMITED_INFORMATION: Final = 0x1000
_PATH_MAX: Final = 32768


def check(program: Path, stopped: Path) -> None:
    """Load the libraries that a node needs. This fails if antivirus software has removed one of them."""
    import_module("capsa.frontends.cli.commands.up")


def stop(program: Path, stopped: Path) -> None:
    """Stop the nodes that run the installed program in order, and then end its other processes.

    Windows cannot replace a program that is running. An interrupted command continues when it is run again.
    """
    processes = _processes(program)
    for root in filter(DataDirectory.exists, {_usual_home(), *filter(None, map(_home_of, processes))}):
        service = installed_service(root)
        if service is not None and service.state().running:
            asyncio.run(stop_service(root, service, lambda _: None))
        elif DataDirectory.open(root).holder not in {process.pid for process in processes} or not asyncio.run(
            stop_node(root)
        ):
            continue
        with stopped.open("ab") as file:
            file.write(os.fsencode(root) + b"\n")
    others = _processes(program)
    for process in others:
        with suppress(psutil.Error):
            process.kill()
    if psutil.wait_procs(others, _END_SECONDS)[1]:
        raise CapsaError("A process of capsa cannot be ended.", "Restart the computer, and try again.")


def start(program: Path, stopped: Path) -> None:
    """Start the stopped nodes again, in the background. They read their options from capsa.toml."""
    failed = []
    for root in _listed(stopped):
        try:
            if installed_service(root) is not None:
                _run(program, root, "service", "start")
            else:
                _start_in_background(program, root)
        except CapsaError:
            failed.append(str(root))
    if failed:
        raise CapsaError(f"The node of {' and '.join(failed)} did not start again.", "Start it with 'capsa up'.")


def adopt(program: Path, stopped: Path) -> None:
    """Install the service of an existing data directory. For a new user, the first steps of the web UI do that."""
    root = _usual_home()
    if DataDirectory.exists(root) and installed_service(root) is None:
        _run(program, root, "service", "install")


def register(program: Path, stopped: Path) -> None:
    """Add the command to the user's PATH."""
    _set_in_path(program / "bin", present=True)


def unregister(program: Path, stopped: Path) -> None:
    """Remove the command from the user's PATH, and remove the services that would start the program at logon."""
    _set_in_path(program / "bin", present=False)
    unregister_program(program)  # also the services that were not running, whose data directories are unknown
    for root in {_usual_home(), *_listed(stopped)}:
        _run(program, root, "service", "remove")


def _processes(program: Path) -> list[psutil.Process]:
    """Return the other processes that run a file of the program."""
    folder = program.resolve()
    others = (process for process in psutil.process_iter() if process.pid != os.getpid())
    return [process for process in others if folder in _executable_of(process.pid).parents]


def _executable_of(pid: int) -> Path:
    """Return the file that a process runs, or an empty path. psutil asks for it in a way that Wine 8 lacks."""
    kernel32 = ctypes.WinDLL("kernel32")
    kernel32.OpenProcess.restype = wintypes.HANDLE
    process = wintypes.HANDLE(kernel32.OpenProcess(_PROCESS_QUERY_LIMITED_INFORMATION, False, pid))
    if not process:
        return Path()
    name, size = ctypes.create_unicode_buffer(_PATH_MAX), wintypes.DWORD(_PATH_MAX)
    found = kernel32.QueryFullProcessImageNameW(process, 0, name, ctypes.byref(size))
    kernel32.CloseHandle(process)
    with suppress(OSError):
        return Path(name.value).resolve() if found else Path()
    return Path()


def _home_of(process: psutil.Process) -> Path | None:
    """Return the data directory that a process names in its arguments or its environment, if any."""
    parser = ArgumentParser(add_help=False)
    parser.add_argument("--home", nargs="?")
    try:
        named = parser.parse_known_args(process.cmdline())[0].home or process.environ().get("CAPSA_HOME")
        return Path(process.cwd(), expanded(named)) if named else None
    except psutil.Error:  # it has ended
        return None


def _usual_home() -> Path:
    return home_root(Namespace(home=None))


def _listed(file: Path) -> list[Path]:
    return [Path(os.fsdecode(line)) for line in file.read_bytes().splitlines()] if file.exists() else []


def _run(program: Path, root: Path, *words: str) -> None:
    command = [program / "python.exe", "-m", "capsa", "--home", root, *words]
    if subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode:
        raise CapsaError(f"'capsa {' '.join(words)}' failed for {root}.", "Run it in a terminal to see why.")


def _start_in_background(program: Path, root: Path) -> None:
    subprocess.Popen(
        [program / "pythonw.exe", "-m", "capsa", "--home", root, "up"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        cwd=Path.home(),
        creationflags=subprocess.DETACHED_PROCESS | subprocess.CREATE_NEW_PROCESS_GROUP,
    )
    asyncio.run(wait_for_node(root))


def _set_in_path(folder: Path, *, present: bool) -> None:
    """Add or remove one entry of the user's PATH. NSIS would cut a PATH off after 1,024 characters."""
    with winreg.CreateKey(winreg.HKEY_CURRENT_USER, "Environment") as key:
        try:
            value, kind = winreg.QueryValueEx(key, "Path")
        except FileNotFoundError:
            value, kind = "", winreg.REG_EXPAND_SZ
        entries = value.split(";") if value else []
        others = [entry for entry in entries if Path(os.path.expandvars(entry)) != folder]
        if present != (others != entries):
            winreg.SetValueEx(key, "Path", 0, kind, ";".join([*others, str(folder)] if present else others))


def main(name: str, program: str, stopped: str) -> int:
    steps = {step.__name__: step for step in (check, stop, start, adopt, register, unregister)}
    try:
        steps[name](Path(program), Path(stopped))
    except CapsaError as error:
        sys.stderr.write(f"{error.message} {error.hint}\n")
        return REFUSED
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
