"""Conditions and locks of WebDAV (RFC 9110, 13; RFC 4918, 7 and 10.4), as clients write them."""

from __future__ import annotations

import pytest

import capsa
from capsa.frontends.dav.locks import SHARED_MAX
from tests.frontends.cli.inprocess import run_well
from tests.frontends.dav.conftest import ALL, LOCK, Drive, patch, up

pytestmark = pytest.mark.steady


@pytest.mark.parametrize("form", ["({token})", "<{url}> ({token})", "<{path}>({token})", "<{proxy}> ({token})"])
def test_a_save_with_a_lock_that_has_ended_replaces_nothing(drive, form):
    token, path = drive.lock(201, "a b")["if_"].strip("()"), drive.path("a b")
    header = form.format(token=token, url=drive.url + path, path=path, proxy=f"https://files.test{path}")
    drive(204, "PUT", "a b", b"first", if_=header)
    drive(204, "UNLOCK", "a b", lock_token=token)
    drive(204, "PUT", "a b", b"newer")
    for method, body in (("PUT", b"stale"), ("DELETE", None), ("PROPPATCH", patch("<Z:a/>")), ("LOCK", None)):
        drive(412, method, "a b", body, if_=header)
    assert drive.read("a b") == b"newer"


@pytest.mark.parametrize(
    ("status", "header"),
    [
        (204, "([{tag}])"),
        (204, '(["other"]) ([W/{tag}])'),
        (412, '([{tag}] ["other"])'),
        (412, "(Not [{tag}])"),
        (412, "(<DAV:no-lock>)"),
        (204, "(not <DAV:no-lock>)"),
        (412, "</elsewhere> ([{tag}])"),
        (400, "([{tag}]"),
        (400, "<urn:uuid:1>"),
        (400, "(<a:b>)" * 1001),
    ],
    ids=range(10),
)
def test_one_list_of_conditions_must_hold_in_whole(drive, status, header):
    tag = drive(201, "PUT", "a", b"old").headers["etag"]
    drive(status, "PUT", "a", b"new", if_=header.format(tag=tag))
    assert drive.read("a") == (b"new" if status == 204 else b"old")


def test_a_condition_without_a_url_is_about_the_source_and_one_with_a_url_can_guard_the_destination(drive):
    tag = drive(201, "PUT", "doc", b"old").headers["etag"]
    drive(201, "PUT", "draft", b"new")
    drive.move(412, "draft", "doc", if_=f'<{drive.path("doc")}> (["other"])')
    drive.move(412, "draft", "doc", if_match=tag)
    drive.move(204, "draft", "doc", "COPY", if_=f"<{drive.path('doc')}> ([{tag}])")
    drive(204, "PUT", "draft", b"newest")
    drive.move(204, "draft", "doc", **drive.lock(200, "draft"))
    assert drive.history("doc")[1] == b"old" and drive.read("doc") == b"newest"
    drive(201, "PUT", "draft", b"its lock did not stay")


