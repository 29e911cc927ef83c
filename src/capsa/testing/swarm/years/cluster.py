"""The simulated cluster of the years workload: the computers of one owner and of the friends who hold the copies."""

from __future__ import annotations

import asyncio
import dataclasses
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final
from unittest import mock

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.core.ids import BlockId, NodeId
from capsa.core.members.cards import ContactCard, make_card
from capsa.core.members.former import NetworkIdentity
from capsa.core.members.roster import Roster
from capsa.core.members.statements import certify
from capsa.core.signatures import decode_signed, encode_signed
from capsa.errors import CapsaError
from capsa.node.settings import NodeConfig
from capsa.testing.swarm.coverage import Coverage
from capsa.testing.swarm.disk_records import DiskRecords
from capsa.testing.swarm.members.watched import NodeRegistry
from capsa.testing.swarm.promises import Promises
from capsa.testing.swarm.years.oracle import DataView, NodeData, Oracle
from capsa.testing.swarm.years.plans import FRIENDS, ActionKind, Feature, YearsPlan
from capsa.testing.world.bucket import SimBucket
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.homes import connect, create_data_directory
from capsa.testing.world.machines import Machines
from capsa.testing.world.members import TIMING, Grid, Member, SimulatedClient
from capsa.testing.world.sources import START, seeded_rng
from capsa.testing.world.world import Host, World

_SLOW_BYTES_PER_SECOND: Final = (32_000.0, 125_000.0)
QUICK: Final = replace(
    TIMING,
    replicate=10.0,
    # With a longer tick, a quiet node would be suspected before it was pinged.
    tick=4.0,
    sync=20.0,
    announce=30.0,
    collect=20.0,
    bin=40.0,
    pending=120.0,
    repair_after=40.0,
    confirm=90.0,
    confirm_returned=10.0,
    mend=20.0,
)
GOSSIP_SECONDS: Final = QUICK.sync + QUICK.tick
"""The time within which running computers connect and exchange their catalog heads."""
LARGE: Final = 66_000
"""The size in bytes of a simulated file that is too large to be stored inline, so that it can be offloaded."""
_THEFT_BIN_SECONDS: Final = 90.0
"""How long the bin keeps removed data in simulations of a theft, where the owner first needs a new computer."""
_SEGMENT_SIZE: Final = 128 * 1024
_PAGE_SIZE: Final = 60_000


class Command(Struct, frozen=True):
    """The options for running one simulated command: its computer, and whether it is interrupted."""

    home: str
    steps: int = 0
    """The number of messages to or from the node at which the command is killed; 0 to let it finish."""
    kill: Callable[[], None] | None = None
    """A fault to inject, instead of killing the command, when it has exchanged `steps` messages with the node."""
    locked: bool = False
    """Whether the command runs with the owner's keys locked."""
    patience_s: float = 0
    """The command's time limit in seconds. It applies only if it exceeds the limit for all commands."""


