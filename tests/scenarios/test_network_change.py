"""An owner changes networks, while the power fails, the disk is full, or a target stays in a drawer."""

from __future__ import annotations

import random
from collections import Counter
from functools import partial
from itertools import count

import pytest

from capsa.api.snapshots.listing import list_snapshots
from capsa.core.members.former import NetworkIdentity
from capsa.errors import NoSpaceError
from capsa.testing.swarm.targets.media import MediaSet
from capsa.testing.swarm.targets.owner import Owner
from capsa.testing.swarm.targets.plans import draw_with_targets, with_moves
from capsa.testing.swarm.targets.recoveries import Recoveries
from capsa.testing.swarm.targets.simulation import run_with_targets
from capsa.testing.swarm.targets.statements import Statements
from capsa.testing.swarm.years.cluster import Cluster, Command
from capsa.testing.swarm.years.network_change import Fault, FaultKind, NetworkChange
from capsa.testing.swarm.years.plans import Action, ActionKind, Feature, RareEvent, YearsPlan
from tests.variants import few

HOME = "home1"
SHARDS = 64
STRIDE_IN_COMMIT = 16


class Household:
    """An owner with two snapshots on a disk, and a friend's invite."""

    def __init__(self, story, world, plan, scratch, coverage, done):
        self.story = story
        self.cluster = cluster = Cluster(world, plan, scratch, coverage)
        cluster.observer = None
        self.event_log = cluster.event_log
        self.shelf = MediaSet(cluster)
        self.recoveries = Recoveries(cluster, self.shelf)
        self.statements = Statements(cluster, self.shelf, self.recoveries)
        self.owner = Owner(cluster, self.shelf, self.statements)
        self.change = NetworkChange(cluster)
        self.usb = self.shelf.media["usb"]
        self.destination = None
        self.rng = random.Random(0)

    async def run(self):
        cluster, owner = self.cluster, self.owner
        cluster.sleep(9 * 3600.0)
        for command in (owner.add, owner.back_up, owner.back_up):
            assert await self.do(command)
        self.snapshots = await self.list_snapshots()
        assert len(self.snapshots) == 2
        cluster.start(friend := cluster.add_founder(copies=1))
        self.seek_admission = self.change.admission_by(await self.change.invite(friend))
        await self.story(self)

    async def admission(self, host, roster):
        """Get admitted, and switch the friend off. It must not hear of a move that the test takes back."""
        if self.destination is None:
            self.destination = await self.seek_admission(host, roster)
            self.cluster.power_off("ben")
        return self.destination

    async def do(self, command, medium=None):
        return await command(Command(HOME), medium or self.usb, self.rng)

    async def list_snapshots(self):
        listed = await self.cluster.command(Command(HOME), list_snapshots)
        return [one.id for one in listed if not one.damaged]

    async def join(self, fault=None):
        return await self.change.convert(HOME, self.admission, fault)

    async def check_snapshots_restore(self):
        assert await self.list_snapshots() == self.snapshots
        assert await self.do(self.owner.restore_all)

    def save(self):
        """Return a function that puts the stopped computer back into its present state."""
        cluster, host = self.cluster, self.cluster.host(HOME)
        image, config = host.disk.resumed(host.disk.disk_state), cluster.grid.members[HOME].config
        identity = NetworkIdentity(config.network, config.secret, config.credentials, ())

        def restore():
            host.disk = image.resumed(image.disk_state)
            cluster.change_network(HOME, identity)

        return restore


def live(story, *features):
    plan = YearsPlan(1, 1, ("home",), (), False, (), (Feature.OLD_FILES, *features), ("usb",))
    result = run_with_targets(plan, partial(Household, story))
    assert not result.invariant, result.found


@pytest.mark.safety
@pytest.mark.parametrize("shard", few(range(SHARDS)))
def test_power_cut_at_any_write_of_a_move_leaves_the_old_or_the_new_network_with_all_snapshots(shard):
    """The shards together cut the power at every change and sync of the disk, up to the end of the next start.

    The number of writes before the commit varies, so the steps from the commit on are counted separately.
    """

    async def story(household):
        go_back, networks = household.save(), Counter()
        for waits_for_commit, stride in ((False, SHARDS), (True, STRIDE_IN_COMMIT)):
            for step in count(1 + shard % stride, stride):
                go_back()
                outcome = await household.join(Fault(FaultKind.POWER_CUT, step, waits_for_commit=waits_for_commit))
                if not outcome.has_crashed:
                    break
                networks[outcome.has_moved] += 1
                await household.check_snapshots_restore()
                if not outcome.has_moved:
                    assert (await household.join()).has_moved
                    await household.check_snapshots_restore()
        assert networks[False] and networks[True]

    live(story)


@pytest.mark.safety
@pytest.mark.parametrize("waits_for_commit", [False, True], ids=["from the start", "from the commit"])
@pytest.mark.parametrize("kind", [FaultKind.FULL_DISK, FaultKind.NO_RESERVE], ids=["reserve", "no reserve"])
def test_move_on_a_full_disk_keeps_all_snapshots_and_can_be_repeated(kind, waits_for_commit):
    async def story(household):
        go_back, errors = household.save(), []
        for free in (0, 3000, 10_000, 30_000, 100_000):
            go_back()
            outcome = await household.join(Fault(kind, free, waits_for_commit))
            await household.check_snapshots_restore()
            if not outcome.has_moved:
                errors.append(outcome.error)
                assert (await household.join()).has_moved
                await household.check_snapshots_restore()
        assert bool(errors) == (kind is FaultKind.NO_RESERVE)
        assert all(isinstance(error, NoSpaceError) for error in errors)

    live(story)


@pytest.mark.safety
def test_disk_that_is_pulled_at_any_write_of_its_first_update_after_a_move_gives_all_snapshots_back():
    async def story(household):
        assert (await household.join()).has_moved
        usb, copies = household.usb, []
        household.cluster.grid.places(HOME).on_request = lambda method, name: copies.append(usb.copy())
        assert await household.owner.sync_targets(Command(HOME))
        assert usb.is_in_network(household.cluster.card.network)
        for copy in copies:
            assert (await household.recoveries.of(copy)).snapshots.keys() == set(household.snapshots)

    live(story)


@pytest.mark.safety
def test_recovered_computer_finds_the_blocks_that_only_a_disk_from_before_the_move_has():
    steps = [
        *[(kind, "usb") for kind in (ActionKind.ADD, ActionKind.BACKUP, ActionKind.BACKUP)],
        *[(kind, "spare") for kind in (ActionKind.SWAP, ActionKind.BACKUP, ActionKind.MOVE, ActionKind.SYNC)],
        *[(kind, "spare") for kind in (ActionKind.LOSE, ActionKind.RECOVER)],
        *[(kind, "usb") for kind in (ActionKind.ADD, ActionKind.SYNC, ActionKind.RESTORE_ALL)],
    ]
    actions = (Action(0, kind, "home", seed, routine=True, medium=name) for seed, (kind, name) in enumerate(steps, 100))
    features = (Feature.OLD_FILES, Feature.PACKED_FILES, Feature.NO_LOCAL_COPY)
    result = run_with_targets(YearsPlan(1, 1, ("home",), (), False, tuple(actions), features, ("usb", "spare")))
    assert not result.invariant, result.found
    assert result.rare_events[RareEvent.JOINED]
    assert RareEvent.LOSS_NAMED not in result.rare_events


@pytest.mark.full
def test_damage_that_the_first_update_after_a_move_repairs_stays_in_the_status():
    result = run_with_targets(with_moves(draw_with_targets(980349)))
    assert not result.invariant, result.found
