"""Hosts of one owner that run full, are added, or are in separate zones."""

from __future__ import annotations

import asyncio
import random
from functools import partial

import pytest
from msgspec.structs import replace

from capsa.api.members.revoke import revoke
from capsa.client.scan.jobs import Job
from capsa.core.control.status import Peers, Status
from capsa.core.health.files import Safety
from capsa.core.ids import format_id
from capsa.errors import NoSpaceError
from capsa.node.blocks.arrivals import IncomingBlocks
from capsa.node.control.puts import PutHandlers
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.store.refill import Refiller
from capsa.runtime import loop_time
from capsa.testing.world.members import Content
from tests.scenarios.watched_cluster import delay_deletions, run_in_cluster


@pytest.fixture
def in_cluster(tmp_path):
    return partial(run_in_cluster, tmp_path, offload_when_full=True)


@pytest.fixture
def slow_deletions(monkeypatch):
    delay_deletions(monkeypatch)


# --- hosts that run full


@pytest.mark.safety
def test_full_hosts_hand_everything_to_added_ones_and_nothing_moves_back(in_cluster):
    """Data moved back and forth in https://github.com/seaweedfs/seaweedfs/issues/9576."""

    async def story(cluster, servers):
        await cluster.put("n1", "a")
        await cluster.put("n2", "b")
        await cluster.put("n2", "the same as a", like="a")
        await cluster.add()
        await cluster.add()
        cluster.crowd("n1", "n2")
        await asyncio.sleep(60)
        assert cluster.holders() == {"n3 n4"}
        await cluster.check_files("n1")
        assert cluster.holders() == {"n3 n4"}
        assert {(await cluster.health(home)).safety for home in ("n1", "n3")} == {Safety.SAFE}

    in_cluster(story)


@pytest.mark.safety
@pytest.mark.usefixtures("slow_deletions")
@pytest.mark.parametrize("full", [("n2", "n3"), ("n1", "n2")], ids=["two holders", "the writer and a holder"])
def test_of_two_hosts_that_drop_the_one_surplus_copy_at_once_only_one_does(in_cluster, full):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=8_192)
        await cluster.add()
        assert "n1 n2 n3" in cluster.holders()
        cluster.crowd(*full)
        await asyncio.sleep(100)
        assert {len(names.split()) for names in cluster.holders()} == {2}

    in_cluster(story)


@pytest.mark.safety
@pytest.mark.parametrize("obstacle", ["no other host", "no setting", "writer offline", "receiver offline"])
def test_a_full_host_keeps_the_copies_that_nobody_can_take_over(in_cluster, obstacle):
    async def story(cluster, servers):
        await cluster.put("n1", "a")
        if obstacle != "no other host":
            await cluster.add()
        if obstacle.endswith("offline"):
            await servers.cut_power("n1" if obstacle == "writer offline" else "n3")
        cluster.crowd("n2")
        await asyncio.sleep(40)
        assert cluster.held_by("n2") == cluster.blocks

    in_cluster(story, offload_when_full=obstacle != "no setting")


@pytest.mark.safety
@pytest.mark.usefixtures("slow_deletions")
@pytest.mark.parametrize("full", ["n1", "n2"], ids=["the writer", "a holder"])
def test_a_host_that_loses_power_just_before_a_deletion_finishes_after_its_restart(in_cluster, full):
    async def story(cluster, servers):
        await cluster.put("n1", "a")
        await cluster.add()
        cluster.crowd(full)
        await asyncio.sleep(15)
        assert cluster.holders() == {"n1 n2 n3"}
        await servers.cut_power(full)
        servers.start(full)
        await asyncio.sleep(60)
        assert not cluster.held_by(full)
        await cluster.check_files(full)

    in_cluster(story)


@pytest.mark.safety
@pytest.mark.parametrize("writer", ["n1", "n2"])
def test_the_only_copy_in_a_zone_moves_only_within_that_zone(in_cluster, writer):
    async def story(cluster, servers):
        await cluster.put(writer, "a")
        await cluster.add(zone="east")
        cluster.crowd("n2")
        await asyncio.sleep(30)
        assert cluster.held_by("n2") == cluster.blocks
        await cluster.add(zone="west")
        await asyncio.sleep(20)
        assert (cluster.held_by("n2"), cluster.held_by("n4")) == (set(), cluster.blocks)

    in_cluster(story, zones=("east", "west"))