class Cluster(Machines):
    """All simulated computers of a run, and their state. Settings and source files are in the real folder `scratch`."""

    def __init__(self, world: World, plan: YearsPlan, scratch: Path, coverage: Coverage) -> None:
        first = f"{plan.slots[0]}1"
        super().__init__(world, Grid(world, (first, *plan.friends), copies=plan.copies))
        self.plan = plan
        self.timing = replace(QUICK, bin=_THEFT_BIN_SECONDS) if plan.has(ActionKind.STEAL) else QUICK
        self.scratch = scratch
        self.coverage = coverage
        self.keys, config = self.grid.members[first].keys, self.grid.members[first].config
        self.lost = set[str]()
        """Computers that are gone with their disks, for good or until they are found."""
        self.revoked = set[str]()
        """Computers that left, or that a command began to revoke."""
        self.recovering = set[str]()
        """New computers on which `recover` has not succeeded."""
        self.offline = set[str]()
        self.is_among_friends = bool(plan.friends)
        """Whether the owner's network has, or had, other members. Otherwise, the owner's computers have no daemon."""
        self.card = make_card(decode_signed(config.credentials[0]), config.secret, ())
        """The contact card of the owner's present network, without addresses."""
        self.first_card = self.card
        """The contact card of the network in which the run began."""
        self.is_concurrent = False
        """Whether the run is in the phase in which actions overlap."""
        self.copies = {plan.copies}
        """All numbers of copies that the owner has asked for."""
        self.clock_errors: Mapping[str, float] = {}
        self.rotted: dict[bytes, float] = {}
        """When the copies of a block rotted, by its id."""
        self.event_log = list[str]()
        """A readable log of the run's events, which is printed with a violation."""
        self.born: dict[str, float] = {}
        self.changed: dict[str, float] = {}
        """When each computer was last started or stopped, or lost or regained its network."""
        self._started: dict[str, float] = {}
        self.disk_records = DiskRecords()
        self.oracle = Oracle(self.keys, self.disk_records.payloads)
        self._former_friends = set[str]()
        self._wiped = set[str]()
        self._damaged = set[str]()
        self.promises = Promises(self.grid.network, self.hosts, self._damaged, self.disk_records, restored=self._wiped)
        self.promises.folders_count = Feature.NO_LOCAL_COPY in plan.features
        self.observer = self.promises
        self._registry = NodeRegistry()
        self._known: dict[str, NodeData] = {}
        self._folders: dict[str, DataDirectory] = {}
        self._numbers = Counter({plan.slots[0]: 1})
        self._slept = 0.0
        self._busy = Counter[str]()
        self._idle_since: dict[str, float] = {}
        self._without_daemon: dict[str, NodeConfig] = {}
        """The settings that each computer without a daemon would have with one."""
        for member in [*self.grid.members.values()]:
            self._add(member)
        if not plan.friends:
            self.do_without_daemon(first)
        # Without members, a further computer can only be added later, by recovering from a target.
        for slot in plan.slots[1:] if plan.friends else ():
            self.add_computer(slot)

    def log(self, event: str) -> None:
        """Append a timestamped line to the run's event log."""
        self.event_log.append(f"{now():8.3f} {event}")

    # --- who is who

    @property
    def computers(self) -> list[str]:
        """Return all computers that the owner ever had, the oldest first."""
        return [home for home in self.homes if home not in FRIENDS]

    @property
    def members(self) -> list[str]:
        """Return the computers, also of friends, that are neither lost nor revoked."""
        return [home for home in self.homes if home not in self.lost and home not in self.revoked]

    @property
    def in_use(self) -> list[str]:
        """The owner's computers that are in use: not lost, not revoked, and not still recovering."""
        return [home for home in self.members if home not in FRIENDS and home not in self.recovering]

    @property
    def friends(self) -> list[str]:
        """The other members' computers that are neither lost nor revoked."""
        return [home for home in self.members if home in FRIENDS]

    def at(self, place: str) -> str | None:
        """Return the name of the simulated computer that currently fills a role; None if there is none.

        `place` is a friend's name, or the name prefix that one of the owner's computers shares with its replacements.
        """
        return next((home for home in reversed((*self.in_use, *self.friends)) if home.startswith(place)), None)

    def node(self, home: str) -> NodeId:
        """Return a computer's node id."""
        return self.grid.members[home].device.node

    def predecessors(self, home: str) -> frozenset[NodeId]:
        """Return the devices that a computer replaces, as far as it knows."""
        roster = self._roster(home)
        return roster.predecessors(self.node(home)) if roster else frozenset()

    def knows_revoked(self, home: str, other: str) -> bool:
        """Whether one computer knows that another is revoked, or that its owner is, or has left its network."""
        if other in self._former_friends:
            return True
        roster, node = self._roster(home), self.node(other)
        return roster is not None and roster.was_admitted(node) and roster.owner_of(node) is None

    def is_complete(self, home: str) -> bool:
        """Whether a computer knows that all lost computers are revoked, so that it waits for none of them."""
        roster = self._roster(home)
        return roster is not None and all(roster.owner_of(self.node(one)) is None for one in self.lost | self.revoked)

    def unheard_of(self, home: str) -> list[str]:
        """Return the friends whose admission a computer does not know of."""
        roster = self._roster(home)
        return [one for one in self.friends if roster is not None and not roster.was_admitted(self.node(one))]

    def _roster(self, home: str) -> Roster | None:
        peers = self._registry.peers(home)
        return None if peers is None else peers.members.roster

    def add_computer(self, slot: str) -> str:
        """Give the owner a new computer; return its name."""
        self._numbers[slot] += 1
        name = self._add(self.grid.new_device(f"{slot}{self._numbers[slot]}", of=self.homes[0], via=self.homes[0]))
        if self.has_moved:
            self.certify_in(name, self.card)
        return name

    def certify_in(self, home: str, card: ContactCard) -> None:
        """Put a new computer that has not run yet into the network of a card, as `recover` does."""
        member = self.grid.members[home]
        certificate = certify(self.keys.signing, member.device, card.network, created=int(START), name=home)
        signed = (encode_signed(card.founding_statement), encode_signed(certificate))
        self.grid.add(member.in_network(NetworkIdentity(card.network, card.secret, signed, member.config.bootstrap)))

    def add_founder(self, *, copies: int) -> str:
        """Have the next friend found another network; return the name."""
        return self._add(self.grid.founder_elsewhere(self._next_friend(), copies=copies))

    @property
    def has_moved(self) -> bool:
        """Whether the owner has left the network in which the run began."""
        return self.card.network != self.first_card.network

    def change_network(self, home: str, identity: NetworkIdentity) -> None:
        """Give a stopped computer the identity that its change of networks has committed. New computers follow it."""
        self.grid.members[home] = self.grid.members[home].in_network(identity)
        self.card = make_card(decode_signed(identity.statements[0]), identity.secret, ())
        folder = self.folder_of(home)
        # The real function reads a `state.db` in the real folder.
        with mock.patch("capsa.api.home.folder._read_committed_identity", return_value=identity):
            folder.begin_network_change()
            folder.finish_network_change()
        self._folders[home] = DataDirectory.open(folder.root)

    def leave_behind(self, friends: Iterable[str]) -> None:
        """Remove the stopped computers of a former network's members, and let the owner invite to the new network."""
        self.grid.follow(self.in_use[-1])
        self.promises.change_network(self.grid.network)
        for friend in friends:
            self._former_friends.add(friend)
            del self.grid.members[friend]
            self.disk_records.buckets.pop(friend, None)

    def add_friend(self) -> str:
        """Have the owner invite the next friend; return the name."""
        return self._add(self.grid.newcomer(self._next_friend(), self.grid.invite(), via=self.homes[0]))

    def _next_friend(self) -> str:
        return next(name for name in FRIENDS if name not in self.homes and name not in self._former_friends)

    def _add(self, member: Member) -> str:
        name = member.name
        member = self._registry.watched(member)
        if name == FRIENDS[0] and Feature.BUCKET in self.plan.features:
            bucket = self.disk_records.buckets[name] = SimBucket(latency_s=0.02)
            member = dataclasses.replace(member, make_node=partial(member.make_node, bucket=bucket))
        self.grid.add(member)
        self.grid.change(name, timing=self.timing, segment_size=_SEGMENT_SIZE, preallocation=0, page_size=_PAGE_SIZE)
        if Feature.NO_ALLOWANCE in self.plan.features:
            self.grid.change(name, page_allowance=0)
        # A real card or invite has the addresses of several members.
        if member.config.bootstrap:
            known = (
                address for home in self.members if home != name for address in self.grid.members[home].config.listen
            )
            self.grid.change(name, bootstrap=tuple(known))
        if name not in FRIENDS and seeded_rng(self.plan.seed, f"capacity {name}").random() < 0.5:
            self.grid.change(name, capacity=0)
        self.host(name).clock.offset = self._slept
        self.born[name] = now()
        if Feature.SLOW in self.plan.features:
            self._slow_down()
        self._rewire()
        return name

    def _slow_down(self) -> None:
        for home in self.homes:
            rate = seeded_rng(self.plan.seed, f"bandwidth {home}").choice(_SLOW_BYTES_PER_SECOND)
            self.world.network.slow_down(home, [other for other in self.homes if other != home], rate)

    # --- machines

    def do_without_daemon(self, home: str) -> None:
        """Have a computer's node run only during its commands, as for a user who never runs `capsa up`."""
        self._without_daemon[home] = self.grid.members[home].config
        self.grid.change(home, serving=False, listen=(), bootstrap=(), capacity=0)

    def use_daemon(self, home: str) -> None:
        """Undo `do_without_daemon`. The caller starts the node."""
        config = self._without_daemon.pop(home)
        self.grid.change(home, serving=True, listen=config.listen, capacity=config.capacity)

    async def stop(self, home: str) -> None:
        """Let a computer's node shut down, if it runs."""
        self.data_of(home)
        self.changed[home], self._started[home] = now(), math.inf
        await self.host(home).stop()

    def start(self, home: str) -> None:
        self.changed[home] = self._started[home] = now()
        self.host(home).disk.has_journals = False
        super().start(home)

    def switch_on(self, home: str) -> None:
        """Start a computer, unless it runs or is lost."""
        if home not in self.lost and not self.host(home).running:
            self.start(home)

    def power_off(self, home: str) -> list[Host]:
        """End a computer's node and its commands at once; return their hosts."""
        self.data_of(home)
        self.changed[home], self._started[home] = now(), math.inf
        return self.grid.power_off(home)

    async def cut_power(self, home: str) -> None:
        """Simulate a power failure of a computer, and wait until the computer can start again."""
        for host in self.power_off(home):
            await host.ended()

    def set_offline(self, home: str, *, offline: bool) -> None:
        """Disconnect a computer from the network, or reconnect it."""
        (self.offline.add if offline else self.offline.discard)(home)
        self.changed[home] = now()
        self._rewire()

    def _rewire(self) -> None:
        self.world.network.heal()
        for home in sorted(self.offline):
            self.world.network.partition([home], [other for other in self.homes if other != home])

    def sleep(self, seconds: float) -> None:
        """Advance all wall clocks, as if every computer had been suspended for that time."""
        self._slept += seconds
        for host in self.hosts():
            host.clock.offset = self._slept + self.clock_errors.get(host.name, 0.0)

    def set_clock_errors(self, errors: Mapping[str, float]) -> None:
        """Offset the named computers' clocks by the given seconds, and correct all other clocks."""
        self.clock_errors = errors
        self.sleep(0.0)

    def rot(self, home: str, block: bytes) -> None:
        """Damage a computer's copy of a block. Until it notices, it may confirm that copy."""
        self.disk_records.rot(self.host(home), block)
        self.rotted[block] = now()
        self._damaged.add(home)
        known = self.data_of(home)
        self._known[home] = replace(known, blocks=known.blocks - {block})

    def replace_disk(self, home: str, disk: SimDisk) -> None:
        """Give a computer that is off an older disk, whose receipts may be outdated."""
        self.host(home).disk = disk
        self.note_lost_store(home)
        others = {self.node(one) for one in self.homes if one != home}
        self.promises.forked |= {head.device for head in self._known[home].heads} - others
        self._known[home] = NodeData()

    def note_lost_store(self, home: str) -> None:
        """Note that a computer lost its store: the copies that it confirmed may be missing."""
        self._wiped.add(home)
        self._damaged.add(home)
        self._known[home] = replace(self._known[home], blocks=frozenset())

    def has_run(self, home: str, *, since: float) -> bool:
        """Whether a member's computer has been running without interruption since the given time."""
        return home in self.members and self._started[home] <= since

    def answers(self, home: str, *, since: float) -> bool:
        """Whether a member's computer has been running and online without interruption since the given time."""
        is_there = self.has_run(home, since=since) and self.host(home).running and home not in self.offline
        return is_there and self.changed[home] <= since

    def all_have_heard(self) -> bool:
        """Whether all computers have been online long enough to learn of each other's catalog changes by gossip."""
        return all(self.answers(home, since=now() - GOSSIP_SECONDS) for home in self.members)

    async def wait_until_heard(self) -> None:
        """Wait until the computer that came online last has had time to exchange catalog changes by gossip."""
        last = max((self.changed[home] for home in self.members), default=0.0)
        await asyncio.sleep(max(0.0, last + GOSSIP_SECONDS - now()) + 1)

    # --- what is where

    def stored_size(self, home: str) -> int:
        """Return the bytes of all blocks that a computer has."""
        return sum(len(self.disk_records.payloads[block]) for block in self.data_of(home).blocks)

    def data_of(self, home: str) -> NodeData:
        """Return the blocks and catalog heads that a computer has, or had when it was switched off."""
        host, peers = self.host(home), self._registry.peers(home)
        if host.running and self._started[home] <= now() and peers is not None:
            records = [*map(BlockId, self.disk_records.records(host))]
            blocks = frozenset[bytes](records).difference(self._registry.node(home).missing(records))
            heads = tuple(head for head in peers.members.gossip.heads() if head.owner == self.keys.owner)
            self._known[home] = NodeData(blocks, heads, frozenset(self._registry.node(home).left_on_targets()))
        return self._known.get(home, NodeData())

    def data_view(self, homes: Iterable[str]) -> DataView:
        """Return a view of the owner's files and snapshots that can be read from the given computers' disks."""
        return self.oracle.data_view(map(self.data_of, homes))

    # --- commands

    def folder_of(self, home: str) -> DataDirectory:
        """Return a computer's data directory, and create it on first use."""
        if home not in self._folders:
            self._folders[home] = create_data_directory(self.grid, home, self.scratch / home / "capsa")
        return self._folders[home]

    @contextmanager
    def busy(self, home: str) -> Iterator[None]:
        """Mark a computer as running a file operation within this context."""
        self._busy[home] += 1
        yield
        self._busy[home] -= 1
        self._idle_since[home] = now()

    def busy_until(self, home: str) -> float:
        """Return when a computer's last file operation ended; infinity while one is running."""
        return math.inf if self._busy[home] else self._idle_since.get(home, 0.0)

    async def command[T](self, how: Command, work: Callable[[CommandContext], Awaitable[T]]) -> T | CapsaError | None:
        """Run an API call on a simulated computer; return its result, its error, or None if it was killed."""
        keys = None if how.locked else self.grid.members[how.home].keys

        async def main(client: SimulatedClient) -> T:
            return await work(await connect(client, self.folder_of(how.home), keys, self.host(how.home).clock))

        def kill_with_node() -> None:
            self.power_off(how.home)

        run = partial(self.run, how.home, main, steps=how.steps, patience_s=how.patience_s)
        if how.home in self._without_daemon:
            self.start(how.home)
            outcome = await run(kill=how.kill or kill_with_node)
            # Unless it was killed, the node does its maintenance before it stops.
            if self._started[how.home] < math.inf and self.host(how.home).running:
                await self._registry.node(how.home).maintain()
            await self.host(how.home).stop()
        else:
            outcome = await run(kill=how.kill)
        if isinstance(outcome, CapsaError):
            self.log(f"  {how.home} was told: {outcome.message}")
        return outcome


def slot_of(home: str) -> str:
    """Return the slot that a computer shares with its replacements: its name without the final number."""
    return home.rstrip("0123456789")


def now() -> float:
    """Return the simulated time, in seconds since the run began."""
    return asyncio.get_running_loop().time()
