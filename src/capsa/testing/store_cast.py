"""Samples for tests of stores: a clock, blocks, claims and releases, and a rig that makes a store."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final, Protocol, TypeAlias

from capsa.core.claims import ClaimItem, ClaimPart, ReleaseNote, make_part, make_release
from capsa.core.ids import BlockId, ClaimId, NetworkId, NodeId, block_id
from capsa.core.keys import Ed25519Key
from capsa.runtime import start_task
from capsa.stores.base import BlockStore

NETWORK: Final = NetworkId(bytes(range(32)))
HOME: Final = NodeId(b"\x01" * 32)
ALICE: Final = Ed25519Key(b"\xaa" * 32)
BOB: Final = Ed25519Key(b"\xbb" * 32)
START: Final = 1_767_225_600.0


class TestClock:
    """A clock that stands still until it is moved."""

    # This keeps pytest from collecting the class because of its name.
    __test__ = False

    def __init__(self) -> None:
        self.time = START

    def now(self) -> float:
        return self.time


class StoreRig(Protocol):
    """A test fixture that creates the block store under test, and provides the clock that the store must use."""

    clock: TestClock
    persistent: bool
    """Whether a store that is made again, after the first was closed, has the same content."""

    def make(self) -> BlockStore:
        """Make a store, not yet opened, with the content of the last one."""
        ...


Block: TypeAlias = tuple[BlockId, bytes]


@asynccontextmanager
async def running(store: BlockStore) -> AsyncIterator[BlockStore]:
    """Open a store, serve it while the block runs, and close it."""
    await store.open()
    task = start_task(store.run())
    try:
        yield store
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        await store.close()


def make_blocks(*sizes: int, seed: int = 0) -> list[Block]:
    """Return blocks of random bytes, the same for the same seed."""
    rng = random.Random(seed)
    return [(block_id(data), data) for data in map(rng.randbytes, sizes)]


def claim_id(number: int) -> ClaimId:
    return ClaimId(number.to_bytes(16, "big"))


def claim_part(
    claim: ClaimId, blocks: Sequence[Block], *, key: Ed25519Key = ALICE, retain_until: int = 0, number: int = 0
) -> ClaimPart:
    ids = tuple(block for block, _ in blocks)
    item = ClaimItem(claim, 3, retain_until, ids, tuple(len(data) for _, data in blocks))
    return make_part(key, NETWORK, HOME, number, [item])


def release_of(*claims: ClaimId, key: Ed25519Key = ALICE) -> ReleaseNote:
    return make_release(key, NETWORK, claims)


def ids_of(blocks: Sequence[Block]) -> list[BlockId]:
    return [block for block, _ in blocks]
