"""Two nodes that compare: a holder with a real index, and a home that expects all of its blocks there."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, cast

import apsw

from benchmarks.inventories.filling import OWNER
from benchmarks.telling import mb, tell
from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.core.ids import NodeId
from capsa.core.messages import GetPartSums, GetSums, Message, PartSums, Sums
from capsa.core.wire.envelope import Codec, Type
from capsa.core.wire.frames import HEADER_SIZE
from capsa.core.wire.records import RECORD_OVERHEAD
from capsa.node.copies.inventories import ExpectedBlocks, InventoryComparer, InventorySums
from capsa.node.settings import Timing
from capsa.node.state.block_prefixes import PrefixCache
from capsa.node.state.database import Database
from capsa.stores.disk import SystemDisk
from capsa.stores.segments import SegmentStore

_AROUND: Final = HEADER_SIZE + RECORD_OVERHEAD
_HOLDER: Final = NodeId(b"\x02" * 32)


class _Line:
    """The way between both nodes, which counts the bytes of messages."""

    def __init__(self, holder: InventorySums) -> None:
        self._holder = holder
        self._codec = Codec((GetSums, Sums, GetPartSums, PartSums))
        self.sent = 0

    async def session(self, node: NodeId) -> _Line:
        return self

    async def ask(self, node: NodeId, message: Message) -> Any:
        tell: Any = self._holder.tell if isinstance(message, GetSums) else self._holder.answer_part_sums
        answer, _ = await tell(self, message, memoryview(b""))
        self.sent += sum(_AROUND + len(self._codec.encode(Type.REPLY, 1, one, 0)) for one in (message, answer))
        return answer


class _Home:
    """The claim parts of a home, all of whose blocks the holder should have."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._prefixes = PrefixCache(Database(connection))
        self.parts = [row[0] for row in connection.execute("SELECT digest FROM parts")]
        self.different: list[bytes] = []

    async def released_by_part(self, digests: Sequence[bytes]) -> dict[bytes, tuple[()]]:
        return dict.fromkeys(digests, ())

    async def expected(self, digests: Sequence[bytes]) -> dict[bytes, ExpectedBlocks]:
        found = self._prefixes.find(digests)
        return {digest: ExpectedBlocks(prefixes, (1 << prefixes.count) - 1) for digest, prefixes in found.items()}

    async def check(self, different: Sequence[bytes]) -> bool:
        self.different += different
        return True


def _context(store: Any) -> Any:
    """Return as much of a node's context as sums need."""
    storage = SimpleNamespace(state=None, segments=store)
    config = SimpleNamespace(timing=Timing())
    return SimpleNamespace(config=config, storage=storage, workers=None, clock=None, entropy=None)


def _memory(line: str) -> int:
    """This process's memory in bytes, by a line of its status: `VmRSS` now, `VmHWM` at most so far."""
    status = Path("/proc/self/status").read_text().splitlines()
    return next(int(each.split()[1]) * 1024 for each in status if each.startswith(f"{line}:"))


async def _compare(folder: Path, blocks: int) -> None:
    disk, workers = SystemDisk(folder), ThreadWorkers()
    segments = SegmentStore(disk, workers=workers, clock=SystemClock(), entropy=SystemEntropy())
    await segments.open()
    before = _memory("VmRSS")
    holder = InventorySums(_context(segments), rate=math.inf)
    line, home = _Line(holder), _Home(disk.database("state.db", durable=False))
    comparing = InventoryComparer(
        _context(home),
        cast(Any, SimpleNamespace(links=line)),
        rate=math.inf,
    )
    for step in ("first", "unchanged", "one block lost"):
        if step == "one block lost":
            index = disk.database("store/index.db", durable=False)
            index.execute("UPDATE blocks SET segment = 0 WHERE number = ?", (blocks // 2,))
            index.close()
        line.sent, began = 0, time.process_time()
        await holder.add_up()
        added_up = time.process_time()
        await comparing.compare(_HOLDER, OWNER, home.parts, home.expected, home.check)
        figures = {
            "holder_cpu_seconds": round(added_up - began, 2),
            "home_cpu_seconds": round(time.process_time() - added_up, 2),
            "bytes": line.sent,
            "different_parts": len(home.different),
            "additional_mb": mb(_memory("VmHWM") - before),
        }
        tell({"blocks": blocks, "compared": step, **figures})
    await segments.close()
    workers.close()


def compare(folder: Path, blocks: int) -> None:
    """Compare a few times, and tell what that took."""
    asyncio.run(_compare(folder, blocks))
