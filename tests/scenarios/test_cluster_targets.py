"""One target of a server backs up the whole cluster, and is never said to have more than it has."""

from __future__ import annotations

import asyncio
import re
from itertools import count

import pytest

from capsa.api.health.assessment import ask_health
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.targets.listing import list_targets
from capsa.core.control.commands import EmptyBin
from capsa.core.ids import format_id
from capsa.core.quorum.requirement import Consistency
from capsa.errors import DeadlineError
from capsa.node.quorum.servers import Servers
from capsa.node.targets import other_servers
from capsa.node.targets.other_servers import OtherServers
from capsa.testing.world.places import SimDrive
from capsa.testing.world.world import simulate
from tests.scenarios.household import BIN_DAYS, LARGE, USB, Household
from tests.scenarios.targets import prefix_of, states_on

pytestmark = [pytest.mark.full, pytest.mark.safety]
HOSTS = ("ann", "two", "three")
SETTLING_SECONDS = 60


@pytest.fixture
def tell(tmp_path):
    """Runs a story in a cluster whose files have two copies, so that no host has all. Ann's host has a new target."""

    def run(story, hosts=HOSTS, **settings):
        async def main(world):
            ann = Household(world, tmp_path)
            ann.grid.change("ann", is_server=True, **settings)
            await ann.grid.gather()
            for name in hosts[1:]:
                ann.add_computer(name, is_server=True, **settings)
            await settle()
            for name in hosts:
                await ann.put(f"{name}/a", f"{name}/b", at=name, size=4 * LARGE, wait=True)
            await ann.add(ann.usb)
            await story(ann)

        simulate(main, 0)

    return run


async def settle():
    await asyncio.sleep(SETTLING_SECONDS)


async def shown(ann, at="ann"):
    [target] = await ann.at(at, list_targets)
    return target


async def follow(ann, at="ann"):
    """Wait until the node has updated its target by itself."""

    async def is_current():
        [line] = await ann.lines(at)
        return line.is_current and not line.is_busy

    await settle()
    await ann.until(is_current, within=900)


def id_of(ann, name):
    return format_id(ann.grid.members[name].device.node)


async def local_size(ann, at="ann"):
    return (await ann.status(at)).size_bytes


def on_demand_only(monkeypatch):
    """Stop the automatic updates, so that a story decides when a target is written."""
    monkeypatch.setattr("capsa.node.targets.keeper.TargetKeeper._catch_up", lambda *arguments: asyncio.sleep(0))


# --- writes


def test_a_target_gets_the_files_and_snapshots_of_all_hosts_while_the_keys_are_locked(tell):
    @tell
    async def story(ann):
        await ann.snapshot(at="three")
        await ann.put("two/a", at="three", wait=True)
        assert not (await ann.update(locked=True)).lacks_other_computers
        await ann.check()


def test_a_target_follows_other_hosts_without_a_command_and_is_not_called_complete_before(tell):
    @tell
    async def story(ann):
        await follow(ann)
        assert "has everything" in (await shown(ann)).sentence
        ann.places.pull(ann.usb)
        await ann.put("late", at="two", wait=True)
        await ann.remove("ann/a", at="three")
        target = await shown(ann)
        assert (target.current, "everything" in target.sentence) == (False, False)
        ann.places.plug(ann.usb, USB)
        await follow(ann)
        await ann.check()


def test_the_blocks_of_other_hosts_reach_the_target_without_filling_the_disk_of_its_host(tell, monkeypatch):
    on_demand_only(monkeypatch)

    @tell
    async def story(ann):
        await ann.put(*"abcdefgh", at="two", size=300_000, wait=True)
        await settle()
        before = await local_size(ann)
        await ann.update(locked=True)
        assert await local_size(ann) - before < LARGE
        assert before < ann.usb.size - 10 * LARGE
        await ann.check()


