"""A cluster of one owner: it makes no difference on which node a file was stored, or a command runs."""

from __future__ import annotations

import asyncio
import itertools
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from capsa.api.catalog.conflicts import acknowledge_conflicts, find_hidden_conflicts
from capsa.api.copies.holders import find_holders
from capsa.api.copies.verification import verify_copies
from capsa.api.copies.wait import wait_for_copies
from capsa.api.files.bin import restore_at
from capsa.api.files.remove import remove
from capsa.api.health.assessment import assess
from capsa.api.results import Copies
from capsa.api.view.files import hide
from capsa.api.view.guard import CatalogContext
from capsa.client.scan.jobs import PutOptions
from capsa.client.snapshots.rewind import ThinnedOutError
from capsa.core.catalog.conflicts import conflicting_versions
from capsa.core.control.commands import EmptyBin
from capsa.core.control.status import Status
from capsa.core.health.files import Safety, Situation, judge_files
from capsa.node.copies.audit import Auditor
from capsa.node.copies.replicator import Replicator
from capsa.node.state.claims import ClaimRecords
from capsa.node.store.refill import Refiller
from capsa.testing.swarm.servers import cluster as servers_cluster
from capsa.testing.swarm.servers.cluster import Servers, ask_everything
from capsa.testing.swarm.servers.plans import draw_servers
from capsa.testing.swarm.servers.simulation import run_servers
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.members import Grid
from capsa.testing.world.wires import Link
from capsa.testing.world.world import simulate
from tests.variants import few

NEW_VERSION = PutOptions(new_version=True)


@pytest.fixture
def in_cluster(tmp_path):
    def run(story, nodes=3, copies=2, **options):
        async def main(world):
            servers = Servers(world, [f"n{number + 1}" for number in range(nodes)], copies, tmp_path, **options)
            await servers.gather()
            await story(servers, servers.grid)

        simulate(main, 1)

    return run


async def agreed(servers):
    """What all running nodes answer."""
    await servers.catch_up()
    first, *others = [await servers.command(home, ask_everything) for home in servers.groups[0]]
    assert others == [first] * len(others)
    return first


@pytest.mark.full
@pytest.mark.parametrize(("is_lost", "copies"), [(False, Copies(4, 4, 1)), (True, Copies(3, 4))])
def test_the_files_of_a_dead_node_count_like_all_others(in_cluster, is_lost, copies):
    async def story(servers, grid):
        for home in servers.homes:
            await grid.put(home, {home: home.encode()})
        await grid.cut_power("n1")
        answers = await agreed(servers)
        assert [file.copies for file in (*answers.listed, *answers.described)] == [copies] * 8
        assert (answers.must_wait, answers.is_verified, answers.silent) == (is_lost, not is_lost, {"n1"})
        assert (answers.browsed, answers.offline) == (answers.listed, set() if is_lost else {"n1"})
        assert [(line.durable, line.wanted) for line in answers.short] == [(3, 4)] * is_lost

    in_cluster(story, nodes=4, copies=3, repairs_soon=is_lost)


@pytest.mark.gate
def test_a_node_that_was_off_during_a_put_counts_on_no_node_until_it_is_back(in_cluster):
    """As in https://github.com/minio/minio/issues/5380."""

    async def story(servers, grid):
        await grid.cut_power("n3")
        await grid.put("n1", {"a": b"a"})
        answers = await agreed(servers)
        assert (answers.listed[0].copies, answers.lacking, answers.must_wait) == (Copies(2, 3), ("a",), True)
        servers.start("n3")
        assert (await agreed(servers)).listed[0].copies == Copies(3, 3)

    in_cluster(story)


