"""The number of copies in a cluster returns to the wanted one, and no deletion on the way costs a block a copy."""

from __future__ import annotations

import asyncio
from collections import Counter
from functools import partial

import pytest

from capsa.api.copies.reconciliation import repair_copies
from capsa.api.members.revoke import revoke
from capsa.client.copies.counts import ask_copies
from capsa.client.scan.jobs import PutOptions
from capsa.core.ids import format_id
from capsa.core.members.features import Role
from capsa.core.messages import Have, HaveWhole, Held, HeldWhole
from capsa.node.blocks.sender import BlockSender
from capsa.node.copies.audit import Auditor
from capsa.node.copies.census import Census
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.copies.shared_repair import SharedRepair
from capsa.node.copies.surplus import SurplusRemoval
from capsa.node.copies.survey import Survey
from capsa.node.gossip.features import NodeFeatures
from capsa.node.peer_handlers import PeerHandlers
from capsa.testing.swarm.servers.surplus import LOOK_SECONDS, check_green
from capsa.testing.world.inspection import lose_store
from tests.scenarios.watched_cluster import delay_deletions, run_in_cluster


@pytest.fixture
def in_cluster(tmp_path):
    def run(story, **options):
        async def met_first(cluster, servers):
            await asyncio.sleep(5)
            await story(cluster, servers)

        run_in_cluster(tmp_path, met_first, **{"hosts": 3, "is_server": True} | options)

    return run


class Gate:
    """Keeps all servers from looking for surplus copies, until it is opened."""

    def __init__(self, monkeypatch):
        self.is_open = False

        async def look(removal, look=SurplusRemoval._look):
            if self.is_open:
                await look(removal)

        monkeypatch.setattr(SurplusRemoval, "_look", look)


@pytest.fixture
def gate(monkeypatch):
    return Gate(monkeypatch)


@pytest.fixture
def sent(monkeypatch):
    """Counts how often each block is sent to a holder."""
    counts = Counter()

    async def send(sender, session, claim, blocks, *more, send=BlockSender.send, **options):
        counts.update(block for block, _ in blocks)
        return await send(sender, session, claim, blocks, *more, **options)

    monkeypatch.setattr(BlockSender, "send", send)
    return counts


def copies(cluster):
    """The numbers of copies that occur among the blocks."""
    return {len(cluster.watch.holders(block)) for block in cluster.blocks}


async def lose(cluster, home):
    """Lose a host for good, and revoke it."""
    await cluster.servers.cut_power(home)
    cluster.watch.stored[home].clear()
    await cluster.servers.settle()
    node = format_id(cluster.grid.members[home].device.node)
    await cluster.servers.command(cluster.servers.groups[0][0], partial(revoke, name=node, now=True))


async def check_all_is_well(cluster):
    await cluster.check_files(cluster.servers.groups[0][-1])
    for home in cluster.servers.groups[0]:
        await cluster.servers.command(home, check_green)


async def make_surplus(cluster, *, is_inherited=False):
    """Store a file of which some blocks then have one copy too many."""
    servers = cluster.servers
    await cluster.put("n1", "a", size=8_192)
    if is_inherited:
        await lose(cluster, "n1")
        await servers.settle()
        await servers.cut_power("n2")
        await asyncio.sleep(60)
        servers.start("n2")
        await servers.settle()
    else:
        await cluster.add()
    assert 3 in copies(cluster)


async def check_often(servers):
    """Restart the servers, so that audits, checksums and garbage collection are as frequent as the looks."""
    for home in servers.homes:
        await servers.stop(home)
        servers.change_timing(home, confirm=LOOK_SECONDS, collect=LOOK_SECONDS)
        servers.start(home)
    await servers.settle()


def spy(monkeypatch, kind, name):
    """Return a list that gets the node's name whenever a method of one of its components is called."""
    calls, method = [], getattr(kind, name)

    def called(component, *arguments, **options):
        calls.append(component._config.name)
        return method(component, *arguments, **options)

    monkeypatch.setattr(kind, name, called)
    return calls


# --- the repair of a revoked host's blocks


@pytest.mark.full
def test_each_lost_copy_of_a_revoked_host_is_made_once(in_cluster, gate, sent):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=16_384)
        await cluster.put("n2", "b", size=8_192)
        lost = cluster.held_by("n1")
        sent.clear()
        await lose(cluster, "n1")
        await servers.settle()
        assert copies(cluster) == {3}
        assert {block: sent[block] for block in cluster.blocks if sent[block]} == dict.fromkeys(lost, 1)
        await check_all_is_well(cluster)

    in_cluster(story, hosts=6, copies=2)