def test_an_update_finishes_while_another_host_writes_faster_than_the_target_takes_it(tell, monkeypatch):
    on_demand_only(monkeypatch)

    @tell
    async def story(ann):
        fetch_parts, since = OtherServers.fetch_parts, ann.now

        async def write_meanwhile(self, inquiry):
            for _ in range(3):
                await ann.put("busy", at="two", size=300)
            await fetch_parts(self, inquiry)

        monkeypatch.setattr("capsa.node.targets.update._HELD_PARTS_MAX", 1)
        monkeypatch.setattr(OtherServers, "fetch_parts", write_meanwhile)
        await ann.update(locked=True)
        assert re.match("has the cluster's files as of .*; lacks the changes since", (await shown(ann)).sentence)
        # The newest writes came after the heads were read, so the target's catalogs must not have them.
        assert await ann.recovered() in ann.history[ann.history.index(since) : -3]


def test_steady_writes_on_other_hosts_cause_few_updates(tell):
    @tell
    async def story(ann):
        for _ in range(60):
            await ann.put("busy", at="two", size=300)
            await asyncio.sleep(10)
        assert 2 <= len(states_on(ann.usb)) <= 6
        await follow(ann)
        await ann.check()


# --- removals


@pytest.mark.parametrize("is_bin_emptied", [False, True], ids=["in the bin", "deleted"])
def test_a_file_that_is_removed_during_an_update_is_on_the_target_or_in_none_of_its_catalogs(
    tell, monkeypatch, is_bin_emptied
):
    on_demand_only(monkeypatch)

    @tell
    async def story(ann):
        fetch_parts, rounds = OtherServers.fetch_parts, count(1)

        async def write_meanwhile(self, inquiry):
            if (number := next(rounds)) == 2:
                await ann.remove("brief", at="two")
                await settle()
            await fetch_parts(self, inquiry)
            for name in HOSTS[1:] if is_bin_emptied and number == 2 else ():
                await ann.at(name, lambda home: home.link.ask(EmptyBin()))

        async def put_before_last_round(self, digests):
            await ann.put("brief", at="two", size=4 * LARGE, wait=True)

        monkeypatch.setattr(OtherServers, "fetch_parts", write_meanwhile)
        monkeypatch.setattr(OtherServers, "fetch_releases", put_before_last_round)
        await ann.update(locked=True)
        assert await ann.recovered() == (ann.now if is_bin_emptied else ann.history[-2])


def test_removals_on_other_hosts_free_the_target_only_after_the_period_of_its_bin(tell):
    @tell
    async def story(ann):
        await ann.update()
        before = ann.usb.size
        await ann.remove("two/a", at="three")
        await ann.remove("ann/a", at="two")
        await settle()
        ann.pass_days(1)
        await ann.update(locked=True)
        await ann.update()
        assert ann.usb.size >= before
        await ann.outlast_bin()
        assert (await ann.update()).freed > 7 * LARGE
        await ann.check()


async def free_after_locked_updates(ann):
    """Return the bytes that are freed on the target, if it got no update with keys during the period of its bin."""
    await settle()
    ann.pass_days(1)
    await ann.update(locked=True)
    ann.pass_days(BIN_DAYS + 1)
    freed = (await ann.update()).freed
    ann.pass_days(1)
    return freed + (await ann.update()).freed


@pytest.mark.parametrize("has_laptop", [False, True])
def test_removals_on_other_hosts_reach_the_bin_of_the_target_while_the_keys_are_locked(tell, has_laptop):
    @tell
    async def story(ann):
        if has_laptop:
            ann.add_computer("laptop", capacity=0)
            await settle()
        await ann.update()
        await ann.remove("two/a", at="three")
        await ann.remove("ann/a", at="two")
        assert await free_after_locked_updates(ann) > 7 * LARGE
        await ann.check()


def test_a_new_host_does_not_copy_what_was_removed_before_it_joined(tell, monkeypatch):
    on_demand_only(monkeypatch)

    @tell
    async def story(ann):
        await ann.update()
        await ann.put("large", at="two", size=30 * LARGE, wait=True)
        await ann.remove("large", at="two")
        await settle()
        ann.add_computer("four", is_server=True, capacity=0)
        await settle()
        await ann.add(disk := SimDrive(), at="four")
        assert (await ann.update("four", locked=True)).copied < 30 * LARGE
        await ann.check(disk)


