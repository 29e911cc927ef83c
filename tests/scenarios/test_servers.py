"""Which computers count as servers, and how their commits are ordered."""

from __future__ import annotations

import asyncio
from collections import Counter
from functools import partial

import pytest
from msgspec.structs import replace

from capsa.api.files.put import write
from capsa.api.health.assessment import assess
from capsa.api.mount.volume import open_volume
from capsa.api.view.top_folders import NotEmptyError, change_rules, make_top_folder, remove_top_folder
from capsa.client.scan.jobs import ignore_progress
from capsa.client.shared_keys import check_removals_readable
from capsa.core.catalog.labels import CorsRule, FolderRules, Labels, Versioning
from capsa.core.health.files import Safety
from capsa.core.quorum.hosts import HostSet
from capsa.core.quorum.requirement import Caller
from capsa.errors import ChangedError, NoQuorumError
from capsa.node.members.membership import Members
from capsa.node.quorum.proposer import Proposer
from capsa.node.quorum.servers import Servers as ServersOfNode
from capsa.node.quorum.turns import Turn, Turns
from capsa.runtime import TaskGroup, concurrently
from capsa.testing.linearizability import ABSENT, Answer
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.programs import BUCKET, Programs, in_one_piece
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.world import simulate
from tests.scenarios.servers import NEW_VERSION, listed, revoke_at

NAME = f"{BUCKET}/name"
CORS = (CorsRule(origins=("*",), methods=("GET",)),)


@pytest.fixture
def with_servers(tmp_path):
    def run(story, servers=3, laptops=0):
        async def main(world):
            homes = [f"n{number + 1}" for number in range(servers + laptops)]
            cluster = Servers(world, homes, len(homes) - 1, tmp_path)
            for home in homes[:servers]:
                cluster.grid.change(home, is_server=True)
            await cluster.gather()
            await cluster.settle()
            programs = Programs(cluster, Counter())
            await story(cluster, programs)
            programs.check()

        simulate(main, 1)

    return run


async def value_at(programs, home):
    return (await programs.read(home, NAME)).expects


async def restart(cluster, home, **settings):
    await cluster.stop(home)
    cluster.grid.change(home, **settings)
    cluster.start(home)
    await cluster.settle()


def cut_at_proposal(patch, cluster, home, *, after_seconds=0.0):
    """Cut a host off when it next proposes a commit, or a moment later."""
    choose = Proposer.choose

    async def choose_once(self, proposal):
        if proposal.is_final:
            patch.setattr(Proposer, "choose", choose)
            asyncio.get_running_loop().call_later(after_seconds, cluster.split, home)
            await asyncio.sleep(0)
        return await choose(self, proposal)

    patch.setattr(Proposer, "choose", choose_once)


async def write_and_lose_the_votes(cluster, programs, home):
    """Let the other hosts accept a write, and cut its host off before it hears that."""
    choose = Proposer.choose

    async def hear_no_reply(self, proposal):
        patch.setattr(Proposer, "choose", choose)
        patch.setattr(self._rounds, "_take_in", cut_off)
        return await choose(self, proposal)

    async def cut_off(node, message):
        cluster.split(home)
        raise NoQuorumError("The reply was lost.")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Proposer, "choose", hear_no_reply)
        return await programs.write(home, NAME)


# --- who is a server


@pytest.mark.safety
def test_laptops_are_neither_counted_nor_blocked(with_servers):
    async def story(cluster, programs):
        cluster.split("n3", "n4", "n5")
        await cluster.settle()
        assert (await programs.write("n1", NAME)).answer is Answer.DONE
        assert await programs.read("n3", NAME) is None
        await cluster.grid.put("n4", {"on the road": b"content"})

    with_servers(story, laptops=2)


@pytest.mark.safety
def test_two_servers_that_have_met_let_their_owner_work_apart(with_servers):
    async def story(cluster, programs):
        written = await programs.write("n1", NAME)
        cluster.split("n1")
        await cluster.settle()
        for home in cluster.homes:
            await cluster.grid.put(home, {home: b"content"})
            assert await listed(cluster, home) == [home, NAME]
            assert await value_at(programs, home) == written.stores
            assert (await programs.delete(home, NAME)).answer is Answer.FAILED
            with pytest.raises(NoQuorumError):
                await cluster.command(home, lambda connection: connection.contents(Caller.SHARED_KEY))

    with_servers(story, servers=2)


