"""The health status and the readiness of a server say what its clients experience."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest

from capsa.api.health.assessment import assess
from capsa.api.home.node_status import ask_status
from capsa.client.scan.jobs import PutOptions
from capsa.core.control.status import DescribeStanding
from capsa.core.health.files import Safety
from capsa.core.health.readiness import Unreadiness, find_unreadiness
from capsa.errors import CapsaError
from capsa.node.copies.audit import Auditor
from capsa.node.copies.replicator import Replicator
from capsa.node.store.refill import Refiller
from capsa.runtime import concurrently
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.wires import Link
from tests.scenarios.server_hosts import run_on_hosts

pytestmark = pytest.mark.full


async def assessment_of(hosts, home):
    return await hosts.command(home, lambda connection: assess(connection, None))


async def status_of(hosts, home):
    return (await assessment_of(hosts, home)).health_status


async def unreadiness_of(hosts):
    async def ask(home):
        standing = await hosts.command(home, lambda connection: connection.link.ask(DescribeStanding()))
        return find_unreadiness(standing, is_locked=False, has_catalog=True)

    return await concurrently(map(ask, hosts.homes))


async def fill(hosts, *homes, share=0.001):
    for home in homes:
        hosts.set_free_space(home, share)
    await asyncio.sleep(2)


@asynccontextmanager
async def steady_writes(hosts, homes):
    """Keep overwriting and deleting objects through these hosts while the block runs."""
    is_done = False

    async def write(home):
        while not is_done:
            await hosts.write(home, f"kept on {home}", 20_000)
            await hosts.write_and_delete(home, f"deleted on {home}")

    for home in homes:
        await hosts.write(home, f"kept on {home}")
    async with asyncio.TaskGroup() as group:
        for home in homes:
            group.create_task(write(home))
        try:
            yield
        finally:
            is_done = True


def add_latency(hosts):
    """Make the writes so slow that polls of the holders meet them halfway."""
    for one, other, seconds in (("a", "b", 0.005), ("a", "c", 0.04), ("b", "c", 0.01)):
        hosts.world.network.set_link(one, other, Link(latency_s=seconds))


def test_the_status_is_green_under_steady_writes_through_all_hosts(tmp_path):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        add_latency(hosts)
        async with steady_writes(hosts, hosts.homes):
            # The first poll of the holders outlasts the status that starts it.
            await concurrently(status_of(hosts, home) for home in hosts.homes)
            await asyncio.sleep(5)
            for home in hosts.homes * 12:
                assessment = await assessment_of(hosts, home)
                assert assessment.health_status.safety is Safety.SAFE, assessment.health_status.sentence
                assert assessment.facts.status.underreplicated == 0
                await asyncio.sleep(0.1)


@pytest.mark.safety
def test_no_host_is_green_while_the_newest_write_lacks_copies(tmp_path, monkeypatch):
    async def make_no_copies(self):
        pass

    monkeypatch.setattr(Replicator, "_complete", make_no_copies)
    # The holders are polled only once, as they are not polled for a while after a slow poll.
    monkeypatch.setattr("capsa.node.copies.census.pause_after_count", lambda seconds: 30.0)

    @run_on_hosts(tmp_path)
    async def story(hosts):
        async with steady_writes(hosts, ["a"]):
            assert {(await status_of(hosts, home)).safety for home in hosts.homes} == {Safety.SAFE}
            await hosts.grid.put("a", {"alone": b"alone" * 1000}, PutOptions(wait=False))
            assert Safety.SAFE not in {(await status_of(hosts, home)).safety for home in hosts.homes}


@pytest.mark.safety
def test_a_host_is_not_green_after_a_loss_of_which_the_writer_does_not_know(tmp_path, monkeypatch):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        await hosts.put("a", "film", 300_000)
        monkeypatch.setattr(Auditor, "on_connected", lambda auditor, node: None)
        monkeypatch.setattr(Refiller, "is_due", AsyncMock(return_value=False))
        await hosts.grid.cut_power("c")
        hosts.host("c").disk = SimDisk(hosts.host("c").entropy)
        hosts.start("c")
        await hosts.settle()
        async with steady_writes(hosts, ["a"]):
            assert "lack copies" in (await status_of(hosts, "b")).sentence


def test_the_status_names_the_full_hosts_while_writes_are_refused(tmp_path):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        await hosts.write("a", "first")
        await fill(hosts, "b", "c")
        with pytest.raises(CapsaError):
            await hosts.write("a", "refused", 300_000)
        status = await status_of(hosts, "a")
        assert status.safety is Safety.RISK
        assert "refuses writes, because no other node takes a copy: there is no space on b" in status.sentence
        await fill(hosts, "b", "c", share=0.9)
        assert await hosts.write("a", "accepted", 300_000) == 3
        await hosts.settle()
        assert (await status_of(hosts, "a")).safety is Safety.SAFE


def test_no_host_says_that_copies_are_being_made_if_no_host_has_space_for_them(tmp_path):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        await fill(hosts, "c")
        assert await hosts.put("a", "film", 300_000) == 2
        await hosts.settle()
        for home, name in (("a", "c"), ("b", "c"), ("c", "this computer")):
            assert f": {name} has no more space" in (await status_of(hosts, home)).sentence


def test_a_full_host_is_ready_only_while_no_other_host_can_store(tmp_path):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        await fill(hosts, "a")
        assert await unreadiness_of(hosts) == [Unreadiness.FULL, None, None]
        await fill(hosts, "b")
        assert await unreadiness_of(hosts) == [None, None, None]
        await fill(hosts, "b", share=0.9)
        assert await unreadiness_of(hosts) == [Unreadiness.FULL, None, None]
        await fill(hosts, "a", share=0.9)
        assert await unreadiness_of(hosts) == [None, None, None]


def test_hosts_that_run_full_together_are_never_all_out_of_service(tmp_path):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        for home in hosts.homes:
            hosts.set_free_space(home, 0.001)
        # A status measures the disk, so each host knows that it is full before it has heard that of the others.
        for home in hosts.homes:
            assert (await hosts.command(home, lambda connection: ask_status(connection.link))).full
        for _ in range(20):
            assert None in await unreadiness_of(hosts)
            await asyncio.sleep(0.1)
