"""Each face stores a file with real nodes: it reads the file back, and another member gets it without the owner."""

from __future__ import annotations

from contextlib import contextmanager

import fsspec
import pytest

import capsa
from capsa.faces.cli.demo.processes import NodeProcess, run_well
from tests.faces.cli.networks import until
from tests.faces.http.conftest import Site
from tests.node.network import noise

pytestmark = pytest.mark.steady

KEY = "films/Salvē.bin"
DATA = noise(2_500_000)


@contextmanager
def stored_at_a_friends(folder):
    """Yield Ann's site; afterwards kill her node, and have Ben's give back what was stored under `KEY`."""
    ann, ben = folder / "ann", folder / "ben"
    capsa.create_home(ann, name="Ann", copies=1)
    with NodeProcess.started(ann, "--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0") as node:
        until(lambda: alive(ann) == 1)
        run_well(ben, "join", "--name", "Ben", "--no-passphrase", stdin=run_well(ann, "invite").last["invite"].encode())
        with NodeProcess.started(ben, "--listen", "tcp://127.0.0.1:0", "--http", "off"):
            until(lambda: alive(ann) == 2)
            yield Site(ann, str(node.http))
            run_well(ann, "wait")
            cap = run_well(ann, "share", KEY).last["cap"]
            node.kill()
            with capsa.Client(ben) as client:
                assert client.read(cap) == DATA


def alive(home):
    """Ask by a process: beside a browser, this one can run no event loop."""
    return sum(node["state"] == "alive" for node in run_well(home, "peers").last["nodes"])


def by_commands(site):
    back = site.home.with_name("back")
    run_well(site.home, "put", "-", "--as", KEY, stdin=DATA)
    run_well(site.home, "get", KEY, "-o", str(back))
    return back.read_bytes()


def by_python(site):
    with capsa.Client(site.home) as client:
        client.write(KEY, DATA)
        return client.read(KEY)


def by_http(site):
    assert site.file("PUT", KEY, DATA).status == 201
    return site.file("GET", KEY).body


def by_fsspec(site):
    files = fsspec.filesystem("capsa", home=str(site.home))
    try:
        files.pipe_file(KEY, DATA)
        return files.cat_file(KEY)
    finally:
        files.close()


@pytest.mark.parametrize("round_trip", [by_commands, by_python, by_http, by_fsspec])
def test_a_file_comes_back_and_outlives_its_home(tmp_path, round_trip):
    with stored_at_a_friends(tmp_path) as site:
        assert round_trip(site) == DATA
