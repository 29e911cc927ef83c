"""The client behind the gateways, which serves programs with access keys while nobody can enter a passphrase."""

from __future__ import annotations

import os
from dataclasses import replace
from typing import Final, Self

from capsa.api.async_client import AsyncClient
from capsa.api.home.connection import CommandContext
from capsa.api.home.running_node import IN_PROCESS_NODE
from capsa.api.keystore.held import UnlockedKeys
from capsa.api.keystore.unattended import open_unattended
from capsa.api.keystore.unlock import ask_unlocked_seconds, must_borrow_keys
from capsa.api.runtime import SystemClock
from capsa.api.snapshots.point_in_time import When
from capsa.api.view.access_keys import AccessKeys
from capsa.api.view.drive import DriveView
from capsa.api.view.files import FileView
from capsa.api.view.guard import BackedUpFolders, CatalogContext, Guard
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import cors_rules_of
from capsa.api.view.uploads import Uploads
from capsa.client.batches import SharedAnswer
from capsa.client.encode.intake import IntakeBuffers
from capsa.client.publications.reader import SIGN
from capsa.core.access import AccessKey
from capsa.core.catalog.labels import CorsRule
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.core.files.safe_saves import SafeSaves

_UNATTENDED_SECONDS: Final = 300.0
"""How long keys unlocked from a passphrase file or the keychain are used before that source is checked again."""


class GatewayClient(AsyncClient):
    """A client that gives each HTTP, S3 or WebDAV request a view limited by its access key.

    Use it with `async with`.
    """

    def __init__(self, home: str | os.PathLike[str]) -> None:
        super().__init__(home, on_incomplete=lambda error: None)
        self.clock = SystemClock()
        self.access_keys = AccessKeys(self._root)
        self.uploads = Uploads(self._root)
        self._backed_up = BackedUpFolders(self._root)
        self._room = IntakeBuffers(DEFAULT_SHAPE)
        self._saves = SafeSaves()
        self._look = SharedAnswer(self._look_now)

    async def __aenter__(self) -> Self:
        await super().__aenter__()
        self._open.link.shortcut = IN_PROCESS_NODE.get()
        return self

    def files(self, key: AccessKey) -> FileView:
        """Return the HTTP API's view of the files that an access key may use."""
        return FileView(self, (self._guard(key), self._look))

    async def objects(self, key: AccessKey) -> ObjectView:
        """Return the S3 view of the files that an access key may use; `LockedError` if the owner's keys are locked."""
        return ObjectView(self._guard(key), await self._look(), self._look, self._room)

    async def drive(self, key: AccessKey) -> DriveView:
        """Return the WebDAV view for an access key. Raises `LockedError` if the owner's keys are locked."""
        return DriveView(await self.objects(key), self._saves)

    async def cors_rules(self, bucket: str) -> tuple[CorsRule, ...]:
        """Return a bucket's CORS rules. No access key is needed, because browsers send none in a preflight request."""
        return await cors_rules_of(await self._look(), bucket)

    def _guard(self, key: AccessKey) -> Guard:
        key.check_valid(self.clock.now())
        return Guard(key, self.access_keys, self._backed_up, self.clock)

    async def _context_at(self, at: When | None, path: str) -> CommandContext:
        """Return a connection that reads the owner's files as of a given time.

        Other members' published folders are hidden, because access keys do not cover them.
        """
        connection = await super()._context_at(at, path)
        return replace(connection, view=await connection.shown()) if SIGN in path else connection

    async def _look_now(self) -> CatalogContext:
        connection = await self._unlocked()
        contents = await connection.contents()
        if not isinstance(sight := connection.catalog.companion, CatalogContext) or sight.contents is not contents:
            sight = connection.catalog.companion = CatalogContext(connection, contents)
        return sight

    async def _open_keys(self, connection: CommandContext) -> UnlockedKeys:
        keys = await open_unattended(connection)
        if not must_borrow_keys(connection.home, None):
            return UnlockedKeys(keys)
        return UnlockedKeys(keys, bool(await ask_unlocked_seconds(connection.link)), _UNATTENDED_SECONDS)
