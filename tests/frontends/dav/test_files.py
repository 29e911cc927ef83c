"""Files and folders through WebDAV, with the faults that its servers usually have."""

from __future__ import annotations

import hashlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

import capsa
from tests.frontends.cli.inprocess import run_well
from tests.frontends.dav.conftest import MIB, patch
from tests.node.network import noise

pytestmark = pytest.mark.steady


def test_what_is_stored_is_a_file_of_capsa_and_the_other_way_round(drive, tmp_path):
    data = noise(2 * MIB + 1)
    tag = drive(201, "PUT", "film.mp4", data).headers["etag"]
    (tmp_path / "note.txt").write_text("hi")
    (tmp_path / "link").symlink_to("note.txt")
    run_well(drive.home, "put", "-r", str(tmp_path), "--as", f"{drive.folder}/put")
    assert (drive.history("film.mp4"), drive.read("put/note.txt")) == ({1: data}, b"hi")
    assert (drive.names(), drive.names("put")) == (["film.mp4", "put/"], ["note.txt"])
    found = drive.properties("film.mp4")
    assert (found["getetag"], found["getcontentlength"], found["getcontenttype"]) == (tag, str(len(data)), "video/mp4")
    part = drive(206, "GET", "film.mp4", range=f"bytes={MIB - 5}-{MIB + 4}")
    assert (part.body, part.headers["content-range"]) == (data[MIB - 5 : MIB + 5], f"bytes 1048571-1048580/{len(data)}")
    drive(416, "GET", "film.mp4", range="bytes=9999999-")
    drive(304, "GET", "film.mp4", if_none_match=tag)


def test_a_folder_is_found_with_and_without_its_slash_and_is_made_once(drive):
    drive(201, "MKCOL", "d")
    assert drive.found("d") == drive.found("d/") and drive.properties("d")["resourcetype"] == "{DAV:}collection"
    for name in ("d", "d/", "", "/"):
        drive(405, "MKCOL", name)
    drive(409, "MKCOL", "no/parent")
    drive(409, "PUT", "no/parent", b"")
    drive(405, "PUT", "d", b"")
    drive(200, "HEAD", "d")


def test_a_folder_is_listed_once_wherever_its_files_stand_among_the_paths(drive):
    for name in ("a", "b"):
        drive(201, "MKCOL", name)
    with capsa.Client(drive.home) as client:
        names = ["a/x", "a.txt", "a0", "c/x/y", "c!", *(f"n{number:03}" for number in range(300))]
        client.write_several([capsa.api.NewFile(f"{drive.folder}/{name}", b"") for name in names])
    assert sorted(drive.names()) == sorted(["a/", "b/", "c/", "a.txt", "a0", "c!", *names[5:]])


@pytest.mark.parametrize("name", ["a b;c?d#e", "100%41 & <b>+'\"", "é\U0001f600\uffff", "back\\slash."])
def test_a_name_is_the_same_in_path_href_and_destination(drive, name):
    drive(201, "PUT", name, b"1")
    drive.move(201, name, f"{name}2", "COPY")
    drive.move(201, name, f"{name}3")
    assert (sorted(drive.names()), drive.read(f"{name}3")) == ([f"{name}2", f"{name}3"], b"1")


def test_new_names_are_refused_as_by_s3_and_http_but_stored_ones_are_served(drive, tmp_path):
    (tmp_path / "new\nline").write_text("1")
    run_well(drive.home, "put", "-r", str(tmp_path), "--as", drive.folder)
    drive(204, "PUT", "new\nline", b"2")
    for name in ("other%0Aline", "latin%E9", "%F4%8F%B8%8A"):
        for method, body in (("PUT", b""), ("MKCOL", None)):
            drive(400, method, drive.path("") + name, body)
        drive.move(400, "new\nline", drive.path("") + name)
    drive(201, "PUT", "Icon\r", b"")
    assert (sorted(drive.names()), drive.read("new\nline")) == (["Icon\r", "new\nline"], b"2")


