"""Uploads in pieces: what arrived is kept while the connection is gone."""

from __future__ import annotations

import hashlib
import json
import os
import socket

import pytest

from capsa.frontends.http.routes.uploads import SIZE_MAX
from tests.frontends.http.conftest import Answer, Site

pytestmark = pytest.mark.steady

FILM = bytes(range(256)) * 1024 * 12
TIME = "2019-05-04T12:30:15Z"


def begin(site: Site, path: str, size: int = len(FILM), **more: object) -> str:
    answer = site.call("POST", "/uploads", {"key": path, "size": size, "modified": TIME, **more})
    assert answer.status == 201
    return str(answer.json["id"])


def send(site: Site, upload: str, offset: int, data: bytes, **headers: str) -> Answer:
    return site.call("PATCH", f"/uploads/{upload}", data, Upload_Offset=str(offset), **headers)


def break_off(site: Site, upload: str, offset: int, data: bytes, announced: int) -> None:
    """Send some of the bytes that were announced, and close the connection."""
    host, port = site.place.split(":")
    with socket.create_connection((host, int(port))) as line:
        head = (
            f"PATCH /api/v1/uploads/{upload} HTTP/1.1\r\nHost: {site.place}\r\nAuthorization: Bearer {site.token}\r\n"
            f"Upload-Offset: {offset}\r\nContent-Length: {announced}\r\n\r\n"
        )
        line.sendall(head.encode() + data)


def test_an_upload_goes_on_where_it_broke_and_keeps_the_files_time(site: Site) -> None:
    upload = begin(site, "film")
    break_off(site, upload, 0, FILM[:1_000_000], len(FILM))
    while (offset := site.call("GET", f"/uploads/{upload}").json["offset"]) < 1_000_000:
        pass
    assert begin(site, "film") == upload  # as the page does after a reload
    assert site.call("HEAD", f"/uploads/{upload}").headers["upload-offset"] == str(offset)
    half = send(site, upload, offset, FILM[offset:2_000_000])
    assert (half.json["offset"], half.json["stored"], half.headers["upload-complete"]) == (2_000_000, None, "?0")
    assert site.file("GET", "film").status == 404
    last = send(site, upload, 2_000_000, FILM[2_000_000:])
    assert (last.json["stored"]["size"], last.headers["upload-complete"]) == (len(FILM), "?1")
    assert site.file("GET", "film").body == FILM
    assert site.call("GET", "/info/film").json["mtime"] == TIME
    assert site.call("GET", f"/uploads/{upload}").json["stored"]["key"] == "film"  # if that answer was lost


def test_only_a_file_with_the_same_time_goes_on_where_another_stopped(site: Site) -> None:
    for other in (None, "2020-05-04T12:30:15Z"):
        first = begin(site, "disk.img", 10, modified=other)
        assert send(site, first, 0, b"old").json["offset"] == 3
        second = begin(site, "disk.img", 10, modified=None)
        assert site.call("GET", f"/uploads/{second}").json["offset"] == 0


def test_a_wrong_offset_is_answered_with_the_right_one(site: Site) -> None:
    upload = begin(site, "wrong")
    send(site, upload, 0, FILM[:500])
    for offset in (0, 499, 501):
        answer = send(site, upload, offset, FILM[offset:])
        assert (answer.status, answer.headers["upload-offset"], answer.json["expected-offset"]) == (409, "500", 500)
    assert site.call("PATCH", f"/uploads/{upload}", b"x").status == 400
    assert send(site, upload, 500, FILM[500:]).status == 200
    assert site.file("GET", "wrong").body == FILM


def test_a_second_tab_goes_on_for_one_whose_connection_is_silent(site: Site) -> None:
    upload = begin(site, "tabs")
    host, port = site.place.split(":")
    with socket.create_connection((host, int(port))) as silent:
        head = (
            f"PATCH /api/v1/uploads/{upload} HTTP/1.1\r\nHost: {site.place}\r\nAuthorization: Bearer {site.token}\r\n"
            f"Upload-Offset: 0\r\nContent-Length: {len(FILM)}\r\n\r\n"
        )
        silent.sendall(head.encode() + FILM[:1000])
        while site.call("GET", f"/uploads/{upload}").json["offset"] < 1000:
            pass
        assert send(site, upload, 1000, FILM[1000:]).json["stored"]["size"] == len(FILM)
        assert b" 409 " in silent.recv(100)
    assert site.file("GET", "tabs").body == FILM


@pytest.mark.parametrize(
    ("size", "data", "headers"),
    [(1000, FILM[:999], {"Upload_Complete": "?1"}), (1000, FILM[:1001], {})],
    ids=["ends early", "too long"],
)
def test_a_file_of_another_size_than_was_said_is_not_stored(
    site: Site, size: int, data: bytes, headers: dict[str, str]
) -> None:
    upload = begin(site, "other", size)
    assert send(site, upload, 0, data, **headers).status == 400
    assert site.call("GET", f"/uploads/{upload}").status == 400
    assert site.file("GET", "other").status == 404
    assert begin(site, "other", size) != upload


def test_an_upload_can_be_ended_and_others_have_room_again(site: Site) -> None:
    first = begin(site, "ended-0")
    send(site, first, 0, FILM[:10])
    for number in range(1, 40):  # those that wait longest make way
        begin(site, f"ended-{number}")
    assert site.call("GET", f"/uploads/{first}").status == 404
    for upload in site.call("GET", "/uploads").json["uploads"]:
        assert site.call("DELETE", f"/uploads/{upload['id']}").status == 204
    assert site.call("GET", "/uploads").json["uploads"] == []