@pytest.mark.gate
def test_a_put_on_the_last_holder_of_a_dead_writers_file_reports_the_lack_and_hides_no_edit(in_cluster):
    async def story(servers, grid):
        await grid.put("n1", {"data": b"content"})
        await servers.catch_up()
        proof = await servers.command("n1", lambda home: find_holders(home, "data", None))
        [holder] = [one.name for one in proof.holders if not one.here]
        servers.split("n1")
        await servers.settle()
        await grid.put("n1", {"data": b"edited"}, NEW_VERSION)
        await grid.put(holder, {"other": b"advances the logical clock"})
        stored = (await grid.put(holder, {"data": b"content"}))["data"]
        assert (stored.unchanged, stored.durable, stored.wanted) == (True, 1, 2)
        servers.split()
        await servers.settle()
        await servers.catch_up()
        assert await grid.get_path(holder, "data") == b"edited"

    in_cluster(story, copies=1)


@pytest.mark.gate
def test_a_removal_while_the_writer_is_off_blames_no_disk(in_cluster):
    """As in https://github.com/minio/minio/issues/6000, where a deleted object looks like a damaged one."""

    async def story(servers, grid):
        await grid.put("n3", {"keep": b"keep", "old": b"old"})
        await grid.cut_power("n3")
        await servers.command("n1", lambda home: remove(home, "old", version=None, recursive=False, expected=None))
        await servers.settle()
        await grid.cut_power("n1")  # so that the release does not reach the writer
        await grid.run("n2", lambda client: client.link.ask(EmptyBin()))
        servers.start("n3")
        await servers.settle()
        assert not (await grid.run("n2", lambda client: client.link.ask(Status()))).missed
        answers = await agreed(servers)
        assert (answers.safety, [file.key for file in answers.listed]) == (Safety.SAFE, ["keep"])

    in_cluster(story)


@pytest.mark.gate
def test_a_writer_that_missed_a_removal_learns_of_it_when_it_repairs_the_file(in_cluster, monkeypatch):
    async def story(servers, grid):
        def skip_writer(records, note, nodes, release=ClaimRecords.release):
            release(records, note, [node for node in nodes if node != grid.members["n1"].device.node])

        await grid.put("n1", {"old": b"old"})
        await servers.catch_up()
        proof = await servers.command("n1", lambda home: find_holders(home, "old", None))
        [holder] = [one.name for one in proof.holders if not one.here]
        monkeypatch.setattr(ClaimRecords, "release", skip_writer)
        await servers.command(holder, lambda home: remove(home, "old", version=None, recursive=False, expected=None))
        await asyncio.sleep(1)
        await grid.cut_power(holder)
        await servers.settle()
        answers = await agreed(servers)
        assert (answers.listed, answers.short, answers.must_wait) == ((), (), False)

    in_cluster(story, copies=1, repairs_soon=True)


@pytest.mark.gate
@pytest.mark.parametrize("ending", few(["acknowledgement", "write"]))
def test_a_later_put_that_loses_is_a_conflict_on_all_nodes_until_it_is_ended(in_cluster, ending):
    async def story(servers, grid):
        await grid.put("n2", {"plan": b"first", "in turn": b"first"})
        await grid.cut_power("n2")
        await grid.put("n1", {"plan": b"second", "in turn": b"second"}, NEW_VERSION)
        await grid.put("n1", {"plan": b"third"}, NEW_VERSION)
        await grid.cut_power("n1")
        servers.start("n2")
        await grid.put("n2", {"plan": b"last"}, NEW_VERSION)
        servers.start("n1")
        answers = await agreed(servers)
        assert (answers.conflicts, [file.key for file in answers.described if file.conflict]) == (1, ["plan"])
        assert await grid.get_path("n2", "plan") == b"third"
        if ending == "write":
            await grid.put("n1", {"plan": b"merged"}, NEW_VERSION)
        else:
            assert await servers.command("n2", acknowledge_conflicts) == 1
        assert not (await agreed(servers)).conflicts

    in_cluster(story, nodes=2, copies=1)


