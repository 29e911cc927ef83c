"""Copying and moving over HTTP."""

from __future__ import annotations

import pytest

pytestmark = pytest.mark.steady


def test_a_folder_is_copied_and_moved(site):
    for data in (b"one", b"two"):
        site.file("PUT", "drafts/letter", data)
    [copy] = site.call("POST", "/copy", {"source": "drafts/letter", "to": "first", "version": "1"}).json["files"]
    [same] = site.call("POST", "/copy", {"source": "drafts/letter", "to": "first", "version": 1}).json["files"]
    assert same["unchanged"]
    [moved] = site.call("POST", "/move", {"source": "drafts", "to": "sent/"}).json["files"]
    assert (copy["key"], moved["source"], moved["key"]) == ("first", "drafts/letter", "sent/drafts/letter")
    assert len(site.call("GET", "/versions/sent/drafts/letter").json["versions"]) == moved["versions"] == 2
    assert [site.file("GET", path).body for path in ("first", moved["key"])] == [b"one", b"two"]
    assert site.file("GET", "drafts/letter").status == 404


@pytest.mark.safety
def test_an_http_move_that_would_lose_a_file_is_refused(site):
    for path, data in (("left", b"1"), ("twin", b"1"), ("right", b"2")):
        site.file("PUT", path, data)
    for status, body in (
        (400, {"source": "left", "to": "./left"}),
        (400, {"source": "", "to": "all"}),
        (400, {"source": "left", "to": "new", "version": "1"}),
        (404, {"source": "nothing", "to": "new"}),
        (409, {"source": "left", "to": "right"}),
        (412, {"source": "left", "to": "twin", "only_new": True}),
    ):
        assert site.call("POST", "/move", body).status == status, body
    assert [site.file("GET", path).body for path in ("left", "right")] == [b"1", b"2"]


def test_a_private_file_stays_so_when_it_is_replaced_or_brought_back(site):
    def put(stored_path, data, query=""):
        path = f"/files/{stored_path}?modified=2026-01-01T00:00:00Z{query}"
        return site.call("PUT", path, data).json["cap"]

    first = put("secret/note", b"one", "&private=true")
    assert put("secret/note", b"two") != put("plain/note", b"two")
    assert (
        site.call("POST", "/copies", {"source": "secret/note", "version": "1", "to": "secret/note"}).json["cap"]
        == first
    )
    assert put("secret/note", b"three", "&private=false") == put("plain/note", b"three")