@pytest.mark.full
def test_inherited_blocks_are_repaired_again_when_their_next_holder_is_lost_and_keep_their_zones(in_cluster, gate):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=16_384)
        for home in ("n1", "n2"):
            await lose(cluster, home)
            await servers.settle()
        zone_of = {home: member.config.zone for home, member in cluster.grid.members.items()}
        for block in cluster.blocks:
            assert sorted(zone_of[home] for home in cluster.watch.holders(block)) == ["east", "west"]
        await check_all_is_well(cluster)

    in_cluster(story, zones=("east", "west") * 3)


@pytest.mark.full
@pytest.mark.parametrize("is_asked", [False, True], ids=["after some minutes", "for `repair`"])
def test_other_servers_take_over_from_one_that_repairs_nothing(in_cluster, gate, monkeypatch, is_asked):
    async def story(cluster, servers):
        async def repair(shared, *arguments, repair=SharedRepair.repair, **options):
            if shared._config.name != "n2":
                await repair(shared, *arguments, **options)

        monkeypatch.setattr(SharedRepair, "repair", repair)
        await cluster.put("n1", "a", size=16_384)
        await lose(cluster, "n1")
        await servers.settle()
        assert copies(cluster) == {1, 2}
        await (servers.command("n3", repair_copies) if is_asked else asyncio.sleep(700))
        assert copies(cluster) == {2}

    in_cluster(story, hosts=4)


@pytest.mark.safety
def test_a_host_knows_that_its_share_of_inherited_blocks_is_lost_with_it(in_cluster, gate):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=8_192)
        await lose(cluster, "n1")
        await servers.settle()
        pair = min(names for names in cluster.holders() if "n2" in names).split()
        assert cluster.held_by("n2") != cluster.blocks
        nodes = [cluster.grid.members[home].device.node for home in pair]

        async def count(client):
            version = (await (await client.files.catalog.contents()).look_up("a")).current
            ask = partial(ask_copies, client.link, [version], home=nodes[0], prove=False)
            return [(await ask(without=without))[0].durable for without in ([], nodes[:1], nodes)]

        assert await cluster.grid.run("n2", count) == [2, 1, 0]

    in_cluster(story, hosts=5)


@pytest.mark.full
def test_a_host_whose_store_was_lost_gets_its_share_of_inherited_blocks_back(in_cluster, gate, monkeypatch):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=16_384)
        await lose(cluster, "n1")
        await servers.settle()
        share = cluster.held_by("n2")
        monkeypatch.setattr(SharedRepair, "repair", lambda *arguments, **options: asyncio.sleep(0))
        await servers.stop("n2")
        lose_store(servers.host("n2"))
        servers.start("n2")
        await asyncio.sleep(60)
        assert cluster.held_by("n2") == share
        await check_all_is_well(cluster)

    in_cluster(story, hosts=4)


# --- surplus copies go


@pytest.mark.full
@pytest.mark.parametrize("is_inherited", [False, True], ids=["of a running host", "of a revoked host"])
def test_surplus_copies_go_for_good_and_an_idle_cluster_then_examines_no_block(
    in_cluster, gate, sent, monkeypatch, is_inherited
):
    """Repair and deletion alternated without end in https://github.com/seaweedfs/seaweedfs/issues/2783."""

    async def story(cluster, servers):
        await check_often(servers)
        await make_surplus(cluster, is_inherited=is_inherited)
        sent.clear()
        gate.is_open = True
        await asyncio.sleep(6 * LOOK_SECONDS)
        assert copies(cluster) == {2}
        passes = spy(monkeypatch, SurplusRemoval, "_run_pass")
        proofs, prove = [], Survey.prove
        monkeypatch.setattr(Survey, "prove", lambda *some, **how: (proofs.append(how), prove(*some, **how))[1])
        await asyncio.sleep(10 * LOOK_SECONDS)
        assert (passes, proofs) == ([], [])
        assert copies(cluster) == {2}
        assert not cluster.blocks & sent.keys()
        await check_all_is_well(cluster)

    in_cluster(story, hosts=3 + is_inherited, repairs_soon=is_inherited)