# --- hosts that are off, slow or gone


def test_a_target_gets_the_files_of_a_host_that_is_off_and_names_that_host_until_it_returns(tell):
    @tell
    async def story(ann):
        ann.places.pull(ann.usb)
        await ann.put(*"abcdef", at="two", wait=True)
        await ann.grid.cut_power("two")
        await settle()
        await ann.put("later", at="three", wait=True)
        ann.places.plug(ann.usb, USB)
        assert (await ann.update()).silent_servers == ("two",)
        target = await shown(ann)
        assert (target.current, "has all known files (two did not answer" in target.sentence) == (False, True)
        await ann.check()
        ann.world.network.heal()
        ann.grid.start("two")
        await follow(ann)
        assert "has everything" in (await shown(ann)).sentence


def test_an_update_fails_while_blocks_are_only_on_a_host_that_is_off(tell, monkeypatch):
    on_demand_only(monkeypatch)

    @tell
    async def story(ann):
        await ann.put("lonely", at="two", size=4 * LARGE, copies=0)
        await ann.at("ann", ask_health)
        await ann.grid.cut_power("two")
        await settle()
        [done] = await ann.sync(locked=True)
        assert (done.state, "lacks" in done.failure) == ("failed", True)
        ann.grid.start("two")
        await settle()
        await ann.update(locked=True)
        await ann.check()


def test_a_host_that_stops_answering_during_an_update_is_named_and_asked_again_later(tell, monkeypatch):
    @tell
    async def story(ann):
        fetch_parts, slow = other_servers.fetch_parts, ann.grid.members["two"].device.node

        def time_out(session, *arguments, **options):
            if session.peer.node == slow:
                raise DeadlineError("The node is too slow.")
            return fetch_parts(session, *arguments, **options)

        with monkeypatch.context() as patch:
            patch.setattr(other_servers, "fetch_parts", time_out)
            assert (await ann.update()).silent_servers == ("two",)
            assert "everything" not in (await shown(ann)).sentence
        await follow(ann)
        assert "has everything" in (await shown(ann)).sentence


def test_a_host_without_a_quorum_says_that_its_target_may_lack_files(tell):
    @tell
    async def story(ann):
        await ann.update()
        ann.world.network.partition(["ann"], HOSTS[1:])
        await settle()
        await ann.put("unseen", at="two")
        assert "everything" not in (await shown(ann)).sentence
        [done] = await ann.sync()
        assert (done.state, done.failure) == (
            "failed",
            "usb may lack files of the cluster, because too few of its hosts answer.",
        )
        ann.world.network.heal()
        await follow(ann)
        await ann.check()


def test_a_target_keeps_the_files_of_a_revoked_host(tell):
    @tell
    async def story(ann):
        await ann.grid.cut_power("two")
        await ann.at("ann", revoke, id_of(ann, "two"))
        await ann.put("later", at="three")
        await follow(ann)
        await ann.update()
        await ann.outlast_bin()
        await ann.update()
        assert "has everything" in (await shown(ann)).sentence
        await ann.check()


def test_a_replacement_continues_the_target_without_relying_on_it_for_the_files_of_other_hosts(tell):
    @tell
    async def story(ann):
        await ann.put("small", at="two", size=50_000, copies=0)
        await ann.update()
        await ann.grid.cut_power("ann")
        ann.add_computer("next", via="two", is_server=True)
        await settle()
        await ann.at("next", replace_computer, id_of(ann, "ann"))
        await settle()
        before = await local_size(ann, "next")
        await ann.add(ann.usb, at="next")
        assert (await ann.update("next", locked=True)).copied < LARGE
        assert await local_size(ann, "next") - before < 40_000
        assert "has everything" in (await shown(ann, "next")).sentence
        await ann.check()


def test_a_server_that_has_recovered_a_lost_cluster_backs_all_of_it_up(tell):
    @tell
    async def story(ann):
        await ann.update()
        for name in HOSTS:
            await ann.grid.cut_power(name)
        await ann.recover("new", ann.usb, is_server=True)
        await ann.add(disk := SimDrive(), "/media/second", at="new")
        await ann.update("new", locked=True)
        await ann.check(disk)


