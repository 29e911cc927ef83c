"""The examples of the peer-to-peer library run as they are."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.releases.capsas import PREVIOUS, TODAY, Capsa, released
from tests.walks.pages import ROOT, example

CHAT, TRANSPORT = ROOT / "examples" / "chat.py", ROOT / "examples" / "unix_transport"
pytestmark = pytest.mark.steady


def python(*words):
    return subprocess.run([sys.executable, *words], check=True, stdout=subprocess.PIPE, text=True, timeout=300).stdout


def test_the_library_loads_nothing_of_the_file_store():
    loaded = python("-c", "import sys; from capsa.net import *; print(*sys.modules)").split()
    assert "capsa.net.mesh.peer" in loaded
    assert not {"capsa.api", "capsa.client", "capsa.node", "capsa.stores"}.intersection(loaded)


def test_three_peers_chat():
    def say(process, text):
        print(text, file=process.stdin, flush=True)
        return int(process.stdout.readline().split()[-1])

    assert len(CHAT.read_text().splitlines()) <= 25
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    environment, chats, known = {**os.environ, "CHAT_SECRET": "only for this test"}, [], []
    with ExitStack() as running:
        for name in ("Ann", "Ben", "Cleo"):
            command = [sys.executable, "-uWerror", CHAT, name, *known]
            chats.append(running.enter_context(subprocess.Popen(command, env=environment, **options)))
            known = chats[-1].stdout.readline().split()[-1:]
        ann, ben, cleo = chats
        while (listeners := say(cleo, "Salve!")) < 2:  # until gossip has brought Ann's address
            if listeners:
                ben.stdout.readline()
        assert ann.stdout.readline() == ben.stdout.readline() == "Cleo: 'Salve!'\n"
    assert [chat.returncode for chat in chats] == [0, 0, 0]


def test_the_transport_passes_the_conformance_tests():
    assert "passed: check_a_cancelled_dial" in python("-BWerror", TRANSPORT / "check.py")
    assert example("entry point of a transport") in (TRANSPORT / "pyproject.toml").read_text()


@pytest.fixture(scope="module")
def with_plugin(tmp_path_factory):
    folder = tmp_path_factory.mktemp("plugin")
    source = shutil.copytree(TRANSPORT, folder / "source")
    python("-m", "pip", "install", "--quiet", "--target", folder / "installed", source)
    return Capsa("with the plug-in", {"PYTHONPATH": str(folder / "installed")})


@pytest.mark.big
@pytest.mark.parametrize("bens", ["with the plug-in", "without it", PREVIOUS])
def test_two_nodes_exchange_a_file(tmp_path, with_plugin, bens):
    """With the plug-in, the nodes have no other transport. Without it, Ben uses Ann's second address."""
    other = {"with the plug-in": with_plugin, "without it": TODAY}.get(bens) or released(bens)
    ann, ben, film = tmp_path / "ann", tmp_path / "ben", tmp_path / "film"
    film.write_bytes(os.urandom(3_000_000))
    with tempfile.TemporaryDirectory() as sockets, ExitStack() as nodes:  # the path of a socket must be short
        with_plugin.ask(ann, "init", "--copies", "1", "--no-passphrase")
        second = [] if other is with_plugin else ["--listen", "tcp://127.0.0.1:0"]
        nodes.callback(with_plugin.up(ann, *second, listen=f"uds://{Path(sockets, 'ann')}").stop)
        (invite := tmp_path / "invite").write_text(with_plugin.ask(ann, "invite")["invite"])
        other.ask(ben, "join", "--no-passphrase", "--invite-file", invite)
        other.ask(ben, "put", film)  # it fails unless Ann gets a copy
        nodes.callback(other.up(ben, listen="none" if second else f"uds://{Path(sockets, 'ben')}").stop)
        film.write_bytes(os.urandom(3_000_000))
        with_plugin.ask(ann, "put", film, "--copies", "0")
        other.ask(ben, "get", with_plugin.ask(ann, "share", "film")["cap"], "-o", tmp_path / "out")
    assert (tmp_path / "out").read_bytes() == film.read_bytes()


@pytest.mark.big
def test_join_and_doctor_name_a_missing_plugin(tmp_path, with_plugin):
    ann, ben, invite = tmp_path / "ann", tmp_path / "ben", tmp_path / "invite"
    with_plugin.ask(ann, "init", "--no-passphrase")
    with tempfile.TemporaryDirectory() as sockets, with_plugin.up(ann, listen=f"uds://{sockets}/ann"):
        invite.write_text(with_plugin.ask(ann, "invite")["invite"])
        assert "need a plug-in" in TODAY.run(ben, "join", "--no-passphrase", "--invite-file", invite).stderr
        with_plugin.up(ben).stop()
        with_plugin.run(ben, "put", invite)
        for home in (ann, ben):
            findings = str(TODAY.run(home, "doctor").documents)
            assert "plug-in" in findings and "Another program" not in findings
