"""Reconcile claims beside a running node, so that it also happens on a computer that makes no backups."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Final

from capsa.api.snapshots.notes import is_reconciliation_due
from capsa.errors import CapsaError
from capsa.runtime import Clock

LOOK_S: Final = 3600.0
_log = logging.getLogger(__name__)


async def reconcile_when_due(root: Path, clock: Clock, backing_up: Callable[[], bool]) -> None:
    """Reconcile weekly while the keys can be unlocked unattended, until cancelled. A failure is only logged."""
    while True:
        await asyncio.sleep(LOOK_S)  # first: a node that has just started has no sessions yet
        try:
            if is_reconciliation_due(root, clock.now()) and not backing_up():
                await _reconcile(root)
        except (CapsaError, OSError) as error:
            _log.debug("claims are not reconciled now: %s", error)
        except Exception:  # noqa: BLE001 - the files of others matter more
            _log.exception("claims could not be reconciled")


async def _reconcile(root: Path) -> None:
    from capsa.api.home.connection import watch_node  # here, as those below, since an idle node is to be small
    from capsa.api.keystore.unattended import open_unattended
    from capsa.client.catalog.current import ask_heads

    async with watch_node(root) as connection:
        if await ask_heads(connection.link):
            unlocked = replace(connection, opened=await open_unattended(connection))
            from capsa.api.copies.reconciliation import reconcile_if_due

            try:
                await reconcile_if_due(unlocked)
            finally:
                unlocked.catalog.clear()
