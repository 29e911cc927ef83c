"""A host that answers pings, but whose disk hangs or crawls, does not set the pace of writes."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial

import pytest

from capsa.api.files.remove import remove
from capsa.api.health.assessment import assess
from capsa.api.home.node_status import ask_status
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.control.status import Holders
from capsa.core.messages import Sync
from capsa.node.copies.releases import PendingReleases
from capsa.node.members.membership import Members
from capsa.node.settings import Timing
from capsa.runtime import Lane, concurrently, loop_time
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.world.members import Content
from capsa.testing.world.wires import Link
from capsa.testing.world.world import simulate

TIMING = Timing()
DETECTION_SECONDS = TIMING.slow_disk + TIMING.hung_disk + 1
SICKNESSES = {
    "writes hang": lambda host: host.workers.hang(Lane.DISK),
    "everything hangs": lambda host: host.workers.hang(Lane.DISK, Lane.READ, Lane.CARE),
    "crawls": lambda host: setattr(host.disk.faults, "lag_seconds", 1.5),
}


class Hosts(Servers):
    """Hosts of one owner with the timeouts of real nodes, on which programs write as through S3."""

    async def write(self, home, path, size=100_000):
        """Return the outcome of a write, and its seconds."""
        data = self.world.rng.randbytes(size)

        async def put(connection):
            job, options = Job(path, partial(Content, data), size), PutOptions(new_version=True, needs_holder=True)
            files = connection.files()
            files.catalog.needs_holder = True
            return [one async for one in files.put([job], options)]

        began = loop_time()
        [stored] = await self.command(home, put)
        return stored, loop_time() - began

    async def stalled(self, home):
        return [one.name for one in (await self.command(home, lambda one: ask_status(one.link))).stalled]

    async def lacks(self, home, path):
        """Whether a node answers within a minute that a path does not exist."""

        async def look(connection):
            with suppress(TimeoutError):
                async with asyncio.timeout(60):
                    return (await (await connection.contents()).look_up(path)).current is None
            return False

        return await self.command(home, look)


@pytest.fixture
def on_hosts(tmp_path):
    """Runs the function that it decorates in a cluster."""

    def run(names="a b c", *, copies=2):
        def decorate(story):
            async def main(world):
                hosts = Hosts(world, names.split(), copies, tmp_path)
                for home in hosts.homes:
                    hosts.grid.change(home, timing=TIMING)
                await hosts.gather()
                await hosts.write("a", "first")
                try:
                    await story(hosts)
                finally:
                    for home in hosts.homes:
                        hosts.end_disk_fault(home)

            simulate(main, 0)

        return decorate

    return run


@pytest.mark.full
@pytest.mark.parametrize("sickness", SICKNESSES)
def test_a_sick_host_is_passed_over_and_named_and_gets_its_copies_once_it_is_well(on_hosts, sickness):
    @on_hosts()
    async def story(hosts):
        SICKNESSES[sickness](hosts.host("c"))
        stored, seconds = await hosts.write("a", "during")
        assert (stored.error, stored.durable) == (None, 2)
        assert seconds < DETECTION_SECONDS
        # This outlasts every backoff, and makes more requests than a session has slots.
        for number in range(70):
            stored, seconds = await hosts.write("a", f"later {number}", 100)
            assert (stored.error, seconds < 1) == (None, True)
            await asyncio.sleep(1.5)
        assert await hosts.stalled("a") == ["c"]
        assessment = await hosts.command("a", lambda connection: assess(connection, None))
        assert any("hangs or is very slow on c" in one for one in assessment.health_status.reasons)
        hosts.end_disk_fault("c")
        await hosts.grid.wait_replicated("a", within=40)
        assert await hosts.stalled("a") == []
        assert (await hosts.write("a", "after"))[0].durable == 3


@pytest.mark.full
@pytest.mark.parametrize("sickness", SICKNESSES)
def test_a_spare_host_takes_the_copies_of_a_sick_one(on_hosts, sickness):
    @on_hosts("a b c d")
    async def story(hosts):
        SICKNESSES[sickness](hosts.host("c"))
        stored, seconds = await hosts.write("a", "film", 5_000_000)
        assert (stored.error, stored.durable) == (None, 3)
        assert seconds < DETECTION_SECONDS + 1


@pytest.mark.full
def test_unanswered_checks_of_a_hung_host_do_not_use_up_its_session(on_hosts):
    @on_hosts()
    async def story(hosts):
        SICKNESSES["everything hangs"](hosts.host("c"))
        await hosts.write("a", "during", 100)
        await asyncio.sleep(TIMING.transfer)

        async def ask_for_proofs(connection):
            await concurrently(connection.link.ask(Holders((bytes(32),))) for _ in range(40))

        for path in ("one", "two"):
            await hosts.command("a", ask_for_proofs)
            assert (await hosts.write("a", path, 100))[1] < 1


@pytest.mark.full
def test_a_write_takes_a_spare_at_once_when_a_host_was_stopped(on_hosts):
    @on_hosts(copies=1)
    async def story(hosts):
        await hosts.stop("c")
        for number in range(4):
            stored, seconds = await hosts.write("a", f"film {number}", 2_500_000)
            assert (stored.error, stored.durable, seconds < 1) == (None, 2, True)


@pytest.mark.full
def test_a_slow_disk_gets_its_copies_in_the_background(on_hosts):
    @on_hosts()
    async def story(hosts):
        SICKNESSES["crawls"](hosts.host("c"))
        assert (await hosts.write("a", "film"))[0].durable == 2
        await hosts.grid.wait_replicated("a", within=300)
        assert await hosts.stalled("a") == ["c"]


@pytest.mark.full
def test_a_slow_disk_is_waited_for_if_it_is_the_only_one(on_hosts):
    @on_hosts("a b", copies=1)
    async def story(hosts):
        hosts.host("b").disk.faults.lag_seconds = 1.1
        for path in ("one", "two"):
            stored, _ = await hosts.write("a", path)
            assert (stored.error, stored.durable) == (None, 2)
        assert await hosts.stalled("a") == ["b"]


@pytest.mark.full
def test_a_holder_behind_a_slow_connection_is_not_passed_over(on_hosts):
    @on_hosts()
    async def story(hosts):
        hosts.world.network.set_link("a", "c", Link(latency_s=0.6, bandwidth_bytes_per_s=30_000))
        stored, seconds = await hosts.write("a", "film", 600_000)
        assert (stored.error, stored.durable, await hosts.stalled("a")) == (None, 3, [])
        assert seconds > 2 * DETECTION_SECONDS


@pytest.mark.full
@pytest.mark.parametrize("sickness", SICKNESSES)
def test_a_sick_host_never_reads_the_state_before_a_finished_write(on_hosts, monkeypatch, sickness):
    # Only the writer itself may tell the sick host, because nothing waits for gossip.
    monkeypatch.setattr("capsa.node.gossip.gossiper.Gossiper._some_connected", lambda self: [])

    @on_hosts()
    async def story(hosts):
        SICKNESSES[sickness](hosts.host("c"))
        for path in ("one", "two"):
            await hosts.write("a", path, 100)
        assert not await hosts.lacks("c", "two")


def hang_after_the_receipts(hosts, monkeypatch):
    """Let the disk of `b` hang as soon as the next catalog head reaches it."""
    absorb = Members.absorb_in_memory

    async def hang_at_head(self, sync):
        learned = await absorb(self, sync)
        if learned.heads and self._config.name == "b":
            hosts.host("b").workers.hang(Lane.DISK)
        return learned

    monkeypatch.setattr(Members, "absorb_in_memory", hang_at_head)


@pytest.mark.safety
def test_a_write_is_refused_if_its_head_is_only_in_the_memory_of_a_hung_host(on_hosts, monkeypatch):
    @on_hosts("a b", copies=1)
    async def story(hosts):
        hang_after_the_receipts(hosts, monkeypatch)
        stored, _ = await hosts.write("a", "film")
        assert stored.error is not None
        assert await hosts.lacks("a", "film")


@pytest.mark.safety
def test_nothing_is_released_while_the_removal_is_only_in_the_memory_of_a_hung_host(on_hosts, monkeypatch):
    released, release = [], PendingReleases.release

    async def note(self, note):
        released.append(note)
        await release(self, note)

    @on_hosts("a b", copies=1)
    async def story(hosts):
        hang_after_the_receipts(hosts, monkeypatch)
        with monkeypatch.context() as patched:
            patched.setattr(PendingReleases, "release", note)
            await hosts.command("a", partial(remove, path="first", version=None, recursive=False, expected=None))
            await asyncio.sleep(2 * TIMING.transfer)
        assert not released


@pytest.mark.safety
def test_a_hung_host_does_not_send_a_head_that_it_has_not_saved(on_hosts, monkeypatch):
    members = {}
    absorb = Members.absorb_in_memory

    async def remember(self, sync):
        members[self._config.name] = self
        return await absorb(self, sync)

    monkeypatch.setattr(Members, "absorb_in_memory", remember)

    @on_hosts()
    async def story(hosts):
        hosts.host("c").workers.hang(Lane.DISK)
        await hosts.write("a", "film", 100)
        [(newest, _)] = members["c"].own_newest()
        assert newest == members["a"].own_newest()[0][0]
        assert newest.signed not in members["c"].answer(Sync(others=())).heads
        hosts.end_disk_fault("c")
        await asyncio.sleep(1)
        assert newest.signed in members["c"].answer(Sync(others=())).heads
