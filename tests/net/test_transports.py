"""Every transport passes the public suite; and what is particular to each."""

from __future__ import annotations

import asyncio
import errno
import os
import resource
import socket
import stat
from asyncio import constants
from pathlib import Path

import pytest

from capsa.errors import RefusedError, UsageError
from capsa.net.base import Transport
from capsa.net.throttle import limit_transports
from capsa.net.transports.tcp import TcpTransport, format_address, has_host, parse_address
from capsa.net.transports.unix import UnixTransport
from capsa.testing.transports import TRANSPORT_CHECKS, Recorder, TransportCheck, opened, paired
from tests.net.all_transports import TRANSPORTS, TransportMaker
from tests.net.memory_network import MemoryNetwork


def limited(transport: Transport, rate: int) -> Transport:
    return limit_transports({"": transport}, upload=rate, download=rate)[""]


MAKERS: dict[str, TransportMaker] = {
    "memory": lambda folder: (MemoryNetwork(), "memory:server"),
    "unix": lambda folder: (UnixTransport(), f"unix:{folder / 'sock'}"),
    "limited": lambda folder: (limited(TcpTransport(), 200 * 10**6), "tcp://127.0.0.1:0"),
    **TRANSPORTS,
}


@pytest.mark.parametrize("maker", MAKERS.values(), ids=MAKERS)
@pytest.mark.parametrize("check", TRANSPORT_CHECKS, ids=lambda check: check.__name__)
async def test_a_transport_keeps_its_contract(check: TransportCheck, maker: TransportMaker, tmp_path: Path) -> None:
    await check(*maker(tmp_path))


@pytest.mark.parametrize(
    ("address", "host", "port"),
    [
        ("tcp://127.0.0.1:4747", "127.0.0.1", 4747),
        ("tcp://[::1]:0", "::1", 0),
        ("tcp://node.example:1", "node.example", 1),
    ],
)
def test_tcp_addresses(address: str, host: str, port: int) -> None:
    assert parse_address(address) == (host, port)


@pytest.mark.parametrize(
    "address",
    [
        "tcp://host",
        "tcp://:1",
        "tcp://host:70000",
        "tcp://host:x",
        "tcp://a:1/b",
        "tcp://u@a:1",
        "udp://a:1",
        "tcp://[",
    ],
)
def test_malformed_tcp_addresses(address: str) -> None:
    with pytest.raises(UsageError):
        parse_address(address)


def test_a_mapped_ipv4_name_is_printed_as_ipv4() -> None:
    assert format_address(("::ffff:10.0.0.1", 80, 0, 0)) == "tcp://10.0.0.1:80"
    assert format_address(("::1", 80, 0, 0)) == "tcp://[::1]:80"


async def test_a_tcp_listener_names_its_real_port() -> None:
    async with opened(TcpTransport(), "tcp://127.0.0.1:0") as server:
        assert parse_address(server.listener.address)[1] > 0


@pytest.mark.parametrize("scheme", ["tcp", "unix"])
async def test_who_comes_while_descriptors_have_run_out_waits(
    scheme: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The failure is logged once, or twice on Python 3.14, and not as often as connections may wait."""
    told: asyncio.Queue[str] = asyncio.Queue()
    asyncio.get_running_loop().set_exception_handler(lambda _, context: told.put_nowait(context["message"]))
    monkeypatch.setattr(constants, "ACCEPT_RETRY_DELAY", 0.01)
    async with opened(*MAKERS[scheme](tmp_path)) as server:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        name = server.listener.address
        family, where = (
            (socket.AF_INET, parse_address(name)) if scheme == "tcp" else (socket.AF_UNIX, name.removeprefix("unix:"))
        )
        with socket.socket(family) as visitor:
            resource.setrlimit(resource.RLIMIT_NOFILE, (visitor.fileno(), hard))
            try:
                visitor.connect(where)
                async with asyncio.timeout(10):
                    await told.get()
                assert told.qsize() <= 1
            finally:
                resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
            visitor.sendall(b"still there")
            await server.until(lambda: [one.data for one in server.accepted] == [b"still there"])


async def test_a_foreign_address_is_refused() -> None:
    with pytest.raises(RefusedError):
        await TcpTransport().listen("tcp://192.0.2.1:1", Recorder)


async def test_a_socket_file_is_private_and_removed(tmp_path: Path) -> None:
    path = tmp_path / "sock"
    async with opened(UnixTransport(), f"unix:{path}"):
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert not path.exists()


async def test_a_stale_socket_file_is_replaced(tmp_path: Path) -> None:
    path = tmp_path / "sock"
    dead = socket.socket(socket.AF_UNIX)
    dead.bind(str(path))
    dead.close()
    async with paired(UnixTransport(), f"unix:{path}") as (here, there):
        await here.write(b"x")
        await there.until(lambda: there.data == b"x")


async def test_a_socket_file_that_cannot_be_removed_stops_no_closing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(path: Path, missing_ok: bool = False) -> None:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS), str(path))

    path = tmp_path / "sock"
    async with opened(UnixTransport(), f"unix:{path}"):
        monkeypatch.setattr(Path, "unlink", refuse)
    monkeypatch.undo()
    assert path.exists()
    async with opened(UnixTransport(), f"unix:{path}"):
        pass


async def test_a_file_that_is_no_socket_is_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "sock"
    path.write_text("precious")
    with pytest.raises(RefusedError):
        await UnixTransport().listen(f"unix:{path}", Recorder)
    assert path.read_text() == "precious"


async def test_a_path_longer_than_a_socket_address(tmp_path: Path) -> None:
    folder = tmp_path / ("d" * 120)
    folder.mkdir()
    path = folder / "sock"
    assert len(os.fsencode(path)) > 108
    async with paired(UnixTransport(), f"unix:{path}") as (here, there):
        await here.write(b"far down")
        await there.until(lambda: there.data == b"far down")


def test_whether_this_computer_has_an_address() -> None:
    """192.0.2.0/24 is for documentation (RFC 5737); what is no IP address may be here."""
    here = {url: has_host(url) for url in ("tcp://127.0.0.1:1", "ws://192.0.2.1:80", "sim://ann:1", "relay://a/b", "")}
    assert here == dict.fromkeys(here, True) | {"ws://192.0.2.1:80": False}


@pytest.mark.parametrize("turns", range(5))
async def test_a_connection_that_comes_while_its_listener_closes_is_handed_over_or_refused(turns: int) -> None:
    made: list[Recorder] = []

    def accept() -> Recorder:
        made.append(Recorder())
        return made[-1]

    listener = await TcpTransport().listen("tcp://127.0.0.1:0", accept)
    with socket.create_connection(parse_address(listener.address)):
        for _ in range(turns):
            await asyncio.sleep(0)
        await listener.close()
    await asyncio.gather(*(asyncio.all_tasks() - {asyncio.current_task()}))
    for receiver in made:
        assert receiver.connection.remote
        await receiver.end()
