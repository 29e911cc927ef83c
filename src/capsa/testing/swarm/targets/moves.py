"""The owner's changes of networks in a run with targets, and the recoveries from the friend that follow them."""

from __future__ import annotations

import asyncio
import random
from functools import partial
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.network_change.change import finish_change
from capsa.api.snapshots.listing import list_snapshots
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.backup.settings import DAY
from capsa.core.health.files import Safety
from capsa.core.members.cards import Invite
from capsa.testing.swarm.targets.faults import FaultInjector
from capsa.testing.swarm.targets.media import Medium
from capsa.testing.swarm.targets.owner import Owner
from capsa.testing.swarm.targets.recoveries import file_of, recover_from_members
from capsa.testing.swarm.targets.statements import Observation, Statements
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, QUICK, Cluster, Command, slot_of
from capsa.testing.swarm.years.network_change import (
    Departure,
    Fault,
    FindDestination,
    NetworkChange,
    settle_in_as_joiner,
)
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.world.members import Content

_REPEATED_SHARE: Final = 0.6
"""The share of interrupted moves that the owner repeats at once. After the others, backups go on in the old network."""
_CLOCK_ERRORS: Final = (*[0.0] * 6, -3 * DAY, 600.0)
_FRIENDS_FILE_SIZE: Final = 20_000


