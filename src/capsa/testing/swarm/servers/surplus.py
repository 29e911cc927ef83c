"""The last phase of some runs: servers stay away, are added and replaced, and delete the copies that this leaves."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence, Set
from functools import partial
from typing import Final

from capsa.api.copies.wait import wait_for_copies
from capsa.api.health.assessment import assess
from capsa.api.home.connection import CommandContext
from capsa.api.members.revoke import revoke
from capsa.client.files.blocks import block_ids
from capsa.core.health.files import Safety
from capsa.core.ids import BlockId, format_id
from capsa.runtime import loop_time
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.deletions import DeletionWatch
from capsa.testing.swarm.servers.plans import SurplusEvent
from capsa.testing.swarm.servers.steady_client import SteadyClient
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SHAPE, SimulatedClient

LOOK_SECONDS: Final = 20.0
"""The interval at which the servers look for surplus copies."""
_REPAIR_AFTER_SECONDS: Final = 15.0
_AUDIT_SECONDS: Final = 60.0
"""The interval between audits, and between the updates of the checksums that tell the servers of changes."""
_OUTAGE_SECONDS: Final = 60.0
_EVENT_SECONDS: Final = (0.0, 8.0, 20.0, 40.0)
"""The choices for the time between two events."""
_CLEANING_SECONDS_MAX: Final = 40 * LOOK_SECONDS
"""How long surplus copies may last after healing. The servers' longest rest is 24 looks."""
_WAIT_SECONDS: Final = 120.0
"""How long `wait` may take, for a poll of the holders and for a throttled repair over a slow connection."""


async def check_green(connection: CommandContext) -> None:
    """Raise a `ViolationError` unless the health status is green, and `wait` has nothing to wait for."""
    if lacking := await wait_for_copies(connection, [], _WAIT_SECONDS):
        violated(Invariant.GREEN_IN_THE_END, f"`wait` waits for {lacking} files")
    assessment = await assess(connection, None)
    if assessment.health_status.safety is not Safety.SAFE:
        violated(Invariant.GREEN_IN_THE_END, repr(assessment.health_status))


class SurplusTrial:
    """Checks that no deletion costs a block a copy, and that each block has exactly its copies in the end."""

    def __init__(self, servers: Servers, copies: int, done: Counter[str]) -> None:
        self._servers = servers
        self._done = done
        self._rng = servers.world.rng
        self._wanted = 1 + copies
        self._watch = DeletionWatch(servers.grid, copies=self._wanted)
        self._client = SteadyClient(servers, "surplus")
        self._introducer = servers.homes[0]
        """The host whose address added hosts know. It is never replaced, so that they can find the network."""
        self._hosts = list(servers.homes)
        """The hosts that are not revoked."""

    async def run(self, events: Sequence[SurplusEvent]) -> None:
        """Make the nodes servers, and keep writing through the events; raise a `ViolationError` for a wrong result."""
        servers = self._servers
        for home in servers.homes:
            self._watch.watch(home)
            servers.change_timing(
                home, repair_after=_REPAIR_AFTER_SECONDS, surplus=LOOK_SECONDS, confirm=_AUDIT_SECONDS
            )
        await servers.require_quorum()
        for home in servers.homes:
            await self._client.write(home)
        async with self._client.writing():
            for event in events:
                servers.world.trace.note("act", event)
                await self._let_happen(event)
                self._done[event] += 1
                await asyncio.sleep(self._rng.choice(_EVENT_SECONDS))
        await self._heal()
        await servers.catch_up()
        home = self._rng.choice(self._hosts)
        await self._wait_for_deletions(await servers.grid.run(home, self._find_unique_blocks))
        for host in self._hosts:
            await servers.command(host, check_green)
        await self._client.check_files(home)
        self._done["surplus copy deleted"] += self._watch.deleted.total()

    async def _let_happen(self, event: SurplusEvent) -> None:
        servers, home = self._servers, self._rng.choice(self._hosts)
        match event:
            case SurplusEvent.OUTAGE:
                await self._heal()
                await servers.cut_power(home)
                await asyncio.sleep(_OUTAGE_SECONDS)
                servers.start(home)
            case SurplusEvent.ADD:
                self._add_host()
            case SurplusEvent.REPLACE:
                await self._replace(self._rng.choice(self._hosts[1:]))
            case SurplusEvent.SPLIT:
                servers.split(*self._rng.sample(self._hosts, self._rng.randrange(2)))
            case SurplusEvent.POWER if servers.host(home).running:
                await servers.cut_power(home)
            case SurplusEvent.POWER:
                servers.start(home)

    def _add_host(self) -> None:
        servers = self._servers
        self._hosts.append(added := servers.add_host(via=self._introducer))
        # The node has not been created yet, because its task has not run.
        self._watch.watch(added)
        servers.split(*servers.cut_off)

    async def _replace(self, home: str) -> None:
        """Lose a host of a healed cluster for good, revoke it, and add another."""
        servers = self._servers
        await self._heal()
        await servers.cut_power(home)
        self._hosts.remove(home)
        # Deletions that are under way have rightly counted on the lost host.
        await servers.settle()
        self._watch.stored[home].clear()
        node = format_id(servers.grid.members[home].device.node)
        await servers.command(self._introducer, partial(revoke, name=node, now=True))
        self._add_host()

    async def _heal(self) -> None:
        self._servers.split()
        for home in self._hosts:
            if not self._servers.host(home).running:
                self._servers.start(home)
        await self._servers.settle()

    async def _find_unique_blocks(self, client: SimulatedClient) -> set[BlockId]:
        """Return the blocks of the files with unique content. Each writer of the same content keeps its own copy."""
        contents, blocks = await client.files.catalog.contents(), set[BlockId]()
        for path in self._client.unique_paths():
            for version in (await contents.look_up(path)).versions:
                blocks.update([block async for block in block_ids(client.link, version, shape=SHAPE)])
        return blocks

    async def _wait_for_deletions(self, blocks: Set[BlockId]) -> None:
        give_up_at = loop_time() + _CLEANING_SECONDS_MAX
        for block in sorted(blocks):
            while len(holders := self._watch.holders(block)) > self._wanted:
                if loop_time() > give_up_at:
                    violated(Invariant.NO_SURPLUS, f"block {block.hex()[:8]} is on {sorted(holders)}")
                await asyncio.sleep(LOOK_SECONDS)
