"""Start and end other processes, and start this one again. None of them opens a console window on Windows."""

from __future__ import annotations

import asyncio
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from asyncio.subprocess import Process
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NoReturn

from capsa.errors import UsageError
from capsa.platform.posix.pipelines import hides_pipeline, in_shell, passes_unchecked_pipeline, with_pipefail

if sys.platform == "win32":
    import ctypes

    from capsa.platform.windows import console, jobs

_CMD_LITERALS: Final = re.compile(r'\^.|"[^"]*"?|\|\|')
"""The parts of a command in which cmd.exe does not take `|` for a pipe."""
_CMD_SPECIAL: Final = re.compile(r'[&|<>^%()"]')


def start_detached(words: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
    """Start a process, with the `options` of `Popen`, that outlives ours and receives no signals from our terminal."""
    if sys.platform == "win32":
        if words[0] == sys.executable and sys.prefix != sys.base_prefix:
            # A virtual environment's python.exe only launches the real one, whose process id `ask_to_stop` needs.
            # The module `multiprocessing` bypasses the launcher in the same way.
            options["env"] = {**(options.get("env") or os.environ), "__PYVENV_LAUNCHER__": sys.executable}
            words = [vars(sys)["_base_executable"], *words[1:]]
        return subprocess.Popen(words, creationflags=subprocess.CREATE_NO_WINDOW, **options)
    else:
        return subprocess.Popen(words, start_new_session=True, **options)


async def start_group(*words: str, **options: Any) -> Process:
    """Start a process that receives no signals from our terminal, and that `kill_group` ends with its descendants.

    If our process is killed, Windows ends the group. Elsewhere, the child can notice this by the end of its stdin.
    """
    if sys.platform == "win32":
        flags = subprocess.CREATE_NO_WINDOW | jobs.CREATE_SUSPENDED
        process = await asyncio.create_subprocess_exec(*words, creationflags=flags, **options)
        jobs.adopt(process, process.pid)
        return process
    else:
        return await asyncio.create_subprocess_exec(*words, start_new_session=True, **options)


def kill_group(process: Process) -> None:
    """End the processes of a group from `start_group` at once, if any are left."""
    if sys.platform == "win32":
        jobs.terminate(process)
    else:
        # `process.kill()` is avoided, because it may reap a child that has just exited, and asyncio then logs a
        # warning.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)


def close_pipes(process: Process) -> None:
    """Close our ends of a process's pipes, and discard the data that is still to be written to it.

    `Process.wait` also waits for the end of these pipes, which a descendant that has left the group can keep open.
    """
    if process.stdin and not process.stdin.is_closing():
        process.stdin.transport.abort()
    # asyncio has no public API for these pipes.
    transport: asyncio.SubprocessTransport = vars(process)["_transport"]
    for pipe in filter(None, map(transport.get_pipe_transport, (1, 2))):
        pipe.close()


def enlarge_pipes(process: Process, size: int) -> None:
    """Let the pipes to a process's stdin and stdout hold `size` bytes, if the system allows it. Only Linux does.

    With the usual 64 KiB, both processes spend much of a large transfer on waking each other.
    """
    if sys.platform == "linux":
        import fcntl

        transport: asyncio.SubprocessTransport = vars(process)["_transport"]
        for pipe in filter(None, map(transport.get_pipe_transport, (0, 1))):
            with suppress(OSError, ValueError):  # The user's limit is reached, or the pipe is closed already.
                fcntl.fcntl(pipe.get_extra_info("pipe"), fcntl.F_SETPIPE_SZ, size)


async def start_shell(command: str, **options: Any) -> Process:
    """Start a command in the system's shell, at our terminal. A pipeline fails if any of its commands does.

    Windows' cmd.exe cannot do that, so there a pipeline raises `UsageError`.
    """
    check_command(command)
    if sys.platform == "win32":
        flags = console.creation_flags() | jobs.CREATE_SUSPENDED
        process = await asyncio.create_subprocess_shell(command, creationflags=flags, **options)
        jobs.adopt(process, process.pid)
        return process
    else:
        return await asyncio.create_subprocess_exec(*in_shell(command), **options)


def start_command(command: str | Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
    """Start a program with its arguments at our terminal; a single string is run as by `start_shell`."""
    if sys.platform == "win32":
        if isinstance(command, str):
            check_command(command)
        flags = console.creation_flags() | jobs.CREATE_SUSPENDED
        process = subprocess.Popen(command, shell=isinstance(command, str), creationflags=flags, **options)
        jobs.adopt(process, process.pid)
        return process
    else:
        return subprocess.Popen(in_shell(command) if isinstance(command, str) else with_pipefail(command), **options)


def terminate(process: Process | subprocess.Popen[bytes]) -> None:
    """End a process from `start_shell` or `start_command`: by SIGTERM, or on Windows at once, with its descendants."""
    if sys.platform == "win32":
        jobs.terminate(process)
    else:
        with suppress(ProcessLookupError):
            process.terminate()


def shell_command(words: Sequence[str]) -> str:
    """Return the command with which the system's shell runs a program with exactly these arguments."""
    return cmd_command(with_pipefail(words)) if sys.platform == "win32" else shlex.join(words)


def cmd_command(words: Sequence[str]) -> str:
    """Quote a program and its arguments as a command line for cmd.exe, which parses it before the program does."""
    program, arguments = words[0], subprocess.list2cmdline(words[1:])
    if " " in program or _CMD_SPECIAL.search(program):
        program = f'"{program}"'
    if _CMD_SPECIAL.search(arguments.replace('"', "")):
        arguments = _CMD_SPECIAL.sub(r"^\g<0>", arguments)
    return f"{program} {arguments}".rstrip()


def check_command(command: str) -> None:
    """Raise `UsageError` for a shell command whose failure would go unnoticed. Only Windows refuses any."""
    if sys.platform == "win32":
        check_for_cmd(command)


def may_hide_failure(command: str) -> bool:
    """Whether `start_shell` would miss a failed stage of a pipeline that a command passes to another shell."""
    return passes_unchecked_pipeline(command) if sys.platform == "win32" else hides_pipeline(command)


def check_for_cmd(command: str) -> None:
    """Raise `UsageError` for a command whose failure cmd.exe would hide: it ignores all lines but the first."""
    if "\n" in command.strip() or "|" in _CMD_LITERALS.sub("", command):
        raise UsageError(
            "On Windows, a command cannot be a pipeline or have several lines, because a failure would go unnoticed.",
            "Join the steps with &&, or put them into a script that checks each of them.",
        )


def restart(arguments: Sequence[str]) -> NoReturn:
    """Replace this process with Python and these arguments, at the same terminal and with the same standard streams.

    The process id stays, except on Windows: there, whoever waits for this process sees it exit with 0.
    """
    sys.stdout.flush()
    sys.stderr.flush()
    # On Windows, `execv` does not quote arguments, and passes on all inheritable handles.
    if sys.platform == "win32":
        from capsa.platform.windows import supervisor

        # The supervisor must start the new process, because it would not supervise one that we start.
        if supervisor.RESTART_VARIABLE in os.environ:
            os._exit(supervisor.RESTART_EXIT)
        flags = console.creation_flags()
        _successor = subprocess.Popen([sys.executable, *arguments], stdin=0, stdout=1, stderr=2, creationflags=flags)
        os._exit(0)
    else:
        os.execv(sys.executable, [sys.executable, *arguments])


def is_suspended(pid: int) -> bool:
    """Whether a process is suspended, as by Ctrl-Z. Always false except on Linux (see proc_pid_stat(5))."""
    with suppress(OSError, IndexError):
        if sys.platform == "linux":
            return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] in ("T", "t")
    return False


def refresh_time_zone() -> None:
    """Adopt the system's current time zone. Otherwise a process keeps the one in which it started."""
    if sys.platform == "win32":
        ctypes.CDLL("ucrtbase")._tzset()
    else:
        time.tzset()
