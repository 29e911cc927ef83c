"""Transports of other packages: they work like the built-in ones, and cannot harm those."""

from __future__ import annotations

import asyncio
import sys

import pytest

import capsa
from capsa.api.home.addresses import listen_addresses, peer_addresses
from capsa.api.home.settings import SETTINGS_FILE
from capsa.errors import UsageError
from capsa.net import Peer
from capsa.net.base import Refuser
from capsa.net.transports.table import TransportTable
from capsa.net.transports.tcp import TcpTransport
from tests.net.memory_network import MemoryConnection, MemoryNetwork
from tests.net.mesh.cast import SECRET

TCP = "tcp://127.0.0.1:0"
WORKING = "from tests.net.memory_network import MemoryNetwork as make"


@pytest.fixture
def install(tmp_path, monkeypatch):
    def install(scheme, source, module="plugin_a"):
        (info := tmp_path / module / f"{module}-1.0.dist-info").mkdir(parents=True)
        (info / "entry_points.txt").write_text(f"[capsa.transports]\n{scheme} = {module}:make\n")
        (info.parent / f"{module}.py").write_text(source)
        for _ in range(2):  # as where lib64 is a link to lib
            monkeypatch.syspath_prepend(info.parent)

    yield install
    for module in ("plugin_a", "plugin_b"):
        sys.modules.pop(module, None)


async def listen_as_node(home, **options):
    """Return the addresses that a node listens on."""

    def ready(addresses):
        listening.extend(addresses)
        node.cancel()

    listening = []
    node = asyncio.create_task(capsa.run_node(home, lan=False, ready=ready, **options))
    await asyncio.wait([node])
    return listening if node.cancelled() else node.result()


@pytest.fixture
def home(tmp_path):
    capsa.create_home(tmp_path / "home", copies=0)
    return tmp_path / "home"


async def test_a_plugin_is_imported_at_its_first_use(install):
    install("memory", WORKING)
    install("malformed\nline", "", "plugin_b")
    assert peer_addresses(["MEMORY:///Here"], "--peer") == ("memory:///Here",)
    assert "plugin_a" not in sys.modules
    async with Peer(SECRET, listen="memory://here") as peer:
        assert peer.addresses == ("memory://here",)


def test_no_plugin_replaces_a_built_in_scheme(install):
    install("tcp", WORKING)
    install("unix", WORKING, "plugin_b")
    table = dict(TransportTable())
    assert isinstance(table["tcp"], TcpTransport) and "unix" not in table


@pytest.mark.parametrize(
    "given", [[TcpTransport()], [MemoryNetwork], [MemoryNetwork()] * 2, {"memory": None}, MemoryNetwork()]
)
def test_unusable_transports_are_refused(given):
    with pytest.raises(UsageError):
        Peer(SECRET, transports=given)


@pytest.mark.parametrize(
    ("source", "cause"),
    [
        ("import no_such_package", "no_such_package"),
        ("raise SystemExit(3)", "SystemExit"),
        ("def make(:", "SyntaxError"),
        ("class make: scheme = 'other'", "its scheme is 'other'"),
        ("class make: scheme = 'memory'", "has no attribute"),
    ],
)
async def test_a_broken_plugin_names_its_fault(install, source, cause):
    install("memory", source)
    with pytest.raises(UsageError, match=cause):
        await TransportTable()["memory"].dial("memory://there", Refuser())


@pytest.mark.parametrize("method", ["write", "close", "abort"])
async def test_an_error_of_a_connection_leaves_the_other_transports_working(method, monkeypatch):
    memory = MemoryNetwork()
    async with (
        Peer(SECRET, listen=[TCP, "memory://a"], transports=[memory]) as a,
        Peer(SECRET, listen=[], bootstrap=a.addresses[0]) as b,
    ):
        async with Peer(SECRET, listen=[], bootstrap="memory://a", transports=[memory]):
            await a.wait_for_peers(2)
            monkeypatch.setattr(MemoryConnection, method, None)
        await a.send(b.id, "still here")
        assert (await anext(b.messages())).data == "still here"


async def test_two_packages_with_one_scheme_are_both_named(install):
    install("memory", WORKING)
    install("memory", WORKING, "plugin_b")
    with pytest.raises(UsageError, match="plugin_a and plugin_b"):
        await TransportTable()["memory"].listen("memory://here", Refuser)


@pytest.mark.parametrize("address", ["memory://aa:bb:cc", "memory://[", "unix:///run/x", "pigeon://home"])
def test_an_address_that_other_nodes_could_not_parse_is_refused(address):
    with pytest.raises(UsageError):
        listen_addresses([address], "--listen", {"memory", "unix"})


@pytest.mark.gate
@pytest.mark.parametrize("source", [None, "1 / 0"], ids=["uninstalled", "broken"])
async def test_a_node_keeps_its_other_addresses(home, install, source, caplog):
    if source:
        install("memory", source)
    (home / SETTINGS_FILE).write_text(f'listen = ["memory://here", "{TCP}"]\nadvertise = ["tpc://a:1"]')
    assert [one.partition(":")[0] for one in await listen_as_node(home)] == ["tcp"]
    assert "does not listen on memory://here" in caplog.text
    assert "the settings name tpc://a:1" in caplog.text
    with pytest.raises(UsageError, match="memory://"):
        await listen_as_node(home, listen=["memory://here"])


@pytest.mark.gate
async def test_a_node_takes_a_transport_and_searches_for_no_other(home, monkeypatch):
    monkeypatch.delattr("capsa.net.transports.table.find_plugins")
    assert await listen_as_node(home, listen=["memory://a"], transports=[MemoryNetwork()]) == ["memory://a"]
