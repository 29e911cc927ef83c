"""The owner's request to end this node."""

from __future__ import annotations

import asyncio

from capsa.errors import UnreachableError


class Shutdown:
    """Whether the owner wants the node to end, and to start again. Who runs the node waits for it and cancels it."""

    def __init__(self) -> None:
        self._asked = asyncio.Event()
        self._again = False

    def ask(self, *, again: bool) -> None:
        """Note the request; of several, the first counts."""
        if not self._asked.is_set():
            self._again = again
            self._asked.set()

    def check(self) -> None:
        """Raise `UnreachableError` once the owner has asked: who looks for a node must wait for the next one."""
        if self._asked.is_set():
            raise UnreachableError("This node is ending.")

    async def asked(self) -> bool:
        """Wait for the request; return whether the node is to start again."""
        await self._asked.wait()
        return self._again