@pytest.mark.safety
def test_a_laptop_that_falls_asleep_between_its_head_and_its_pages_stops_no_server(with_servers, monkeypatch):
    async def story(cluster, programs):
        laptop, has_arrived, note = cluster.grid.members["n4"].device.node, asyncio.Event(), Members._note

        def watch(self, learned, *arguments, **options):
            if self._config.node != laptop and any(head.device == laptop for head in learned.heads):
                has_arrived.set()
            return note(self, learned, *arguments, **options)

        async def list_with_a_shared_key(view):
            await check_removals_readable(view.sight.contents)
            return [entry.name for entry in await view.listing(f"{BUCKET}/", "", "", 10)]

        cluster.split("n4")
        await cluster.settle()
        await cluster.grid.put("n4", {f"{BUCKET}/from the road": b"content"})
        monkeypatch.setattr(Members, "_note", watch)
        cluster.split()
        await has_arrived.wait()
        await cluster.cut_power("n4")
        await cluster.settle()
        for home in ("n1", "n2", "n3"):
            assert (await programs.write(home, NAME, ABSENT)).answer is Answer.DONE
            assert await programs.ask(home, list_with_a_shared_key) == [NAME]
            assert (await programs.delete(home, NAME)).answer is Answer.DONE
        cluster.start("n4")
        await cluster.catch_up()
        assert await listed(cluster, "n1") == [f"{BUCKET}/from the road"]

    with_servers(story, laptops=1)


@pytest.mark.safety
def test_a_third_server_blocks_no_command_until_all_three_have_been_on_together(with_servers):
    async def story(cluster, programs):
        await cluster.stop("n2")
        await restart(cluster, "n3", is_server=True)
        await cluster.grid.put("n3", {"third": b"content"})
        await cluster.stop("n3")
        cluster.start("n2")
        await cluster.settle()
        assert (await programs.write("n1", NAME)).answer is Answer.DONE
        await cluster.stop("n2")
        await cluster.grid.put("n1", {"first": b"content"})

        cluster.start("n2")
        cluster.start("n3")
        await cluster.settle()
        cluster.split("n1")
        with pytest.raises(NoQuorumError):
            await listed(cluster, "n1")

    with_servers(story, servers=2, laptops=1)


@pytest.mark.safety
def test_a_restored_one_of_two_servers_serves_no_deleted_object(with_servers):
    async def story(cluster, programs):
        await programs.write("n1", NAME)
        await cluster.settle()
        backup = copy_disk(cluster.world, cluster.host("n2").disk)
        await programs.delete("n1", NAME)
        for home in cluster.homes:
            await cluster.stop(home)
        cluster.host("n2").disk = backup
        cluster.grid.change("n2", identify_files=lambda: b"other files")
        cluster.start("n2")
        await cluster.settle()
        assert await programs.read("n2", NAME) is None

    with_servers(story, servers=2)


@pytest.mark.safety
def test_a_host_that_is_restored_from_before_its_upgrade_counts_in_no_majority(with_servers, monkeypatch):
    async def story(cluster, programs):
        open_servers = ServersOfNode.open

        async def open_as_the_previous_release_left_it(self):
            await open_servers(self)
            if self._config.node == cluster.grid.members["n2"].device.node:
                self.confirmed, self._has_taken_part = HostSet(self.confirmed.hosts), False

        backup = copy_disk(cluster.world, cluster.host("n2").disk)
        await cluster.stop("n3")
        await programs.write("n1", NAME)
        for home in ("n1", "n2"):
            await cluster.stop(home)
        cluster.host("n2").disk = backup
        monkeypatch.setattr(ServersOfNode, "open", open_as_the_previous_release_left_it)
        cluster.start("n2")
        cluster.start("n3")
        await cluster.settle()
        assert await programs.read("n3", NAME) is None

    with_servers(story)


@pytest.mark.full
@pytest.mark.parametrize("how", ["is revoked", "resigns"])
def test_the_survivor_of_two_servers_needs_no_override(with_servers, how):
    async def story(cluster, programs):
        if how == "resigns":
            await restart(cluster, "n2", is_server=False)
        await cluster.cut_power("n2")
        await cluster.settle()
        if how == "is revoked":
            assert (await revoke_at(cluster, "n1", "n2")).quorum_fault == ""
        assert (await programs.write("n1", NAME)).answer is Answer.DONE

    with_servers(story, servers=2, laptops=1)


@pytest.mark.full
def test_servers_that_have_never_met_block_nobody(with_servers):
    async def story(cluster, programs):
        cluster.world.network.partition(["n1"], ["n2", "n3"])
        cluster.world.network.partition(["n2"], ["n3"])
        for home in cluster.homes[:3]:
            await restart(cluster, home, is_server=True)
        for home in cluster.homes[:3]:
            await cluster.grid.put(home, {home: b"content"})

    with_servers(story, servers=0, laptops=4)


