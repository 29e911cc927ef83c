"""Whom newer formats wait for: real nodes of capsa 0.1.0, until they are updated."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.releases.capsas import FIRST, TODAY, released, until
from tests.releases.test_together import Network, mixed_network


def waits_for(network: Network, name: str, *others: str) -> bool:
    return {one["name"] for one in network.ask(name, "status")["waits_for"]} == set(others)


@pytest.mark.full
def test_status_names_the_nodes_of_the_first_release_until_they_are_updated(tmp_path: Path) -> None:
    """One that is away was told of by its last statement, or has made none."""
    first = released(FIRST, tmp_path / "first")
    with mixed_network(tmp_path, TODAY, first) as network:
        until(partial(waits_for, network, "ann", "Ben"), "Ann to wait for Ben alone")
        network.stop("cleo")
        assert waits_for(network, "ann", "Ben")
        network.stop("ben")
        assert waits_for(network, "ann", "Ben")
        network.capsas["ben"] = TODAY
        network.up("ben")
        until(partial(waits_for, network, "ann"), "Ann to wait for nobody")
