"""`capsa.local_cluster`, with real nodes."""

from __future__ import annotations

import os
import select
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest

import capsa
from capsa.api.cluster.processes import NodeProcess
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import read_settings
from capsa.errors import RefusedError, UsageError
from tests.frontends.cli.demo.leftovers import processes_in
from tests.frontends.http.conftest import Site
from tests.process_ends import watch_process

pytestmark = pytest.mark.full


@pytest.mark.parametrize(("nodes", "copies"), [(1, 1), (6, 4)])
def test_every_key_works_on_every_node_at_once(nodes, copies):
    with capsa.local_cluster(nodes) as cluster:
        for number, client in enumerate(cluster.clients, 1):
            stored = client.write(f"key{number}", b"%d" % number)
            assert (stored.copies.durable, stored.copies.wanted) == (copies, copies)
            assert {other.read(stored.key) for other in cluster.clients} == {b"%d" % number}
            assert len(read_settings(cluster.home(number)).peers) == (number > 1)


def test_a_read_names_the_nodes_that_do_not_answer():
    with capsa.local_cluster(2) as cluster:
        cluster.client(1).write("key", b"value")
        reader = cluster.client(2)
        assert (reader.read("key"), reader.unanswered) == (b"value", ())
        writer = cluster.client(1).peers()[0]
        cluster.stop(1)
        assert (reader.read("key"), reader.unanswered) == (b"value", (writer.name,))
        cluster.stop(2)
        with NodeProcess.started(cluster.home(2), "--http", "127.0.0.1:0") as node:
            answer = Site(cluster.home(2), str(node.http)).file("GET", "key")
        assert (answer.body, answer.headers["capsa-unanswered"]) == (b"value", writer.node)


def test_nodes_come_back_although_other_programs_took_their_ports():
    with capsa.local_cluster(3) as cluster, ExitStack() as taken:
        ports = [urlsplit(peer.addresses[0]).port for peer in cluster.client(1).peers()]
        cluster.kill(1)
        cluster.client(2).write("missed", b"by node 1")
        cluster.stop(2)
        cluster.kill(3)
        for port in ports:
            taken.enter_context(socket.create_server(("127.0.0.1", port)))
        for node in (3, 1, 2):
            cluster.start(node)
        assert cluster.client(1).read("missed") == b"by node 1"
        for number, client in enumerate(cluster.clients):
            assert client.write(f"key{number}", b"%d" % number).copies.durable == 3


def test_the_users_environment_does_not_reach_the_nodes(tmp_path, monkeypatch):
    for name in ("CAPSA_HOME", "CAPSA_PASSPHRASE", "CAPSA_LOG", "AWS_SECRET_ACCESS_KEY", "DBUS_SESSION_BUS_ADDRESS"):
        monkeypatch.setenv(name, "canary")
    (tmp_path / "msgspec.py").write_text("raise SystemExit")
    monkeypatch.chdir(tmp_path)
    with capsa.local_cluster(1) as cluster:
        cluster.client(1).write("key", b"value")
        assert not cluster.client(1).keys().passphrase
        has_leaked = b"canary" in Path(f"/proc/{DataDirectory.open(cluster.home(1)).holder}/environ").read_bytes()
        assert not has_leaked
    assert [path.name for path in tmp_path.iterdir()] == ["msgspec.py"]


async def test_a_failing_test_leaves_nothing_behind_even_in_an_event_loop():
    with pytest.raises(RefusedError, match="Node 1 is stopped"), capsa.local_cluster(2) as cluster:
        with pytest.raises(UsageError, match="no node '0'"):
            cluster.client(0)
        cluster.stop(1)
        cluster.client(1)
    assert not cluster.folder.exists() and not processes_in(cluster.folder)
    with pytest.raises(UsageError, match="closed"):
        cluster.start(1)


def test_a_killed_program_leaves_nothing_behind(tmp_path):
    code = "import capsa\nwith capsa.local_cluster(2):\n    input('up\\n')"
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", code], env=environment, **pipes) as program:
        assert program.stdout.readline() == b"up\n"
        pids = subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(program.pid)]).split()
        children = [watch_process(int(pid)) for pid in pids]
        program.kill()
    assert len(children) == 3
    for child in children:
        assert select.select([child], [], [], 120)[0]
        os.close(child)
    assert list(tmp_path.iterdir()) == []