@pytest.mark.parametrize(
    ("sent", "shown"),
    [
        ("1000000000", "Sun, 09 Sep 2001 01:46:40 GMT"),
        ("1000000000.75", "Sun, 09 Sep 2001 01:46:40 GMT"),
        ("-86400", "Wed, 31 Dec 1969 00:00:00 GMT"),
    ],
)
def test_a_photo_keeps_its_date(drive, sent, shown):
    assert drive(201, "PUT", "a.jpg", b"1", x_oc_mtime=sent).headers["x-oc-mtime"] == "accepted"
    drive.move(201, "a.jpg", "b.jpg")
    assert drive.properties("b.jpg")["getlastmodified"] == drive(200, "HEAD", "b.jpg").headers["last-modified"] == shown
    drive(400, "PUT", "c.jpg", b"1", x_oc_mtime="yesterday")


def test_a_move_and_a_copy_send_no_data_and_a_move_keeps_the_history(drive):
    drive(201, "MKCOL", "d")
    for status, data in ((201, b"old"), (204, new := noise(3 * MIB))):
        drive(status, "PUT", "d/a", data)
    before = run_well(drive.home, "status").last["bytes"]
    drive.move(201, "d", "copy", "COPY")
    drive.move(201, "d", "e")
    drive.move(201, "e/a", "e/b")
    assert run_well(drive.home, "status").last["bytes"] - before < MIB / 4
    assert (drive.history("e/b"), drive.history("copy/a"), drive.names()) == (
        {1: b"old", 2: new},
        {1: new},
        ["copy/", "e/"],
    )
    drive.move(412, "e/b", "copy/a", overwrite="F")
    drive.move(403, "e/b", "e")
    drive.move(403, "e", "e/f")
    assert drive.read("e/b") == new


def test_a_destination_may_have_the_scheme_of_a_proxy_but_not_another_host(drive):
    drive(201, "PUT", "a", b"")
    drive(201, "MOVE", "a", destination=f"https://files.test{drive.path('b')}", x_forwarded_host="files.test")
    drive(201, "MOVE", "b", destination=drive.path("c"))
    drive(502, "MOVE", "c", destination=f"https://other.test{drive.path('d')}")
    drive(400, "MOVE", "c")


@pytest.mark.safety
def test_a_file_deleted_through_webdav_can_be_restored_from_the_bin(drive):
    with capsa.Client(drive.home) as client:
        for name in ("d/e/a", "f/a", "g/a"):
            client.write(f"{drive.folder}/{name}", name.encode())
    drive(204, "DELETE", "d/e/a")
    drive(204, "DELETE", "f")
    drive.move(201, "g/a", "b")
    assert (drive.names(), drive.names("d/e"), drive.binned()) == (["b", "d/", "g/"], [], ["d/e/a", "f/a"])
    run_well(drive.home, "bin", "restore", f"{drive.folder}/d/e/a")
    assert drive.read("d/e/a") == b"d/e/a"


def test_an_upload_that_is_not_as_promised_leaves_the_old_file(drive):
    drive(201, "PUT", "a", b"old")
    for framing, body in (({"content-length": "900000"}, b""), ({"transfer-encoding": "chunked"}, b"30d40\r\n")):
        with closing(drive.connect()) as connection:
            connection.putrequest("PUT", drive.path("a"))
            for name, value in {"authorization": drive.login, **framing}.items():
                connection.putheader(name, value)
            connection.endheaders(body + bytes(200_000))
    drive(400, "PUT", "a", iter([]), x_expected_entity_length="3")
    drive(400, "PUT", "a", b"new", oc_checksum=f"SHA1:{hashlib.sha1(b'other').hexdigest()}")
    drive(400, "PUT", "a", b"new", content_md5="AAAAAAAAAAAAAAAAAAAAAA==")
    drive(400, "PUT", "a", b"new", content_range="bytes 0-2/9")
    drive(204, "PUT", "a", b"new", oc_checksum=f"SHA1:{hashlib.sha1(b'new').hexdigest()}")
    assert drive.history("a") == {1: b"old", 2: b"new"}


