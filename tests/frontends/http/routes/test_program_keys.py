"""What a program's key allows through the HTTP API."""

from __future__ import annotations

from base64 import b64encode
from itertools import count

import pytest

from capsa.frontends.http.app import OPERATIONS
from tests.frontends.cli.inprocess import run_well
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.steady

_numbers = count()


def program(site, *options):
    """Return the site as a new key for a new folder sees it, and that folder, beside which lies another."""
    folder, limited = f"in{next(_numbers)}", Site(site.home, site.url)
    limited.key = run_well(site.home, "access", "add", folder, "--folder", folder, *options).last
    limited.token = limited.key["secret"]
    site.file("PUT", f"{folder}-too/k", b"secret")
    return limited, folder


def test_a_program_stores_and_reads_and_learns_no_cap(site):
    mine, folder = program(site)
    stored = mine.file("PUT", f"{folder}/k", b"fresh")
    assert (stored.status, stored.json["new_bytes"], mine.file("GET", f"{folder}/k").body) == (201, 0, b"fresh")
    copied = mine.call("POST", "/copy", {"source": f"{folder}/k", "to": f"{folder}/copy"})
    for answer in (stored, copied, mine.call("GET", "/files"), mine.call("GET", f"/versions/{folder}/k")):
        assert answer.status < 300 and b"capsa-cap" not in answer.body and b"-too" not in answer.body
    for secret, status in ((mine.key["secret"], 200), ("wrong", 401)):
        login = b64encode(f"{mine.key['id']}:{secret}".encode()).decode()
        assert site.ask("GET", "/api/v1/files", None, {"Authorization": f"Basic {login}"}).status == status
    run_well(site.home, "access", "remove", mine.key["id"])
    assert mine.call("GET", "/files").status == 401


def test_a_key_reaches_nothing_outside_its_folder(site):
    mine, folder = program(site, "--can", "read,add,delete")
    mine.file("PUT", inside := f"{folder}/k", b"1")
    outside = f"{folder}-too/k"
    cap = site.call("POST", "/share", {"key": outside}).json["cap"]
    for method, path, body in (
        ("GET", f"/files/{outside}", None),
        ("GET", f"/files/{cap}", None),
        ("GET", f"/files?prefix={folder}-", None),
        ("GET", f"/versions/{outside}", None),
        ("PUT", f"/files/{outside}", b"x"),
        ("DELETE", f"/files/{outside}", None),
        ("POST", "/copy", {"source": outside, "to": f"{folder}/copy"}),
        ("POST", "/copy", {"source": inside, "to": "."}),
        ("POST", "/move", {"source": inside, "to": "elsewhere"}),
    ):
        assert mine.call(method, path, body).status == 403, path
    assert [one["key"] for one in mine.call("GET", "/files?after=a/&delimiter=/").json["files"]] == [inside]
    assert mine.file("GET", f"{folder}/../{outside}").status in (400, 403, 404)


def test_a_key_serves_no_other_route(site):
    mine, _ = program(site, "--can", "read,add,delete")
    routes = {(one.method, one.path.replace(":path", "")) for one in OPERATIONS if "/api/" in one.path}
    headers = {"Authorization": f"Bearer {mine.token}"}
    open_to_keys = ("files", "files/{key}", "versions/{key}", "copy", "move", "openapi.json")
    for method, path in sorted(routes):
        if path.removeprefix("/api/v1/") not in open_to_keys:
            assert site.ask(method, path, None, headers).status == 403, path
    assert len(routes) > 50 and site.ask("GET", "/metrics", None, headers).status == 403


@pytest.mark.safety
def test_an_http_client_without_the_delete_permission_destroys_no_version(site):
    mine, folder = program(site)
    for data in (b"1", b"2"):
        version = mine.file("PUT", path := f"{folder}/k", data).json["version"]
    assert mine.file("DELETE", path, query=f"?version={version}").status == 403
    assert mine.call("POST", "/move", {"source": path, "to": f"{folder}/new"}).status == 403
    assert mine.file("PUT", path, b"3", "?retain=1d").status == 403
    assert mine.file("DELETE", folder, query="?recursive=true").status == 200
    assert (mine.file("GET", path).status, mine.call("GET", "/files").json["files"]) == (404, [])
    assert site.file("GET", path, query=f"?version={version}").body == b"2"
    assert mine.file("PUT", path, b"2").status == 201
    assert len(site.call("GET", f"/versions/{path}").json["versions"]) == 3


def test_a_listing_from_before_its_prefix_stays_in_it(site):
    for path in ("list/a/1", "list/b/1", "list/c/1"):
        site.file("PUT", path, b"1")
    listed = site.call("GET", "/files?prefix=list/c/&delimiter=/&after=list/a/").json
    assert [one["key"] for one in listed["files"]] == ["list/c/1"]
