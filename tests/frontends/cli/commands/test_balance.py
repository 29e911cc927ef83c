"""`balance`: as people read it, and from a real node."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa.api.results import Balance, OwnerBalance
from capsa.frontends.cli.commands.balance import balance_lines
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import Network, start, until_alive


def test_a_balance_has_a_line_for_each_owner() -> None:
    owners = (OwnerBalance("a" * 52, "Ben", 300 * 10**9, 5 * 10**6), OwnerBalance("b" * 52, "", 0, 0, 5, limited=True))
    assert balance_lines(Balance(300 * 10**9, 5 * 10**6, owners)) == [
        "You keep 300 GB for others, others keep 5.0 MB for you.",
        "  Ben           you keep   300 GB, they keep   5.0 MB",
        "  bbbbbbbbbbbb  you keep      0 B, they keep      0 B; they get no more space (limit 5 B)",
    ]


def test_what_is_estimated_is_marked_and_never_called_nothing() -> None:
    def lines(size: int) -> list[str]:
        return balance_lines(Balance(0, size, (OwnerBalance("a" * 52, "Ben", 0, size, estimated=True),)))

    assert "others keep about 5 B" in lines(5)[0] and lines(5)[1].endswith("5 B*") and lines(5)[2].startswith("* ")
    assert "is not known" in lines(0)[0]


@pytest.mark.steady
def test_a_node_tells_its_balance(network: Network) -> None:
    run_well(network.ann, "put", "-", "--as", "balanced", stdin=os.urandom(100_000))
    told = run_well(network.home("ben"), "balance").last
    kept = {line["name"]: line["kept_for"] for line in told["owners"]}
    assert {*kept} == {"Ann", "Cleo", "Eve"} and kept["Ann"] > 100_000
    assert told["kept_for"] == sum(kept.values())
    assert run_well(network.ann, "balance").last["kept_by"] > 200_000


@pytest.mark.full
def test_nobody_has_reached_a_limit_just_because_no_node_runs(tmp_path: Path) -> None:
    ann, ben = tmp_path / "ann", tmp_path / "ben"
    run_well(ann, "init", "--name", "Ann", "--copies", "1")
    with start(ann):
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        with start(ben):
            until_alive(ben, 2)
            run_well(ben, "put", "-", "--as", "film", stdin=os.urandom(100_000))
    [line] = run_well(ann, "balance").last["owners"]
    assert line["kept_for"] > 100_000 and not line["limited"]