@pytest.mark.safety
def test_a_write_of_a_computer_that_has_not_heard_of_the_other_one_is_in_conflict_too():
    async def conflicts(client):
        view = await (await client.files.catalog.contents()).look_up("plan")
        return [one.size for one in conflicting_versions(view)]

    async def main(world):
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        await grid.cut_power("ann")
        grid.add(grid.new_device("laptop", of="ann", via="ben"))
        grid.start("laptop")
        await grid.wait_connected("ben", "laptop")
        await grid.put("laptop", {"plan": b"laptop"})
        for name in ("ben", "laptop"):
            await grid.cut_power(name)
        grid.start("ann")
        for data in (b"1", b"2"):
            await grid.put("ann", {"plan": data}, PutOptions(new_version=True, wait=False))
        grid.start("ben", "laptop")
        await grid.wait_connected()
        await grid.wait_replicated("ann", within=600)
        assert await grid.run("laptop", conflicts) == [len(b"laptop")]

    simulate(main, 1)


@pytest.mark.safety
def test_a_write_that_a_concurrent_delete_marker_hides_is_a_conflict_on_all_nodes(in_cluster):
    async def hide_both(connection):
        for path in ("plan", "in turn"):
            await hide(CatalogContext(connection, await connection.contents()), path, None, recursive=False)

    async def hidden_conflicts(connection):
        return await find_hidden_conflicts(connection, ("",), 0)

    async def story(servers, grid):
        await grid.put("n2", {"plan": b"first", "in turn": b"first"})
        await agreed(servers)
        await grid.cut_power("n1")
        await grid.put("n2", {"plan": b"unseen"}, NEW_VERSION)
        await grid.cut_power("n2")
        servers.start("n1")
        await grid.put("n1", {"other": b"advances the logical clock"})
        await servers.command("n1", hide_both)
        servers.start("n2")
        answers = await agreed(servers)
        assert (answers.conflicts, [file.key for file in answers.listed]) == (1, ["other"])
        assert await servers.command("n2", hidden_conflicts) == ["plan"]
        assert await servers.command("n2", acknowledge_conflicts) == 1
        assert not (await agreed(servers)).conflicts

    in_cluster(story, nodes=2, copies=1)


@pytest.mark.full
def test_all_nodes_wait_for_the_copies_of_the_last_removal(in_cluster):
    async def story(servers, grid):
        await grid.put("n1", {"a": b"a"})
        await grid.cut_power("n3")
        await servers.command("n1", lambda home: remove(home, "a", version=None, recursive=False, expected=None))
        assert (await agreed(servers)).must_wait
        servers.start("n3")
        assert not (await agreed(servers)).must_wait

    in_cluster(story)


@pytest.mark.full
def test_a_lost_writer_is_named_if_no_node_can_take_the_place_of_its_local_copy(in_cluster):
    async def story(servers, grid):
        await grid.cut_power("n3")
        grid.change("n3", capacity=0)
        servers.start("n3")
        await servers.settle()
        await grid.put("n1", {"a": b"a"})
        await servers.catch_up()
        await grid.cut_power("n1")
        await servers.catch_up()
        for home in ("n2", "n3"):
            assert await servers.command(home, lambda home: wait_for_copies(home, [], 0, on_silent=named.append))
            assert "Your computer n1 has been off" in (await servers.command(home, assess)).health_status.sentence

    named = []
    in_cluster(story, copies=1, repairs_soon=True)
    assert named == [["n1"], ["n1"]]


@pytest.mark.full
@pytest.mark.parametrize("seconds", [0, 200])
def test_a_repair_on_any_node_makes_the_copies_that_the_writer_has_not_missed_yet(in_cluster, monkeypatch, seconds):
    async def send_slowly(*arguments, send=Replicator._send_missing):
        await asyncio.sleep(seconds)
        await send(*arguments)

    async def story(servers, grid):
        await grid.put("n1", {"a": b"a"})
        await servers.catch_up()
        monkeypatch.setattr(Auditor, "on_connected", lambda auditor, node: None)
        monkeypatch.setattr(Refiller, "is_due", AsyncMock(return_value=False))
        await grid.cut_power("n3")
        servers.host("n3").disk = SimDisk(servers.host("n3").entropy)
        servers.start("n3")
        await servers.settle()
        monkeypatch.setattr(Replicator, "_send_missing", send_slowly)
        report = await servers.command("n2", lambda home: verify_copies(home, repair=True))
        assert (list(report.lacking), report.left) == (["a"], 0)

    in_cluster(story)