@pytest.mark.safety
def test_a_server_that_resigns_while_cut_off_shrinks_no_quorum(with_servers):
    async def story(cluster, programs):
        cluster.split("n2", "n3")
        await programs.write("n2", NAME)
        await restart(cluster, "n1", is_server=False)
        await restart(cluster, "n1", is_server=True)
        assert await programs.read("n1", NAME) is None
        cluster.split()
        await cluster.settle()
        await cluster.cut_power("n2")
        assert await value_at(programs, "n1") is not ABSENT

    with_servers(story)


@pytest.mark.safety
@pytest.mark.parametrize("has_backup", [True, False], ids=["restored", "lost its database"])
def test_a_host_that_has_forgotten_a_write_counts_only_after_it_has_caught_up(with_servers, has_backup):
    async def story(cluster, programs):
        host = cluster.host("n2")
        backup = copy_disk(cluster.world, host.disk) if has_backup else SimDisk(host.entropy)
        await cluster.stop("n3")
        written = await programs.write("n1", NAME)
        for home in ("n1", "n2"):
            await cluster.stop(home)
        host.disk = backup
        cluster.grid.change("n2", identify_files=lambda: b"other files")
        cluster.start("n2")
        cluster.start("n3")
        await cluster.settle()
        for _ in range(2):
            with pytest.raises(NoQuorumError, match="directory of n2 was copied or restored"):
                await listed(cluster, "n3")
            await restart(cluster, "n2")
        cluster.start("n1")
        await cluster.catch_up()
        await cluster.stop("n1")
        assert await value_at(programs, "n3") == written.stores

    with_servers(story)


@pytest.mark.safety
def test_the_mount_of_a_server_shows_a_write_at_once_and_fails_when_cut_off(with_servers):
    async def story(cluster, programs):
        async def look(connection):
            async with open_volume(connection) as volume:
                assert await volume.open(f"/now/{NAME}") is None
                written = await programs.write("n1", NAME)
                _, status = await volume.open(f"/now/{NAME}")
                assert status.size == written.stores
                cluster.split("n3")
                with pytest.raises(NoQuorumError):
                    await volume.open(f"/now/{NAME}")
                with pytest.raises(NoQuorumError):
                    await volume.listing(f"/now/{BUCKET}")

        await cluster.command("n3", look)

    with_servers(story)


# --- the order of commits


@pytest.mark.safety
@pytest.mark.parametrize("has_turns", [True, False], ids=["in turn", "without turns"])
def test_one_of_sixteen_rivals_wins_and_all_get_an_answer(with_servers, monkeypatch, has_turns):
    async def go_ahead(self, failures):
        return Turn(0, self._config.node)

    async def story(cluster, programs):
        requests = await concurrently(programs.write(cluster.homes[one % 3], NAME, ABSENT) for one in range(16))
        assert Counter(request.answer for request in requests) == {Answer.DONE: 1, Answer.REFUSED: 15}
        deletions = await concurrently(
            [programs.delete(home, NAME, await value_at(programs, home)) for home in cluster.homes]
        )
        assert Counter(request.answer for request in deletions) == {Answer.DONE: 1, Answer.REFUSED: 2}

    if not has_turns:
        monkeypatch.setattr(Turns, "take", go_ahead)
    with_servers(story)


@pytest.mark.safety
@pytest.mark.parametrize("later", ["delete", "remove"])
def test_a_failed_write_never_follows_a_deletion_that_found_nothing(with_servers, monkeypatch, later):
    async def story(cluster, programs):
        cut_at_proposal(monkeypatch, cluster, "n3")
        assert (await programs.write("n3", NAME)).answer is Answer.FAILED
        assert (await getattr(programs, later)("n1", NAME)).answer is Answer.DONE
        cluster.split()
        await cluster.settle()
        await programs.write("n3", f"{BUCKET}/other")
        assert await value_at(programs, "n2") is ABSENT

    with_servers(story)


@pytest.mark.safety
def test_a_failed_write_never_follows_a_put_that_found_the_file_unchanged(with_servers, monkeypatch):
    async def story(cluster, programs):
        def put(home, content):
            return cluster.try_command(home, lambda it: write(it, "file", content, NEW_VERSION, ignore_progress))

        await put("n1", b"right")
        cut_at_proposal(monkeypatch, cluster, "n3")
        assert isinstance(await put("n3", b"wrong"), NoQuorumError)
        await put("n1", b"right")
        cluster.split()
        await cluster.settle()
        await programs.write("n3", NAME)
        assert await cluster.grid.get_path("n2", "file") == b"right"

    with_servers(story)


