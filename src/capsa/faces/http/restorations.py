"""Bring folders back for the page, one after the other: a browser that is closed or reloaded interrupts nothing."""

from __future__ import annotations

import asyncio
import logging
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from capsa.api import AsyncClient
from capsa.api.results import Restoration
from capsa.errors import CapsaError, NotFoundError

_log = logging.getLogger(__name__)


class RestoreJob(Struct, frozen=True):
    """A folder that is restored, and whose backup is then resumed. `problem` says why it `failed`, and what to do."""

    key: str
    state: Literal["waiting", "running", "done", "failed"] = "waiting"
    progress: Restoration | None = None
    notes: tuple[str, ...] = ()
    problem: str = ""


class Restorations:
    """The last job of each folder, since this server started."""

    def __init__(self, client: AsyncClient) -> None:
        self._client = client
        self._waiting: asyncio.Queue[str] = asyncio.Queue()
        self.jobs: dict[str, RestoreJob] = {}

    async def begin(self, key: str) -> RestoreJob:
        """Have a paused folder brought back, unless that is under way; `NotFoundError` if none has this key."""
        if not any((folder.key, folder.state) == (key, "paused") for folder in (await self._client.backups()).folders):
            raise NotFoundError(f"No paused backup is called {key!r}.", "List the backups first.")
        if key not in self.jobs or self.jobs[key].state in ("done", "failed"):
            self.jobs[key] = RestoreJob(key)
            self._waiting.put_nowait(key)
        return self.jobs[key]

    async def run(self) -> None:
        """Do the jobs until cancelled."""
        while True:
            key = await self._waiting.get()
            try:
                await self._bring_back(key)
            except CapsaError as error:
                self._note(key, state="failed", problem=f"{error.message} {error.hint}".strip())
            except Exception:  # noqa: BLE001 - the page and the other folders go on
                _log.exception("a folder was not brought back")
                self._note(key, state="failed", problem="Something went wrong in the node. Its log says what.")

    async def _bring_back(self, key: str) -> None:
        self._note(key, state="running")
        restored = await self._client.restore_backup(key, progress=lambda now: self._note(key, progress=now))
        self._note(key, progress=restored, notes=restored.notes)
        resumed = await self._client.resume_backup(key)
        self._note(key, state="done", notes=(*restored.notes, *resumed.notes))

    def _note(self, key: str, **changes: object) -> None:
        self.jobs[key] = replace(self.jobs[key], **changes)
