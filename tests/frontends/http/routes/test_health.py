from __future__ import annotations

from http.client import HTTPConnection

import pytest

from tests.frontends.cli.inprocess import run_well
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.steady


def test_a_file_tells_who_has_it(site: Site) -> None:
    site.file("PUT", "held/by whom?.txt", b"hello")
    told = site.call("GET", "/holders/held/by%20whom%3F.txt").json
    [holder] = told["holders"]
    assert (told["blocks"], holder["blocks"], holder["here"], holder["name"]) == (1, 1, True, "Ann")
    assert site.call("GET", "/holders/nothing").status == 404


def test_files_without_copies_are_never_called_safe(site: Site) -> None:
    site.file("PUT", "alone.txt", b"hello")
    told = site.call("GET", "/health").json
    assert told["files"] >= 1
    assert (told["safety"], told["away"], told["lost"]) == ("risk", 0, 0)
    assert told["sentence"].startswith("Only on this computer")


def test_status_has_the_fields_of_the_command(site: Site) -> None:
    told = site.call("GET", "/status").json
    printed = run_well(site.home, "status").last
    elsewhere = {"bin", "scrub", "keys", "files"}
    assert printed.keys() - elsewhere <= told.keys()
    for name in ("node", "peers", "listening", "reachable", "repair", "waits_for", "version", "router", "paused_until"):
        assert told[name] == printed[name]


def test_followers_learn_that_files_changed(site: Site) -> None:
    connection = HTTPConnection(site.place, timeout=60)
    connection.request("GET", "/api/v1/events", headers={"Authorization": f"Bearer {site.token}"})
    with connection.getresponse() as events:
        lines = [events.readline() for _ in range(5)]
        assert (lines[0], lines[2]) == (b": connected\n", b"event: status\n")
        site.file("PUT", "told.txt", b"hello")
        assert events.readline() == b"event: files\n"
    connection.close()
