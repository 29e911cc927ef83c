"""The numbers and durations of requests, as Prometheus reads them."""

from __future__ import annotations

from contextlib import suppress

import pytest
from prometheus_client.parser import text_string_to_metric_families

import capsa
from capsa.api.web.endpoint import read_token
from capsa.frontends.http.routes.monitoring import write_request_metrics
from capsa.frontends.request_metrics import OPERATION, RequestMetrics
from tests.frontends.s3.conftest import ALL, MIB, Program, far_from_aws, up

START = {"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"2")]}
BYTE = {"type": "http.response.body", "body": b"x", "more_body": True}
END = {"type": "http.response.body"}


def samples_in(text, name):
    families = text_string_to_metric_families(text)
    return {tuple(one.labels.values()): one.value for family in families for one in family.samples if one.name == name}


def test_the_buckets_of_a_histogram_are_cumulative_and_include_their_bounds():
    requests = RequestMetrics()
    for status, seconds in [("200", 0.25), ("404", 0.5), ("200", 1000.0)]:
        requests.add("s3", "GetObject", status, seconds)
    text, name = write_request_metrics(requests), "capsa_request_duration_seconds"
    buckets = {labels[-1]: count for labels, count in samples_in(text, f"{name}_bucket").items()}
    assert [buckets[bound] for bound in ("0.1", "0.25", "0.5", "300", "+Inf")] == [0, 1, 2, 2, 3]
    assert samples_in(text, f"{name}_count") == {("s3", "GetObject"): 3}
    assert samples_in(text, f"{name}_sum") == {("s3", "GetObject"): 1000.75}


@pytest.mark.parametrize(
    ("steps", "status"),
    [
        pytest.param([START, END], "200", id="HEAD"),
        pytest.param([START, BYTE, BYTE, "left"], "200", id="the client leaves after the last byte"),
        pytest.param([START, BYTE, "left"], "disconnected", id="the client leaves a download"),
        pytest.param(["left", START | {"status": 400}, END], "disconnected", id="the client leaves an upload"),
        pytest.param([START, BYTE], "aborted", id="the data cannot be read"),
        pytest.param(["crash"], "aborted", id="the application fails"),
    ],
)
async def test_only_a_complete_response_counts_with_its_status(steps, status):
    async def app(scope, receive, send):
        scope[OPERATION] = "GetObject"
        for step in steps:
            if step == "crash":
                raise RuntimeError
            await (receive() if step == "left" else send(step))

    async def receive():
        return {"type": "http.disconnect"}

    async def send(message):
        pass

    requests = RequestMetrics()
    with suppress(RuntimeError):
        await requests.measuring("s3", app)({}, receive, send)
    assert requests.counts == {("s3", "GetObject", status): 1}


@pytest.mark.full
def test_both_ports_report_the_requests_of_all_frontends_without_the_texts_of_clients(tmp_path):
    # Names of buckets in labels flood Prometheus: https://github.com/seaweedfs/seaweedfs/issues/3809
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    with far_from_aws(), up(home, "--dav", "127.0.0.1:0") as node:
        s3 = Program(home, node.s3, "--all-folders", *ALL)
        web, dav = Program(home, node.http, key=s3.key), Program(home, node.dav, key=s3.key)
        token = {"authorization": f"Bearer {read_token(home)}"}
        s3.ask("PUT", "/metrics")
        s3.ask("PUT", "/metrics/k", bytes(MIB))
        s3.ask("PUT", "/metrics/copy", b"", {"x-amz-copy-source": "metrics/k"})
        s3.ask("GET", "/metrics/k")
        assert b"<Key>copy</Key>" in s3.ask("GET", "/metrics").body
        for text in ("one", "two"):
            s3.ask("GET", f"/{text}")
            s3.ask("GET", f"/metrics?{text}")
            s3.send("GET", f"/{text}")
            web.send("GET", f"/api/v1/files/{text}", None, token)
            web.send("GET", f"/api/{text}", None, token)
            dav.send("PROPFIND", f"/{text}")
        dav.send("PURGE", "/")
        web.send("GET", "/healthz")
        s3.send("GET", "/readyz")
        for wrong in ("", "wrong", s3.key["secret"]):
            assert s3.send("GET", "/metrics", None, {"authorization": f"Bearer {wrong}"}).status == 401

        for port in (s3, web):
            assert samples_in(port.send("GET", "/metrics", None, token).body.decode(), "capsa_requests_total") == {
                ("s3", "CreateBucket", "200"): 1,
                ("s3", "PutObject", "200"): 1,
                ("s3", "CopyObject", "200"): 1,
                ("s3", "GetObject", "200"): 1,
                ("s3", "ListObjects", "200"): 1,
                ("s3", "ListObjects", "404"): 2,
                ("s3", "other", "501"): 2,
                ("s3", "other", "403"): 2,
                ("http", "GET /api/v1/files/{key}", "404"): 2,
                ("http", "other", "404"): 2,
                ("dav", "PROPFIND", "401"): 2,
                ("dav", "other", "401"): 1,
            }
        assert s3.send("GET", "/metrics/k", None, token).status == 400
