"""Racing a node's addresses: the cheapest that works wins, and the others leave nothing."""

from __future__ import annotations

import asyncio

import pytest

from capsa.errors import LostConnectionError, UnreachableError
from capsa.net.base import Connection, Receiver
from capsa.net.dialler import AT_ONCE_MAX, RELAY_SECONDS, SAME_COST_SECONDS, STAGGER_SECONDS, order_addresses
from capsa.net.identity import SharedSecret
from capsa.net.pool import HANDSHAKE_TIMEOUT_SECONDS, Pool
from capsa.net.session import Session
from capsa.platform.machine.own_addresses import HOSTS_MAX
from capsa.testing.sessions import MESSAGES, echo
from capsa.testing.world.loop import run
from tests.net.cast import NETWORK, SECRET, CountedEntropy, device, make_pool, ping, running
from tests.net.memory_network import MemoryConnection, MemoryNetwork

B = device("b").node
TCP, WS, WSS, RELAY = "tcp://b:4747", "ws://b:80/capsa", "wss://b:443/capsa", "relay://c/b"


class SlowNetwork(MemoryNetwork):
    """Takes `seconds` to connect to an address, without end where none are given; notes who was dialled when."""

    def __init__(self, seconds: dict[str, float]) -> None:
        super().__init__()
        self.seconds = seconds
        self.dialled: dict[str, float] = {}
        self.under_way = self.most_under_way = 0

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        self.dialled[address] = asyncio.get_running_loop().time()
        self.under_way += 1
        self.most_under_way = max(self.most_under_way, self.under_way)
        try:
            await asyncio.sleep(self.seconds.get(address, float("inf")))
            connection = await super().dial(f"memory:{address}", receiver)
            assert isinstance(connection, MemoryConnection)
            connection.remote = address
            return connection
        finally:
            self.under_way -= 1


def make_racer(network: SlowNetwork, *schemes: str) -> Pool:
    """Return a pool that dials addresses of all these schemes in one network."""
    identity = SharedSecret(device("a"), NETWORK, SECRET)
    return Pool(dict.fromkeys(schemes, network), identity, echo, entropy=CountedEntropy("a"), messages=MESSAGES)


async def reach(network: SlowNetwork, *addresses: str, times: int = 1) -> list[str]:
    """Have a reach b `times` times by these addresses; return those that it used."""
    used: list[str] = []
    opened: list[Session] = []
    a = make_racer(network, *(address.partition(":")[0] for address in addresses))
    b = make_pool("b", network, on_open=opened.append)
    async with running(a, b):
        for address in network.seconds:
            await b.listen(f"memory:{address}")
        for _ in range(times):
            session = await a.session(B, addresses)
            await ping(session)
            await asyncio.sleep(HANDSHAKE_TIMEOUT_SECONDS)  # whatever was on its way has arrived
            assert not session.closed and not session.retiring
            used.append(session.remote)
            assert len(opened) == len(used), "one session each time"
            assert not network.under_way
            session.close()
            await session.wait_closed()
    return used


@pytest.mark.parametrize(
    ("addresses", "worked", "expected"),
    [
        ([WSS, WS, TCP], None, [TCP, WS, WSS]),
        ([TCP, WS, WSS], WSS, [WSS, TCP, WS]),
        ([RELAY, WSS, TCP], RELAY, [TCP, WSS, RELAY]),
        ([TCP, WS, TCP, WS], None, [TCP, WS]),
        (["tcp://[::1]:1", "tcp://b:1"], "tcp://gone:1", ["tcp://[::1]:1", "tcp://b:1"]),
        ([], None, []),
    ],
)
def test_the_order_of_addresses(addresses: list[str], worked: str | None, expected: list[str]) -> None:
    assert order_addresses(addresses, worked=worked) == expected


def test_former_addresses_come_after_those_of_the_record_and_before_relays() -> None:
    assert order_addresses([RELAY, WSS, TCP, WS], worked=WS, former=[WS, TCP]) == [WSS, WS, TCP, RELAY]


