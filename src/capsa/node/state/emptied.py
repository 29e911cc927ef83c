"""Note in the state that the store lacks what it had, until `capsa.node.store.refill` has fetched it."""

from __future__ import annotations

from typing import Final

from capsa.node.state.tables import State
from capsa.runtime import Lane, Workers
from capsa.stores.base import BlockStore

UNDER_WAY: Final = "refilling"
"""Under which the state notes, while it is not empty, that a refill was begun."""
EMPTIED: Final = b"emptied"
"""What it notes where a home opened without the blocks that it had put."""


async def note_loss(store: BlockStore, state: State, workers: Workers) -> None:
    """Note, before anything is written, that this home opened without what it had.

    Whatever starts first: a single command stores something, and the store would not seem empty to the next one.
    """
    if (await store.stats()).blocks:
        return
    if await workers.run(Lane.DISK, state.copies.known_parts):
        await workers.run(Lane.DISK, state.set_value, UNDER_WAY, EMPTIED)