@pytest.mark.safety
def test_the_files_of_a_replaced_host_move_on_without_losing_a_copy(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a")
        await servers.cut_power("n1")
        cluster.watch.stored["n1"].clear()
        await servers.command("n2", partial(revoke, name=format_id(cluster.grid.members["n1"].device.node), now=True))
        await cluster.add()
        await cluster.add()
        cluster.crowd("n2")
        await asyncio.sleep(60)
        assert cluster.holders() == {"n3 n4"}
        await cluster.check_files("n2")

    in_cluster(story)


@pytest.mark.full
def test_the_files_of_a_replaced_host_are_not_reported_as_lost_after_their_holders_have_moved_them(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=8_192)
        await cluster.add()
        await cluster.add()
        cluster.crowd("n1", "n2")
        await asyncio.sleep(60)
        await servers.cut_power("n1")
        await servers.command("n2", partial(revoke, name=format_id(cluster.grid.members["n1"].device.node), now=True))
        await servers.settle()
        await cluster.add()
        await cluster.add()
        cluster.crowd("n3", "n4")
        await asyncio.sleep(100)
        assert cluster.holders() == {"n5 n6"}
        await cluster.check_files("n2")
        assert (await cluster.health("n2")).safety is Safety.SAFE

    in_cluster(story)


@pytest.mark.full
def test_blocks_that_were_handed_over_get_no_surplus_copies_when_their_writer_is_lost(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=30_720)
        await cluster.add()
        await cluster.add()
        cluster.crowd("n1", "n2", "n3", "n4", "n5")
        await asyncio.sleep(90)
        assert cluster.holders() == {"n6 n7"}
        await servers.cut_power("n1")
        await asyncio.sleep(100)
        assert cluster.holders() == {"n6 n7"}

    in_cluster(story, hosts=5, repairs_soon=True)


@pytest.mark.safety
def test_an_offline_host_that_has_handed_its_blocks_over_does_not_count_when_their_writer_is_lost(in_cluster):
    async def story(cluster, servers):
        for home in servers.homes:
            await servers.stop(home)
            timing = replace(cluster.grid.members[home].config.timing, repair_after=100.0)
            cluster.grid.change(home, timing=timing)
            servers.start(home)
        await servers.settle()
        await cluster.put("n1", "a", size=16_384)
        cluster.crowd("n2")
        await asyncio.sleep(30)
        assert not cluster.held_by("n2")
        await servers.cut_power("n1")
        cluster.watch.stored["n1"].clear()
        await asyncio.sleep(80)
        await servers.stop("n2")
        await asyncio.sleep(70)
        assert cluster.holders() == {"n3 n4"}

    in_cluster(story, hosts=4)


@pytest.mark.full
@pytest.mark.parametrize("has_emptier_host", [True, False])
def test_a_write_to_a_full_disk_waits_for_space_if_some_can_be_freed(in_cluster, has_emptier_host):
    async def story(cluster, servers):
        async def put(path, connection):
            data = random.Random(path).randbytes(400_000)
            [stored] = [one async for one in connection.files().put([Job(path, partial(Content, data), len(data))])]
            return stored.error

        for path in "abc":
            assert await servers.command("n1", partial(put, path)) is None
        if has_emptier_host:
            await cluster.add()
        servers.set_free_space("n1", 0.06)
        await cluster.grid.run("n1", lambda client: client.link.ask(Status()))
        error = await servers.try_command("n1", partial(put, "d"))
        assert error is None if has_emptier_host else isinstance(error, NoSpaceError)

    in_cluster(story)


@pytest.mark.full
def test_a_write_that_exceeds_a_quota_on_a_roomy_disk_fails_after_one_more_attempt(in_cluster, monkeypatch):
    async def story(cluster, servers):
        async def keep(*arguments, **options):
            attempts.append(loop_time())
            raise NoSpaceError("The quota is used up.")

        async def put(connection):
            return [one async for one in connection.files().put([Job("a", partial(Content, bytes(30_720)), 30_720)])]

        attempts = []
        monkeypatch.setattr(IncomingBlocks, "keep", keep)
        with pytest.raises(NoSpaceError, match="quota"):
            await servers.command("n1", put)
        assert len(attempts) == 2

    in_cluster(story)


@pytest.mark.full
@pytest.mark.parametrize("relief", ["a host is added", "the writer returns"])
def test_a_full_host_that_can_free_nothing_tries_ever_more_rarely_until_a_host_appears(in_cluster, monkeypatch, relief):
    async def story(cluster, servers):
        async def hand_over(*arguments, hand_over=Rebalancer.hand_over):
            attempts.append(loop_time())
            await hand_over(*arguments)

        await cluster.put("n1", "a")
        if relief == "the writer returns":
            await cluster.add()
            await servers.stop("n1")
        attempts = []
        monkeypatch.setattr(Rebalancer, "hand_over", hand_over)
        cluster.crowd("n2")
        await asyncio.sleep(300)
        assert 2 < len(attempts) < 8
        if relief == "the writer returns":
            servers.start("n1")
        else:
            await cluster.add()
        await servers.settle()
        assert not cluster.held_by("n2")

    in_cluster(story)


@pytest.mark.full
def test_a_write_succeeds_although_the_blocks_that_it_shares_are_handed_over_meanwhile(in_cluster, monkeypatch):
    async def story(cluster, servers):
        async def commit_late(handlers, *arguments, commit=PutHandlers._commit):
            if is_late and not cluster.watch.deleted:
                cluster.crowd("n2")
                await asyncio.sleep(20)
                servers.set_free_space("n2", 0.5)
            return await commit(handlers, *arguments)

        is_late = False
        monkeypatch.setattr(PutHandlers, "_commit", commit_late)
        await servers.stop("n2")
        servers.start("n2")
        await servers.settle()
        await cluster.put("n1", "a", size=30_720)
        await cluster.add()
        is_late = True
        await cluster.put("n2", "the same as a", like="a", size=30_720)
        assert cluster.watch.deleted["n2"]
        await cluster.check_files("n1")

    in_cluster(story)


@pytest.mark.full
def test_the_copies_for_the_owners_other_hosts_do_not_lower_the_free_capacity_that_a_host_announces(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=30_720)
        await servers.settle()
        peers = await cluster.grid.run("n1", lambda client: client.link.ask(Peers()))
        assert min(line.free for line in peers.nodes) > 60_000

    in_cluster(story, capacity=64_000)


# --- added hosts


@pytest.mark.full
@pytest.mark.parametrize("are_full", [False, True])
def test_an_added_host_takes_its_share_and_no_more_although_a_command_ran_there_first(in_cluster, are_full):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=30_720)
        for home in servers.homes if are_full else ():
            servers.set_free_space(home, 0.04)
        await asyncio.sleep(70)
        added = await cluster.add(serving=False)
        # This fetches the catalog, and all claim parts.
        await cluster.health(added)
        await servers.stop(added)
        cluster.grid.change(added, serving=True)
        servers.start(added)
        await asyncio.sleep(70)
        assert 0.25 < len(cluster.held_by(added)) / len(cluster.blocks) < 0.75

    in_cluster(story, offload_when_full=False)