def test_a_condition_holds_when_the_file_is_recorded_not_only_when_it_begins(drive):
    tag = drive(201, "PUT", "a", b"1", if_none_match="*").headers["etag"]
    drive(412, "PUT", "a", b"2", if_none_match="*")
    drive(412, "PUT", "missing", b"2", if_match=tag)
    with closing(drive.connect()) as slow:
        slow.putrequest("PUT", drive.path("a"))
        for pair in {
            "authorization": drive.login,
            "if-match": tag,
            "content-length": 4,
            "expect": "100-continue",
        }.items():
            slow.putheader(*pair)
        slow.endheaders()
        assert slow.sock.recv(100).startswith(b"HTTP/1.1 100")
        drive(204, "PUT", "a", b"quick", if_match=tag)
        slow.send(b"slow")
        assert slow.getresponse().status == 412
    drive(412, "DELETE", "a", if_match=tag)
    assert drive.read("a") == b"quick"


def test_properties_are_stored_with_a_file_and_take_nothing_from_it(drive, tmp_path):
    (tmp_path / "tool").write_text("#!/bin/sh")
    (tmp_path / "tool").chmod(0o4750)
    run_well(drive.home, "put", "-r", str(tmp_path), "--as", f"{drive.folder}/d")
    for name in ("d", "d/tool"):
        drive(207, "PROPPATCH", name, patch('<colour xmlns="x">red &amp; &#x1f600;</colour>'))
    drive(204, "PUT", "d/tool", b"new")
    drive.move(201, "d", "e")
    assert [drive.properties(name)["colour"] for name in ("e", "e/tool")] == ["red & \U0001f600"] * 2
    assert b"403" in drive(207, "PROPPATCH", "e/tool", patch("<Z:a>1</Z:a><D:getetag>1</D:getetag>")).body
    drive(400, "PROPPATCH", "e/tool", patch(f"<Z:a>{'x' * 9000}</Z:a>"))
    names = b'<propfind xmlns="DAV:"><propname/></propfind>'
    [found] = drive.found("e/tool", "0", names).values()
    assert found["colour"] == found["getetag"] == "" and "a" not in found
    assert drive.history("e/tool") == {1: b"#!/bin/sh", 2: b"#!/bin/sh", 3: b"new"}


@pytest.mark.parametrize("name", ["a.html", "a.svg", "a.xhtml", "a.xml", "a.js"])
def test_a_stored_page_never_runs(drive, name):
    drive(201, "PUT", name, b"<html><script>alert(1)</script>", content_type="text/html")
    headers = drive(200, "GET", name).headers
    assert headers["content-disposition"].startswith("attachment") and "sandbox" in headers["content-security-policy"]
    assert headers["x-content-type-options"] == "nosniff"
    assert drive(409, "PUT", "<script>/a", b"").headers["content-type"].startswith("text/plain")


def test_of_several_requests_that_take_a_file_away_the_later_ones_find_none(drive):
    def take(number):
        if number % 2:
            return drive.ask("DELETE", "a").status
        return drive.ask("MOVE", "a", destination=drive.url + drive.path(f"b{number}")).status

    drive(201, "PUT", "a", b"1")
    with ThreadPoolExecutor(4) as threads:
        first, *_, last = statuses = sorted(threads.map(take, range(4)))
    assert first in (201, 204) and last == 404 and set(statuses) <= {201, 204, 404}


def test_a_copy_onto_equal_bytes_brings_its_time(drive):
    drive(201, "PUT", "a", b"1", x_oc_mtime="1000000000")
    drive(201, "PUT", "b", b"1", x_oc_mtime="1500000000")
    drive.move(204, "a", "b", "COPY")
    assert drive.properties("b")["getlastmodified"] == drive.properties("a")["getlastmodified"]


@pytest.mark.safety
@pytest.mark.parametrize("name", [".DS_Store", "._photo.jpg"])
def test_the_files_in_which_macos_keeps_metadata_are_stored_like_any_other(drive, name):
    drive(201, "MKCOL", "d")
    drive(201, "PUT", f"d/{name}", data := noise(MIB + 1))
    drive.move(201, "d", "moved")
    assert drive.history(f"moved/{name}") == {1: data}


def test_a_condition_without_a_date_is_ignored(drive):
    drive(201, "PUT", "a", b"1")
    drive(204, "PUT", "a", b"2", if_unmodified_since="Mon, 01 Jan 99999 00:00:00 GMT")
