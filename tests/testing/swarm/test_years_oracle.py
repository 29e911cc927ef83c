"""The oracle of the workload of years accepts rare outcomes that the manual allows. Each story runs step by step."""

from __future__ import annotations

import asyncio
import random
from unittest import mock

import pytest

from capsa.api.backup.command import backup
from capsa.api.files.remove import remove
from capsa.client.catalog.versions import version_id
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.ledger import PutStatus
from capsa.testing.swarm.violations import ViolationError
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, Cluster, Command
from capsa.testing.swarm.years.faults import FaultInjector
from capsa.testing.swarm.years.files import Files
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.plans import YearsPlan
from capsa.testing.swarm.years.simulation import run_years

pytestmark = pytest.mark.full


def play(steps, *, slots=("home",), friends=("ben",)):
    """Run the steps in a network in which each friend holds a copy, and check that no invariant is violated."""

    class Simulation:
        def __init__(self, world, plan, scratch, coverage, done):
            self.cluster = Cluster(world, plan, scratch, coverage)
            self.event_log = self.cluster.event_log

        async def run(self):
            cluster, model = self.cluster, Model(self.cluster)
            await cluster.gather()
            await steps(cluster, model, FaultInjector(cluster, model, HealthChecks(cluster, model)), random.Random(1))

    result = run_years(YearsPlan(1, len(friends), slots, friends, one_folder=True, actions=()), Simulation)
    assert not result.invariant, result.found


def test_a_removed_file_may_be_listed_on_a_former_members_disk_once_its_removal_is_lost():
    async def steps(cluster, model, faults, rng):
        files = Files(cluster, model)
        assert await files.put(Command("home1"), rng)
        await asyncio.sleep(GOSSIP_SECONDS)
        await cluster.cut_power("cat")
        assert await faults.revoke_one(Command("home1"), "cat")
        [put] = model.ledger.puts(path := model.ledger.paths[0])
        with mock.patch.object(rng, "sample", return_value=[path]):
            assert await files.remove(Command("home1"), rng)
        await faults.lose(Command("home1"), rng)
        assert put.status is PutStatus.REMOVED, "ben still has the removal"
        assert await faults.wipe(Command("ben"), rng)
        assert cluster.data_view(["ben", "cat"]).view(path).current
        model.check()

    play(steps, friends=("ben", "cat"))


def test_an_unchanged_file_may_rely_on_a_lost_computer_until_that_is_revoked():
    async def steps(cluster, model, faults, rng):
        def report_unchanged():
            model.acknowledge_unchanged(path, model.begin_put("home2", path, model.ledger.puts(path)[0].content))

        assert await Files(cluster, model).put(Command("home1"), rng)
        await asyncio.sleep(GOSSIP_SECONDS)
        path = model.ledger.paths[0]
        await faults.lose(Command("home1"), rng)
        assert await faults.recover("home")
        assert await faults.wipe(Command("ben"), rng)
        report_unchanged()
        model.check()
        assert await faults.revoke_one(Command("home2"), "home1")
        report_unchanged()
        with pytest.raises(ViolationError, match="has lost"):
            model.check()

    play(steps)


def test_a_mirror_may_keep_a_file_whose_version_from_another_computer_is_removed_during_the_backup():
    async def steps(cluster, model, faults, rng):
        async def back_up_and_remove(connection, *arguments):
            summary = await backup(connection, *arguments)
            _, theirs = cluster.data_view(cluster.members).view(stored_path).versions
            await remove(connection, stored_path, version=version_id(theirs), recursive=False, expected=None)
            return summary

        backups, stored_path = Backups(cluster, model), "kanarie/kanarie 0"
        for number, home in enumerate(("work1", "home1")):
            (path := backups.folder(home).path).mkdir(parents=True)
            for name in ("kanarie 0", "kanarie 1"):
                (path / name).write_bytes(content(number, 700))
            assert await backups.manual_backup(Command(home), rng, change=False)
            await asyncio.sleep(GOSSIP_SECONDS)
        (path / "kanarie 0").unlink()
        backups.folder("home1").deleted.add(stored_path)
        with mock.patch("capsa.testing.swarm.years.backups.backup", back_up_and_remove):
            assert await backups.manual_backup(Command("home1"), rng, change=False)
        assert [one.dot.device for one in cluster.data_view(cluster.members).view(stored_path).versions] == [
            cluster.node("home1")
        ]

    play(steps, slots=("home", "work"))