@pytest.mark.full
def test_holders_that_were_off_do_not_vouch_for_a_catalog_that_may_have_expired(in_cluster, monkeypatch):
    monkeypatch.setattr(servers_cluster, "_QUICK", replace(servers_cluster._QUICK, bin=200.0, collect=30.0))

    async def story(servers, grid):
        async def go_back(home):
            return [one.error.message async for one in restore_at(home, moment)]

        await grid.put("n1", {"a": b"a"})
        await servers.catch_up()
        servers.split("n1")
        await grid.put("n1", {"b": b"b"})
        await asyncio.sleep(130)
        moment = datetime.fromtimestamp(servers.host("n1").clock.now(), UTC)
        await asyncio.sleep(130)
        await servers.command("n1", lambda home: remove(home, "b", version=None, recursive=False, expected=None))
        await asyncio.sleep(900)
        servers.split()
        await servers.catch_up()
        with pytest.raises(ThinnedOutError):
            await servers.command("n2", go_back)
        # Holders of release 0.6.0 keep no record of the heads that they have missed.
        monkeypatch.setattr("capsa.node.control.bin.find_missed", lambda *histories: [])
        for home in ("n1", "n2"):
            [message] = await servers.command(home, go_back)
            assert "may have expired" in message
            await grid.cut_power(home)

    in_cluster(story)


@asynccontextmanager
async def writing_without_a_pause(grid, home):
    """Keep storing small files on a node while the block runs."""
    is_done = False

    async def write():
        for number in itertools.count():
            if is_done:
                return
            await grid.put(home, {f"stream/{number}": b"%d" % number})

    async with asyncio.TaskGroup() as group:
        group.create_task(write())
        yield
        is_done = True


async def judge(connection):
    return judge_files((await assess(connection, None)).facts)


@pytest.mark.gate
def test_the_status_names_the_cause_of_missing_copies_while_another_node_is_written_to(in_cluster):
    async def story(servers, grid):
        await servers.stop("n3")
        await grid.put("n1", {"a": b"a"})
        await servers.catch_up()
        async with writing_without_a_pause(grid, "n1"):
            situations = [(await servers.command("n2", judge)).situation for _ in range(5)]
        assert situations == [Situation.AWAITING_HOLDERS] * 5

    in_cluster(story)


@pytest.mark.full
def test_writes_on_another_node_raise_no_alarm_and_do_not_keep_wait_from_ending(in_cluster):
    async def story(servers, grid):
        await grid.put("n1", {"a": b"a"})
        await servers.catch_up()
        async with writing_without_a_pause(grid, "n1"):
            judgments = [await servers.command("n2", judge) for _ in range(6)]
            missing = await servers.command("n2", lambda connection: wait_for_copies(connection, [], 30))
        assert {judgment.safety for judgment in judgments} <= {Safety.WORKING, Safety.SAFE}
        assert Situation.STORING_ELSEWHERE in {judgment.situation for judgment in judgments}
        assert missing == 0

    in_cluster(story)


@pytest.mark.full
def test_a_distant_node_reports_no_missing_copy_while_it_still_asks_about_new_files(in_cluster):
    async def story(servers, grid):
        for name in ("a", "b"):
            await grid.put("n1", {name: name.encode()})
            await servers.catch_up()
        for other in servers.reached_by("n2"):
            servers.world.network.set_link("n2", other, Link(latency_s=0.02))
        for number in range(16):
            await grid.put("n1", {f"b{number}": b"%d" % number})
        await asyncio.sleep(10)
        judgments = [await servers.command("n2", judge) for _ in range(4)]
        assert not any(judgment.is_problem for judgment in judgments)
        assert (judgments[0].situation, judgments[-1].situation) == (Situation.STORING_ELSEWHERE, Situation.SAFE)

    in_cluster(story, nodes=5)


@pytest.mark.full
def test_a_write_does_not_wait_for_the_offline_holders_of_the_previous_version():
    assert not run_servers(draw_servers(961170)).invariant
