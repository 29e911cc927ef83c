from __future__ import annotations

import pytest

from capsa.frontends.http.routes.catalog import Shared
from capsa.frontends.http.routes.login_links import Code, LoginLink
from capsa.frontends.http.routes.shared import CopyFile, OpenCap
from tests.frontends.http.conftest import Site


@pytest.mark.steady
def test_a_cap_opens_a_file_at_an_address_without_it(site: Site) -> None:
    assert site.file("PUT", "notes/plan.txt", b"hello world").status == 201
    cap = site.call("POST", "/share", {"key": "notes/plan.txt"}).json["cap"]
    file = site.call("POST", "/shared", {"cap": f" {cap}\n"}).json
    assert (file["name"], file["size"], file["media_type"]) == ("plan.txt", 11, "text/plain")
    got = site.call("GET", f"/shared/{file['id']}", Range="bytes=6-")
    assert (got.status, got.body) == (206, b"world")
    assert site.call("POST", "/shared", {"cap": "notes/plan.txt"}).status == 400
    assert site.call("GET", "/shared/unknown").status == 404
    assert site.call("POST", "/copies", {"source": cap, "to": "theirs.txt"}).status == 200
    assert site.file("GET", "theirs.txt").body == b"hello world"
    assert site.call("POST", "/copies", {"source": cap, "to": "theirs.txt", "only_new": True}).status in (409, 412)
    early = site.call("POST", "/copies", {"source": "unknown", "to": "theirs.txt", "only_new": True})
    assert early.status == 412, "it was copied before it was refused"


@pytest.mark.steady
def test_an_old_version_becomes_the_newest(site: Site) -> None:
    for data in (b"one", b"two"):
        assert site.file("PUT", "letter", data).status == 201
    assert site.call("POST", "/copies", {"source": "letter", "version": "1", "to": "letter"}).status == 200
    assert site.file("GET", "letter").body == b"one"
    assert len(site.call("GET", "/versions/letter").json["versions"]) == 3


@pytest.mark.gate
@pytest.mark.parametrize(
    "told",
    [
        OpenCap("a secret"),
        CopyFile("a secret", "copy"),
        Shared("film", "a secret"),
        LoginLink("a secret"),
        Code("a secret"),
    ],
    ids=lambda told: type(told).__name__,
)
def test_secrets_are_in_no_representation(told: object) -> None:
    assert "secret" not in repr(told)
