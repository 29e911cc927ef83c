"""Today's questions about the router and the pause, to the running node of a release."""

from __future__ import annotations

import pytest

from capsa import AsyncClient
from capsa.api.home.settings import read_settings
from capsa.errors import UnknownKindError
from tests.machines import battery, write_supplies
from tests.releases.capsas import BEFORE_PACKS, TODAY_IN_PROCESSES, Capsa, until
from tests.releases.networks import make_file, mixed_network, old  # noqa: F401 - a fixture


@pytest.mark.full
@pytest.mark.parametrize("old", BEFORE_PACKS, indirect=True)
async def test_an_old_node_has_neither_and_gets_no_setting_that_it_cannot_read(tmp_path, old):  # noqa: F811
    with mixed_network(tmp_path, TODAY_IN_PROCESSES, old):
        status = TODAY_IN_PROCESSES.ask(tmp_path / "ben", "status")
        assert (status["router"]["state"], status["paused_until"]) == ("off", None)
        async with AsyncClient(tmp_path / "ann") as ann, AsyncClient(tmp_path / "ben") as ben:
            assert len(await ann.use_card(await ben.card())) == 2
            with pytest.raises(UnknownKindError, match="older"):
                await ben.set_router(map_port=False)
        assert read_settings(tmp_path / "ben").map_port is None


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
