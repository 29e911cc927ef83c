"""QUIC, in a network of its own: the package's port mapper sends multicast. It passes the suites of all transports."""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import iroh
import pytest

from capsa.core.keys import Ed25519Key
from capsa.errors import ProtocolError, RefusedError, UnreachableError, UsageError
from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from capsa.net.transports.iroh import ALPN, IrohTransport
from capsa.testing.sessions import SESSION_CHECKS, SessionCheck
from capsa.testing.transports import TRANSPORT_CHECKS, Recorder, TransportCheck, opened
from tests.big.network import wait_for
from tests.homes import stop_all
from tests.net.cast import joined_by_pools
from tests.node.network import PATIENCE_SECONDS, noise, until
from tests.walks.lan import lan
from tests.walks.pages import Line
from tests.walks.walking import walking

pytestmark = [pytest.mark.big, pytest.mark.usefixtures("shared_loopback")]
HERE = "iroh://127.0.0.1:0"
SECRET = bytes(range(32))
FAILING = """
import asyncio
from capsa.net.transports.iroh import bind, load
iroh = load("iroh://192.0.2.1:1")
try:
    asyncio.run(bind(["192.0.2.1:1"], None, ""))
except iroh.IrohError as error:
    print(error.debug_message())
"""


@pytest.mark.parametrize("check", TRANSPORT_CHECKS, ids=lambda check: check.__name__)
async def test_the_transport_keeps_its_contract(check: TransportCheck) -> None:
    await check(IrohTransport(SECRET), HERE)


@pytest.mark.parametrize("check", SESSION_CHECKS, ids=lambda check: check.__name__)
async def test_sessions_keep_their_contract(check: SessionCheck) -> None:
    await check(partial(joined_by_pools, IrohTransport(SECRET), HERE))


async def test_an_address_has_the_key_of_its_device() -> None:
    async with opened(IrohTransport(SECRET), HERE) as first, opened(IrohTransport(SECRET), HERE) as second:
        keys = [server.listener.address.rpartition("/")[2] for server in (first, second)]
    async with opened(IrohTransport(), HERE) as other:
        keys.append(other.listener.address.rpartition("/")[2])
    assert keys[0] == keys[1] != keys[2]


async def test_another_key_is_not_connected_to() -> None:
    other = Ed25519Key(bytes(32)).public.hex()
    async with opened(IrohTransport(SECRET), HERE) as server:
        place = server.listener.address.rpartition("/")[0]
        with pytest.raises(UnreachableError):
            await IrohTransport().dial(f"{place}/{other}", Recorder())
    with pytest.raises(UsageError, match="another node"):
        await IrohTransport(SECRET).listen(f"{HERE}/{other}", Recorder)


@pytest.mark.parametrize(
    ("host", "dialled"), [("127.0.0.1", ["127.0.0.1"]), ("[::1]", ["[::1]"]), ("[::]", ["[::1]", "127.0.0.1"])]
)
async def test_it_listens_where_it_was_told_to(host: str, dialled: list[str]) -> None:
    before = _udp_sockets()
    async with opened(IrohTransport(SECRET), f"iroh://{host}:0") as server:
        told = server.listener.address
        assert told.startswith(f"iroh://{host}:")
        places = {address.partition(":")[0] for address in _udp_sockets() - before}
        assert any(set(place) == {"0"} for place in places) == (host == "[::]")
        for one in dialled:
            here = Recorder()
            (await IrohTransport().dial(told.replace(host, one), here)).close()
            await here.end()


def _udp_sockets() -> set[str]:
    """Local addresses and ports, as the kernel writes them: 0 and 0 stand for all."""
    tables = (Path(f"/proc/net/{name}").read_text().splitlines()[1:] for name in ("udp", "udp6"))
    return {row.split()[1] for rows in tables for row in rows}


async def _until_only_these_are_open(sockets):
    """The package closes its sockets in a thread of its own."""

    async def are_others_closed():
        return _udp_sockets() <= sockets

    await until(are_others_closed)


@pytest.mark.parametrize("ending", ["close", "abort"])
@pytest.mark.parametrize("side", ["client", "server"])
async def test_a_connection_that_has_ended_holds_no_sockets(side, ending):
    async with opened(IrohTransport(SECRET), HERE) as server:
        before, here = _udp_sockets(), Recorder()
        await IrohTransport().dial(server.listener.address, here)
        await here.write(b"here")
        await server.until(lambda: bool(server.accepted and server.accepted[0].data))
        assert _udp_sockets() - before
        getattr((here if side == "client" else server.accepted[0]).connection, ending)()
        await here.end()
        await _until_only_these_are_open(before)


async def test_the_error_of_a_cancelled_dial_holds_no_sockets():
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        silent.setblocking(False)
        before = _udp_sockets()
        address = f"iroh://127.0.0.1:{silent.getsockname()[1]}/{Ed25519Key(SECRET).public.hex()}"
        dial = asyncio.create_task(IrohTransport().dial(address, Recorder()))
        await asyncio.wait_for(asyncio.get_running_loop().sock_recv(silent, 1), PATIENCE_SECONDS)
        dial.cancel()
        with pytest.raises(asyncio.CancelledError) as caught:
            await dial
        await _until_only_these_are_open(before)
        # The error is kept until here, because its traceback is what could hold the sockets.
        del caught


