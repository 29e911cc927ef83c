"""The simulated cluster of the membership workload: its computers, their owners, and who invited whom."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.ids import NodeId, OwnerId
from capsa.core.signatures import Signed
from capsa.testing.swarm.disk_records import DiskRecords
from capsa.testing.swarm.members.plans import MembersPlan
from capsa.testing.swarm.members.watched import NodeRegistry
from capsa.testing.swarm.promises import Promises
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.members import TIMING, Grid, Member
from capsa.testing.world.world import Host, World

QUICK: Final = replace(
    TIMING, replicate=5.0, tick=1.0, sync=10.0, announce=20.0, collect=30.0, repair_after=60.0, confirm=120.0
)
_FLAWLESS: Final = frozenset[str]()


class NewSecret(Struct, frozen=True):
    """A record of one rotation of the network secret."""

    secret: bytes
    revoked: frozenset[NodeId]
    """The devices known to be revoked at the rotation, which must never learn the secret."""
    home: str
    """The computer that rotated the secret."""


class Cluster:
    """The simulated computers of a membership run, and the true state of their membership."""

    def __init__(self, world: World, plan: MembersPlan) -> None:
        self.world = world
        self.plan = plan
        self.registry = NodeRegistry()
        self.grid = Grid(world, plan.homes, copies=plan.copies)
        self.leader = self.grid.members[plan.homes[0]].keys.owner
        self.inviters: defaultdict[OwnerId, set[OwnerId]] = defaultdict(set)
        """Who invited each owner, whatever the statements say."""
        self.gone = set[str]()
        """The computers that are switched off permanently."""
        self.revoked = set[str]()
        """The computers whose owner or device was revoked by an authorised member."""
        self.leaving = set[str]()
        """The computers that are in the process of leaving the network."""
        self.left = set[str]()
        self.secrets = list[NewSecret]()
        self.restored = set[str]()
        """The computers whose disks were rolled back to an earlier state."""
        self.outsiders: dict[OwnerId, str] = {}
        """The owners who presented a used invite and must never be admitted, each with the node that must refuse
        them.
        """
        self.backups: dict[str, SimDisk] = {}
        self.published: list[tuple[str, Signed]] = []
        """The membership statements whose publication was acknowledged, each with the computer that published it."""
        self.locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """A lock for each computer, which is held while it is stopped and restarted."""
        self._away = set[str]()
        self.disk_records = DiskRecords()
        self.promises = Promises(self.grid.network, self.hosts, _FLAWLESS, self.disk_records, restored=self.restored)
        self.grid.observer = self.promises
        for name in plan.homes:
            self.grid.members[name] = self.registry.watched(self.grid.members[name])
            self.grid.change(name, timing=QUICK)
            if name != plan.homes[0]:
                self.inviters[self.owner(name)].add(self.leader)

    # --- who is who

    @property
    def homes(self) -> tuple[str, ...]:
        """The names of all computers, including lost and revoked ones."""
        return tuple(self.grid.members)

    def owner(self, home: str) -> OwnerId:
        """Return the id of a computer's owner."""
        return self.grid.members[home].keys.owner

    def device(self, home: str) -> NodeId:
        """Return a computer's node id."""
        return self.grid.members[home].device.node

    def homes_of(self, owner: OwnerId) -> list[str]:
        """Return the names of an owner's computers."""
        return [home for home in self.homes if self.owner(home) == owner]

    # --- machines

    def host(self, home: str) -> Host:
        """Return the simulated machine with this name."""
        return self.grid.host(home)

    def hosts(self) -> list[Host]:
        """Return all machines, those that are gone too."""
        return [self.host(home) for home in self.homes]

    def runs(self, home: str) -> bool:
        """Whether a computer's node is running."""
        return home in self.grid.members and self.host(home).running

    def enter(self, member: Member, *, via: str) -> None:
        """Add and start a new node, on the same side of any partition as its bootstrap node `via`."""
        self.grid.add(self.registry.watched(member))
        self.grid.change(member.name, timing=QUICK)
        if self._away:
            others = [home for home in self.homes if (home in self._away) != (via in self._away)]
            self._away |= {member.name} if via in self._away else set()
            self.world.network.partition([member.name], others)
        self.grid.start(member.name)

    def partition(self, away: Collection[str]) -> None:
        """Partition the network between the given computers and all others."""
        self.world.network.heal()
        self._away = set(away)
        self.world.network.partition(self._away, [home for home in self.homes if home not in self._away])

    def heal_partition(self) -> None:
        """Heal the network partition."""
        self._away = set()
        self.world.network.heal()

    def can_lose(self, homes: Iterable[str]) -> bool:
        """Whether the remaining owners would keep all their acknowledged data if the given computers were lost."""
        lost = {*homes, *self.gone, *self.revoked, *self.leaving}
        return not self._missing_without(lost, {self.owner(home) for home in self.homes if home not in lost})

    def only_on(self, home: str) -> int:
        """Count the records, such as blocks, that were confirmed as stored and would be lost with the computer `home`.

        A revoked computer's copies count while this node still regards it as a member, because the revocation may not
        have reached anybody.
        """
        out, peers = {home, *self.gone, *self.revoked}, self.registry.peers(home)
        members = peers.members.roster.nodes if peers else {}
        unheard = {other for other in self.revoked - self.gone if self.device(other) in members}
        owners = {self.owner(other) for other in self.homes if other not in out}
        # A revoked owner may have set up a new computer.
        owners &= peers.members.roster.members if peers else owners
        return len(self._missing_without(out - unheard, {self.owner(home), *owners}))

    def _missing_without(self, lost: Collection[str], owners: Collection[OwnerId]) -> set[bytes]:
        """Return the owners' acknowledged records that no computer outside `lost` has."""
        devices = {self.device(home) for home in self.homes if self.owner(home) in owners}
        promises = (promise for promise in self.promises.claimed() if promise.home in devices)
        wanted = {record for promise in promises for record in (promise.part, *promise.blocks)}
        return wanted.difference(
            *(self.disk_records.records(self.host(home)) for home in self.homes if home not in lost)
        )
