"""Fixtures of a web UI and of a second member."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.frontends.http.conftest import Site


@pytest.fixture
def partner():
    """What ends Ben's node."""
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def site(tmp_path, partner):
    ann, ben = tmp_path / "ann", tmp_path / "ben"
    run_well(ann, "init", "--no-passphrase", "--name", "Ann", "--copies", "1")
    with NodeProcess.started(ann, "--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0") as node:
        run_well(ben, "join", "--no-passphrase", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        partner.enter_context(NodeProcess.started(ben, "--listen", "none", "--http", "off"))
        yield Site(ann, str(node.http))