@pytest.mark.full
def test_an_added_host_fetches_the_rest_of_its_share_when_the_holders_return(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=30_720)
        added = await cluster.add(serving=False)
        await cluster.health(added)
        for home in (added, "n1", "n2"):
            await servers.stop(home)
        cluster.grid.change(added, serving=True)
        servers.start(added)
        await asyncio.sleep(70)
        before = cluster.held_by(added)
        servers.start("n1")
        await asyncio.sleep(100)
        assert len(cluster.held_by(added)) > len(before) + 1

    in_cluster(story, hosts=3, offload_when_full=False)


# --- zones


@pytest.mark.safety
@pytest.mark.parametrize("restarts", [False, True])
def test_copies_return_to_separate_zones_and_all_hosts_say_so_until_then(in_cluster, restarts):
    async def story(cluster, servers):
        await servers.stop("n3")
        await cluster.put("n1", "a")
        if restarts:
            await servers.stop("n1")
            servers.start("n1")
        await servers.catch_up()
        assert cluster.holders() == {"n1 n2"}
        for home in ("n1", "n2"):
            health = await cluster.health(home)
            assert (health.safety, "not in separate zones" in health.sentence) == (Safety.WORKING, True)
        servers.start("n3")
        await servers.catch_up()
        assert {(await cluster.health(home)).safety for home in servers.homes} == {Safety.SAFE}
        await servers.cut_power("n1")
        await servers.cut_power("n2")
        assert await cluster.grid.get_path("n3", "a") == cluster.files["a"]

    in_cluster(story, zones=("east", "east", "west"), offload_when_full=False)


@pytest.mark.full
def test_an_offloaded_file_gets_a_copy_in_a_zone_that_is_added(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a")
        cluster.crowd("n1")
        await asyncio.sleep(30)
        assert cluster.holders() == {"n2 n3"}
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Refiller, "is_due", lambda refiller: asyncio.sleep(0, False))
            await cluster.add(zone="west")
        assert cluster.holders() == {"n2 n3 n4"}

    in_cluster(story, zones=("east", "east", "east"))
