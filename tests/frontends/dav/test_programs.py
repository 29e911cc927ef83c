"""The sequences of requests that file managers and editors are reported to send. The programs themselves do not run."""

from __future__ import annotations

import pytest

from tests.frontends.cli.inprocess import run_well
from tests.frontends.dav.conftest import ALL, Drive, patch
from tests.frontends.dav.programs import FINDER, as_word, copy_as_finder
from tests.node.network import noise

pytestmark = pytest.mark.steady

TIMES = patch(
    "<Z:Win32CreationTime>Mon, 04 Jan 2021 10:00:00 GMT</Z:Win32CreationTime>",
    "<Z:Win32LastAccessTime>Tue, 05 Jan 2021 10:00:00 GMT</Z:Win32LastAccessTime>",
    "<Z:Win32LastModifiedTime>Sun, 03 Jan 2021 10:00:00 GMT</Z:Win32LastModifiedTime>",
    "<Z:Win32FileAttributes>00000020</Z:Win32FileAttributes>",
)


def test_finder_connects_and_copies_a_folder(drive):
    assert "2" in drive(200, "OPTIONS", "", authorization="").headers["dav"]
    assert (
        drive(401, "PROPFIND", "", FINDER, depth="0", authorization="").headers["www-authenticate"].startswith("Basic")
    )
    assert {*drive.found("", "0", FINDER)[drive.path("")]} == {"getlastmodified", "creationdate", "resourcetype"}
    for probe in ("/._.", "/.metadata_never_index", f"/._{drive.folder}", ".hidden"):
        drive(404, "PROPFIND", probe, FINDER, depth="0")
    drive(201, "MKCOL", "untitled folder/")
    drive.move(201, "untitled folder/", "Trip/")
    files = {"a.jpg": noise(200_000), "._a.jpg": noise(4096), ".DS_Store": noise(6148)}
    for name, data in files.items():
        copy_as_finder(drive, f"Trip/{name}", data)
    assert (drive.names("Trip"), drive.binned()) == ([".DS_Store", "._a.jpg", "a.jpg"], [])
    assert [drive.history(f"Trip/{name}") for name in ("a.jpg", "._a.jpg")] == [
        {1: files["a.jpg"]},
        {1: files["._a.jpg"]},
    ]
    assert drive.read("Trip/.DS_Store") == files[".DS_Store"]
    drive(204, "DELETE", "Trip/.DS_Store")
    drive(404, "GET", "Trip/.DS_Store")


@pytest.mark.parametrize("rights", [(), ALL], ids=["read,add", "read,add,delete"])
def test_explorer_connects_and_copies_a_file_with_its_time(node, rights):
    drive = Drive(node.home, node.dav, "--folder", folder := f"pc{len(rights)}/my files", *rights, folder=folder)
    assert drive(200, "OPTIONS", "/", authorization="", translate="f").headers["ms-author-via"] == "DAV"
    assert [drive.names(path) for path in ("/", f"/pc{len(rights)}", "")] == [[f"pc{len(rights)}/"], ["my files/"], []]
    drive(404, "PROPFIND", "/desktop.ini", depth="0")
    drive(201, "PUT", "a.jpg", b"")
    held = drive.lock(200, "a.jpg", timeout="Second-3600")  # it names no depth
    assert b"HTTP/1.1 4" not in drive(207, "PROPPATCH", "a.jpg", TIMES, **held).body
    drive(200, "HEAD", "a.jpg")
    drive(204, "PUT", "a.jpg", data := noise(200_000), **held)
    drive(207, "PROPPATCH", "a.jpg", TIMES, **held)
    drive.unlock("a.jpg", held)
    found = drive.properties("a.jpg")
    assert (found["getlastmodified"], found["Win32FileAttributes"]) == ("Sun, 03 Jan 2021 10:00:00 GMT", "00000020")
    assert (drive.history("a.jpg"), drive.binned()) == ({1: data}, [])


def test_a_lock_reserves_a_new_name_by_an_empty_file_that_the_content_replaces(drive):
    held = drive.lock(201, "a")
    assert drive.history("a") == {1: b""}
    drive(201, "PUT", "a.tmp", b"content")
    drive.move(423, "a.tmp", "a")
    drive.move(204, "a.tmp", "a", if_=f"<{drive.url}{drive.path('a')}> {held['if_']}")
    assert (drive.history("a"), drive.binned()) == ({1: b"content"}, [])


def by_replacing(drive, data):
    drive(201, "PUT", "doc.txt.a8Xk2f", data)
    drive.move(204, "doc.txt.a8Xk2f", "doc.txt")


def as_keepass(drive, data):
    drive(201, "PUT", "doc.txt.tmp", data)
    drive(204, "DELETE", "doc.txt")
    drive.move(201, "doc.txt.tmp", "doc.txt", overwrite="F")


def by_any_draft(drive, data):
    drive(201, "PUT", "tmpa1b2c3", data)
    drive(204, "DELETE", "doc.txt")
    drive.move(201, "tmpa1b2c3", "doc.txt", overwrite="F")


def as_vim(drive, data):
    drive.move(201, "doc.txt", "doc.txt~")
    drive(201, "PUT", "doc.txt", b"")
    drive(204, "PUT", "doc.txt", data)
    drive(204, "DELETE", "doc.txt~")


def as_textedit(drive, data):
    drive(201, "MKCOL", folder := "doc.txt.sb-0a1b2c3d-Xy12Zz")
    copy_as_finder(drive, f"{folder}/doc.txt", data)
    drive.move(201, "doc.txt", aside := "doc.txt.sb-0a1b2c3d-Ab34Cd")
    drive.move(201, f"{folder}/doc.txt", "doc.txt")
    for name in (aside, folder):
        drive(204, "DELETE", name)


@pytest.mark.parametrize("save", [by_replacing, as_word, as_keepass, by_any_draft, as_vim, as_textedit])
def test_each_saving_is_one_version(drive, save):
    drive(201, "PUT", "doc.txt", b"first text")
    for data in (b"second text", b"third text"):
        save(drive, data)
    assert drive.history("doc.txt") == {1: b"first text", 2: b"second text", 3: b"third text"}
    assert drive.names() == ["doc.txt"]


def test_a_download_under_way_does_not_change_what_happens_beside_it(drive):
    for name, data in (("a", b"1"), ("b", b"1"), ("film.mkv.part", b"1"), ("b", b"2")):
        assert drive.ask("PUT", name, data).status < 300
    drive(204, "DELETE", "a")
    drive.move(201, "b", "c")
    assert drive.history("c") == {1: b"1", 2: b"2"}
    [binned] = run_well(drive.home, "bin", "list", f"{drive.folder}/").documents
    assert binned["key"].endswith("/a") and binned["until"]
