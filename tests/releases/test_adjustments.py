"""A paused node of today beside the nodes of the previous release."""

from __future__ import annotations

import pytest

from tests.machines import battery, write_supplies
from tests.releases.capsas import Capsa, until
from tests.releases.networks import make_file, mixed_network, old  # noqa: F401 - a fixture


@pytest.mark.full
def test_a_released_node_takes_a_paused_holder_neither_for_full_nor_for_lying_nor_for_lost(tmp_path, old):  # noqa: F811
    sysfs = write_supplies(tmp_path / "sys", BAT0=battery(5))
    with mixed_network(tmp_path, old, Capsa("a laptop's", {"SYSFS_PATH": str(sysfs)})) as network:
        assert network.ask("ben", "status")["pause_reason"] == "battery"
        stored = old.run(tmp_path / "ann", "put", make_file(tmp_path / "file", 1))
        assert stored.last["copies"]["durable"] == 2
        status = network.ask("ann", "status")
        assert status["underreplicated"] and status["peers"]["alive"] == 2
        assert not any(map(status.get, ("refusing", "distrusted", "offline")))
        write_supplies(sysfs, BAT0=battery(5, "Charging"))
        until(lambda: not network.ask("ann", "status")["underreplicated"], "the copies that Ben's laptop refused")
