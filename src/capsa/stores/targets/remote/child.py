"""A program that capsa talks to over its stdin and stdout. No other user of the computer can reach these pipes."""

from __future__ import annotations

import asyncio
import errno
import os
from asyncio.subprocess import PIPE, Process
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from capsa.platform.processes import close_pipes, enlarge_pipes, kill_group, start_group
from capsa.platform.programs import find_program
from capsa.runtime import shielded, start_task

STDERR_SIZE_MAX: Final = 8192
_LINE_SIZE_MAX: Final = 1 << 20
"""The maximum length of a line of stderr. It is large, because a line can quote a web server's whole error page."""
_BUFFER_SIZE: Final = 1 << 20
_END_SECONDS: Final = 2.0
_OWN_VARIABLES: Final = ("CAPSA_", "NOTIFY_SOCKET")
"""The prefixes of the variables that a child does not inherit: capsa's passphrase, and its channel to systemd."""


class Child:
    """A running program without a terminal or a console window, so it cannot ask the user for anything there.

    Whoever starts a child must `close` it. If capsa is killed instead, the program sees the end of its stdin.
    """

    def __init__(self, process: Process, on_stderr_line: Callable[[bytes], None] | None = None) -> None:
        assert process.stdin and process.stdout and process.stderr
        enlarge_pipes(process, _BUFFER_SIZE)
        self.stdin: asyncio.StreamWriter = process.stdin
        self.stdout: asyncio.StreamReader = process.stdout
        self._process = process
        self._is_killed = False
        self._stderr = b""
        self._on_stderr_line = on_stderr_line
        self._stderr_reader = start_task(self._read_stderr(process.stderr))

    @classmethod
    async def start(
        cls,
        words: Sequence[str],
        environment: Mapping[str, str | None] | None = None,
        on_stderr_line: Callable[[bytes], None] | None = None,
    ) -> Child:
        """Start a program from `PATH` with its arguments, and without a shell.

        The program inherits our environment without capsa's own variables. `environment` sets further variables, or
        removes those whose value is None. Raises `FileNotFoundError` if the program is not installed, and another
        `OSError` if it cannot be started. `on_stderr_line` is called with each line of stderr as it arrives. Of a
        longer line, it gets the first `_LINE_SIZE_MAX` bytes.
        """
        if (program := find_program(words[0])) is None:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), words[0])
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(_OWN_VARIABLES)}
        variables = {name: value for name, value in {**inherited, **(environment or {})}.items() if value is not None}
        return cls(
            await start_group(
                program, *words[1:], stdin=PIPE, stdout=PIPE, stderr=PIPE, env=variables, limit=_BUFFER_SIZE
            ),
            on_stderr_line,
        )

    @property
    def exit_status(self) -> int | None:
        """The program's exit status, which is negative if a signal has ended it; None while it runs."""
        return self._process.returncode

    @property
    def stderr_lines(self) -> list[str]:
        """The lines in the last `STDERR_SIZE_MAX` bytes of stderr, without empty lines and control characters."""
        lines = self._stderr.decode(errors="replace").splitlines()
        printable = ("".join(one if one.isprintable() else " " for one in line).strip() for line in lines)
        return [line for line in printable if line]

    async def _read_stderr(self, stderr: asyncio.StreamReader) -> None:
        unfinished = b""
        with suppress(OSError):
            while more := await stderr.read(_BUFFER_SIZE):
                self._stderr = (self._stderr + more)[-STDERR_SIZE_MAX:]
                if self._on_stderr_line:
                    *lines, unfinished = (line[:_LINE_SIZE_MAX] for line in (unfinished + more).split(b"\n"))
                    for line in lines:
                        self._on_stderr_line(line)

    def kill(self) -> None:
        """End the program and its descendants at once. `stdout` ends, and `stdin.drain` stops waiting."""
        # The process is only killed once, because its id may later belong to another process.
        if not self._is_killed:
            self._is_killed = True
            if self.exit_status is None or not self._stderr_reader.done():
                kill_group(self._process)
            close_pipes(self._process)

    async def close(self, grace_seconds: float = _END_SECONDS) -> None:
        """Close the program's stdin, wait up to `grace_seconds` for it to exit, and then kill it.

        Afterwards, `stderr_lines` and `exit_status` are final. The program is also killed if this call is cancelled.
        Calling it again does no harm.
        """
        try:
            if not self.stdin.is_closing():
                self.stdin.transport.abort()
            await self._wait(grace_seconds)
        finally:
            self.kill()
            await self._wait(_END_SECONDS)

    async def _wait(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await asyncio.wait([self._stderr_reader])
                await self._process.wait()
                # asyncio logs a broken pipe unless its error has been retrieved.
                with suppress(OSError):
                    await shielded(start_task(self.stdin.wait_closed()))
