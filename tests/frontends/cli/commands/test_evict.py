"""`evict`, on real nodes."""

from __future__ import annotations

import pytest

from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network


@pytest.mark.steady
def test_an_owner_is_evicted_and_taken_back(network: Network) -> None:
    run_well(network.ann, "put", "-", "--as", "evicted", stdin=b"y" * 100_000)
    ben = network.home("ben")
    try:
        [line] = run_well(ben, "evict", "ann").last["owners"]
        assert line["name"] == "Ann"
        assert run_well(ben, "evict").last["owners"][0]["owner"] == line["owner"]
    finally:
        assert run_well(ben, "evict", "--undo", "Ann").last == {"owners": []}
    own = run(ben, "evict", "Ben")
    assert own.code == 7 and "cannot be evicted" in own.stderr
    assert run(ben, "evict", "Nobody").code == 3
    assert run(ben, "evict", "--undo").code == 2