def test_a_node_that_is_no_longer_where_it_says_is_found_where_it_was() -> None:
    async def reach_twice() -> None:
        network = SlowNetwork({TCP: 0.1, WS: 0.1})
        a, b, other = make_racer(network, "tcp"), make_pool("b", network), make_pool("other", network)
        async with running(a, b, other):
            listener = await b.listen(f"memory:{TCP}")
            assert (await a.session(B, [TCP])).remote == TCP
            b.sessions[device("a").node].close()
            await a.sessions[B].wait_closed()
            found = await a.session(B, ["tcp://gone:1"])
            assert found.remote == TCP, "its record does not name this address any more"
            found.close()
            await found.wait_closed()

            await listener.close()
            await other.listen(f"memory:{TCP}")
            for _ in range(2):  # another node answers there: it is not asked again
                dialled = network.dialled.pop(TCP, None)
                with pytest.raises(UnreachableError):
                    await a.session(B, ["tcp://gone:1"])
            assert dialled is not None and TCP not in network.dialled

    run(reach_twice())


def test_a_slow_address_is_joined_by_the_next_and_the_first_session_wins() -> None:
    network = SlowNetwork({TCP: 5.0, WS: 1.0, WSS: 1.0})
    assert run(reach(network, TCP, WSS, WS)) == [WS]
    assert network.dialled == {TCP: 0.0, WS: STAGGER_SECONDS, WSS: 2 * STAGGER_SECONDS}


def test_of_two_that_connect_at_the_same_moment_one_becomes_a_session() -> None:
    network = SlowNetwork({TCP: 1.0, WS: 1.0 - STAGGER_SECONDS, WSS: 1.0 - 2 * STAGGER_SECONDS})
    assert run(reach(network, TCP, WS, WSS)) in ([TCP], [WS], [WSS])


def test_the_cheapest_is_tried_alone_and_then_the_one_that_worked() -> None:
    network = SlowNetwork({WS: 0.1, WSS: 0.1})
    assert run(reach(network, WSS, WS, times=2)) == [WS, WS]
    assert list(network.dialled) == [WS]
    network = SlowNetwork({WSS: 0.1})
    assert run(reach(network, TCP, WSS, times=2)) == [WSS, WSS]
    assert network.dialled[TCP] == 0.0, "not tried again"


def test_silent_addresses_are_tried_a_few_at_once() -> None:
    silent = [f"tcp://[2001:db8::{number}]:4747" for number in range(15)]
    network = SlowNetwork({WS: 0.1})
    assert run(reach(network, *silent, *silent, WS)) == [WS]
    assert network.most_under_way == AT_ONCE_MAX
    assert len(network.dialled) == 16


def test_the_last_address_of_a_computer_does_not_wait_for_the_silent_ones() -> None:
    silent = [f"tcp://10.{number}.0.1:4747" for number in range(HOSTS_MAX - 1)]
    network = SlowNetwork({TCP: 0.1})
    assert run(reach(network, *silent, TCP)) == [TCP]
    assert network.dialled[TCP] < 0.6
    network = SlowNetwork({TCP: 0.1})
    assert run(reach(network, *silent, TCP, times=2)) == [TCP, TCP]
    assert all(network.dialled[address] < 0.6 for address in silent), "the second time, it is dialled alone"


def test_a_member_that_answers_in_place_of_another_is_found_there_later() -> None:
    async def main() -> None:
        network = SlowNetwork({TCP: 0.1})
        a, b = make_racer(network, "tcp"), make_pool("b", network)
        async with running(a, b):
            await b.listen(f"memory:{TCP}")
            with pytest.raises(UnreachableError):
                await a.session(device("c").node, [TCP])
            assert not a.sessions and not b.sessions
            assert (await a.session(B, ["tcp://gone:1"])).remote == TCP

    run(main())


