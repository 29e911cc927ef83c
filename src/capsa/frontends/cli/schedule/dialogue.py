"""The prompts for a new backup schedule: unattended unlocking, forgetting old snapshots, and installing the service.

They are all asked before the backup or restore, which may take all night. Only a typed yes counts as consent.
"""

from __future__ import annotations

import asyncio
from argparse import Namespace
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from capsa.advice import Advice, advise
from capsa.api.backup.jobs.retention import RetentionPreview
from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import settings_or_defaults
from capsa.api.keystore.unattended import NoUnlockMethodError, can_open_unattended, can_service_open, check_unattended
from capsa.errors import CapsaError
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.keys.prompts import can_prompt, is_interactive
from capsa.frontends.cli.keys.unattended import RememberingUnlocker, ask_consent, offer_unattended
from capsa.frontends.cli.output import Screen, safe_line
from capsa.frontends.cli.schedule.service import STARTS, install_service, warn_of_node
from capsa.frontends.cli.start import connect_command
from capsa.frontends.service.homes import can_be_installed, installed_service, service_of
from capsa.platform.services.managers import manager_of

_WHY_SERVICE: Final = (
    f"Scheduled backups are made by capsa's background process, the node. As a service, the node {STARTS}."
)
_REPLACES_NODE: Final = "The service takes the place of the node that is running now."
_AFTER_DECLINING: Final = advise(
    "No backup was made. Repeat the command and answer y, or back up without a schedule. "
    "`capsa help unlock` explains other ways to unlock the keys."
)


@asynccontextmanager
async def scheduling(
    options: Namespace, screen: Screen, unlocker: RememberingUnlocker | None = None
) -> AsyncIterator[ScheduleDialogue]:
    """Connect to the data directory with the keys, for a command that may create or resume schedules.

    The service is installed after the connection is closed, because until then this process may be the node itself.
    A command that has unlocked the keys before passes its `unlocker`, so that the user is not asked again.
    """
    unlocker = unlocker or RememberingUnlocker(options)
    root = home_root(options)
    dialogue, before = None, settings_or_defaults(root).scheduled
    try:
        async with connect_command(options, keys=True, members=True, unlocker=unlocker) as connection:
            yield (dialogue := ScheduleDialogue(connection, unlocker, screen))
    except CapsaError:
        # A new schedule stays even if its first backup fails, so it still needs the service.
        if dialogue and settings_or_defaults(root).scheduled != before:
            try:
                await dialogue.finish(root)
            except CapsaError as error:
                screen.complain(error)
        raise
    if settings_or_defaults(root).scheduled:
        await dialogue.finish(root)


class ScheduleDialogue:
    """Asks the user what a new schedule needs. Unlocking the keys and the service are offered once per command."""

    def __init__(self, connection: CommandContext, unlocker: RememberingUnlocker, screen: Screen) -> None:
        self.connection = connection
        self._unlocker = unlocker
        self._screen = screen
        self._has_offered_keys = False
        self._has_offered_service = False
        self._wants_service = False
        self._node_warning = Advice()

    async def prepare(self, preview: RetentionPreview | None = None) -> bool | None:
        """Ask all questions for a new backup schedule, and return whether its keep rules may forget existing snapshots.

        Returns None if that was not asked. Raises `NoUnlockMethodError` if the node would find the keys locked.
        """
        await self.require_keys()
        may_forget = None if preview is None else await self._may_forget(preview)
        await self.offer_service()
        return may_forget

    async def require_keys(self) -> None:
        """Offer to let the node unlock the keys, and raise `NoUnlockMethodError` if it would still find them locked."""
        await self.offer_keys()
        try:
            await check_unattended(self.connection)
        except NoUnlockMethodError as error:
            if not self._has_offered_keys:
                raise
            raise NoUnlockMethodError(error.message, _AFTER_DECLINING) from None

    async def offer_keys(self) -> None:
        """Offer to set up unattended unlocking of the keys, unless that already works or there is no terminal."""
        if can_prompt() and not await can_open_unattended(self.connection, verify=True):
            await self._offer_keys_once()

    async def offer_service(self, *, may_ask: bool = True) -> None:
        """Offer to install the service, unless it is installed or cannot be. `finish` acts on the answer."""
        if self._has_offered_service:
            return
        self._has_offered_service = True
        connection, root = self.connection, self.connection.home.root
        self._node_warning = warn_of_node(connection)
        settings = settings_or_defaults(root)
        # A service for a store in a bucket needs a credentials file, which `capsa service install` explains.
        needs_options = settings.store and not settings.store_credentials
        if not (may_ask and is_interactive(self._screen)) or installed_service(root) or needs_options:
            return
        if not await asyncio.to_thread(can_be_installed, root):
            self._node_warning = warn_of_node(connection, has_manager=False)
            return
        reasons = [_WHY_SERVICE, _REPLACES_NODE] if connection.facts.serving else [_WHY_SERVICE]
        if await ask_consent(reasons, "Install the service?", connection.workers):
            self._wants_service = await can_service_open(connection.home) or await self._offer_keys_once()
            if not self._wants_service:
                self._screen.warn("The service is not installed, because it would find the keys locked.")

    async def finish(self, root: Path) -> None:
        """Install the service if the user agreed; otherwise warn if no node runs the scheduled backups."""
        if self._wants_service:
            try:
                await install_service(root, manager_of(service_of(root)), self._screen)
            except (CapsaError, OSError) as error:
                reason = error.advice if isinstance(error, CapsaError) else Advice()
                raise CapsaError(
                    f"The schedule is saved, but the service is not running. {str(error).rstrip('.')}.",
                    reason + advise("To try again, run `capsa service install`."),
                ) from None
        elif self._node_warning:
            self._screen.warn(self._node_warning.text)

    async def _offer_keys_once(self) -> bool:
        """Offer unattended unlocking unless it was offered before, and return whether the user has now set it up."""
        if self._has_offered_keys:
            return False
        self._has_offered_keys = True
        return await offer_unattended(self.connection, self._unlocker, self._screen)

    async def _may_forget(self, preview: RetentionPreview) -> bool | None:
        if not preview.snapshots or not is_interactive(self._screen):
            return None
        reasons = [safe_line(preview.warning), "If you answer no, the schedule keeps all snapshots instead."]
        if await ask_consent(reasons, "Forget older snapshots by these rules?", self.connection.workers):
            return True
        self._screen.note("To limit the snapshots later, repeat this command with rules such as --keep-daily 30.")
        return False
