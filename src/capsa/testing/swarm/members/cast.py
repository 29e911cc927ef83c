"""The homes of a plan of memberships: who they belong to, who invited whom, and what became of their machines."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.ids import NodeId, OwnerId
from capsa.core.signatures import Signed
from capsa.testing.swarm.members.plans import MembersPlan
from capsa.testing.swarm.members.watched import Window
from capsa.testing.swarm.platters import Platters
from capsa.testing.swarm.promises import Promises
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.members import TIMING, Circle, Member
from capsa.testing.world.world import Host, World

QUICK: Final = replace(
    TIMING, replicate=5.0, tick=1.0, sync=10.0, announce=20.0, collect=30.0, repair_after=60.0, confirm=120.0
)
_FLAWLESS: Final = frozenset[str]()


class NewSecret(Struct, frozen=True):
    """A secret that a member's `home` gave the network, and the devices that it knew to be revoked then."""

    secret: bytes
    revoked: frozenset[NodeId]
    home: str


class Cast:
    """All who take part, with their machines."""

    def __init__(self, world: World, plan: MembersPlan) -> None:
        self.world = world
        self.plan = plan
        self.window = Window()
        self.circle = Circle(world, plan.homes, copies=plan.copies)
        self.leader = self.circle.members[plan.homes[0]].keys.owner
        self.inviters: defaultdict[OwnerId, set[OwnerId]] = defaultdict(set)
        """Who invited each owner, whatever the statements say."""
        self.gone = set[str]()
        """Homes whose machines never run again."""
        self.revoked = set[str]()
        """Homes whose owner or device was revoked by somebody who may do so."""
        self.leaving = set[str]()
        """Homes whose owners have them leave the network just now."""
        self.left = set[str]()
        self.secrets = list[NewSecret]()
        self.restored = set[str]()
        """Homes that were taken back to an earlier state."""
        self.outsiders: dict[OwnerId, str] = {}
        """Owners who must not become members anywhere, with the home that must know why."""
        self.backups: dict[str, SimDisk] = {}
        self.published: list[tuple[str, Signed]] = []
        """What commands were told to be published, with the home where they ran."""
        self.locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """Hold a home's while its machine is stopped and started."""
        self._away = set[str]()
        self.platters = Platters()
        self.promises = Promises(self.circle.network, self.hosts, _FLAWLESS, self.platters, restored=self.restored)
        self.circle.observer = self.promises
        for name in plan.homes:
            self.circle.members[name] = self.window.watched(self.circle.members[name])
            self.circle.change(name, timing=QUICK)
            if name != plan.homes[0]:
                self.inviters[self.owner(name)].add(self.leader)

    # --- who is who

    @property
    def homes(self) -> tuple[str, ...]:
        """Return all homes that there ever were."""
        return tuple(self.circle.members)

    def owner(self, home: str) -> OwnerId:
        """Return the owner of a home."""
        return self.circle.members[home].keys.owner

    def device(self, home: str) -> NodeId:
        """Return the device of a home."""
        return self.circle.members[home].device.node

    def homes_of(self, owner: OwnerId) -> list[str]:
        """Return the homes of an owner."""
        return [home for home in self.homes if self.owner(home) == owner]

    # --- machines

    def host(self, home: str) -> Host:
        """Return a home's machine."""
        return self.circle.host(home)

    def hosts(self) -> list[Host]:
        """Return all machines, those that are gone too."""
        return [self.host(home) for home in self.homes]

    def runs(self, home: str) -> bool:
        """Whether a home's node runs."""
        return home in self.circle.members and self.host(home).running

    def enter(self, member: Member, *, via: str) -> None:
        """Start a new home, on the side of the network of the one that it dials first."""
        self.circle.add(self.window.watched(member))
        self.circle.change(member.name, timing=QUICK)
        if self._away:
            others = [home for home in self.homes if (home in self._away) != (via in self._away)]
            self._away |= {member.name} if via in self._away else set()
            self.world.network.partition([member.name], others)
        self.circle.start(member.name)

    def fall_apart(self, away: Collection[str]) -> None:
        """Cut all wires between these homes and the others."""
        self.world.network.heal()
        self._away = set(away)
        self.world.network.partition(self._away, [home for home in self.homes if home not in self._away])

    def meet_again(self) -> None:
        """Make all wires whole."""
        self._away = set()
        self.world.network.heal()

    def can_lose(self, homes: Iterable[str]) -> bool:
        """Whether the disks of others have all that was promised to these others and lies on these homes' disks."""
        lost = {*homes, *self.gone, *self.revoked, *self.leaving}
        return not self._missing_without(lost, {self.owner(home) for home in self.homes if home not in lost})

    def only_on(self, home: str) -> int:
        """Return how many records of its owner and of the other members are on no disk but this home's.

        Disks of revoked homes count while its node takes them for members: a revocation may have reached no one.
        """
        out, peers = {home, *self.gone, *self.revoked}, self.window.peers(home)
        members = peers.members.roster.nodes if peers else {}
        unheard = {other for other in self.revoked - self.gone if self.device(other) in members}
        owners = {self.owner(other) for other in self.homes if other not in out}
        owners &= peers.members.roster.members if peers else owners  # a revoked owner may have set up a new home
        return len(self._missing_without(out - unheard, {self.owner(home), *owners}))

    def _missing_without(self, lost: Collection[str], owners: Collection[OwnerId]) -> set[bytes]:
        """Return what was promised to these owners and is on no disk but those of the `lost` homes."""
        devices = {self.device(home) for home in self.homes if self.owner(home) in owners}
        promises = (promise for promise in self.promises.claimed() if promise.home in devices)
        wanted = {record for promise in promises for record in (promise.part, *promise.blocks)}
        return wanted.difference(*(self.platters.records(self.host(home)) for home in self.homes if home not in lost))
