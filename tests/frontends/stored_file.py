"""A file that is stored at a friend's real node."""

from __future__ import annotations

from contextlib import contextmanager

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.frontends.cli.networks import until
from tests.frontends.http.conftest import Site
from tests.node.network import noise

STORED_PATH = "films/Salvē.bin"
DATA = noise(2_500_000)


@contextmanager
def stored_at_a_friends(folder):
    """Yield Ann's site; afterwards kill her node, and have Ben's give back what was stored under `STORED_PATH`."""
    ann, ben = folder / "ann", folder / "ben"
    capsa.create_home(ann, name="Ann", copies=1)
    with NodeProcess.started(ann, "--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0") as node:
        until(lambda: alive(ann) == 1)
        run_well(ben, "join", "--name", "Ben", "--no-passphrase", stdin=run_well(ann, "invite").last["invite"].encode())
        with NodeProcess.started(ben, "--listen", "tcp://127.0.0.1:0", "--http", "off"):
            until(lambda: alive(ann) == 2)
            yield Site(ann, str(node.http))
            run_well(ann, "wait")
            cap = run_well(ann, "share", STORED_PATH).last["cap"]
            node.kill()
            with capsa.Client(ben) as client:
                assert client.read(cap) == DATA


def alive(home):
    """Ask by a process: beside a browser, this one can run no event loop."""
    return sum(node["state"] == "alive" for node in run_well(home, "peers").last["nodes"])