@pytest.mark.full
def test_a_copy_that_has_moved_does_not_seem_missing_in_the_middle_of_a_poll(in_cluster, gate, monkeypatch):
    """A poll learns that a surplus copy is gone before it learns that the writer counts on another one instead."""
    seen = []

    async def collect_reports(census, *arguments, collect=Census._collect_reports):
        seen.append(census.faults())
        await collect(census, *arguments)

    async def story(cluster, servers):
        await check_often(servers)
        await make_surplus(cluster)
        await check_all_is_well(cluster)
        gate.is_open = True
        await asyncio.sleep(6 * LOOK_SECONDS)
        assert copies(cluster) == {2}
        monkeypatch.setattr(Census, "_collect_reports", collect_reports)
        await check_all_is_well(cluster)
        assert seen and not any(seen)

    in_cluster(story)


@pytest.mark.full
def test_the_copies_that_stood_in_for_a_server_go_when_it_returns(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=16_384)
        before = cluster.held_by("n2"), cluster.held_by("n3")
        await servers.cut_power("n2")
        await asyncio.sleep(4 * LOOK_SECONDS)
        assert cluster.held_by("n3") == cluster.blocks
        servers.start("n2")
        await asyncio.sleep(3 * LOOK_SECONDS)
        assert (cluster.held_by("n2"), cluster.held_by("n3")) == before
        await check_all_is_well(cluster)

    in_cluster(story, repairs_soon=True)


@pytest.mark.full
def test_the_whole_files_that_every_computer_has_fetched_from_a_revoked_host_are_thinned_out(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=16_384)
        await lose(cluster, "n1")
        await servers.settle()
        assert max(copies(cluster)) > 2
        for home in servers.groups[0]:
            await servers.stop(home)
            cluster.grid.change(home, is_server=True)
            servers.start(home)
        await asyncio.sleep(5 * LOOK_SECONDS)
        assert copies(cluster) == {2}
        await check_all_is_well(cluster)

    in_cluster(story, hosts=5, is_server=False)


@pytest.mark.full
def test_passes_that_find_nothing_in_a_busy_cluster_become_ever_rarer(in_cluster, monkeypatch):
    async def story(cluster, servers):
        await check_often(servers)
        passes = spy(monkeypatch, SurplusRemoval, "_run_pass")
        for number in range(16):
            await cluster.put("n1", f"file {number}")
            await asyncio.sleep(LOOK_SECONDS)
        assert 2 <= passes.count("n1") <= 4

    in_cluster(story)


@pytest.mark.full
def test_a_server_is_not_blamed_for_copies_that_it_has_given_up_during_an_audit(in_cluster, gate, monkeypatch):
    async def story(cluster, servers):
        async def prove_late(auditor, *arguments, prove=Auditor._prove):
            await deletions_are_over.wait()
            return await prove(auditor, *arguments)

        await make_surplus(cluster)
        deletions_are_over = asyncio.Event()
        monkeypatch.setattr(Auditor, "_prove", prove_late)
        await check_often(servers)
        gate.is_open = True
        await asyncio.sleep(2 * LOOK_SECONDS)
        assert copies(cluster) == {2}
        deletions_are_over.set()
        await check_all_is_well(cluster)

    in_cluster(story)


# --- what stays


@pytest.mark.safety
@pytest.mark.parametrize("is_inherited", [False, True], ids=["of a running host", "of a revoked host"])
def test_of_servers_that_each_take_their_own_copy_for_the_surplus_one_at_most_one_deletes_it(
    in_cluster, gate, monkeypatch, is_inherited
):
    """Two managers could choose different replicas in https://github.com/apache/ozone/pull/1700."""

    async def story(cluster, servers):
        def rank_self_last(rebalancer, part, order, *more, choose=Rebalancer.choose_keepers):
            return choose(rebalancer, part, [node for node in order if node != rebalancer._config.node], *more)

        await make_surplus(cluster, is_inherited=is_inherited)
        monkeypatch.setattr(Rebalancer, "choose_keepers", rank_self_last)
        gate.is_open = True
        await asyncio.sleep(4 * LOOK_SECONDS)
        assert cluster.watch.deleted
        assert min(copies(cluster)) == 2

    delay_deletions(monkeypatch)
    in_cluster(story, hosts=3 + is_inherited, repairs_soon=is_inherited)


