"""Run capsa with a node that neither audits, repairs nor verifies anything: `python -m benchmarks.upkeep.without`."""

from __future__ import annotations

import asyncio
import sys

from capsa.frontends.cli import main
from capsa.node.copies.audit import Auditor
from capsa.node.copies.inventories import InventorySums
from capsa.node.copies.last_copies import LastCopies
from capsa.node.copies.offload import Offloader
from capsa.node.copies.orphans import OrphanRepair
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.store.block_repair import BlockRepairer
from capsa.node.store.collector import Collector
from capsa.node.store.refill import Refiller
from capsa.node.store.scrubber import Scrubber

UPKEEP = (
    Auditor,
    BlockRepairer,
    Collector,
    InventorySums,
    LastCopies,
    Offloader,
    OrphanRepair,
    Rebalancer,
    Refiller,
    Scrubber,
)


async def _do_nothing(_: object) -> None:
    await asyncio.Event().wait()


if __name__ == "__main__":
    for task in UPKEEP:
        task.run = _do_nothing  # type: ignore[method-assign,assignment]
    OrphanRepair.audit = _do_nothing  # type: ignore[method-assign,assignment]
    sys.exit(main())
