"""Wait until two nodes have met."""

from __future__ import annotations

from tests.frontends.cli.inprocess import run_well
from tests.releases.capsas import until


def meet(home):
    until(lambda: [one["state"] for one in run_well(home, "peers").last["nodes"]] == ["alive"] * 2, "the other node")
