"""A node on a metered connection or a low battery, and what its friends make of it."""

from __future__ import annotations

import asyncio
import time
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from capsa import AsyncClient, create_home
from capsa.api.backup.jobs.status import KeptRecords, write_records
from capsa.api.desktop.backups import add_backup
from capsa.api.desktop.preferences import NewPreferences, change_preferences, read_preferences
from capsa.api.health.assessment import assess
from capsa.api.home.connection import connect_home
from capsa.api.home.node_status import ask_transfers
from capsa.api.home.settings import read_settings
from capsa.api.machine import has_network_mounts
from capsa.api.node_runner import run_home
from capsa.api.schedule.scheduler import Scheduler
from capsa.core.backup.history import FolderHistory
from capsa.core.backup.settings import DAY
from capsa.core.control.targets import TargetAddress
from capsa.core.health.alarms import Problem
from capsa.core.pause import Conditions
from capsa.core.target_kinds import FOLDER_KIND, S3_KIND, SFTP_KIND
from capsa.errors import RefusedError
from capsa.node.blocks.sender import BlockSender
from capsa.node.copies.replicator import Replicator
from capsa.node.peer_handlers import PeerHandlers
from capsa.node.targets.keeper import TargetKeeper
from tests.api.home.adjusting import adjust, complete
from tests.machines import METERED, Laptop, battery, write_supplies
from tests.node.network import live, noise, until, write

pytestmark = pytest.mark.gate


async def report(laptop, conditions, root, reason):
    """Change what a laptop reports, and wait until its node has paused for this reason, or resumed."""

    async def has_noticed():
        async with connect_home(root) as connection:
            return (await read_preferences(connection)).pause_reason == reason

    laptop.reports = conditions
    await until(has_noticed)


async def test_a_paused_holder_takes_nothing_and_is_not_taken_for_full_lying_or_lost(tmp_path):
    laptop, old, new = Laptop(), write(tmp_path / "old", noise(20_000)), write(tmp_path / "new", noise(20_000, "new"))
    async with live(tmp_path, copies=1) as network, network.client("ann") as ann:
        await network.up("bob", probe=laptop)
        await network.acquainted("ann", "bob")
        await ann.put(old, "old")
        await complete(ann)
        await report(laptop, METERED, tmp_path / "bob", "metered")
        async with network.client("bob") as bob:
            before = (await bob.status()).blocks
            await ann.put(new, "new")
            assert (await bob.status()).blocks == before
        status = await ann.status()
        assert status.underreplicated and status.alive == 1 and not (status.refusing or status.distrusted)
        assert [holder.name for holder in status.holders] == ["bob"]
        laptop.reports = Conditions()
        await complete(ann)  # at once: by itself, Ann's node would try again only after ten minutes


async def test_a_paused_holder_refuses_before_blocks_are_sent_and_keeps_the_old_catalog(tmp_path, monkeypatch):
    laptop, release, sent, outcomes = Laptop(), PeerHandlers._release, [], []
    notice, send = BlockSender.record_failure, BlockSender.send

    async def noted_release(*arguments):
        try:
            return await release(*arguments)
        except RefusedError:
            outcomes.append("release")
            raise

    async def has_refused_release():
        return "release" in outcomes

    async def has_refused_copies():
        return RefusedError in outcomes

    def noted_failure(sender, node, error, **how):
        outcomes.append(type(error))
        notice(sender, node, error, **how)

    monkeypatch.setattr(PeerHandlers, "_release", noted_release)
    async with live(tmp_path, copies=1) as network, AsyncClient(tmp_path / "ann") as ann:
        await network.up("bob", probe=laptop)
        await network.acquainted("ann", "bob")
        await ann.put(write(tmp_path / "old", noise(200_000)))
        await report(laptop, METERED, tmp_path / "bob", "metered")
        monkeypatch.setattr(BlockSender, "send", lambda *given: sent.append(given) or send(*given))
        monkeypatch.setattr(BlockSender, "record_failure", noted_failure)
        await ann.remove("old")
        await until(has_refused_release)
        await adjust(tmp_path / "ann", pause_seconds=3600)  # so that the repair sends the next file, and not its put
        await ann.put(write(tmp_path / "new", noise(200_000, "new")))
        await network.down("ann")  # it forgets that Bob has refused
        sent.clear()
        outcomes.clear()
        await network.up("ann", bootstrap=(network.address("bob"),))
        await adjust(tmp_path / "ann", pause_seconds=0)
        await until(has_refused_copies)
        assert not sent


async def test_copies_wait_unless_a_command_waits_for_them(tmp_path, monkeypatch):
    laptop, rounds, run_round = Laptop(Conditions(battery_percent=9)), [], Replicator._complete

    async def counted_round(replicator):
        await run_round(replicator)
        rounds.append(replicator._config.name)

    async def has_looked_twice():
        return rounds.count("bob") >= 2

    monkeypatch.setattr(Replicator, "_complete", counted_round)
    monkeypatch.setattr("capsa.node.store.refill.Refiller._take_from", lambda *_: has_looked_twice())
    async with live(tmp_path, copies=1) as network:
        await network.up("bob", probe=laptop)
        await network.acquainted("ann", "bob")
        async with AsyncClient(tmp_path / "bob") as bob, network.client("bob") as node:
            await bob.put(write(tmp_path / "typed", noise(200_000)))
            status = await bob.status()
            assert (status.underreplicated, status.pause_reason, status.health) == (0, "battery", "ok")
            assert status.sentence.endswith("are paused, because the battery is low.")
            await bob.put(write(tmp_path / "later", noise(200_000, "later")), wait=False)
            rounds.clear()
            await until(has_looked_twice)
            assert "they will be made after the pause" in (await bob.status()).sentence
            await adjust(tmp_path / "bob", pause_seconds=0)
            await complete(node)


