"""Make the index of a store with millions of blocks, without the blocks: only the tables that a comparison reads."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import apsw
from blake3 import blake3

from benchmarks.store.filling import Progress
from capsa.core.claims import ClaimItem, ClaimPart, make_part
from capsa.core.ids import ID_SIZE, BlockId, ClaimId, NetworkId, NodeId, OwnerId
from capsa.core.keys import Ed25519Key
from capsa.node.state.tables import State
from capsa.stores.disk import SystemDisk
from capsa.stores.tables.schema import SCHEMA, VERSION

PER_PART: Final = 1024
NETWORK: Final = NetworkId(bytes(32))
HOME: Final = NodeId(bytes(32))
_KEY: Final = Ed25519Key(b"\x01" * 32)
OWNER: Final = OwnerId(_KEY.public)
_BLOCK_SIZE: Final = 2**20
_COMMIT_PARTS: Final = 100


def _parts(blocks: int) -> Iterator[tuple[int, ClaimPart]]:
    """Signed parts over `blocks` blocks, from number 1 on."""
    for first in range(0, blocks, PER_PART):
        count, number = min(PER_PART, blocks - first), first // PER_PART + 1
        ids = blake3(number.to_bytes(8, "big")).digest(ID_SIZE * count)
        packed = tuple(BlockId(ids[at : at + ID_SIZE]) for at in range(0, len(ids), ID_SIZE))
        item = ClaimItem(ClaimId(number.to_bytes(16, "big")), 3, 0, packed, (_BLOCK_SIZE,) * count)
        yield number, make_part(_KEY, NETWORK, HOME, 0, [item])


def fill(folder: Path, blocks: int) -> None:
    """Make `store/index.db` of a holder, and `state.db` with the block prefixes that the owner's node reads."""
    (folder / "store").mkdir()
    disk = SystemDisk(folder)
    index = disk.database("store/index.db", durable=False)
    state = State(disk.database("state.db", durable=False))
    index.execute(SCHEMA)
    index.pragma("user_version", VERSION)
    index.execute("INSERT INTO owners VALUES (1, ?, 0, 0, 0, 0)", (OWNER,))
    progress = Progress("fill", blocks)
    index.execute("BEGIN")
    for number, part in _parts(blocks):
        _put(index, number, part)
        state.copies.expect(part, {})
        progress.at(number * PER_PART)
        if number % _COMMIT_PARTS == 0:
            index.execute("COMMIT; BEGIN")
    index.execute("COMMIT")
    index.close()
    state.close()


def _put(index: apsw.Connection, number: int, part: ClaimPart) -> None:
    first = (number - 1) * PER_PART + 1
    ids = part.items[0].ids
    index.execute("INSERT INTO parts VALUES (?, ?, 1, 1, 0, ?, ?, 1)", (number, part.digest, len(part.signed), number))
    index.execute("INSERT INTO items VALUES (?, 1, ?, 0, 0)", (number, part.items[0].claim))
    rows = [(at, block, _BLOCK_SIZE) for at, block in enumerate(ids, first)]
    index.executemany("INSERT INTO blocks VALUES (?, ?, 1, 0, ?)", rows)
    index.executemany("INSERT INTO cover VALUES (?, ?)", [(at, number) for at, _, _ in rows])