async def test_a_relay_that_is_gone_is_done_without() -> None:
    async with opened(IrohTransport(SECRET), f"{HERE}?relay=http://127.0.0.1:9") as server:
        assert server.listener.address.endswith("?relay=http://127.0.0.1:9")
        here = Recorder()
        await IrohTransport().dial(server.listener.address, here)
        await here.write(b"here")
        await server.until(lambda: bool(server.accepted) and server.accepted[0].data == b"here")
        here.connection.abort()


async def test_a_foreign_address_is_refused() -> None:
    with pytest.raises(RefusedError, match="Cannot assign requested address"):
        await IrohTransport(SECRET).listen("iroh://192.0.2.1:1", Recorder)


@pytest.mark.parametrize("asked", [False, True])
def test_errors_of_the_package_have_a_backtrace_only_if_asked(asked: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """The symbols for one would stay in memory. RUST_BACKTRACE, which people set for panics, is not asking."""
    monkeypatch.setenv("RUST_BACKTRACE", "1")
    monkeypatch.setenv("RUST_LIB_BACKTRACE", "1")
    if not asked:
        monkeypatch.delenv("RUST_LIB_BACKTRACE")
    said = subprocess.run([sys.executable, "-c", FAILING], capture_output=True, text=True, check=True).stdout
    assert "Failed to bind" in said
    assert ("Stack backtrace" in said) == asked


@pytest.mark.parametrize("kind", ["open_uni", "open_bi"])
async def test_a_stranger_has_one_stream(kind: str) -> None:
    """The library would keep a megabyte for each of two hundred."""
    async with opened(IrohTransport(SECRET), HERE) as server:
        builder = iroh.EndpointBuilder()
        builder.apply_minimal()
        stranger = await builder.bind()
        place, _, key = server.listener.address.removeprefix("iroh://").partition("/")
        peer = iroh.EndpointAddr(iroh.EndpointId.from_bytes(bytes.fromhex(key)), None, [place])
        connection = await stranger.connect(peer, ALPN)
        first = await connection.open_uni()
        await first.write_all(b"one")
        await server.until(lambda: bool(server.accepted and server.accepted[0].data))
        second = await getattr(connection, kind)()
        await (second.send() if kind == "open_bi" else second).write_all(b"two")
        await server.until(lambda: server.accepted[0].over)
        assert isinstance(server.accepted[0].error, ProtocolError)
        async with asyncio.timeout(10):
            await connection.closed()
            await stranger.close()


def test_two_nodes_behind_two_routers_need_only_a_relay(tmp_path: Path) -> None:
    """Both have the address 10.0.0.2, and no member can be connected to."""
    files = {"cleo": noise(3_000_000), "eve": noise(300_000)}
    with lan(tmp_path) as street, ExitStack() as stack:
        machines = {name: street.machine_behind_router(name, {}) for name in files}
        command = [*street.machine("relay", {}).within, sys.executable, "-m", "tests.big.iroh_relay", "192.168.1.4"]
        relay = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        assert relay.stdout is not None
        up = f"capsa up --listen 'iroh://0.0.0.0:4747?relay={relay.stdout.readline().strip()}'"
        with walking(machines) as walker:
            walker.set_up(*machines)
            walker.type("cleo", Line("capsa init --name Cleo --copies 1 --no-passphrase", ""))
            walker.type("cleo", Line(up, ""))
            walker.type("cleo", Line("capsa invite > eve.txt", ""))
            walker.carry("eve.txt", "cleo", "eve")
            walker.type("eve", Line("capsa join --name Eve --no-passphrase --invite-file eve.txt", ""))
            walker.type("eve", Line(up, ""))
            walker.type("cleo", Line("capsa peers", "until Eve is alive"))
            for name, other in (("cleo", "eve"), ("eve", "cleo")):
                (machines[name].folder / name).write_bytes(files[name])
                walker.type(name, Line(f"capsa put {name}", ""))
                walker.type(name, Line(f"capsa share {name} > {name}.txt", ""))
                walker.carry(f"{name}.txt", name, other)
                walker.type(other, Line(f"capsa get --cap-file {name}.txt -o {name}", ""))
                assert (machines[other].folder / name).read_bytes() == files[name]


def test_files_come_back_over_quic_after_a_restart(room: Path) -> None:
    ann, ben = room / "ann", room / "ben"
    nodes = []
    listen = ("--listen", "iroh://127.0.0.1:0")
    try:
        run_well(ann, "init", "--name", "ann", "--copies", "1", "--no-passphrase")
        nodes.append(NodeProcess.started(ann, *listen))
        invite = run_well(ann, "invite").last["invite"]
        run_well(ben, "join", "--name", "ben", "--no-passphrase", stdin=invite.encode())
        nodes.append(NodeProcess.started(ben, *listen))
        for turn in ("first", "second"):
            for home in (ann, ben):
                wait_for(home, "peers", lambda told: [line["state"] for line in told["nodes"]] == ["alive"] * 2)
            film, cap, back = room / turn, room / "cap", room / "back"
            film.write_bytes(os.urandom(16 * 1024 * 1024))
            stored = run_well(ann, "put", str(film)).last
            assert stored["copies"]["durable"] == 2
            cap.write_text(stored["cap"])
            run_well(ben, "get", "--cap-file", str(cap), "-o", str(back))
            assert back.read_bytes() == film.read_bytes()
            back.unlink()
            told = run_well(ann, "status").last["listening"]
            stop_all([nodes.pop(0)])
            nodes.insert(0, NodeProcess.started(ann, *listen))
            assert run_well(ann, "status").last["listening"] == told
    finally:
        stop_all(nodes)