def test_an_empty_file_needs_one_request_without_bytes(site: Site) -> None:
    assert send(site, begin(site, "empty", 0), 0, b"").json["stored"]["size"] == 0
    assert site.file("GET", "empty").body == b""


def test_small_files_are_stored_together(site: Site) -> None:
    files = {"many/a": b"one", "many/b": b"", "many/ü": b"\n\n"}
    listed = [{"key": path, "size": len(data), "modified": TIME} for path, data in files.items()]
    listed.append({"key": "many/a/below", "size": 1})  # of what is a file already
    body = json.dumps(listed).encode() + b"\n" + b"".join(files.values()) + b"x"
    answer = site.call("POST", "/files", body)
    assert [one["key"] for one in answer.json["stored"]] == list(files)
    assert [(one["key"], one["problem"]["status"]) for one in answer.json["failed"]] == [("many/a/below", 409)]
    assert {path: site.file("GET", path).body for path in files} == files
    assert site.call("GET", "/info/many/a").json["mtime"] == TIME


@pytest.mark.parametrize("body", [b"", b"[]", b"[{}]\n", b'[{"key":"short","size":3}]\nab', b"x" * (11 << 20)])
def test_small_files_that_are_not_as_listed_are_refused(site: Site, body: bytes) -> None:
    assert site.call("POST", "/files", body).status == (413 if len(body) > SIZE_MAX else 400)
    assert site.file("GET", "short").status == 404


def test_an_upload_that_is_cut_leaves_nothing_behind(site: Site) -> None:
    def blocks() -> int:
        return int(site.call("GET", "/status").json["blocks"])

    film = os.urandom(len(FILM))  # none of it is stored yet
    site.file("PUT", "before", b"the catalog has pages now")
    before = blocks()
    upload = begin(site, "given up")
    send(site, upload, 0, film[:-1])
    while blocks() == before:
        pass
    assert site.call("DELETE", f"/uploads/{upload}").status == 204
    while blocks() > before:
        pass
    host, port = site.place.split(":")
    with socket.create_connection((host, int(port))) as line:
        head = f"PUT /api/v1/files/cut HTTP/1.1\r\nHost: {site.place}\r\nAuthorization: Bearer {site.token}\r\n"
        line.sendall(f"{head}Content-Length: {len(FILM)}\r\n\r\n".encode() + film[:-1])
        while blocks() == before:
            pass
    while blocks() > before:
        pass
    assert site.file("GET", "cut").status == 404


def begin_timeless(site, path):
    state = site.call("POST", "/uploads", {"key": path, "size": 6}).json
    return state["id"], state["offset"]


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def test_an_upload_without_a_time_is_found_again_by_its_first_bytes(site):
    first, _ = begin_timeless(site, "found")
    send(site, first, 0, b"abc")
    assert begin_timeless(site, "found")[1] == 3  # this answer is lost
    second, offset = begin_timeless(site, "found")
    assert send(site, second, offset, b"d", Upload_SHA256=sha256(b"abc")).json["offset"] == 4
    assert send(site, first, 4, b"xx").status == 404  # its file may go on otherwise
    assert send(site, second, 4, b"ef").json["stored"]["size"] == 6
    assert site.file("GET", "found").body == b"abcdef"


@pytest.mark.parametrize("proof", [{}, {"Upload_SHA256": sha256(b"NEW")}], ids=["no digest", "other bytes"])
def test_two_files_of_one_path_and_size_are_never_spliced(site, proof):
    path = f"spliced-{len(proof)}"
    first, _ = begin_timeless(site, path)
    send(site, first, 0, b"old")
    second, offset = begin_timeless(site, path)
    refused = send(site, second, offset, b"ONE", **proof)
    assert (refused.status, refused.headers["upload-offset"]) == (409, "0")
    assert begin_timeless(site, path)[1] == 0  # a program that only starts again gets through
    for upload, offset, rest, whole in ((second, 0, b"NEWONE", b"NEWONE"), (first, 3, b"one", b"oldone")):
        assert send(site, upload, offset, rest).status == 200
        assert site.file("GET", path).body == whole


@pytest.mark.parametrize("size", [0, 3])
def test_an_upload_is_not_stored_before_its_request_has_ended(site, size):
    upload = begin(site, "longer", size)
    host, port = site.place.split(":")
    with socket.create_connection((host, int(port)), timeout=60) as line:
        head = f"PATCH /api/v1/uploads/{upload} HTTP/1.1\r\nHost: {site.place}\r\nUpload-Offset: 0\r\n"
        line.sendall(f"{head}Authorization: Bearer {site.token}\r\nContent-Length: 4\r\n\r\n{'abc'[:size]}".encode())
        for number in range(3):  # these would be stored after it
            site.file("PUT", "meanwhile", b"%d of %d" % (number, size))
        line.sendall(b"d")
        assert line.recv(12) == b"HTTP/1.1 400"
    assert site.file("GET", "longer").status == 404


def test_an_upload_heeds_its_conditions_at_its_beginning_and_at_its_end(site):
    new = {"key": "insisted", "size": 1, "modified": TIME}
    site.file("PUT", "insisted", b"1", f"?modified={TIME}")
    assert site.call("POST", "/uploads", new, If_None_Match="*").status == 412
    plain = site.call("POST", "/uploads", new).json["id"]
    for number in range(2):
        there = site.file("HEAD", "insisted").headers
        condition = [{"If_Unmodified_Since": there["last-modified"]}, {"If_Match": there["etag"]}][number]
        upload = site.call("POST", "/uploads", new, **condition).json["id"]
        assert upload != plain
        site.file("PUT", "insisted", b"other %d" % number)
        assert send(site, upload, 0, b"x").status == 412
        assert site.file("GET", "insisted").body == b"other %d" % number
