"""The routes for albums and thumbnails."""

from __future__ import annotations

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.http.conftest import Site
from tests.photos import colour_of, opened, photo, quarters, saved
from tests.releases.capsas import until

pytestmark = pytest.mark.steady


@pytest.mark.parametrize("name", ["save", "search"])
def test_an_album_is_published_saved_and_ended_though_a_route_has_its_name(site, name):
    site.file("PUT", f"{name}/a.jpg", photo("red"))
    album = site.call("POST", "/albums", {"key": name}).json
    assert site.call("GET", "/albums").json == {"albums": [{**album, "path": f"@Ann/{name}", "own": True}]}
    [file] = site.call("GET", f"/files?prefix=@Ann/{name}/&delimiter=/").json["files"]
    assert site.file("GET", file["key"]).body == photo("red")
    assert colour_of(site.call("GET", f"/thumbnails/{file['key']}?version={file['version']}").body) == "red"
    assert site.call("POST", "/albums/save", {"source": album["path"], "to": "copy"}).json == {"files": 1}
    assert site.call("GET", "/thumbnails/copy/a.jpg?large=true").status == 200, "the album is the owner's own"
    assert site.call("POST", "/copies", {"source": file["key"], "to": "unmarked.jpg"}).status == 404
    assert site.call("POST", "/albums", {"key": "copy", "name": name}).status == 409
    assert site.call("GET", "/albums/search?text=jpg").json["files"] == []
    assert [site.call("DELETE", f"/albums/{name}").status for _ in range(2)] == [204, 404]


def test_the_copy_of_a_shared_photo_is_not_decoded(site):
    with capsa.Client(site.home) as client:
        cap = client.write("shared.jpg", photo("black")).cap
    assert site.call("POST", "/copies", {"source": cap, "to": "kept.jpg"}).status == 200
    assert site.file("GET", "kept.jpg").body == photo("black")
    assert site.call("GET", "/thumbnails/kept.jpg?large=true").status == 404


def test_browsers_keep_only_the_picture_of_a_fixed_version(site):
    version = site.file("PUT", "scan.tif", saved(quarters((2000, 1000)), "TIFF")).json["version"]
    for query, kept in (("", False), ("?version=1", False), (f"?version={version}", True)):
        headers = site.call("GET", f"/thumbnails/scan.tif{query}").headers
        assert (headers["content-type"], "immutable" in headers["cache-control"]) == ("image/webp", kept)
    assert opened(site.call("GET", "/thumbnails/scan.tif?large=true").body).size == (1600, 800)
    for path in ("text.txt", "damaged.png"):
        site.file("PUT", path, b"words")
        assert site.call("GET", f"/thumbnails/{path}").status == 404


@pytest.mark.full
def test_the_node_stores_thumbnails_by_itself_and_shows_none_while_locked(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0, passphrase="a long secret")
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0") as node, capsa.Client(home) as client:
        site = Site(home, str(node.http))
        client.unlock("a long secret")
        site.file("PUT", "a.jpg", photo("red"))
        until(lambda: any(one.read_bytes() for one in home.glob("snapshots/" + "?" * 32)), "the note of an update")
        assert colour_of(site.call("GET", "/thumbnails/a.jpg").body) == "red"
        assert not (home / "thumbnails").exists()
        client.lock()
        assert site.call("GET", "/thumbnails/a.jpg").status == 423
