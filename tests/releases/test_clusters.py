"""A released computer and one of today, which have the same owner and write the same path."""

from __future__ import annotations

import pytest

from tests.homes import stop_all
from tests.releases.capsas import PREVIOUS, TODAY, released
from tests.releases.networks import Network


@pytest.mark.big
def test_writes_in_turn_are_read_by_both_counted_and_no_conflict(tmp_path):
    network, plan = Network(tmp_path), tmp_path / "plan"
    try:
        network.capsas |= {"ann": released(PREVIOUS), "laptop": TODAY}
        (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
        network.up("ann")
        network.ask("laptop", "recover", network.ask("ann", "card")["card"], "--phrase-file", tmp_path / "phrase")
        network.up("laptop")
        network.meet()
        for size, (writer, reader) in enumerate([("ann", "laptop"), ("laptop", "ann"), ("ann", "laptop")], 1):
            plan.write_text("x" * size)
            network.ask(writer, "put", plan, "--as", "plan", "--new-version")
            listed = network.ask(reader, "ls")
            assert (listed["size"], listed.get("conflict")) == (size, None)
        network.ask("laptop", "wait")
        assert network.ask("laptop", "ls")["copies"] == {"durable": 2, "wanted": 2, "offline": 0}
    finally:
        stop_all(list(network.nodes.values()))
