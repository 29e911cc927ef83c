"""What Prometheus, and whoever restarts a node that cannot serve, see of it."""

from __future__ import annotations

import os
from typing import cast

import pytest
from prometheus_client.parser import text_string_to_metric_families
from starlette.requests import Request

from capsa import AsyncClient
from capsa.api.health.figures import Figures, NodeFigures
from capsa.errors import UnreachableError
from capsa.frontends.http.operations import Call
from capsa.frontends.http.routes.monitoring import get_health, write_metrics
from tests.frontends.http.conftest import Site

FIGURES = Figures(
    "degraded", "", True, 1, 2, 3, 4, 5, 6, 7, 8, 9, (NodeFigures("n", 'B\\e"n\n', "gone", None, 10, 11),), "risk"
)


@pytest.mark.steady
def test_figures_follow_prometheus_rules(site: Site) -> None:
    site.file("PUT", "measured", os.urandom(100_000))
    answer = site.ask("GET", "/metrics", headers={"Authorization": f"Bearer {site.token}"})
    assert answer.headers["content-type"] == "text/plain; version=0.0.4; charset=utf-8"
    told = {family.name: family for family in text_string_to_metric_families(answer.body.decode())}
    assert told["capsa_stored_bytes"].samples[0].value > 100_000
    assert 0 < told["capsa_disk_free_bytes"].samples[0].value < told["capsa_disk_size_bytes"].samples[0].value
    assert {sample.labels["state"]: sample.value for sample in told["capsa_health"].samples}["alone"] == 1
    for family in told.values():
        assert family.documentation
        assert family.name.startswith("capsa_")
        assert all(sample.name.endswith("_total") is (family.type == "counter") for sample in family.samples)
    assert site.ask("GET", "/metrics").status == 401


def test_names_of_nodes_are_quoted() -> None:
    told = {
        family.name: family.samples for family in text_string_to_metric_families(write_metrics(FIGURES, is_ready=False))
    }
    [sent] = told["capsa_sent_bytes"]
    assert (sent.labels, sent.value) == ({"node": "n", "name": 'B\\e"n\n'}, 10)
    assert told["capsa_node_silence_seconds"] == []
    assert [(sample.labels["state"], sample.value) for sample in told["capsa_nodes"]][-1] == ("gone", 1)
    assert told["capsa_disk_full"][0].value == 1
    assert told["capsa_ready"][0].value == 0


@pytest.mark.gate
async def test_a_node_whose_disk_failed_does_not_serve() -> None:
    class Node:
        async def find_failure(self) -> str:
            return "Input/output error."

    call = Call(cast(AsyncClient, Node()), Request({"type": "http"}), None)
    with pytest.raises(UnreachableError, match="Input/output error"):
        await get_health(call)
