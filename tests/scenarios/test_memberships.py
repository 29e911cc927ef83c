"""What goes wrong with memberships, a story for each; after every one all files are there, and all members agree."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from capsa.client.members import publish, read_roster
from capsa.core.members.statements import name_follower, take_over
from capsa.testing.swarm.members.plans import ActionKind
from capsa.testing.swarm.members.watched import until
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.town import Town, town

DAY = 86400.0

pytestmark = pytest.mark.full


def tell(names: str, story: Callable[[Town], Awaitable[None]]) -> None:
    """Live a story in a network of these homes."""

    async def main(world: World) -> None:
        async with town(world, names) as here:
            await story(here)

    simulate(main, 1)


def test_both_halves_of_a_partition_invite_revoke_and_write() -> None:
    async def story(town: Town) -> None:
        town.cluster.partition(["dan", "eve", "fay"])
        await town.invites("ben", "gus")
        await town.revokes("ann", "fay")
        await town.invites("dan", "hal")
        await town.invites("eve", "ida")
        await town.revokes("eve", "ida")
        await town.stores("ann", "gus", "dan", "hal")
        await town.ends_with("ann ben cat dan eve gus hal")

    tell("ann ben cat dan eve fay", story)


def test_founder_is_gone_for_ever_and_another_follows() -> None:
    """The follower revokes a member, and the founder, whose machine a thief starts later."""

    async def story(town: Town) -> None:
        ann, ben = (town.cluster.grid.members[name].keys for name in ("ann", "ben"))
        witnesses = tuple(town.cluster.owner(name) for name in ("cat", "dan", "eve"))
        network = town.cluster.grid.network
        naming = name_follower(ann.signing, network, follower=ben.owner, witnesses=witnesses, created=int(START))
        await town.cluster.grid.run("ann", lambda client: publish(client.link, [naming]))
        await town.cluster.host("ann").stop()
        await town.invites("cat", "gus")

        async def follow(client: SimulatedClient) -> None:
            known = (await read_roster(client.link, network)).succession.naming
            assert known is not None
            await publish(client.link, [take_over(ben.signing, network, naming=known.digest, created=int(START))])

        await town.cluster.grid.run("ben", follow)
        assert await until(lambda: town.roster("ben").leader == ben.owner, within=60)
        town.cluster.leader = ben.owner
        await town.revokes("ben", "dan")
        await town.revokes("ben", "ann")
        town.cluster.grid.start("ann")
        await town.ends_with("ben cat eve gus")

    tell("ann ben cat dan eve", story)


@pytest.mark.parametrize("with_invitees", [False, True])
def test_inviter_with_a_tree_of_invitees_is_revoked(with_invitees: bool) -> None:
    async def story(town: Town) -> None:
        await town.invites("ben", "gus")
        await town.invites("gus", "hal")
        await town.stores("gus", "hal")
        await town.revokes("ann", "ben", with_invitees=with_invitees)
        await town.ends_with("ann cat dan" if with_invitees else "ann cat dan gus hal")

    tell("ann ben cat dan", story)


def test_revocations_cross_each_other() -> None:
    """Ben revokes his invitee while Ann, who does not know that, revokes him: only hers counts."""

    async def story(town: Town) -> None:
        await town.invites("ben", "gus")
        await asyncio.sleep(10)
        town.cluster.partition(["ben", "dan"])
        await town.revokes("ben", "gus")
        await town.revokes("ann", "ben")
        await town.ends_with("ann cat dan eve gus")

    tell("ann ben cat dan eve", story)


def test_thief_uses_a_leaked_invite_first() -> None:
    """The guest is refused, the thief revoked, and the guest joins with another invite."""

    async def story(town: Town) -> None:
        await town.perform("ben", ActionKind.LEAK, "cat", "thief")
        await asyncio.sleep(20)
        assert town.cluster.device("thief") in town.roster("ann").nodes
        assert town.cluster.device("thief-late") not in town.roster("ann").nodes
        await town.revokes("ben", "thief")
        await town.cluster.host("thief-late").stop()
        town.cluster.gone.add("thief-late")
        await town.invites("ben", "guest")
        await town.ends_with("ann ben cat dan guest")

    tell("ann ben cat dan", story)


def test_computer_leaves_while_it_keeps_files_of_a_revoked_owner() -> None:
    """No other node takes these, and it can leave all the same."""

    async def story(town: Town) -> None:
        await town.revokes("ann", "dan")
        await asyncio.sleep(10)
        await town.perform("ben", ActionKind.LEAVE)
        await town.ends_with("ann cat eve")

    tell("ann ben cat dan eve", story)


def test_replay_of_old_records() -> None:
    async def story(town: Town) -> None:
        await town.perform("cat", ActionKind.MOVE)
        await town.revokes("ann", "dan")
        await asyncio.sleep(30)
        before = town.roster("ann")
        for _ in range(3):
            await town.perform("ben", ActionKind.REPLAY)
        assert town.roster("ann").statements == before.statements
        await town.ends_with("ann ben cat eve")

    tell("ann ben cat dan eve", story)


def test_clock_is_a_day_off() -> None:
    """A revocation signed a day ahead does not outlast a later one with the right time, nor stops one signed late."""

    async def story(town: Town) -> None:
        await town.invites("ben", "gus")
        town.cluster.host("ann").clock.offset = DAY
        town.cluster.host("cat").clock.offset = -DAY
        await town.revokes("ann", "ben")
        await town.invites("cat", "hal")
        town.cluster.host("ann").clock.offset = -DAY
        await town.revokes("ann", "ben", with_invitees=True)
        await town.ends_with("ann cat dan hal")

    tell("ann ben cat dan", story)


def test_home_is_restored_from_a_backup_older_than_its_revocation() -> None:
    async def story(town: Town) -> None:
        await town.perform("dan", ActionKind.BACK_UP)
        await town.revokes("ann", "dan")
        await asyncio.sleep(30)
        await town.perform("dan", ActionKind.RESTORE)
        await town.ends_with("ann ben cat")

    tell("ann ben cat dan", story)


def test_all_first_addresses_are_gone_while_others_are_known() -> None:
    """Every node has moved, and all start anew at once: they know only what they heard of each other."""

    async def story(town: Town) -> None:
        for name in ("ann", "ben", "cat", "dan"):
            await town.perform(name, ActionKind.MOVE)
            await asyncio.sleep(30)
        for name in ("ann", "ben", "cat", "dan"):
            await town.cluster.grid.cut_power(name)
        town.cluster.grid.start()
        await town.ends_with("ann ben cat dan")

    tell("ann ben cat dan", story)


def test_node_flaps_every_minute() -> None:
    """For an hour: nobody keeps more of it than before, and its owner's files are complete."""

    async def story(town: Town) -> None:
        before = len(town.roster("ann").statements)
        for _ in range(12):
            await town.perform("cat", ActionKind.FLAP)
        await town.stores("cat")
        assert len(town.roster("ann").statements) == before
        await town.ends_with("ann ben cat dan")

    tell("ann ben cat dan", story)