@pytest.mark.safety
def test_a_client_whose_lock_was_lost_in_a_restart_overwrites_nothing(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    with up(home) as node:
        drive = Drive(home, node.dav, "--folder", "docs", *ALL, folder="docs")
        lost = drive.lock(201, "doc")["if_"]
    with up(home) as node:
        drive.url = node.dav
        drive(204, "PUT", "doc", b"newer")
        held = drive.lock(201, "draft")["if_"]
        for header in (lost, f"{lost} (Not <DAV:no-lock>)", f"<{drive.path('draft')}> {held} {lost}"):
            for method, body in (("PUT", b"stale"), ("DELETE", None), ("PROPPATCH", patch("<Z:a/>"))):
                assert b"restarted" in drive(412, method, "doc", body, if_=header).body
        drive.move(412, "draft", "doc", if_=f"{held} {lost}")
        assert drive.read("doc") == b"newer"
        drive(204, "PUT", "doc", b"with a new lock", if_=f"{lost} {drive.lock(200, 'doc')['if_']}")


@pytest.mark.safety
def test_neither_a_discarded_body_nor_the_conditional_deletion_of_a_missing_file_succeeds(drive):
    tag = drive(201, "PUT", "job", b"work").headers["etag"]
    drive(204, "DELETE", "job", if_match=tag)
    for condition in ({"if_match": tag}, {"if_match": "*"}, {"if_": f"([{tag}])"}):
        drive(404, "DELETE", "job", **condition)
    drive(415, "MKCOL", "d", b"content")
    drive(201, "MKCOL", "d")
    drive(405, "PUT", "d/", b"content")


def test_a_locked_draft_does_not_replace_a_document_whose_lock_has_ended(drive):
    ended, held = (drive.lock(201, name)["if_"] for name in ("doc", "draft"))
    drive(204, "UNLOCK", "doc", lock_token=ended.strip("()"))
    drive(204, "PUT", "doc", b"newer")
    drive.move(412, "draft", "doc", if_=f"<{drive.path('draft')}> {held} <{drive.path('doc')}> {ended}")
    assert drive.read("doc") == b"newer"


def test_an_etag_may_lack_its_quotes(drive):
    tag = drive(201, "PUT", "a", b"old").headers["etag"].strip('"')
    drive(412, "PUT", "a", b"new", if_none_match=tag)
    drive(204, "PUT", "a", b"new", if_match=tag)


def test_the_locks_in_a_replaced_folder_end_and_shared_locks_have_a_limit(drive):
    for name in ("a", "b"):
        drive(201, "MKCOL", name)
    drive.move(204, "a", "b", if_=f"<{drive.path('b/x')}> {drive.lock(201, 'b/x')['if_']}")
    drive(201, "PUT", "b/x", b"")
    shared = LOCK.replace(b"exclusive", b"shared")
    for _ in range(SHARED_MAX):
        drive(200, "LOCK", "b/x", shared)
    for name in ("b", "b/x"):
        drive(507, "LOCK", name, shared)


def test_any_shared_lock_will_do_and_a_lock_on_a_folder_alone_protects_its_names(drive):
    other = Drive(drive.home, drive.url, "--folder", drive.folder, *ALL, folder=drive.folder)
    drive(201, "PUT", "a", b"")
    tokens = [
        one(200, "LOCK", "a", LOCK.replace(b"exclusive", b"shared")).headers["lock-token"] for one in (drive, other)
    ]
    drive(423, "LOCK", "a", LOCK)
    drive(423, "PUT", "a", b"1")
    other(204, "PUT", "a", b"1", if_=f"({tokens[1]})")
    other(403, "UNLOCK", "a", lock_token=tokens[0])
    drive(201, "MKCOL", "d")
    drive(201, "PUT", "d/old", b"")
    held = drive.lock(200, "d", depth="0")
    other(204, "PUT", "d/old", b"1")
    other(423, "PUT", "d/new", b"")
    other(423, "DELETE", "d/old")
    drive(201, "PUT", "d/new", b"", **held)


def test_a_client_that_checks_only_the_date_gets_each_change_once_and_can_resume(drive):
    drive(201, "PUT", "a", b"good", x_oc_mtime="1000000000")
    drive(204, "PUT", "a", b"bad edit", x_oc_mtime="1500000000")
    date = drive(200, "GET", "a").headers["last-modified"]
    drive(304, "GET", "a", if_modified_since=date)
    assert drive(206, "GET", "a", range="bytes=4-", if_range=date).body == b"edit"
    run_well(drive.home, "rm", f"{drive.folder}/a", "--version", "2")
    assert drive(200, "GET", "a", if_modified_since=date).body == b"good"
    assert drive(200, "GET", "a", range="bytes=2-", if_range=date).body == b"good"
    drive(204, "PUT", "a", b"in the same second", x_oc_mtime="1500000000")
    drive(200, "GET", "a", if_modified_since=date)
    drive(200, "GET", "a", range="bytes=2-", if_range=date)


def test_a_key_that_cannot_delete_renames_its_uploads_and_nothing_else(drive):
    phone = Drive(drive.home, drive.url, "--folder", drive.folder, folder=drive.folder)
    for status in (201, 204):  # the app repeats an upload
        phone(status, "PUT", "p.jpg.tacitpart", b"photo")
    phone.move(201, "p.jpg.tacitpart", "p.jpg")
    phone(201, "PUT", ".keys.1570199177", b"keys")
    phone.move(201, ".keys.1570199177", "keys")
    drive(201, "PUT", "of another", b"")
    drive(201, "PUT", "thesis.new", b"")
    for name in ("p.jpg", "of another", "thesis.new"):
        phone.move(403, name, "scrambled")
    assert (drive.names(), drive.binned()) == (["keys", "of another", "p.jpg", "thesis.new"], [])


def test_a_folder_with_a_retained_file_is_not_deleted_in_part(drive):
    with capsa.Client(drive.home) as client:
        client.write(f"{drive.folder}/d/a", b"1")
        client.write(f"{drive.folder}/d/kept", b"2", retain="1d")
    drive(403, "DELETE", "d")
    assert drive.names("d") == ["a", "kept"]