@pytest.mark.safety
@pytest.mark.parametrize("liar", ["n1", "n4"], ids=["the writer", "a holder"])
@pytest.mark.parametrize("request_type", [Have, HaveWhole], ids=["has nothing", "has only the samples intact"])
def test_no_copy_is_deleted_in_favour_of_one_that_its_holder_cannot_prove(
    in_cluster, gate, monkeypatch, liar, request_type
):
    async def story(cluster, servers):
        await make_surplus(cluster)
        lying.append(liar)
        gate.is_open = True
        await asyncio.sleep(2 * LOOK_SECONDS)
        assert {len(cluster.watch.holders(block) - {liar}) for block in cluster.held_by(liar) & surplus} == {2}

    async def handle(handlers, session, message, payload, handle=PeerHandlers.handle):
        if handlers._config.name in lying and isinstance(message, request_type | HaveWhole):
            surplus.update(message.ids)
            return (Held if isinstance(message, Have) else HeldWhole)((bytes(32),) * len(message.ids)), ()
        return await handle(handlers, session, message, payload)

    lying, surplus = [], set()
    monkeypatch.setattr(PeerHandlers, "handle", handle)
    in_cluster(story)


@pytest.mark.safety
@pytest.mark.parametrize("is_inherited", [False, True], ids=["of a running host", "of a revoked host"])
def test_servers_that_lose_power_just_before_their_deletions_finish_after_their_restart(
    in_cluster, gate, monkeypatch, is_inherited
):
    async def story(cluster, servers):
        await make_surplus(cluster, is_inherited=is_inherited)
        with monkeypatch.context() as patch:
            delay_deletions(patch)
            deleting = spy(patch, Rebalancer, "_prepare_deletion")
            running = servers.groups[0]
            for home in running:
                await servers.stop(home)
                servers.start(home)
            gate.is_open = True
            await asyncio.sleep(1.5 * LOOK_SECONDS)
            assert deleting
            assert not cluster.watch.deleted
            for home in running:
                await servers.cut_power(home)
        for home in running:
            servers.start(home)
        await asyncio.sleep(3 * LOOK_SECONDS)
        assert copies(cluster) == {2}
        await check_all_is_well(cluster)

    in_cluster(story, hosts=3 + is_inherited, repairs_soon=is_inherited)


@pytest.mark.safety
def test_a_block_keeps_the_copies_of_the_file_that_was_stored_with_the_most(in_cluster):
    async def story(cluster, servers):
        await cluster.put("n1", "a", size=8_192)
        await cluster.grid.put("n1", {"the same, with more copies": cluster.files["a"]}, PutOptions(copies=2))
        await cluster.add()
        await asyncio.sleep(3 * LOOK_SECONDS)
        assert cluster.watch.deleted
        assert copies(cluster) == {3}

    in_cluster(story)


@pytest.mark.safety
def test_the_copy_for_a_zone_that_has_returned_stays_and_its_stand_in_goes(in_cluster):
    """A deletion left all replicas in one rack in https://github.com/apache/ozone/pull/1423."""

    async def story(cluster, servers):
        await servers.stop("n3")
        await cluster.put("n1", "a")
        assert cluster.holders() == {"n1 n2"}
        servers.start("n3")
        await asyncio.sleep(4 * LOOK_SECONDS)
        assert cluster.holders() == {"n1 n3"}

    in_cluster(story, zones=("east", "east", "west"))


@pytest.mark.full
@pytest.mark.parametrize("obstacle", ["the writer is off", "a host runs 0.6.0", "the settings are invalid"])
def test_surplus_copies_stay_for_as_long_as(in_cluster, gate, monkeypatch, obstacle):
    async def story(cluster, servers):
        def role_of(features, node, role_of=NodeFeatures.role_of) -> Role | None:
            return None if node == cluster.grid.members["n1"].device.node else role_of(features, node)

        async def restart_all(**settings):
            for home in servers.homes:
                await servers.stop(home)
                cluster.grid.change(home, **settings)
                servers.start(home)

        await make_surplus(cluster)
        with monkeypatch.context() as patch:
            if obstacle == "a host runs 0.6.0":
                patch.setattr(NodeFeatures, "role_of", role_of)
            await restart_all(settings_error="A typing error." * (obstacle == "the settings are invalid"))
            if obstacle == "the writer is off":
                await servers.stop("n1")
            gate.is_open = True
            await asyncio.sleep(3 * LOOK_SECONDS)
            assert not cluster.watch.deleted
        if obstacle == "the writer is off":
            servers.start("n1")
        else:
            await restart_all(settings_error="")
        await asyncio.sleep(3 * LOOK_SECONDS)
        assert copies(cluster) == {2}

    in_cluster(story)
