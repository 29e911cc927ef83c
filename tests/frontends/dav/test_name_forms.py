"""Names that differ only in their Unicode form are one file for macOS, and never replace each other elsewhere."""

from __future__ import annotations

from contextlib import closing

import pytest

import capsa
from tests.frontends.cli.inprocess import run_well
from tests.frontends.dav.conftest import ALL, LOCK, Drive, patch, up

pytestmark = pytest.mark.full
COMPOSED, DECOMPOSED = "\u00e9", "e\u0301"
FINDER = {"user_agent": "WebDAVFS/3.0.0"}
in_both_orders = pytest.mark.parametrize(("first", "second"), [(DECOMPOSED, COMPOSED), (COMPOSED, DECOMPOSED)])


def test_what_finder_stores_is_the_same_file_under_its_composed_name(drive):
    drive(201, "MKCOL", "e\u0301", **FINDER)
    drive(201, "PUT", "e\u0301/a\u0308", b"mac", **FINDER)
    held = drive.lock(200, "\u00e9/\u00e4")
    drive(423, "PUT", "e\u0301/a\u0308", b"", **FINDER)
    drive(204, "PUT", "\u00e9/\u00e4", b"windows", **held)
    assert [*drive.found("e\u0301")] == [drive.path("e\u0301/"), drive.path("e\u0301/\u00e4")]
    assert drive.history("\u00e9/\u00e4") == {1: b"mac", 2: b"windows"}


@in_both_orders
@pytest.mark.parametrize("method", ["PUT", "LOCK", "MOVE", "COPY"])
def test_a_file_is_listed_as_it_was_sent_and_is_changed_only_under_that_name(drive, method, first, second):
    drive(201, "PUT", "source", b"1")
    if method == "PUT":
        drive(201, "PUT", first, b"1")
    elif method == "LOCK":
        drive.unlock(first, drive.lock(201, first))
    else:
        drive.move(201, "source", first, method)
    assert first in drive.names()
    content = drive.read(second)
    drive(201, "PUT", "other", b"twin")
    drive.move(409, "other", second)
    drive.move(409, second, "away")
    for refused, body in (("PUT", b"twin"), ("DELETE", None), ("LOCK", LOCK)):
        drive(409, refused, second, body, user_agent="another client")
    assert drive.read(first) == content
    drive(204, "PUT", first, b"2", user_agent="another client")
    drive(204, "DELETE", first)
    drive(201, "PUT", second, b"3")
    assert second in drive.names()


@in_both_orders
def test_the_form_outlasts_saves_by_finder_and_new_properties_but_not_a_renaming(drive, first, second):
    drive(201, "PUT", first, b"1")
    drive(204, "PUT", second, b"2", **FINDER)
    drive(201, "PUT", "draft", b"3", **FINDER)
    drive.move(204, "draft", second, **FINDER)
    drive(207, "PROPPATCH", first, patch("<Z:colour>red</Z:colour>"))
    assert (drive.names(), drive.read(first)) == ([first], b"3")
    run_well(drive.home, "mv", f"{drive.folder}/{first}", f"{drive.folder}/renamed")
    assert drive.names() == ["renamed"]


@in_both_orders
def test_two_folders_are_not_merged(drive, first, second):
    drive(201, "MKCOL", first)
    drive(201, "PUT", f"{first}/a", b"1")
    drive(409, "MKCOL", second)
    drive(409, "PUT", f"{second}/a", b"twin")
    drive(409, "PUT", f"{second}/b", b"twin")
    drive.move(201, first, f"{first}2")
    drive(204, "PUT", f"{first}2/a", b"2")
    assert drive.names() == [f"{first}2/"]


@in_both_orders
def test_of_two_uploads_at_once_the_one_that_ends_later_is_refused(drive, first, second):
    with closing(drive.connect()) as slow:
        headers = {"authorization": drive.login, "content-length": "4", "expect": "100-continue"}
        slow.request("PUT", drive.path(second), headers=headers)
        assert b" 100 " in slow.sock.recv(1000)
        drive(201, "PUT", first, b"1")
        slow.send(b"twin")
        assert slow.getresponse().status == 409
    assert drive.history(COMPOSED) == {1: b"1"}


def test_a_file_of_another_frontend_has_the_composed_name(drive):
    with capsa.Client(drive.home) as client:
        client.write(f"{drive.folder}/{COMPOSED}", b"1")
    drive(409, "PUT", DECOMPOSED, b"twin")
    drive.move(409, COMPOSED, f"{DECOMPOSED}2")
    drive(204, "PUT", DECOMPOSED, b"2", **FINDER)


def test_the_form_outlasts_a_restart(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    for status, name in ((201, DECOMPOSED), (409, COMPOSED)):
        with up(home) as node:
            Drive(home, node.dav, "--folder", "work", *ALL, folder="work")(status, "PUT", name, b"1")
