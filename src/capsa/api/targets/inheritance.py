"""Tell the node which data the catalogs of other computers refer to, so that it can copy that data to its targets."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.client.copies.counts import wait_for_inheritance
from capsa.client.copies.replication import ask_summary, cached_summary
from capsa.client.needs.count import count_files
from capsa.client.needs.unneeded import disregard_unnamed
from capsa.errors import CapsaError
from capsa.suppression import suppress_and_log

_SEARCH_SECONDS: Final = 60.0


async def count_inherited(connection: CommandContext) -> bool:
    """Tell the node which data of revoked computers is still needed, so that it can copy that data to targets.

    The catalogs are walked only if the result of the last walk is missing or inconclusive.

    Returns False, and does nothing, if the keys are locked, or if no computer is revoked.
    """
    link = connection.link
    if connection.opened is None or not (await connection.roster()).revoked_devices(connection.home.owner):
        return False
    # After a timeout, the update of the target reports what is still missing.
    with suppress(TimeoutError):
        async with asyncio.timeout(_SEARCH_SECONDS):
            await wait_for_inheritance(link)
    with suppress_and_log(CapsaError, reason="The next commit tries the salvage again."):
        # The pages of an earlier catalog from a target may have been released, so its entries are copied at once.
        if any((await connection.contents()).remains.values()):
            await connection.files().recorder.salvage()
    with suppress_and_log(CapsaError, reason="The node uses its last count of the files."):
        # This comes before the summary, because reading the catalog can fetch lost pages from a target.
        await disregard_unnamed(link, await connection.contents())
        summary = await ask_summary(link)
        is_doubtful = summary.count is None or summary.count.unclaimed or summary.suspects_loss
        if summary.unchecked or (is_doubtful and summary.current is None):
            await count_files(link, await connection.contents(), summary, connection.clock.now())
    return True


async def count_catalogs_from_targets(connection: CommandContext) -> None:
    """Count the copies of the files in another computer's catalog that was found on a shared backup target.

    This applies only if the network has no other node to ask. Without the count, a later health status with locked keys
    could not tell whether the files of that catalog are all there.
    """
    link = connection.link
    if connection.opened is not None and connection.facts.members < 2:
        with suppress_and_log(CapsaError, reason="The health status says that the files must be counted."):
            if (await cached_summary(link)).unchecked:
                summary = await ask_summary(link)
                await count_files(link, await connection.contents(), summary, connection.clock.now())
