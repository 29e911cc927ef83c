"""Manage the child process that decodes photos: start it on demand, stream photos to it, and stop it when idle."""

from __future__ import annotations

import asyncio
from asyncio.subprocess import DEVNULL, Process
from collections.abc import AsyncIterable
from contextlib import aclosing
from typing import Final

from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.home.connection import CommandContext
from capsa.api.processes import end_process, start_python
from capsa.core.catalog.entries import VersionEntry
from capsa.core.ids import Buffer
from capsa.core.thumbnails.pictures import SIZE_MAX
from capsa.errors import BusyError
from capsa.platform.limits import has_crashed

IDLE_SECONDS: Final = 20.0
_ANSWER_SECONDS: Final = 180.0
"""The timeout for a decoder process that hangs.

A working decoder is limited by CPU time instead, which ignores load.
"""
_PIECE_SIZE: Final = 256 * 1024
_LARGE_SIZE_MAX: Final = 4 * 1024 * 1024


class Renderer:
    """Renders thumbnails and previews in a child process. The caller must serialise the calls, and call `close`."""

    def __init__(self, idle_seconds: float = IDLE_SECONDS) -> None:
        self.process: Process | None = None
        self._idle_seconds = idle_seconds
        self._timer: asyncio.TimerHandle | None = None

    async def render_stored(self, connection: CommandContext, photo: VersionEntry, *, large: bool = False) -> bytes:
        """Read a stored photo and render its thumbnail or large preview.

        Raises the errors of the read and of `render`.
        """
        reader = connection.reader(listed=True, workers=connection.file_workers)
        root = await reader.open(photo.cap)
        file = AsyncStoredFile(reader, root, connection.room)
        async with aclosing(file.pieces(range(root.size), _PIECE_SIZE)) as pieces:
            return await self.render(pieces, root.size, large=large)

    async def render(self, photo: AsyncIterable[Buffer], size: int, *, large: bool = False) -> bytes:
        """Render a streamed photo as a WebP thumbnail or preview; return empty bytes if it is damaged or too large.

        Raises `BusyError` if the process fails for another reason, so that a later try may succeed.
        """
        process = await self._start()
        assert process.stdin is not None and process.stdout is not None
        try:
            process.stdin.write(b"%b %d\n" % (b"large" if large else b"small", size))
            async for piece in photo:
                process.stdin.write(piece)
                await asyncio.wait_for(process.stdin.drain(), _ANSWER_SECONDS)
            async with asyncio.timeout(_ANSWER_SECONDS):
                length = int.from_bytes(await process.stdout.readexactly(4), "big")
                if length > (_LARGE_SIZE_MAX if large else SIZE_MAX):
                    await self.close()
                    return b""
                picture = await process.stdout.readexactly(length)
        except ConnectionError, EOFError, TimeoutError:
            await self.close()
            # A crash is taken to be caused by the photo, so another attempt would not help.
            if has_crashed(process.returncode):
                return b""
            raise BusyError("The process that creates thumbnails has stopped.", "Try again.") from None
        except BaseException:
            # The process would otherwise keep waiting for the rest of this photo.
            await self.close()
            raise
        self._timer = asyncio.get_running_loop().call_later(self._idle_seconds, process.stdin.close)
        return picture

    async def _start(self) -> Process:
        if self._timer is not None:
            self._timer.cancel()
        process = self.process
        if process is None or process.returncode is not None or (process.stdin and process.stdin.is_closing()):
            await self.close()
            process = self.process = await start_python(b"", "capsa.api.thumbnails.decoder", stderr=DEVNULL)
        return process

    async def close(self) -> None:
        """End the process; the next picture starts another."""
        if self._timer is not None:
            self._timer.cancel()
        process, self.process = self.process, None
        if process is not None:
            await end_process(process)