def test_a_slower_address_of_a_node_does_not_replace_the_faster_one() -> None:
    async def main() -> None:
        vpn = "tcp://vpn:4747"
        network = SlowNetwork({TCP: 0.01, vpn: 0.2})
        a, b = make_racer(network, "tcp"), make_pool("b", network)
        async with running(a, b):
            for address in network.seconds:
                await b.listen(f"memory:{address}")
            await asyncio.gather(a.meet(vpn), a.meet(TCP))
            assert a.sessions[B].remote == TCP
            await asyncio.sleep(1)
            assert (await a.meet(vpn)).remote == vpn, "a later dial replaces a session, which may be dead"

    run(main())


def test_a_relay_is_asked_once_no_other_address_answers_and_alone() -> None:
    network = SlowNetwork({RELAY: 1.0, "relay://d/b": 1.0})
    assert run(reach(network, RELAY, "relay://d/b", TCP, WS, times=2)) == [RELAY, RELAY]
    assert network.dialled[RELAY] == max(network.dialled[TCP], network.dialled[WS]) + RELAY_SECONDS
    assert "relay://d/b" not in network.dialled


def test_a_relay_does_not_wait_for_many_silent_addresses() -> None:
    silent = [f"tcp://[2001:db8::{number}]:4747" for number in range(15)]
    network = SlowNetwork({RELAY: 1.0})
    assert run(reach(network, *silent, RELAY)) == [RELAY]
    assert network.dialled[RELAY] == pytest.approx(
        STAGGER_SECONDS + (AT_ONCE_MAX - 2) * SAME_COST_SECONDS + RELAY_SECONDS
    )


def test_no_relay_is_asked_while_an_address_may_still_answer() -> None:
    network = SlowNetwork({WS: RELAY_SECONDS - 0.1, RELAY: 0.0})
    assert run(reach(network, RELAY, TCP, WS)) == [WS]
    assert RELAY not in network.dialled


def test_a_failure_starts_the_next_at_once_and_the_last_one_is_told() -> None:
    async def main() -> None:
        a = make_pool("a", MemoryNetwork())
        async with running(a):
            with pytest.raises(UnreachableError, match="memory:third"):
                await a.session(B, ["memory:first", "memory:second", "memory:third"])
            assert asyncio.get_running_loop().time() == 0.0
            with pytest.raises(UnreachableError, match="No address"):
                await a.session(B, [])

    run(main())


def test_a_dearer_address_of_a_node_that_is_connected_is_not_needed() -> None:
    """Who knows several addresses may not know that they are of one node."""

    async def main() -> None:
        network = SlowNetwork({TCP: 0.1, WS: 0.1, WSS: 0.0})
        a, b = make_racer(network, "tcp", "ws", "wss"), make_pool("b", network)
        async with running(a, b):
            for address in network.seconds:
                await b.listen(f"memory:{address}")
            async with asyncio.TaskGroup() as tasks:
                for address in (WSS, TCP, WS):
                    tasks.create_task(a.meet(address))
            cheapest = a.sessions[B]
            assert cheapest.remote == TCP and not cheapest.retiring
            assert await a.meet(WS) is cheapest
            await ping(cheapest)

    run(main())


@pytest.mark.gate
def test_a_pool_that_ends_at_any_moment_of_a_race_leaves_nothing() -> None:
    async def reached(a: Pool) -> bool:
        try:
            return bool(await a.session(B, [TCP, WS]))
        except LostConnectionError:
            return False

    async def ends_after(turns: int) -> bool:
        """End a pool so many turns after both connections were made; whether it had a session."""
        network = SlowNetwork({TCP: 2 * STAGGER_SECONDS, WS: STAGGER_SECONDS})
        a, b = make_racer(network, "tcp", "ws"), make_pool("b", network)
        async with running(b):
            for address in network.seconds:
                await b.listen(f"memory:{address}")
            async with asyncio.TaskGroup() as tasks:
                owner = tasks.create_task(a.run())
                reaching = tasks.create_task(reached(a))
                await asyncio.sleep(2 * STAGGER_SECONDS)
                for _ in range(turns):
                    await asyncio.sleep(0)
                owner.cancel()
            await asyncio.sleep(1)
            assert not b.sessions and not network.under_way
        return reaching.result()

    ended = [run(ends_after(turns)) for turns in range(40)]
    assert ended == sorted(ended) and set(ended) == {False, True}
