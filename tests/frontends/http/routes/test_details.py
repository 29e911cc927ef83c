"""What HTTP's rules ask of files: names of all kinds, encodings, methods, and refusals before a file is sent."""

from __future__ import annotations

import socket
from contextlib import closing
from email.utils import parsedate_to_datetime
from http.client import HTTPConnection
from typing import Any

import pytest

from capsa.frontends.http.routes.files import content_headers
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.steady

FILES = "/api/v1/files"


@pytest.mark.parametrize(
    "path", ["a+b", "q?x#y", " both ", "%41", "a%2Fb", "\\x", "x:y;z", '"', "ünï/ø", "k" * 255], ids=ascii
)
def test_paths_are_written_in_addresses(site: Site, path: str) -> None:
    assert site.file("PUT", path, path.encode()).status == 201
    assert site.file("GET", path).body == path.encode()
    assert path in {file["key"] for file in site.call("GET", "/files").json["files"]}


def test_other_ways_to_write_a_path_lead_to_the_same_file(site: Site) -> None:
    site.file("PUT", "kö/n", b"x")
    assert site.call("GET", "/files/k%c3%b6%2Fn").body == b"x"
    assert site.call("GET", "/files/ko%CC%88/n").body == b"x"  # as a Mac writes it


@pytest.mark.parametrize(
    "written", ["", ".", "a//b", "a/", "/a", "a/../b", "a/%2e%2e/b", "a%0Ab", "a%00b", "%ff", 1025 * "k"]
)
def test_what_is_no_path_is_refused_in_a_sentence(site: Site, written: str) -> None:
    answer = site.call("PUT", f"/files/{written}", b"x")
    assert (answer.status, answer.json["kind"]) == (400, "usage")
    assert answer.json["title"].endswith(".")


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_a_text_file_is_declared_as_utf_8(site: Site, method: str) -> None:
    site.file("PUT", "text.txt", "søster".encode())
    assert site.file(method, "text.txt").headers["content-type"] == "text/plain; charset=utf-8"


@pytest.mark.parametrize("media_type", ["text/plain; charset=KOI8-R", "image/png"])
def test_no_charset_is_added_to_a_type_that_has_one_or_is_not_text(media_type: str) -> None:
    assert content_headers("name", media_type, download=False)["content-type"] == media_type


def test_an_empty_file_is_one(site: Site) -> None:
    assert site.file("PUT", "empty", b"").status == 201
    got = site.file("GET", "empty")
    assert (got.status, got.body, got.headers["content-length"]) == (200, b"", "0")


def test_a_wrong_method_is_told_the_right_ones(site: Site) -> None:
    for method, status in (("POST", 405), ("OPTIONS", 204)):
        answer = site.file(method, "x")
        assert (answer.status, answer.headers["allow"]) == (status, "DELETE, GET, HEAD, OPTIONS, PUT")


@pytest.mark.safety
def test_http_delete_refuses_a_retained_or_missing_file(site: Site) -> None:
    assert site.file("PUT", "kept", b"x", "?retain=1d").status == 201
    assert site.file("DELETE", "kept").status == 409
    assert site.file("DELETE", "never stored").status == 404


@pytest.mark.parametrize(
    ("path", "header", "status"),
    [
        ("new", "", 100),
        ("there", "If-None-Match: *", 412),
        ("there/below", "", 409),
        ("a//b", "", 400),
        ("new?copies=-1", "", 400),
        ("new?retain=soon", "", 400),
        ("new", "Content-Length: 999999999999999", 507),
        ("new", "Authorization: none", 401),
    ],
)
def test_a_file_that_is_refused_need_not_be_sent(site: Site, path: str, header: str, status: int) -> None:
    site.file("PUT", "there", b"x")
    headers = {"Host": site.place, "Authorization": f"Bearer {site.token}", "Content-Length": "9999999"}
    name, _, value = header.partition(": ")
    lines = [f"{name}: {value}" for name, value in {**headers, "Expect": "100-continue", name or "X": value}.items()]
    host, _, port = site.place.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=60) as line:
        line.sendall("\r\n".join([f"PUT {FILES}/{path} HTTP/1.1", *lines, "", ""]).encode())
        assert line.recv(12) == f"HTTP/1.1 {status}".encode()


def test_the_trash_is_listed_in_parts(site: Site) -> None:
    for path, content in (("bin/a", b"1"), ("bin/a", b"2"), ("bin/b", b"3"), ("bin/c", b"4")):
        site.file("PUT", path, content)
    site.file("DELETE", "bin", query="?recursive=true")
    parts: list[list[str]] = []
    told: dict[str, Any] = {"next": ""}
    while told["next"] is not None:
        told = site.call("GET", f"/trash?prefix=bin/&limit=1&after={told['next']}").json
        parts.append([entry["key"] for entry in told["removed"]])
    assert parts == [["bin/a", "bin/a"], ["bin/b"], ["bin/c"]]


def test_answers_have_a_date_and_no_file_is_newer(site):
    site.file("PUT", "future", b"abc", "?modified=2999-01-01T00:00:00Z")
    headers = site.file("HEAD", "future").headers
    assert parsedate_to_datetime(headers["last-modified"]) <= parsedate_to_datetime(headers["date"])
    assert site.ask("GET", FILES).headers["date"]


def test_the_unit_of_a_range_may_have_capitals(site):
    site.file("PUT", "letters", b"abc")
    assert site.file("GET", "letters", Range="Bytes=0-1").body == b"ab"


def test_a_connection_goes_on_after_the_head_of_a_stream(site):
    with closing(HTTPConnection(site.place, timeout=60)) as connection:
        for name, media_type in (("events", "text/event-stream"), ("traffic", "text/event-stream"), ("keys", "appl")):
            connection.request("HEAD", f"/api/v1/{name}", headers={"Authorization": f"Bearer {site.token}"})
            with connection.getresponse() as answer:
                assert (answer.status, answer.headers["content-type"].startswith(media_type)) == (200, True)


def test_a_look_at_a_link_does_not_use_it_up(site):
    path = site.call("POST", "/logins").json["path"]
    look = site.ask("HEAD", path)
    assert (look.status, look.headers["set-cookie"]) == (200, None)
    assert (site.ask("GET", path).status, site.ask("HEAD", path).status) == (200, 403)
