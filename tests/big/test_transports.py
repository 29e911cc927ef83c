"""A node that listens on four transports, and members that have one of them each."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.big.network import wait_for
from tests.big.one_transport import SCHEME_VARIABLE
from tests.homes import stop_all

pytestmark = pytest.mark.big
LISTEN = {
    "tcp": "tcp://127.0.0.1:0",
    "ws": "ws://127.0.0.1:0/capsa",
    "http": "http://127.0.0.1:0/capsa",
    "grpc": "grpc://127.0.0.1:0",
}
SIZE = 4 * 1024 * 1024


def test_every_file_comes_back_everywhere_though_each_member_has_another_transport(tmp_path: Path) -> None:
    ann = tmp_path / "ann"
    homes = [ann, *(tmp_path / scheme for scheme in LISTEN)]
    run_well(ann, "init", "--name", "ann", "--copies", str(len(LISTEN)), "--no-passphrase")
    nodes = [NodeProcess.started(ann, *(word for address in LISTEN.values() for word in ("--listen", address)))]
    try:
        for scheme, address in LISTEN.items():
            invite = run_well(ann, "invite").last["invite"]
            run_well(tmp_path / scheme, "join", "--name", scheme, "--no-passphrase", stdin=invite.encode())
            only = {**os.environ, SCHEME_VARIABLE: scheme}
            nodes.append(
                NodeProcess.started(
                    tmp_path / scheme, "--listen", address, environment=only, module="tests.big.one_transport"
                )
            )
        for home in homes:
            wait_for(home, "peers", lambda told: [line["state"] for line in told["nodes"]] == ["alive"] * len(homes))
        for here in homes:
            film, cap = tmp_path / f"{here.name}.film", tmp_path / f"{here.name}.cap"
            film.write_bytes(os.urandom(SIZE))
            stored = run_well(here, "put", str(film)).last
            assert stored["copies"]["durable"] == len(homes)
            cap.write_text(stored["cap"])
            for there in homes:
                back = tmp_path / f"{here.name} at {there.name}"
                run_well(there, "get", "--cap-file", str(cap), "-o", str(back))
                assert back.read_bytes() == film.read_bytes()
    finally:
        stop_all(nodes)