@pytest.mark.safety
@pytest.mark.parametrize("is_deleted", [False, True], ids=["kept", "deleted meanwhile"])
def test_a_write_that_was_chosen_without_its_writer_keeps_its_content(with_servers, is_deleted):
    async def story(cluster, programs):
        failed = await write_and_lose_the_votes(cluster, programs, "n3")
        assert (failed.answer, await value_at(programs, "n1")) == (Answer.FAILED, failed.stores)
        if is_deleted:
            await programs.delete("n1", NAME)
        cluster.host("n3").clock.offset = 8 * 86400.0
        await cluster.try_command("n3", lambda connection: connection.files().catalog.release_stale())
        cluster.host("n3").clock.offset = 0.0
        cluster.split()
        await cluster.settle()
        await cluster.grid.put("n3", {"next": b"content"})
        await cluster.catch_up()
        content = await cluster.grid.get_path("n3", NAME)
        assert content is None if is_deleted else len(content) == failed.stores
        assert (await cluster.command("n3", partial(assess, patience=None))).health_status.safety is Safety.SAFE

    with_servers(story)


@pytest.mark.safety
def test_a_backup_on_one_of_two_servers_does_not_undo_a_write_that_the_other_has_shown(with_servers):
    async def story(cluster, programs):
        failed = await write_and_lose_the_votes(cluster, programs, "n1")
        assert (failed.answer, await value_at(programs, "n2")) == (Answer.FAILED, failed.stores)
        await cluster.settle()
        await cluster.grid.put("n1", {"unrelated": b"content"})
        cluster.split()
        await cluster.settle()
        assert [await value_at(programs, home) for home in cluster.homes] == [failed.stores] * 2

    with_servers(story, servers=2)


@pytest.mark.full
def test_a_slow_transaction_gets_through_while_another_host_keeps_writing(with_servers):
    async def story(cluster, programs):
        attempts = []

        async def slow(transaction):
            attempts.append(transaction)
            await asyncio.sleep(10.0)
            transaction.add_version_vector("slow", {bytes(23): 1})
            await transaction.publish()

        async with TaskGroup() as group:
            running = group.create_task(cluster.command("n1", lambda it: it.files().recorder.transact(slow)))
            while not running.done():
                assert (await programs.write("n2", NAME)).answer is Answer.DONE
                await asyncio.sleep(1.0)
        assert 1 < len(attempts) <= 4

    with_servers(story)


@pytest.mark.safety
def test_concurrent_changes_of_a_bucket_keep_each_other(with_servers):
    async def story(cluster, programs):
        def change(home, **fields):
            return programs.ask(home, lambda view: change_rules(view, BUCKET, partial(replace, **fields)))

        await programs.ask("n1", lambda view: make_top_folder(view, BUCKET, FolderRules()))
        await concurrently([change("n1", versioning=Versioning.ENABLED), change("n2", cors=CORS)])
        rules = await programs.ask("n3", lambda view: view.rules(BUCKET))
        assert rules == FolderRules(Versioning.ENABLED, cors=CORS)

    with_servers(story)


@pytest.mark.safety
def test_a_bucket_is_not_removed_if_another_host_has_just_stored_an_object(with_servers):
    async def story(cluster, programs):
        async def remove_late(view):
            await programs.write("n2", NAME)
            await remove_top_folder(view, BUCKET)

        await programs.ask("n1", lambda view: make_top_folder(view, BUCKET, FolderRules(Versioning.ENABLED)))
        assert isinstance(await programs.ask("n1", remove_late), NotEmptyError)

    with_servers(story)


@pytest.mark.safety
def test_an_object_is_not_stored_if_another_host_has_just_removed_its_bucket(with_servers):
    async def story(cluster, programs):
        async def write_late(view):
            record = view.record

            async def record_late(*arguments):
                await programs.ask("n2", lambda other: remove_top_folder(other, BUCKET))
                return await record(*arguments)

            view.record = record_late
            await view.write(NAME, in_one_piece(b"content"), len, Labels)

        await programs.ask("n1", lambda view: make_top_folder(view, BUCKET, FolderRules(Versioning.ENABLED)))
        assert isinstance(await programs.ask("n1", write_late), ChangedError)
        assert await listed(cluster, "n3") == []

    with_servers(story)
