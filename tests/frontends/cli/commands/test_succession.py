"""`succession`, on real nodes."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network, running_network, until


@pytest.mark.steady
def test_only_who_leads_names_and_only_who_was_named_takes_over(network: Network) -> None:
    ben = network.home("ben")
    refused = run(ben, "succession", "Cleo")
    assert refused.code == 7 and "Only the network's leader, Ann," in refused.stderr
    refused = run(ben, "succession", "--take-over", "--yes")
    assert refused.code == 7 and "allowed nobody to take over" in refused.stderr
    assert run(network.ann, "succession", "Nobody").code == 3
    assert run(network.ann, "succession", "Ben", "--withdraw").code == 2
    assert run_well(network.ann, "succession").last["follower"] is None


@pytest.mark.full
def test_witnesses_without_a_computer_are_replaced(tmp_path: Path) -> None:
    with running_network(tmp_path) as network:
        run_well(network.ann, "succession", "Ben")
        run_well(network.home("cleo"), "leave", "--now", "--yes")
        until(lambda: not all(one["able"] for one in run_well(network.ann, "succession").last["witnesses"]))
        named = run_well(network.ann, "succession", "Ben").last
        assert [(one["name"], one["able"]) for one in named["witnesses"]] == [("Eve", True)]


@pytest.mark.full
def test_a_member_takes_over_and_revokes_the_founder(tmp_path: Path) -> None:
    with running_network(tmp_path) as network:
        ben = network.home("ben")
        named = run_well(network.ann, "succession", "ben").last
        assert named["follower"]["name"] == "Ben" and {one["name"] for one in named["witnesses"]} == {"Cleo", "Eve"}
        until(lambda: run_well(ben, "succession").last["follower"] is not None)
        unasked = run(ben, "succession", "--take-over")
        assert unasked.code == 7 and "--yes" in unasked.stderr
        until(lambda: run_well(ben, "succession", "--take-over", "--yes").last["leader"]["name"] == "Ben")
        assert run_well(ben, "revoke", "Ann", "--yes").last["changed"]
        assert {one["name"] for one in run_well(ben, "members").last["members"]} == {"Ben", "Cleo", "Eve"}
