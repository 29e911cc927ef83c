"""Requests on a slow connection time out on silence, not on duration, and an outage during a task is waited out."""

from __future__ import annotations

import asyncio

import pytest

from capsa.runtime import concurrently, loop_time
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ObjectInfo
from capsa.stores.bucket.pacing import OUTAGE_SECONDS, RATE_MIN, SILENCE_SECONDS, Pacer, current_attempt
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.directory import OutOfReachError
from capsa.testing.world.bucket import SimBandwidth
from capsa.testing.world.sources import SeededEntropy, VirtualClock
from capsa.testing.world.world import simulate

MEGABIT = 125_000
MIB = 1024 * 1024


class Server:
    """A remote target that, like S3, shows the progress of downloads only. It keeps no data."""

    location = "server"
    page_size = 1000
    billed_days_min = 0

    def __init__(self, rate):
        self.pacer = Pacer(shows_downloads=True, is_remote_target=True)
        self.bandwidth = SimBandwidth(rate)
        self.latency_s = 0.1
        self.failures = {}
        """The error for each name; that for "" applies to all. None stands for a request that hangs."""
        self.calls = self.running = self.running_max = 0

    async def _answer(self, name, size, on_progress=lambda size: None):
        self.calls += 1
        self.running += 1
        self.running_max = max(self.running_max, self.running)
        try:
            await asyncio.sleep(self.latency_s)
            for failing in {"", name} & self.failures.keys():
                if self.failures[failing] is None:
                    await asyncio.Event().wait()
                raise self.failures[failing]
            await self.bandwidth.carry(size, on_progress)
        finally:
            self.running -= 1

    async def get(self, name, start, stop):
        await self._answer(name, stop - start, current_attempt().note_progress)
        return b"", ObjectInfo(name, stop, "")

    async def put(self, name, pieces):
        await self._answer(name, sum(map(len, pieces)))
        return ""

    async def page(self, folder, after):
        await self._answer(folder, 100)
        return []


def run(story, rate=MEGABIT):
    async def main(world):
        server = Server(rate)
        await story(server, Requests(server, VirtualClock(), SeededEntropy(0, "pauses")))

    simulate(main, 0)


async def seconds_until_failure(request):
    began = loop_time()
    with pytest.raises(BucketError):
        await request
    return loop_time() - began


@pytest.mark.parametrize(("rate", "size"), [(MEGABIT, MIB), (2 * RATE_MIN, MIB // 8)])
def test_parallel_downloads_cross_a_slow_connection_once(rate, size):
    async def story(server, requests):
        await concurrently(requests.get(str(number), 0, size) for number in range(32))
        assert server.bandwidth.carried == 32 * size

    run(story, rate)


def test_parallel_uploads_whose_progress_is_hidden_cross_a_slow_connection_once():
    async def story(server, requests):
        await concurrently(requests.send(str(number), [bytes(MIB)] * 16) for number in range(3))
        assert server.bandwidth.carried == pytest.approx(48 * MIB, rel=0.001)

    run(story)


def test_a_hidden_upload_gets_more_time_until_it_fits_and_the_next_one_gets_that_time_at_once():
    async def story(server, requests):
        await requests.send("first", [bytes(MIB)])
        before = server.bandwidth.carried
        await requests.send("second", [bytes(MIB)])
        assert server.bandwidth.carried - before == pytest.approx(MIB, rel=0.001)

    run(story, 2 * RATE_MIN)


def test_a_trickle_below_the_minimum_rate_is_given_up():
    async def story(server, requests):
        assert await seconds_until_failure(requests.get("large", 0, 64 * MIB)) < 8 * SILENCE_SECONDS

    run(story, RATE_MIN / 4)


def test_fewer_transfers_run_at_once_on_a_slow_connection_and_more_when_it_is_fast_again():
    async def story(server, requests):
        async def count_parallel():
            await concurrently(requests.get(str(number), 0, MIB) for number in range(40))
            server.running_max = 0
            await concurrently(requests.get(str(number), 0, MIB) for number in range(16))
            return server.running_max

        assert await count_parallel() == 2
        server.bandwidth.rate, server.latency_s = 1000 * MEGABIT, 2.0
        assert await count_parallel() == 16

    run(story)


def test_a_small_request_does_not_wait_behind_bulk_transfers():
    async def story(server, requests):
        bulk = asyncio.create_task(concurrently(requests.get(str(number), 0, MIB) for number in range(20)))
        await asyncio.sleep(1)
        await requests.look_up("marker")
        assert server.bandwidth.carried < MIB
        await bulk

    run(story)


def test_one_stuck_download_is_repeated_although_others_progress():
    async def story(server, requests):
        server.failures["stuck"] = None
        other = asyncio.create_task(requests.get("other", 0, 16 * MIB))
        asyncio.get_running_loop().call_later(1, server.failures.clear)
        await requests.get("stuck", 0, MIB)
        assert not other.done()
        await other

    run(story)


@pytest.mark.parametrize("failure", [OutOfReachError(), BucketError("Lost."), None], ids=["refused", "lost", "silent"])
def test_an_outage_of_two_minutes_during_a_task_is_waited_out_and_a_longer_one_is_not(failure):
    async def story(server, requests):
        await requests.look_up("descriptor")
        server.failures[""] = failure
        asyncio.get_running_loop().call_later(120, server.failures.clear)
        downloads = asyncio.create_task(concurrently(requests.get(str(number), 0, MIB) for number in range(12)))
        await asyncio.sleep(100)
        assert server.pacer.outage_began is not None
        await downloads
        assert server.pacer.outage_began is None

        server.failures[""] = failure
        assert OUTAGE_SECONDS <= await seconds_until_failure(requests.look_up("next")) < OUTAGE_SECONDS + 60
        assert await seconds_until_failure(requests.look_up("after that")) < 90

    run(story)


def test_a_server_that_is_absent_at_the_start_is_asked_once():
    async def story(server, requests):
        server.failures[""] = OutOfReachError()
        await seconds_until_failure(requests.look_up("descriptor"))
        assert server.calls == 1

    run(story)


@pytest.mark.parametrize("failure", [BucketError("Failure."), BucketRefusedError("Denied.")])
def test_one_failing_object_on_a_server_that_answers_is_no_outage(failure):
    async def story(server, requests):
        await requests.look_up("descriptor")
        server.failures["bad"] = failure
        assert await seconds_until_failure(requests.get("bad", 0, MIB)) < 10

    run(story)


def test_an_outage_during_a_hidden_upload_is_noticed_long_before_its_deadline():
    async def story(server, requests):
        await requests.look_up("descriptor")
        server.failures[""] = None
        upload = asyncio.create_task(seconds_until_failure(requests.send("large", [bytes(MIB)] * 16)))
        await asyncio.sleep(2 * SILENCE_SECONDS)
        assert server.pacer.outage_began is not None
        assert await upload < OUTAGE_SECONDS + 3 * SILENCE_SECONDS

    run(story)