class Moves:
    """Lets an owner who is alone join a friend, and a member go on alone. Each action returns whether it did so."""

    def __init__(self, cluster: Cluster, statements: Statements, owner: Owner, faults: FaultInjector) -> None:
        self._cluster = cluster
        self._statements = statements
        self._owner = owner
        self._faults = faults
        self._change = NetworkChange(cluster)
        self._invited: dict[str, tuple[str, Invite]] = {}
        """For each computer that has tried to join in vain, the friend and the invite."""

    async def move(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Change networks. `how.steps` is the disk operation at which the first attempt fails; 0 for no fault."""
        home, fault = how.home, Fault.draw(rng, how.steps)
        await self._give_up_other_computers(home, medium)
        if self._cluster.is_among_friends:
            return await self._go_alone(home, fault, rng)
        return await self._join(home, fault, rng)

    async def _give_up_other_computers(self, home: str, medium: Medium) -> None:
        """Take over the backups of the owner's other computers and revoke these, as the refusals of a move advise."""
        cluster = self._cluster
        others = [one for one in cluster.in_use if one != home]
        for other in others:
            await self._faults.lose_computer(other)
        if others and not cluster.is_among_friends:
            await self._owner.recover(slot_of(home), medium)
        for lost in self._faults.unrevoked():
            await self._faults.revoke(home, lost)

    async def _join(self, home: str, fault: Fault | None, rng: random.Random) -> bool:
        cluster = self._cluster
        friend, invite = self._invited[home] = self._invited.get(home) or await self._meet_friend(rng)
        await self._change.prepare_joining(home)
        if not await self._convert(home, self._change.admission_by(invite), fault, rng):
            return False
        del self._invited[home]
        cluster.revoked.discard(friend)
        cluster.is_among_friends = True
        cluster.use_daemon(home)
        cluster.start(home)
        cluster.coverage.note(RareEvent.JOINED)
        await self._settle_in(home, rng, is_joiner=True)
        await asyncio.sleep(GOSSIP_SECONDS)
        # The owner's computer then holds data that it must let go of when it leaves.
        before = cluster.data_of(friend).blocks
        await cluster.command(Command(friend), partial(_store_file, content=rng.randbytes(_FRIENDS_FILE_SIZE)))
        self._faults.blocks_of_friends[friend] = set(cluster.data_of(friend).blocks - before)
        return True

    async def _meet_friend(self, rng: random.Random) -> tuple[str, Invite]:
        """Have a friend found a network and invite the owner."""
        cluster = self._cluster
        friend = cluster.add_founder(copies=rng.choice((1, 3)))
        cluster.revoked.add(friend)
        cluster.start(friend)
        return friend, await self._change.invite(friend)

    async def _go_alone(self, home: str, fault: Fault | None, rng: random.Random) -> bool:
        cluster, friends = self._cluster, self._cluster.friends
        if is_deserted := rng.random() < 0.4:
            for friend in friends:
                await cluster.cut_power(friend)
        departure = await self._change.prepare_departure(home, hands_over=rng.random() < 0.3)
        # Without the owner's consent to a loss, the command ends here.
        has_moved = isinstance(departure, Departure) and departure.own.is_safe
        if isinstance(departure, Departure) and not departure.own.is_safe:
            cluster.log(f"  {home} stays, because it is told of {departure.own!r}")
        if not (has_moved and await self._convert(home, self._change.found, fault, rng)):
            for one in (home, *friends):
                cluster.switch_on(one)
            await asyncio.sleep(GOSSIP_SECONDS)
            return False
        assert isinstance(departure, Departure)
        if departure.farewell is not None and not is_deserted:
            await self._change.send_farewell(home, departure.farewell)
        for friend in friends:
            cluster.revoked.add(friend)
            await cluster.cut_power(friend)
        cluster.is_among_friends = False
        cluster.coverage.note(RareEvent.WENT_ALONE)
        await self._settle_in(home, rng, is_joiner=False)
        return True

    async def _convert(self, home: str, find: FindDestination, fault: Fault | None, rng: random.Random) -> bool:
        """Attempt a move, and perhaps repeat it; check that the computer lists the same afterwards."""
        cluster, before = self._cluster, await self._observe(home)
        cluster.set_clock_errors({home: rng.choice(_CLOCK_ERRORS)})
        outcome = await self._change.convert(home, find, fault)
        cluster.set_clock_errors({})
        if outcome.was_interrupted and rng.random() < _REPEATED_SHARE:
            outcome = await self._change.convert(home, find)
        if cluster.is_among_friends and outcome.has_moved:
            # A daemon would announce itself in the new network, and count as a holder for the owner's later computers.
            cluster.do_without_daemon(home)
        elif cluster.is_among_friends:
            cluster.start(home)
        after = await self._observe(home)
        if before is not None and (after is None or _contents(after) != _contents(before)):
            found = after and _contents(after)
            violated(Invariant.MOVES_WHOLLY, f"{home} listed {_contents(before)} before its move, and then {found}")
        if outcome.has_moved:
            await cluster.stop(home)
        return outcome.has_moved

    async def _observe(self, home: str) -> Observation | None:
        outcome = await self._statements.run(Command(home), list_snapshots)
        return None if outcome is None else outcome[1]

    async def _settle_in(self, home: str, rng: random.Random, *, is_joiner: bool) -> None:
        """Update the targets after a move, unless the command is killed first."""
        how = Command(home, rng.choice((0, 0, 0, rng.randint(1, 30))))
        if outcome := await self._statements.run(how, settle_in_as_joiner if is_joiner else finish_change):
            await self._owner.check_updates(*outcome, "the move")

    async def restore_elsewhere(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """If the status says that the friend has everything, lose the computer, and restore it all from the friend."""
        cluster = self._cluster
        if not cluster.is_among_friends or not cluster.friends:
            return False
        await asyncio.sleep(GOSSIP_SECONDS + QUICK.replicate)
        if (outcome := await self._statements.status(how.home, locked=False)) is None:
            return False
        health, before = outcome
        if health.safety is not Safety.SAFE or not set(health.keepers) & set(cluster.friends):
            return False
        await self._faults.lose(how, medium, rng)
        cluster.start(home := cluster.add_computer(slot_of(how.home)))
        done = await cluster.command(Command(home), partial(recover_from_members, cluster, home))
        if (after := await self._observe(home)) is None or _contents(after)[0] != _contents(before)[0]:
            violated(Invariant.GREEN_RESTORES, f"{how.home} said {health.sentence!r}, but {home} gets {done!r}")
        promised = [one for one in before.snapshots if not (one.damaged or one.unchecked)]
        await self._owner.restore_snapshots(after, promised)
        if cluster.has_moved:
            cluster.coverage.note(RareEvent.MOVED_RECOVERED_FROM_FRIEND)
        return True


def _contents(observation: Observation) -> tuple[list[str], list[str], list[str]]:
    """Return the files, snapshots and targets that a computer has listed."""
    files = sorted(f"{path} {digest.hex()[:8]}" for path, digest in map(file_of, observation.files))
    return files, sorted(one.id[:8] for one in observation.snapshots), sorted(observation.targets)


async def _store_file(connection: CommandContext, content: bytes) -> None:
    async for _ in connection.files().put(
        [Job("a friend's file", partial(Content, content), len(content))], PutOptions()
    ):
        pass
