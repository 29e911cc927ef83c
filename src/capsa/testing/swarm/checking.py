"""Check the invariants at the end of a run: before healing, after it, and on the disks that are left."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Collection, Mapping
from functools import partial
from typing import Final

from capsa.client.catalog.current import Owner
from capsa.client.catalog.recovery import recover
from capsa.core.control.commands import Copies, CopiesReply
from capsa.core.control.status import (
    Holders,
    HoldersReply,
    MaintenanceStatus,
    MaintenanceStatusReply,
    Status,
    StatusReply,
)
from capsa.core.ids import BlockId
from capsa.errors import CapsaError
from capsa.runtime import loop_time
from capsa.testing.swarm.cluster import FAULT_TIMING, HEALED_TIMING, Cluster
from capsa.testing.swarm.contents import CANARY
from capsa.testing.swarm.coverage import Coverage, RareEvent
from capsa.testing.swarm.owners import Owners
from capsa.testing.swarm.violations import TASKS_MAX, Invariant, violated
from capsa.testing.world.inspection import Holding, holdings
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.sources import START

HEALING_SECONDS: Final = 900.0
"""The simulated time within which all copies must be restored after the faults have ended."""
DETECTION_SECONDS: Final = 120.0
"""The simulated time within which an owner's node must notice that copies are lost or offline."""
_POLL_SECONDS: Final = 5.0
_IDLE_LOOKS: Final = 12
_NEWCOMER: Final = "anew"
_ASKED_MAX: Final = 1024
_ASKING_SECONDS: Final = 5.0
"""The simulated time within which even a node with a slow disk answers a query."""
_PROVEN_MAX: Final = 32


