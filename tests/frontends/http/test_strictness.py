"""A request that changes something does all that it says, or nothing."""

from __future__ import annotations

import gzip
import json
import re

import pytest

from capsa.frontends.http.app import OPERATIONS
from capsa.frontends.http.strictness import CONDITIONS

pytestmark = pytest.mark.steady

LONG_AGO = "Sat, 01 Jan 2000 00:00:00 GMT"
CHANGING = [one for one in OPERATIONS if one.method not in ("GET", "HEAD")]


@pytest.fixture(scope="module")
def intact(site):
    """Store two versions of a file; return what tells whether they are still there, and no others."""
    for content in (b"one", b"two"):
        site.file("PUT", "dear/file", content)
    before = site.call("GET", "/versions/dear/file").json
    return lambda: site.call("GET", "/versions/dear/file").json == before


def path_of(operation):
    return re.sub(r"\{.*\}", "dear/file" if "{key" in operation.path else "x", operation.path).removeprefix("/api/v1")


def test_every_request_that_changes_something_refuses_what_it_does_not_know(site, intact):
    for operation in CHANGING:
        method, path, ask = operation.method, path_of(operation), site.local if operation.local else site.call
        answer = ask(method, f"{path}?versoin=1")
        assert (answer.status, "'versoin'" in answer.json["title"]) == (400, True), path
        for name in set(CONDITIONS) - set(operation.headers):
            answer = ask(method, path, **{name: "*"})
            assert (answer.status, name in answer.json["title"]) == (400, True), path
        assert ask(method, path, b"", Content_Encoding="gzip").status == 415, path
    assert intact()


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        *(
            ("DELETE", f"/files/{stored_path}?recursive=true", None)
            for stored_path in ("", ".", "./", "%2F", "/", "%2E", "//", "/.")
        ),
        ("DELETE", "/files/dear/file?version=1&version=2", None),
        ("DELETE", "/files/dear/file?version=", None),
        ("DELETE", "/files/dear/file?version=1&recursive=true", None),
        ("DELETE", "/files/dear/file?Version=1", None),
        ("DELETE", "/files/dear/file?.txt", None),
        ("DELETE", "/files/dear/file", {"version": "1"}),
        ("DELETE", "/files/dear/file", b"version=1"),
        ("DELETE", "/files/dear?recursive=maybe", None),
        ("PUT", "/files/dear/file?private=", b"x"),
        ("PUT", "/files/dear/file?retain=", b"x"),
        ("POST", "/copies", {"source": "dear/file", "to": "dear/file", "version": "1", "onlynew": True}),
        ("POST", "/copies", b'{"source": "dear/file", "version": "1", "to": "other", "to": "dear/file"}'),
        ("POST", "/uploads", {"key": "dear/file", "size": 1, "privat": True}),
        ("POST", "/invites", {"expire": "1h"}),
        pytest.param("POST", "/invites", b'{"x": ' + b"[" * 100_000, id="nested"),
        ("POST", "/files", json.dumps([{"key": "dear/file", "size": 1, "private": True}]).encode() + b"\nx"),
    ],
    ids=str,
)
def test_what_may_mean_something_else_changes_nothing(site, intact, method, path, body):
    answer = site.call(method, path, body)
    assert (answer.status, answer.json["kind"]) == (400, "usage")
    assert intact()


def test_a_request_that_only_reads_may_say_more(site, intact):
    assert site.file("GET", "dear/file", query="?_=1234").body == b"two"


def test_packed_bytes_are_not_taken_for_the_file(site, intact):
    packed = gzip.compress(b"three")
    answer = site.file("PUT", "dear/file", packed, Content_Encoding="GZIP")
    assert (answer.status, answer.headers["accept-encoding"]) == (415, "identity")
    chunks = b"%x\r\n%b\r\n0\r\n\r\n" % (len(packed), packed)
    assert site.file("PUT", "dear/file", chunks, Transfer_Encoding="gzip, chunked").status == 415
    assert intact()
    assert site.file("PUT", "plain", b"x", Content_Encoding="identity").status == 201


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"If_Unmodified_Since": LONG_AGO}, 412),
        ({"If_Unmodified_Since": "Saturday, 01-Jan-00 00:00:00 GMT"}, 412),
        ({"If_Unmodified_Since": "Sat Jan  1 00:00:00 2000"}, 412),
        ({"If_Unmodified_Since": "2000-01-01"}, 400),
        ({"If_Unmodified_Since": ""}, 400),
        ({"If_None_Match": "*"}, 412),
        ({"If_None_Match": "unquoted"}, 400),
        ({"If_Match": '"other"'}, 412),
    ],
    ids=str,
)
def test_a_condition_that_fails_or_cannot_be_read_changes_nothing(site, intact, method, headers, status):
    assert site.file(method, "dear/file", b"x" if method == "PUT" else None, **headers).status == status
    assert intact()


def test_a_folder_is_not_removed_on_a_condition(site, intact):
    for headers, status in (({"If_Unmodified_Since": LONG_AGO}, 400), ({"If_Match": "*"}, 412)):
        assert site.file("DELETE", "dear", query="?recursive=true", **headers).status == status
    assert intact()
    etag = site.file("PUT", "single", b"x").headers["etag"]
    assert site.file("DELETE", "single", query="?recursive=true", If_Match=etag).status == 200


def test_dates_are_compared_to_the_second_and_give_way_to_etags(site):
    def put(content, **headers):
        return site.file("PUT", "dated", content, "?modified=2019-05-04T12:30:15.5Z", **headers)

    etag = put(b"one", If_Unmodified_Since=LONG_AGO).headers["etag"]
    date = site.file("HEAD", "dated").headers["last-modified"]
    same = site.file("GET", "dated", If_Modified_Since=date)
    assert (same.status, same.headers["etag"], same.headers["cache-control"]) == (304, etag, "private, no-cache")
    for headers in ({"If_Modified_Since": LONG_AGO}, {"If_Modified_Since": "x"}, {"If_Unmodified_Since": "x"}):
        assert site.file("GET", "dated", **headers).status == 200
    assert site.file("GET", "dated", If_Modified_Since=date, If_None_Match='"other"').status == 200
    assert site.file("GET", "dated", If_Unmodified_Since=LONG_AGO).status == 412
    assert put(b"two", If_Match=etag, If_Unmodified_Since=LONG_AGO).status == 201
    assert put(b"three", If_Unmodified_Since=date).status == 201
    assert site.file("DELETE", "dated", If_Unmodified_Since=date).status == 200
