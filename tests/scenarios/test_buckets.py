"""A network in which one node's store is a bucket."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from capsa.core.bucket.network_state import parse_names
from capsa.core.claims import make_release
from capsa.core.control.commands import EmptyBin, EndClaims
from capsa.core.control.status import Holders
from capsa.stores.bucket.store import BucketStore
from capsa.testing.world.bucket import RequestFault
from tests.scenarios.buckets import scenario
from tests.scenarios.departures import QUICK
from tests.stores.bucket.steps import DAY, always, segments
from tests.variants import few

pytestmark = pytest.mark.gate


@pytest.mark.full
def test_a_bucket_is_asked_for_few_proofs():
    async def main(friends):
        await friends.put("many blocks", 300_000)
        with mock.patch.object(BucketStore, "sample", autospec=True, side_effect=BucketStore.sample) as sampled:
            await asyncio.sleep(3 * QUICK.confirm)
        assert 0 < sampled.call_count <= 4 * 4

    scenario(main)


@pytest.mark.parametrize("seed", few(range(20), 2))
def test_the_power_fails_in_a_put_and_the_clock_jumps(seed):
    async def main(friends):
        host, rng = friends.grid.host("cloud"), friends.world.rng
        host.fail_power_after(rng.randrange(1, 1500))
        while host.running:
            host.clock.offset = rng.choice([0, -40 * DAY, 40 * DAY])
            await friends.put(str(rng.random()))

    scenario(main, seed)


@pytest.mark.full
@pytest.mark.parametrize(
    ("trouble", "seconds"), [(RequestFault.HANGS, 900), pytest.param(RequestFault.BUSY, DAY, marks=pytest.mark.full)]
)
def test_without_its_bucket_a_node_is_offline_and_has_lost_nothing(trouble, seconds):
    async def main(friends):
        friends.bucket.choose_fault = always(trouble)
        assert await friends.put("meanwhile", 3000) == 2
        await asyncio.sleep(800)
        assert [line.name for line in (await friends.status("ann")).away] == ["cloud"]
        cloud = await friends.status("cloud")
        assert "The bucket" in cloud.failure and "went offline" in cloud.bucket.remedy
        await asyncio.sleep(seconds - 800)
        before, friends.bucket.choose_fault = segments(friends.bucket), always(None)
        await friends.grid.wait_replicated("ann", within=600)
        ann, cloud = await friends.status("ann"), await friends.status("cloud")
        assert not (ann.away or ann.distrusted or cloud.missed or cloud.damaged or cloud.failure)
        assert sum(len(data) for name, data in segments(friends.bucket).items() if name not in before) < 30_000

    scenario(main)


@pytest.mark.full
def test_members_and_heads_are_written_after_changes_at_a_bounded_rate():
    async def main(friends):
        def names():
            return parse_names(friends.bucket.objects)

        await asyncio.sleep(400)
        [before] = names()
        for number in range(6):
            await friends.put(f"note {number}", 100)
            await asyncio.sleep(30)
        await asyncio.sleep(400)
        [after] = names()
        assert 1 <= after.number - before.number <= 2
        await friends.grid.host("cloud").restart()
        await asyncio.sleep(700)
        assert names() == [after]

    scenario(main)


def test_deleted_objects_come_back_from_other_holders():
    async def main(friends):
        for name in segments(friends.bucket):
            del friends.bucket.objects[name]
        await friends.grid.host("cloud").restart()
        await asyncio.sleep(300)

    scenario(main)


@pytest.mark.safety
def test_objects_that_a_bucket_has_expired_together_with_its_marker_are_stored_again():
    async def main(friends):
        expired = list(friends.bucket.objects)
        await friends.put("later")
        await asyncio.sleep(600)
        for name in expired:
            del friends.bucket.objects[name]
        await asyncio.sleep(180)

    scenario(main)


@pytest.mark.full
def test_a_node_that_no_member_asks_makes_at_most_1500_requests_a_day():
    async def main(friends):
        for name in ("ann", "ben"):
            await friends.grid.host(name).stop()
        await asyncio.sleep(600)
        friends.bucket.requests.clear()
        await asyncio.sleep(DAY / 8)
        assert friends.bucket.requests.total() <= 1500 / 8

    scenario(main)


@pytest.mark.full
def test_at_its_quota_a_node_stays_and_later_gets_the_rest():
    async def main(friends):
        friends.bucket.quota = 0
        assert await friends.put("more") == 2
        await asyncio.sleep(600)
        assert "quota" in (await friends.status("cloud")).failure and not (await friends.status("ann")).away
        friends.bucket.quota = 10**9
        await friends.grid.wait_replicated("ann", within=1200)

    scenario(main)


@pytest.mark.full
def test_hundreds_of_proofs_come_in_time_from_a_distant_bucket():
    async def main(friends):
        await friends.put("large", 300_000)
        ask = Holders(tuple(friends.promises.blocks))
        reply = await friends.grid.run("ann", lambda client: client.link.ask(ask))
        assert len(ask.ids) > 400 and [len(line.indexes) > 400 for line in reply.nodes] == [True] * 3

    scenario(main)


@pytest.mark.full
def test_a_rebuilt_node_does_not_fetch_what_it_deleted_from_the_bins_of_others():
    async def main(friends):
        grid, host = friends.grid, friends.grid.host("cloud")
        await grid.put("ann", {"gone": friends.world.rng.randbytes(20_000)})

        async def release(client):
            claim = (await (await client.files.catalog.contents()).look_up("gone")).current.claim
            note = make_release(grid.members["ann"].keys.signing, grid.network, [claim])
            await client.link.ask(EndClaims(note.signed))

        await grid.run("ann", release)
        await asyncio.sleep(90)
        assert (await grid.run("cloud", lambda client: client.link.ask(EmptyBin()))).blocks > 20
        await asyncio.sleep(90)
        await host.stop()
        host.disk.replace("store")
        host.start()
        await asyncio.sleep(300)
        assert (await friends.status("cloud")).bucket.usage.uploaded_bytes < 10_000

    scenario(main)