# --- targets that are full, pulled or shared


def test_a_full_target_keeps_the_last_backup_of_the_whole_cluster(tell):
    @tell
    async def story(ann):
        await ann.update()
        finished, ann.usb.quota = ann.now, ann.usb.size
        await ann.put("large", at="three", size=20 * LARGE, wait=True)
        await ann.remove("two/a", at="two")
        for _ in range(3):
            assert [one.failure for one in await ann.sync()] == ["usb is full."]
            ann.pass_days(BIN_DAYS + 1)
        assert "everything" not in (await shown(ann)).sentence
        assert await ann.recovered() == finished


def test_a_target_has_the_whole_cluster_before_each_write_of_an_update(tell, monkeypatch):
    on_demand_only(monkeypatch)

    @tell
    async def story(ann):
        await ann.update()
        finished, copies = ann.now, []
        await ann.remove("two/a", at="three")
        await ann.put("new", at="two", wait=True)
        await settle()
        ann.pass_days(1)
        ann.places.on_request = lambda method, name: method in {"put", "delete"} and copies.append(ann.usb.copy())
        await ann.update(locked=True)
        assert copies
        for copy in copies:
            await ann.check(copy, since=finished)


def test_each_of_two_hosts_with_the_same_target_keeps_a_backup_of_the_whole_cluster_there(tell):
    @tell
    async def story(ann):
        await ann.update()
        await ann.add(ann.usb, at="two")
        await ann.remove("ann/a", at="three")
        await ann.put("new", at="three", wait=True)
        await ann.update("two")
        await ann.check()
        for name in [name for name in ann.usb.objects if prefix_of(ann, "ann") in name]:
            del ann.usb.objects[name]
        await ann.check(ann.usb.copy())


# --- which computers count


def test_a_laptop_and_a_cluster_do_not_get_each_other_s_files_on_their_targets(tell):
    @tell
    async def story(ann):
        cluster = ann.now
        ann.add_computer("laptop", capacity=0)
        await settle()
        await ann.put("song", at="laptop", wait=True)
        await ann.add(small := SimDrive(), at="laptop")
        assert (await ann.update("laptop")).lacks_other_computers
        assert (await ann.update()).lacks_other_computers
        assert set((await ann.recovered(small)).files) == {"song"}
        assert await ann.recovered() == cluster


def test_a_file_of_another_host_that_a_laptop_removes_stays_on_the_target_until_the_removal_is_there(tell):
    @tell
    async def story(ann):
        ann.add_computer("laptop", capacity=0)
        await settle()
        await ann.update()
        await ann.remove("two/a", at="laptop")
        assert await free_after_locked_updates(ann) < LARGE
        await ann.outlast_bin()
        assert (await ann.update()).freed > 3 * LARGE
        await ann.check()


@pytest.mark.parametrize("host", ["three", "ann"], ids=["another host", "its own host"])
def test_a_target_keeps_the_whole_cluster_when_a_host_is_no_server_any_more(tell, host):
    @tell
    async def story(ann):
        ann.grid.change(host, is_server=False)
        await ann.restart(host)
        await follow(ann)
        await ann.check()


def test_a_target_gets_the_files_of_a_host_that_announces_no_role_like_the_previous_release(tell, monkeypatch):
    on_demand_only(monkeypatch)

    async def story(ann):
        roles, outdated = Servers.roles, ann.grid.members["three"].device.node
        monkeypatch.setattr(Servers, "roles", lambda self: {**roles(self), outdated: None})
        await ann.update(locked=True)
        await ann.check()

    tell(story, consistency=Consistency.QUORUM)


def test_the_target_of_one_of_two_servers_is_updated_while_the_other_is_off(tell):
    async def story(ann):
        await ann.grid.cut_power("two")
        await settle()
        await ann.put("alone")
        assert (await ann.update()).silent_servers == ("two",)
        await ann.check()

    tell(story, hosts=HOSTS[:2])
