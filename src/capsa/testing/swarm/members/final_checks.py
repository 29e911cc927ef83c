"""The final checks of a membership run, after the network has healed."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Container, Iterable
from typing import Final

from capsa.core.ids import BlockId
from capsa.core.members.statements import AwayRecord
from capsa.testing.swarm.members.cluster import Cluster
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.oracle import Oracle
from capsa.testing.swarm.members.watched import until
from capsa.testing.swarm.promises import Promise
from capsa.testing.swarm.violations import TASKS_MAX, Invariant, violated
from capsa.testing.world.members import PEER_PORT

AGREEING_SECONDS: Final = 180.0
"""The simulated time within which all members must connect and agree on the membership."""
REPAIR_SECONDS: Final = 900.0
_TRYING_SECONDS: Final = 15.0
_SIZE: Final = 5_000
_BESIDE_ABSENT: Final = 2
"""The minimum number of copies on other nodes while a holder's announced absence lasts."""


class FinalChecks:
    """Checks at the end of a run that members agree, that revoked nodes stay excluded, and that files are intact."""

    def __init__(self, cluster: Cluster, files: Files, oracle: Oracle) -> None:
        self._cluster = cluster
        self._files = files
        self._oracle = oracle

    async def check(self) -> None:
        """Raise a `ViolationError` if an invariant does not hold."""
        cluster, oracle = self._cluster, self._oracle
        for host in cluster.hosts():
            host.clock.offset = 0.0
        await self._agree()
        await self._let_excluded_connect()
        await self._agree()
        oracle.check_published()
        oracle.check_secrets()
        _, inside = oracle.true_membership()
        await self._check_excluded_get_nothing({*cluster.homes} - {*inside} - cluster.gone, inside)
        await self._replicated(inside)
        unsure = {
            home: seen for home, seen in oracle.seen_by_all.items() if home not in inside or home in cluster.restored
        }
        for home in inside:
            await self._files.check(home, unsure)
        if (tasks := len(asyncio.all_tasks())) > TASKS_MAX * len(cluster.homes):
            violated(Invariant.BOUNDED, f"{tasks} tasks for {len(cluster.homes)} idle nodes")

    async def _agree(self) -> None:
        if not await self._come_to_agree() and not (await self._introduce() and await self._come_to_agree()):
            violated(Invariant.AGREED, self._oracle.disagreement())

    async def _come_to_agree(self) -> bool:
        return await until(lambda: not self._oracle.disagreement(), within=AGREEING_SECONDS, every=5.0)

    async def _introduce(self) -> bool:
        """Give bootstrap addresses to members that cannot find the others, and return whether there were any.

        Their owners would do the same. The only member that a newcomer knows may move, or be revoked, before the
        newcomer has learned the other members' addresses.
        """
        _, inside = self._oracle.true_membership()
        acquainted = inside[:1]
        for home in acquainted:
            acquainted += [
                other
                for other in inside
                if other not in acquainted and (self._finds(home, other) or self._finds(other, home))
            ]
        strangers = [home for home in inside if home not in acquainted]
        await self._restart(strangers, [self._cluster.grid.members[home].config.listen[0] for home in acquainted])
        return bool(strangers)

    def _finds(self, home: str, other: str) -> bool:
        """Whether one node knows an address at which the other listens."""
        cluster, peers = self._cluster, self._cluster.registry.peers(home)
        told = peers.members.addresses(cluster.device(other)) if peers else ()
        known = {*told, *cluster.grid.members[home].config.bootstrap}
        return not known.isdisjoint(cluster.grid.members[other].config.listen)

    async def _restart(self, homes: Iterable[str], bootstrap: Iterable[str]) -> None:
        cluster, addresses = self._cluster, tuple(bootstrap)
        for home in homes:
            await cluster.host(home).stop()
            cluster.grid.change(home, bootstrap=addresses)
            cluster.grid.start(home)

    async def _let_excluded_connect(self) -> None:
        """Let every excluded node try to connect to every member. Some of these nodes still have a valid invite."""
        cluster = self._cluster
        _, inside = self._oracle.true_membership()
        outside = sorted({*cluster.homes} - {*inside} - cluster.gone)
        await self._restart(outside, (f"sim://{home}:{PEER_PORT}" for home in inside))
        await asyncio.sleep(_TRYING_SECONDS)

    async def _check_excluded_get_nothing(self, outside: Collection[str], inside: Collection[str]) -> None:
        """Store files at all members, and check that nobody else gets any of it."""
        cluster = self._cluster
        before = cluster.promises.blocks
        for home in inside:
            if not await self._files.put(home, _SIZE):
                violated(Invariant.ALIVE, f"{home} cannot store anything")
        await asyncio.sleep(_TRYING_SECONDS)
        new = cluster.promises.blocks - before
        for home in outside:
            if got := new & cluster.disk_records.records(cluster.host(home)):
                violated(Invariant.REVOKED_OUT, f"{home} is out, and got {len(got)} new blocks")

    async def _replicated(self, inside: Collection[str]) -> None:
        """Check that all members' blocks get their full number of copies on the computers that are still members."""
        if not await until(lambda: not self._describe_shortage(inside), within=REPAIR_SECONDS, every=5.0):
            violated(Invariant.REPLICATED, self._describe_shortage(inside))

    def _describe_shortage(self, inside: Collection[str]) -> str:
        cluster = self._cluster
        homes, owners = {cluster.device(home) for home in inside}, {cluster.owner(home) for home in inside}
        devices = {cluster.device(home) for home in cluster.homes if cluster.owner(home) in owners}
        disks = [cluster.disk_records.records(cluster.host(home)) for home in inside]
        absent = self._is_any_awaited(inside)
        wanted: dict[BlockId, int] = {}
        for promise in cluster.promises.claimed():
            if promise.home in devices and not self._never_left(promise, inside, disks):
                copies = min(promise.wanted - (promise.home not in homes), len(inside))
                copies = min(copies, _BESIDE_ABSENT) if absent else copies
                wanted |= {block: max(copies, wanted.get(block, 0)) for block in promise.blocks}
        for block, copies in wanted.items():
            if (found := sum(block in disk for disk in disks)) < copies:
                return f"{block.hex()[:8]} is on {found} disks of members, and wanted on {copies}"
        return ""

    def _never_left(self, promise: Promise, inside: Collection[str], disks: Collection[Container[bytes]]) -> bool:
        """Whether the loss of stored data is excused, since its node was revoked or rolled back before replicating it.

        `promise` describes the data, `inside` names the computers that are still members, and `disks` has the ids of
        the records on each disk.
        """
        stayed = [home for home in inside if home not in self._cluster.restored]
        if promise.home in map(self._cluster.device, stayed) or promise.was_on(stayed):
            return False
        return not all(any(record in disk for disk in disks) for record in (promise.part, *promise.blocks))

    def _is_any_awaited(self, inside: Collection[str]) -> bool:
        """Whether members still expect a permanently lost computer to return, because it announced an absence.

        It may have been back in between, too briefly to say so, or cut off from them.
        """
        cluster = self._cluster
        views = [peers.members for home in inside if (peers := cluster.registry.peers(home)) is not None]
        return any(isinstance(view.record(cluster.device(home)), AwayRecord) for view in views for home in cluster.gone)
