"""A server that falls silent holds up the requests on the other servers for a few seconds at most."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.home.node_status import ask_status
from capsa.core.control.catalog import Gather
from capsa.core.control.commands import StoreBlocks
from capsa.core.ids import block_id
from capsa.node.quorum.turns import Turns
from capsa.runtime import concurrently, loop_time
from capsa.testing.world.wires import Link
from tests.scenarios.server_hosts import run_on_hosts
from tests.variants import few

PAUSE_SECONDS_MAX = 5.0
"""The longest pause of a request, in virtual time."""


async def seconds_of(request):
    began = loop_time()
    await request
    return loop_time() - began


@pytest.mark.gate
@pytest.mark.parametrize(
    "case",
    few(
        {
            f"{request}, host {place} of {names}, {copies} copies": (request, place, names, copies)
            for names, copies in (("a b c", 2), ("a b c", 1), ("a b c d e", 2))
            for place in (0, 2)
            for request in ("write", "put", "write_and_delete", "read_all")
        }
    ),
)
def test_no_request_waits_long_for_a_silent_server(tmp_path, case):
    request_name, place, names, copies = case

    @run_on_hosts(tmp_path, names, copies=copies)
    async def story(hosts):
        for home in hosts.homes:
            await hosts.put(home, f"of {home}", 300_000)
        hosts.split(silent := hosts.in_queue_order()[place])

        async def longest_wait(home):
            # The requests go on until the session has ended, and the silent server has been dialled in vain.
            waits = []
            for number in range(8):
                waits.append(await seconds_of(getattr(hosts, request_name)(home, f"{home} {number}")))
                await asyncio.sleep(2.5)
            return max(waits)

        assert max(await concurrently(map(longest_wait, sorted(set(hosts.homes) - {silent})))) < PAUSE_SECONDS_MAX


@pytest.mark.gate
@pytest.mark.parametrize("waiter_place", few([0, 1]))
def test_the_turn_of_a_silent_server_ends(tmp_path, monkeypatch, waiter_place):
    take = Turns.take

    @run_on_hosts(tmp_path)
    async def story(hosts):
        silent = hosts.in_queue_order()[2]
        has_turn = asyncio.Event()

        async def fall_silent_in_a_long_turn(self, failures):
            if self._config.name != silent:
                return await take(self, failures)
            turn = await take(self, failures + 4)
            hosts.split(silent)
            has_turn.set()
            return turn

        monkeypatch.setattr(Turns, "take", fall_silent_in_a_long_turn)
        doomed = asyncio.create_task(hosts.write(silent, "doomed"))
        await has_turn.wait()
        seconds = await seconds_of(hosts.write(hosts.in_queue_order()[waiter_place], "next"))
        await asyncio.gather(doomed, return_exceptions=True)
        assert seconds < PAUSE_SECONDS_MAX


@pytest.mark.gate
def test_a_server_that_is_heard_again_gets_its_missing_copies_and_new_ones(tmp_path):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        hosts.split("c")
        assert await hosts.write("a", "during") == 2
        hosts.split()
        await hosts.grid.wait_replicated("a", within=8)
        assert await hosts.write("a", "after") == 3
        assert not (await hosts.command("a", lambda connection: ask_status(connection.link))).stalled


@pytest.mark.full
@pytest.mark.parametrize("link", [Link(latency_s=0.6, bandwidth_bytes_per_s=30_000), Link(latency_s=0.15)])
def test_a_server_behind_a_slow_connection_is_not_passed_over(tmp_path, link):
    @run_on_hosts(tmp_path)
    async def story(hosts):
        hosts.world.network.set_link("a", "c", link)
        assert await hosts.put("a", "film", 600_000) == 3


@pytest.mark.safety
def test_a_write_waits_for_a_silent_server_that_is_the_only_possible_holder(tmp_path):
    @run_on_hosts(tmp_path, "a b", copies=1)
    async def story(hosts):
        hosts.split("b")
        asyncio.get_running_loop().call_later(PAUSE_SECONDS_MAX, hosts.split)
        assert await hosts.put("a", "film", 600_000) == 2


@pytest.mark.gate
@pytest.mark.parametrize("holders", ["b c", "c"])
def test_a_search_for_blocks_waits_for_a_silent_server_only_if_no_other_has_them(tmp_path, monkeypatch, holders):
    async def find_none(self, blocks):
        return {}

    # This is what happens if the first holder in placement order lacks the blocks.
    monkeypatch.setattr("capsa.node.blocks.fetcher.Fetcher.fetch_several", find_none)
    data = b"a page of the catalog"
    store = StoreBlocks(bytes(range(16)), 0, (block_id(data),), (len(data),), spread=False)

    @run_on_hosts(tmp_path)
    async def story(hosts):
        for home in holders.split():
            await hosts.command(home, lambda connection: connection.link.ask(store, [data]))
        hosts.split("c")
        asyncio.get_running_loop().call_later(PAUSE_SECONDS_MAX, hosts.split)
        began = loop_time()
        gathered = await hosts.command("a", lambda connection: connection.link.ask(Gather(store.ids)))
        assert not gathered.missing
        assert (loop_time() - began < PAUSE_SECONDS_MAX) == ("b" in holders)
