"""A drill beside the nodes of a release, and under one."""

from __future__ import annotations

import pytest

from tests.frontends.cli.inprocess import run_well
from tests.releases.capsas import TODAY
from tests.releases.networks import make_file, mixed_network, old  # noqa: F401 - a fixture


@pytest.mark.full
def test_an_old_holder_serves_a_drill_and_so_does_an_old_node_at_home(tmp_path, old):  # noqa: F811
    with mixed_network(tmp_path, TODAY, old) as network:
        network.put("ann", make_file(tmp_path / "film", 1))
        network.put("ben", tmp_path / "film")
        network.stop("cleo")
        assert network.ask("ann", "drill")["outcome"] == "passed"
        assert TODAY.ask(tmp_path / "ben", "drill")["outcome"] == "passed"


@pytest.mark.full
def test_an_old_holder_serves_a_drill_right_after_a_new_secret_and_a_garbage_collection(tmp_path, old):  # noqa: F811
    with mixed_network(tmp_path, TODAY, old) as network:
        network.put("ann", make_file(tmp_path / "film", 1, 1000))
        network.stop("cleo")
        run_well(tmp_path / "ann", "rotate")
        run_well(tmp_path / "ann", "bin", "empty")
        assert run_well(tmp_path / "ann", "drill").last["outcome"] == "passed"
