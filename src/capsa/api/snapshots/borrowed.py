"""Keep snapshots from depending on data that another computer has stored on a shared backup target.

That computer deletes the data that it does not need itself. See `capsa.node.targets.borrowed`.
"""

from __future__ import annotations

from functools import partial

from capsa.api.home.connection import CommandContext
from capsa.client.copies.targets import ask_borrowing_claims, end_borrowing
from capsa.client.needs.walk import NeededData
from capsa.client.snapshots.series import newest_first
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.advice import BORROWED_HINT, BORROWED_PLACE
from capsa.errors import DiskError


async def is_borrowing(connection: CommandContext, folder: str, snapshot: str | None = None) -> bool:
    """Whether a snapshot depends on data in another computer's store on a shared target.

    `snapshot` is the snapshot's id, and defaults to this computer's newest snapshot of the folder.
    """
    if not (claims := await ask_borrowing_claims(connection.link)):
        return False
    needed, snapshot_bits = await NeededData.open(connection.link, await connection.contents()), 0
    async for need in needed.everything():
        if need.claim in claims:
            snapshot_bits |= need.snapshots
    own = newest_first(one for one in needed.snapshots if (one.prefix, one.maker) == (folder, connection.home.node))
    selected = snapshot or next((one.id for one in own), None)
    return any(one.id == selected for one in needed.select(snapshot_bits))


async def require_separate_copy(connection: CommandContext, folder: str, snapshot: str) -> None:
    """Give a new snapshot its own copy of any data that it uses from another computer's store on a shared target.

    Raises `DiskError` if that is impossible. The snapshot is kept in that case.
    """
    if not await end_borrowing(
        connection.link, connection.entropy, partial(is_borrowing, connection, folder, snapshot)
    ):
        raise DiskError(
            f"The snapshot {snapshot[:ID_SHOWN]} is not complete: some of its data is {BORROWED_PLACE}.", BORROWED_HINT
        )