async def test_a_new_member_fetches_its_share_only_after_the_pause(tmp_path):
    laptop = Laptop(METERED)

    async def has_fetched():
        return any(line.fetched_size or line.taken_size for line in await ask_transfers(bob.link))

    async with live(tmp_path, copies=1) as network, network.client("ann") as ann:
        await ann.put(write(tmp_path / "file", noise(20_000)), "file")
        await network.up("bob", probe=laptop)
        await network.acquainted("ann", "bob")
        async with network.client("bob") as bob:
            await bob.put(write(tmp_path / "own", noise(20_000)), "own")
            await complete(bob)
            assert not await has_fetched()
            laptop.reports = Conditions()
            await until(has_fetched)


async def test_the_rules_change_at_once_and_an_overdue_backup_is_still_a_problem(tmp_path):
    (folder := tmp_path / "Photos").mkdir()
    async with live(tmp_path, copies=0) as network:
        await network.up("bob", probe=Laptop(METERED))
        async with connect_home(root := tmp_path / "bob") as locked:
            await add_backup(bob := replace(locked, opened=network.owner("bob")), str(folder))
            [rule] = read_settings(root).scheduled
            write_records(root, KeptRecords({rule.key: FolderHistory(kept=time.time() - 3 * DAY, folder=rule.folder)}))
            health_status = (await assess(bob)).health_status
            assert health_status.safety == "risk"
            assert "backups are paused, because the connection is metered" in health_status.problems[Problem.BACKUP]
            await change_preferences(bob, NewPreferences(pause_on_metered=False, pause_on_battery=0))
            assert (await read_preferences(bob)).pause_reason is None
    assert (read_settings(root).pause_on_metered, read_settings(root).pause_on_battery) == (False, 0)


@pytest.mark.parametrize(("setting", "waits"), [("", True), ('pause_on_battery = "5%"', False)])
async def test_a_node_knows_the_battery_before_its_first_scheduled_backup(tmp_path, monkeypatch, setting, waits):
    asked = asyncio.get_running_loop().create_future()

    async def run(scheduler):
        asked.set_result(scheduler._has_to_wait("photos"))

    monkeypatch.setattr(Scheduler, "run", run)
    monkeypatch.setenv("SYSFS_PATH", str(write_supplies(tmp_path / "sys", BAT0=battery(10))))
    create_home(root := tmp_path / "ann", copies=0)
    (root / "capsa.toml").write_text(f'listen = []\n{setting}\n[[keep]]\nfolder = "{tmp_path}/photos"\n')
    async with asyncio.TaskGroup() as tasks:
        node = tasks.create_task(run_home(root, read_settings(root), lambda _: None))
        assert await asked == waits
        node.cancel()


@pytest.mark.parametrize(
    ("kind", "reason", "updates"),
    [(S3_KIND, "metered", 0), (SFTP_KIND, "metered", 0), (S3_KIND, None, 1), (FOLDER_KIND, "metered", 1)],
)
async def test_a_bucket_is_not_updated_during_the_pause_but_a_disk_is(kind, reason, updates):
    keeper = Mock(work=AsyncMock(), _pause=SimpleNamespace(reason=reason), is_current=AsyncMock(return_value=False))
    keeper._return_if_idle = AsyncMock()
    keeper.observations.of.return_value.is_daily_check = False
    keeper._clock.now.return_value = keeper.registry.get.return_value.upkeep = 0
    connection = Mock(address=Mock(kind=kind), locate=AsyncMock(), next_update_at=0, update_delay_s=0)
    await TargetKeeper._catch_up(keeper, connection)
    assert keeper.work.await_count == updates


@pytest.mark.parametrize(
    ("conditions", "waits"),
    [(METERED, False), (Conditions(True, 5), True), (Conditions(True, has_network_mounts=True), True)],
    ids=["metered", "also a low battery", "with a share"],
)
async def test_a_metered_connection_does_not_pause_a_backup_to_a_disk(tmp_path, monkeypatch, conditions, waits):
    asked = asyncio.get_running_loop().create_future()

    async def run(scheduler):
        asked.set_result(scheduler)

    monkeypatch.setattr(Scheduler, "run", run)
    monkeypatch.setattr("capsa.api.node_runner.system_probe", lambda: Laptop(conditions))
    create_home(root := tmp_path / "ann", copies=0)
    (root / "capsa.toml").write_text(f'listen = []\n[[keep]]\nfolder = "{tmp_path}/photos"\n')
    (disk := tmp_path / "usb").mkdir()
    async with asyncio.TaskGroup() as tasks:
        node = tasks.create_task(run_home(root, read_settings(root), lambda _: None))
        scheduler = await asked
        async with AsyncClient(root) as client:
            await client.add_target(disk)
            assert scheduler._has_to_wait("photos") == waits
            assert ("are paused" in (await client.status()).sentence) == waits
        monkeypatch.setattr(TargetAddress, "kind", S3_KIND)
        assert scheduler._has_to_wait("photos")
        node.cancel()


@pytest.mark.parametrize(("kind", "is_share"), [("ext4", False), ("cifs", True), ("fuse.gvfsd-fuse", True)])
def test_a_mounted_share_is_noticed(monkeypatch, kind, is_share):
    monkeypatch.setattr("capsa.platform.machine.mounts.read_mounts", lambda: [SimpleNamespace(kind=kind)])
    assert has_network_mounts() == is_share
