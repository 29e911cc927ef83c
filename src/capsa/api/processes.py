"""Python worker processes that exit when their parent node exits, even if it crashes."""

from __future__ import annotations

import asyncio
from asyncio.subprocess import Process
from contextlib import suppress
from subprocess import PIPE
from typing import Final

from capsa.errors import from_os_error
from capsa.platform.processes import kill_group, start_group
from capsa.platform.programs import python_command

_END_S: Final = 2.0


async def start_python(order: bytes, module: str, *arguments: str, stderr: int | None = None) -> Process:
    """Run a module in a worker process, and send it `order` as one line on stdin.

    The pipe stays open until this process exits; the worker must exit when it closes. Raises `CapsaError` if no process
    can be started, for example for lack of memory. A later attempt may succeed.
    """
    try:
        process = await start_group(*python_command(module, *arguments), stdin=PIPE, stdout=PIPE, stderr=stderr)
    except OSError as error:
        raise from_os_error(error, "A process cannot be started") from None
    assert process.stdin is not None
    process.stdin.write(order + b"\n")
    return process


async def read_result(process: Process, silence_s: float) -> bytes:
    """Read a worker's stdout to its end, and return it without the leading blank keep-alive lines.

    Raises `TimeoutError` if the worker writes nothing for `silence_s` seconds.
    """
    assert process.stdout is not None
    result = b""
    while True:
        async with asyncio.timeout(silence_s):
            more = await process.stdout.read(1 << 16)
        if not more:
            return result
        result = (result + more).lstrip()


async def end_process(process: Process) -> None:
    """Kill a process group, and wait briefly for it. A process that is stuck on a hung disk is abandoned."""
    if process.returncode is None:
        kill_group(process)
        with suppress(TimeoutError):
            async with asyncio.timeout(_END_S):
                await process.wait()
