"""A cluster of servers gives a right answer or an error."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest

from capsa.api.copies.departure import leave
from capsa.api.files.remove import remove
from capsa.api.health.assessment import assess
from capsa.client.link import ControlClient
from capsa.client.members import publish as publish_statements
from capsa.core.health.files import Safety
from capsa.core.members.statements import revoke as revoke_statement
from capsa.core.quorum.requirement import Consistency
from capsa.core.signatures import decode_signed
from capsa.errors import IncompleteError, NoQuorumError, RefusedError
from capsa.node.quorum.rounds import Rounds
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.world.sources import START
from capsa.testing.world.world import simulate
from tests.scenarios.servers import NEW_VERSION, listed, revoke_at


@pytest.fixture
def with_quorum(tmp_path):
    def run(story, nodes=3, copies=2, is_required=True):
        async def main(world):
            servers = Servers(world, [f"n{number + 1}" for number in range(nodes)], copies, tmp_path)
            for home in servers.homes:
                servers.grid.change(home, is_server=is_required)
            await servers.gather()
            await servers.settle()
            await story(servers, servers.grid)

        simulate(main, 1)

    return run


async def delete(servers, home, path):
    await servers.command(
        home, lambda connection: remove(connection, path, version=None, recursive=False, expected=None)
    )


@pytest.mark.safety
def test_a_host_that_is_cut_off_refuses_and_the_majority_continues(with_quorum):
    async def story(servers, grid):
        stored = await grid.put("n1", {"old": b"old"})
        assert stored["old"].durable == 3
        servers.split("n3")
        await grid.put("n1", {"new": b"new"})
        with pytest.raises(NoQuorumError, match="no answer comes from n1 and n2"):
            await listed(servers, "n3")
        with pytest.raises(NoQuorumError):
            await delete(servers, "n3", "new")
        await servers.settle()
        status = (await servers.command("n3", partial(assess, patience=None))).health_status
        assert (status.safety, "no quorum" in status.sentence) == (Safety.RISK, True)
        servers.split("n1")
        await servers.settle()
        assert await listed(servers, "n3") == ["new", "old"]

    with_quorum(story)


@pytest.mark.safety
def test_a_deletion_that_failed_never_returns_once_a_read_has_seen_it(with_quorum, monkeypatch):
    """A repeated deletion finds the path absent, and succeeds without a write. So its read must inform a majority."""

    async def reach_nobody(self, head, **options):
        raise NoQuorumError("No host has answered.")

    async def story(servers, grid):
        await grid.put("n1", {"doomed": b"doomed"})
        await servers.catch_up()
        with monkeypatch.context() as patch:
            patch.setattr(Rounds, "publish", reach_nobody)
            with pytest.raises(NoQuorumError):
                await delete(servers, "n1", "doomed")
        # Gossip is too slow to help: only the rounds of the next request carry the deletion.
        monkeypatch.setattr("capsa.node.gossip.gossiper.Gossiper.pass_on", lambda *arguments: None)
        monkeypatch.setattr("capsa.node.gossip.gossiper.Gossiper._exchange", lambda *arguments: asyncio.sleep(0))
        servers.split("n4", "n5")
        assert await listed(servers, "n2") == []
        await grid.cut_power("n1")
        await grid.cut_power("n2")
        servers.split()
        assert await listed(servers, "n5") == []

    with_quorum(story, nodes=5, copies=4)


@pytest.mark.full
def test_a_majority_without_the_pages_of_the_newest_catalog_does_not_show_an_earlier_one(with_quorum):
    async def story(servers, grid):
        await grid.put("n1", {"a": b"first"})
        await servers.catch_up()
        await grid.put("n1", {"a": b"second"}, NEW_VERSION)
        await grid.cut_power("n1")
        await servers.settle()
        with pytest.raises(IncompleteError, match="could be out of date"):
            await listed(servers, "n2")

    with_quorum(story, copies=0)


@pytest.mark.full
def test_a_hung_disk_in_the_minority_fails_no_request(with_quorum):
    async def story(servers, grid):
        servers.hang_disk("n3")
        try:
            await grid.put("n1", {"a": b"a"})
            assert await listed(servers, "n2") == ["a"]
        finally:
            servers.end_disk_fault("n3")

    with_quorum(story)


@pytest.mark.full
def test_added_hosts_do_not_outvote_the_hosts_that_have_a_write(with_quorum):
    async def story(servers, grid):
        servers.split("n3")
        await grid.put("n1", {"a": b"a"})
        added = [servers.add_host(via="n3") for _ in range(2)]
        servers.split("n3", *added)
        await servers.settle()
        for home in ("n3", *added):
            with pytest.raises(NoQuorumError):
                await listed(servers, home)
        servers.split()
        await servers.catch_up()
        servers.split("n1", "n2")
        await servers.settle()
        assert await listed(servers, added[0]) == ["a"]

    with_quorum(story)


@pytest.mark.full
def test_a_host_that_has_met_nobody_is_no_quorum_by_itself(with_quorum):
    async def story(servers, grid):
        await grid.put("n1", {"a": b"a"})
        servers.split(added := servers.add_host(via="n1"))
        await servers.settle()
        with pytest.raises(NoQuorumError, match="has not learned yet"):
            await listed(servers, added)
        # A handshake can bring a revocation without any node record.
        revocation = revoke_statement(
            grid.members["n1"].keys.signing, grid.network, subject=grid.members["n3"].device.node, created=int(START)
        )
        credentials = [decode_signed(one) for one in grid.members["n3"].config.credentials]
        await grid.run(added, lambda client: publish_statements(client.link, [*credentials, revocation]))
        with pytest.raises(NoQuorumError, match="has not learned yet"):
            await listed(servers, added)
        await grid.cut_power("n3")
        servers.split()
        await servers.catch_up()
        assert await listed(servers, added) == ["a"]

    with_quorum(story)


@pytest.mark.full
def test_every_host_can_be_replaced_in_turn(with_quorum):
    async def story(servers, grid):
        await grid.put("n1", {"a": b"a"})
        for old, helper in (("n1", "n2"), ("n2", "n3"), ("n3", "n4")):
            await servers.catch_up()
            await grid.cut_power(old)
            await servers.settle()
            assert (await revoke_at(servers, helper, old)).quorum_fault == ""
            await grid.put(helper, {old: b"was replaced"})
            servers.add_host(via=helper)
            await servers.settle()
        await servers.catch_up()
        await grid.cut_power("n4")
        assert await listed(servers, "n6") == ["a", "n1", "n2", "n3"]

    with_quorum(story)


@pytest.mark.safety
def test_a_lost_majority_needs_the_override_and_keeps_the_files(with_quorum):
    async def story(servers, grid):
        await grid.put("n1", {"a": b"content"})
        await grid.cut_power("n1")
        await grid.cut_power("n2")
        await servers.settle()
        with pytest.raises(RefusedError, match="Nothing was revoked"):
            await revoke_at(servers, "n3", "n1")
        assert "n2" in (await revoke_at(servers, "n3", "n1", override_quorum=True)).quorum_fault
        assert "no majority of the former hosts" in (await revoke_at(servers, "n3", "n2", now=True)).quorum_fault
        with pytest.raises(NoQuorumError):
            await listed(servers, "n3")
        assert (await revoke_at(servers, "n3", "n2", override_quorum=True)).quorum_fault == ""
        await servers.stop("n3")
        servers.start("n3")
        assert await grid.get_path("n3", "a") == b"content"

    with_quorum(story)


@pytest.mark.full
def test_without_the_setting_a_lone_host_has_its_files_again(with_quorum):
    async def story(servers, grid):
        await grid.put("n1", {"a": b"content"})
        for home in servers.homes:
            await servers.stop(home)
        grid.change("n3", consistency=Consistency.EVENTUAL)
        servers.start("n3")
        assert await grid.get_path("n3", "a") == b"content"

    with_quorum(story)


@pytest.mark.full
def test_all_hosts_warn_of_a_host_without_the_setting(with_quorum):
    async def story(servers, grid):
        await servers.stop("n3")
        grid.change("n3", consistency=Consistency.EVENTUAL)
        servers.start("n3")
        await servers.settle()
        for home in servers.homes:
            status = (await servers.command(home, partial(assess, patience=None))).health_status
            assert "require a quorum, but not n3" in status.sentence

    with_quorum(story)


@pytest.mark.full
def test_a_new_cluster_refuses_reads_until_a_cut_off_server_has_shared_its_earlier_writes(with_quorum):
    async def story(servers, grid):
        await servers.stop("n3")
        grid.change("n3", is_server=True)
        servers.start("n3")
        await servers.settle()
        servers.split("n3")
        await servers.settle()
        await grid.put("n3", {"a": b"only here"})
        for home in servers.homes:
            grid.change(home, consistency=Consistency.QUORUM)
        await servers.require_quorum()
        with pytest.raises(NoQuorumError, match="all hosts must be on together once"):
            await listed(servers, "n1")
        servers.split()
        await servers.settle()
        assert await listed(servers, "n1") == ["a"]

    with_quorum(story, is_required=False)


@pytest.mark.full
def test_a_host_does_not_leave_if_the_others_would_have_no_quorum(with_quorum):
    async def story(servers, grid):
        async def depart(connection):
            return [step async for step in leave(connection)]

        await grid.cut_power("n3")
        await servers.settle()
        with pytest.raises(RefusedError, match="would fail on the others"):
            await servers.command("n2", depart)
        servers.start("n3")
        await servers.catch_up()
        assert (await servers.command("n2", depart))[-1].left
        await grid.put("n1", {"a": b"a"})
        assert await listed(servers, "n3") == ["a"]

    with_quorum(story, copies=1)


@pytest.mark.full
def test_without_a_quorum_a_third_host_forwards_the_last_write_of_a_burst(with_quorum):
    async def story(servers, grid):
        servers.world.network.partition(["n1"], ["n3"])
        await servers.settle()
        for number in range(24):
            await grid.put("n1", {f"file {number}": b"content"})
        await asyncio.sleep(1.0)
        assert len(await listed(servers, "n3")) == 24

    with_quorum(story, is_required=False)


@pytest.mark.full
def test_a_reader_checks_only_the_new_pages_of_another_hosts_catalog(with_quorum, monkeypatch):
    checked = []
    gather_blocks = ControlClient.gather_blocks

    async def note_pages(self, blocks, *claims):
        checked.extend(blocks)
        return await gather_blocks(self, blocks, *claims)

    async def story(servers, grid):
        async def read_twice(connection):
            await connection.contents()
            all_pages = len(checked)
            await grid.put("n1", {"one more": b"content"})
            checked.clear()
            await connection.contents()
            return all_pages, len(checked)

        await grid.put("n1", {f"{number} {number * 7919:0200x}": b"content" for number in range(1500)})
        monkeypatch.setattr(ControlClient, "gather_blocks", note_pages)
        all_pages, new_pages = await servers.command("n2", read_twice)
        assert new_pages <= 3 < all_pages

    with_quorum(story, is_required=False)