class InvariantChecker:
    """Checks a cluster, and raises a `ViolationError` if an invariant does not hold."""

    def __init__(self, cluster: Cluster, owners: Owners, coverage: Coverage) -> None:
        self._cluster = cluster
        self._owners = owners
        self._coverage = coverage

    # --- while faults are active

    async def check_nothing_dropped(self) -> None:
        """Check that each block still has its acknowledged copies. Offline and faulty nodes count as holders."""
        cluster, now = self._cluster, START + asyncio.get_running_loop().time()
        binned = () if cluster.clock_was_ahead else cluster.promises.binned(now + _ASKING_SECONDS, FAULT_TIMING.bin)
        promises = [*binned, *cluster.promises.kept(now)]
        told = {block: promise.copies for promise in promises for block in promise.blocks}
        if short := await self._describe_shortage(told, cluster.excused):
            violated(Invariant.NOTHING_DROPPED, f"{short} than were promised")
        disks = [
            cluster.disk_records.records(cluster.host(name)) for name in cluster.homes if name not in cluster.excused
        ]
        for promise in cluster.promises.kept(now):
            for record in (promise.part, *promise.blocks):
                if (found := sum(record in disk for disk in disks) + len(cluster.excused)) < promise.copies:
                    told_of = f"{record.hex()[:8]} is on {found} disks, and was promised on {promise.copies}"
                    violated(Invariant.NOTHING_DROPPED, told_of)

    async def check_copy_counts(self) -> None:
        """Check that no owner's node counts more online copies than exist, some time after the last fault.

        After `DETECTION_SECONDS`, it has noticed offline nodes, and has asked returned nodes which blocks they have.
        """
        await asyncio.sleep(DETECTION_SECONDS)
        cluster = self._cluster
        for name in cluster.plan.writers:
            home = cluster.grid.members[name].device.node
            promises = [promise for promise in cluster.promises.claimed() if promise.home == home][:_ASKED_MAX]
            if not promises or not cluster.host(name).running:
                continue
            ask = Copies(tuple(promise.claim for promise in promises))
            reply = await cluster.grid.attempt(name, partial(_copies, ask))
            if not isinstance(reply, CopiesReply):
                continue
            for promise, durable, offline in zip(promises, reply.durable, reply.offline, strict=True):
                if (present := durable - offline) > (found := min(map(cluster.found, promise.blocks))):
                    counted = f"{name} counts {present} copies of {promise.claim.hex()[:8]}, and {found} are there"
                    violated(Invariant.COPIES_COUNTED, counted)

    async def check_proofs(self) -> None:
        """Check that a node with its own copy of a block rejects a Byzantine node's false proof of storage."""
        cluster = self._cluster
        liars = {
            bytes(cluster.grid.members[name].device.node): cluster.host(name)
            for name, lies in cluster.plan.liars
            if Lie.FALSE_HAVE in lies
        }
        home = next((name for name in cluster.plan.writers if cluster.host(name).running), None)
        if not liars or home is None:
            return
        here = sorted(cluster.disk_records.records(cluster.host(home)) & cluster.promises.blocks)[:_PROVEN_MAX]
        reply = await cluster.grid.attempt(home, lambda client: client.link.ask(Holders(tuple(here))))
        if not isinstance(reply, HoldersReply):
            return
        lines = {line.node: set(line.indexes) for line in reply.nodes}
        # A node can check a proof only for a block of which it has its own copy.
        own = lines.get(cluster.grid.members[home].device.node, set())
        for node, liar in liars.items():
            there = cluster.disk_records.records(liar)
            if false := [index for index in own & lines.get(node, set()) if here[index] not in there]:
                violated(Invariant.COPIES_EXIST, f"{home} believes a liar that has none of {len(false)} blocks")

    async def _describe_shortage(self, wanted: Mapping[BlockId, int], excused: Collection[str]) -> str:
        """Describe the blocks that too few nodes confirm; empty if none. Offline and excused nodes count as holders."""
        vouched: Counter[BlockId] = Counter()
        silent = set(excused)
        for name in self._cluster.homes:
            if name not in silent:
                held = await self._confirmed_blocks(name, list(wanted))
                if held is None:
                    silent.add(name)
                else:
                    vouched.update(held)
        few = [block for block, copies in wanted.items() if vouched[block] + len(silent) < copies]
        return f"{len(few)} of {len(wanted)} blocks, such as {few[0].hex()[:8]}, have fewer copies" if few else ""

    async def _confirmed_blocks(self, name: str, blocks: list[BlockId]) -> set[BlockId] | None:
        """Return which of these blocks a node has with their claims; None if it cannot be asked."""
        if not self._cluster.host(name).running:
            return None

        async def ask(client: SimulatedClient) -> set[BlockId]:
            held: set[BlockId] = set()
            for start in range(0, len(blocks), _ASKED_MAX):
                some = blocks[start : start + _ASKED_MAX]
                reply = await client.link.ask(Holders(tuple(some), here_only=True))
                held.update(some[index] for line in reply.nodes for index in line.indexes)
            return held

        outcome = await self._cluster.grid.attempt(name, ask)
        return outcome if isinstance(outcome, set) else None

    # --- after healing

    async def check_healed(self) -> None:
        """Check that all copies are complete, and no node has anything left to do."""
        cluster = self._cluster
        await self._settle()
        # Releases are withheld until the catalog's pages have their copies, so they may only start to spread now.
        settled_at = loop_time()
        await self._check_forks_reported()
        if cluster.lost_store:
            self._coverage.note(RareEvent.REFILLED)
        for name in cluster.plan.writers:
            await cluster.grid.run(name, partial(self._reads, name))
        if cluster.plan.recovers:
            await self._check_recovery()
        await self._idle()
        since_release = loop_time() - max(settled_at, cluster.promises.ended_at)
        # This gives the last releases time to reach all nodes.
        await asyncio.sleep(max(0.0, 3 * HEALED_TIMING.replicate - since_release))

    async def _idle(self) -> None:
        """Check that nodes do not accumulate tasks. A liar that floods another node makes many for a moment."""
        looks, allowed = _IDLE_LOOKS, TASKS_MAX * len(self._cluster.homes)
        while (tasks := len(asyncio.all_tasks())) > allowed:
            looks -= 1
            if not looks:
                violated(Invariant.BOUNDED, f"{tasks} tasks for {len(self._cluster.homes)} idle nodes")
            await asyncio.sleep(_POLL_SECONDS)

    async def _settle(self) -> None:
        """Wait until every claim has all its copies, and no node has anything left to do."""
        cluster, loop = self._cluster, asyncio.get_running_loop()
        deadline = loop.time() + HEALING_SECONDS
        if cluster.had_disk_fault:
            # A node may not know of its damaged blocks until it has scrubbed its disk.
            await asyncio.sleep(HEALED_TIMING.scrub)
        wanted: dict[BlockId, int] = {}
        for _, block, copies in cluster.expected_copies():
            wanted[block] = max(copies, wanted.get(block, 0))
        liars = [name for name, _ in cluster.plan.liars]
        while left := await self._describe_shortage(wanted, liars) or await self._left_to_do(loop.time() > deadline):
            if loop.time() > deadline:
                violated(Invariant.REPLICATED, left)
            await asyncio.sleep(_POLL_SECONDS)

    async def _check_forks_reported(self) -> None:
        """Check that all nodes report a fork (a device's conflicting catalog versions) if any node has seen one."""
        cluster, loop = self._cluster, asyncio.get_running_loop()
        deadline = loop.time() + HEALING_SECONDS
        for name in cluster.homes if self._coverage.counts[RareEvent.FORK_SEEN] else ():
            while not (await cluster.grid.run(name, _asked))[0].forks:
                if loop.time() > deadline:
                    violated(Invariant.FORKS_TOLD, f"{name} does not know of a fork that somebody saw")
                await asyncio.sleep(_POLL_SECONDS)

    async def _left_to_do(self, at_last: bool) -> str:
        """Describe a node's unfinished replication, repair or garbage collection; empty if there is none.

        With `at_last`, three cases are tolerated:

        - A node that lost its store may still lack copies of an interrupted put, which is released days later.
        - A node whose record of a release was damaged may lack blocks that the others have rightly dropped.
        - No node can replace a damaged block of a put that was killed before it sent any copy.
        """
        for name in self._cluster.homes:
            status, maintenance = await self._cluster.grid.run(name, _asked)
            short = 0 if at_last and name in self._cluster.lost_store else status.underreplicated
            damaged = 0 if at_last and name in self._cluster.lost_release else status.damaged
            if (
                at_last
                and name in self._cluster.had_disk_fault
                and damaged <= len(self._cluster.promises.unpromised(name))
            ):
                damaged = 0
            if short or damaged or status.full or status.failure:
                return (
                    f"{name} has {status.underreplicated} claims short and {status.damaged} blocks damaged"
                    f"{', a full disk' * status.full} {status.failure}"
                )
            if maintenance.hindrance:
                return f"{name} collects nothing: {maintenance.hindrance}"
        return ""

    async def _reads(self, name: str, client: SimulatedClient) -> None:
        """Check that a computer finds and can read every version that its owner must still have."""
        ledger = self._owners.ledgers[self._cluster.owner_of(name)]
        try:
            views = await (await client.files.catalog.contents()).look_up_all(ledger.paths)
            for path, view in views.items():
                ledger.check(path, [await client.get(version.cap) for version in view.versions], name)
        except CapsaError as error:
            violated(Invariant.READS_BACK, f"{name} cannot read what it has: {error!r}")

    async def _check_recovery(self) -> None:
        """Recover the first owner with words and a card on a new machine, and check that all files come back."""
        grid, first = self._cluster.grid, self._cluster.homes[0]
        self._cluster.add(grid.new_device(_NEWCOMER, of=first, via=self._cluster.homes[1]))
        self._cluster.start(_NEWCOMER)
        await grid.wait_connected(_NEWCOMER)

        async def come(client: SimulatedClient) -> None:
            member = grid.members[_NEWCOMER]
            await recover(client.link, Owner(member.keys, grid.network, member.device.node, self._cluster.plan.copies))
            ledger = self._owners.ledgers[first]
            views = await (await client.files.catalog.contents()).look_up_all(ledger.paths)
            for path, view in views.items():
                ledger.check(path, [await client.get(version.cap) for version in view.versions], "a new device")

        await grid.run(_NEWCOMER, come)
        self._coverage.note(RareEvent.RECOVERED)

    # --- on the disks

    async def check_disks(self) -> None:
        """Check the disks of the stopped nodes: all copies exist, there is no plaintext, and the index is correct."""
        cluster = self._cluster
        for name in cluster.homes:
            for file, data in cluster.host(name).disk.contents().items():
                if CANARY in data:
                    violated(Invariant.NO_PLAINTEXT, f"{file} of {name}")
        counts: Counter[Holding] = Counter()
        for owner in {cluster.owner_of(name) for name in cluster.plan.writers}:
            for name in cluster.homes:
                held = await holdings(cluster.grid, name, owner)
                counts.update(held)
                self._check_released(name, held)
        liars = len(cluster.plan.liars)
        for promise, block, wanted in cluster.expected_copies():
            if (copies := counts[promise.claim, block] + liars) < wanted:
                violated(Invariant.REPLICATED, f"{block.hex()[:8]} is on {copies} disks, and wanted on {wanted}")
        await self._index_rebuilt()

    def _check_released(self, name: str, held: Collection[Holding]) -> None:
        """Check that a node holds no blocks for claims that were released, unless it may have lost the releases."""
        cluster = self._cluster
        if cluster.plan.recovers or name in cluster.excused:
            return
        wanted = {block for claim, block in held if not cluster.promises.is_ended(claim)}
        if forgotten := {block for _, block in held} - wanted:
            violated(Invariant.REPLICATED, f"{name} never heard that {len(forgotten)} blocks are released")

    async def _index_rebuilt(self) -> None:
        """Check that an index rebuilt from the segments has the same blocks and claims.

        It may have more if a release was damaged on the disk: only the old index knew it.
        """
        cluster = self._cluster
        name = cluster.homes[cluster.plan.seed % len(cluster.homes)]
        owner = cluster.homes[0]
        before = await holdings(cluster.grid, name, owner)
        disk = cluster.host(name).disk
        for file in disk.names("store"):
            if file.startswith("index"):
                disk.remove(f"store/{file}")
        after = await holdings(cluster.grid, name, owner)
        if before != after and not (name in cluster.excused and before < after):
            found = f"at {name} it lacks {len(before - after)} of {len(before)}, and has {len(after - before)} more"
            violated(Invariant.INDEX_REBUILT, found)


async def _copies(ask: Copies, client: SimulatedClient) -> CopiesReply:
    return await client.link.ask(ask)


async def _asked(client: SimulatedClient) -> tuple[StatusReply, MaintenanceStatusReply]:
    return await client.link.ask(Status()), await client.link.ask(MaintenanceStatus())
