"""Keys that operators have: imported ones, those for several folders, their last use, and the access log."""

from __future__ import annotations

import json
import re
from base64 import b64encode

import pytest

import capsa
from capsa.api.web.endpoint import read_token
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.s3.conftest import Bucket, Program, code_of, refused, up
from tests.frontends.s3.hosts import ask, cluster
from tests.frontends.s3.uploads import Upload

pytestmark = pytest.mark.steady

SECRET = "old/secret+with=signs é"


def import_key(home, name, identifier, *options):
    text = f"{identifier}\n{SECRET}\n".encode()
    return run(home, "access", "add", name, "--all-folders", "--import", "-", *options, stdin=text)


def basic(key):
    return "Basic " + b64encode(f"{key['id']}:{key['secret']}".encode()).decode()


@pytest.mark.parametrize("options", [(), ("--shared",)])
def test_an_imported_key_works_until_it_is_removed_and_its_id_never_returns(program, bucket, options):
    identifier = f"{bucket.name}@example.net"
    added = import_key(program.home, bucket.name, identifier, *options)
    assert (added.code, added.last["id"], added.last["secret"]) == (0, identifier, None) and SECRET not in str(added)
    old = Bucket(Program(program.home, program.url, key={"id": identifier, "secret": SECRET}).s3, bucket.name)
    old.put("k", b"1")
    assert [import_key(program.home, "again", identifier, *one).code for one in ((), ("--shared",))] == [7, 7]
    run_well(program.home, "access", "remove", identifier)
    assert [import_key(program.home, "again", identifier, *one).code for one in ((), ("--shared",))] == [7, 7]
    with refused("InvalidAccessKeyId"):
        old.get("k")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_key_file_from_windows_is_read_like_a_clean_one(program, bucket, tmp_path, encoding):
    (tmp_path / "key").write_bytes(f"\r\n{bucket.name} \r\n{SECRET}\r\n\r\n".encode(encoding))
    run_well(program.home, "access", "add", encoding, "--all-folders", "--import", str(tmp_path / "key"))
    assert Program(program.home, program.url, key={"id": bucket.name, "secret": SECRET}).ask("GET", "/").status == 200


@pytest.mark.parametrize(
    "text",
    [
        "app:topsecret",
        "app\ntopsecret\nmore",
        "top/secret\napplication",
        "app\ntopsec",
        "CAPSXAPP\ntopsecret",
        'app\n"topsecret"',
    ],
)
def test_a_malformed_key_is_refused_without_being_quoted(program, text):
    outcome = run(program.home, "access", "add", "bad", "--all-folders", "--import", "-", stdin=text.encode())
    assert outcome.code == 2 and not re.search("top.?sec", str(outcome))


@pytest.mark.parametrize("folder", ["media,invoices", "media/*", "Media"])
def test_a_typing_error_in_a_folder_is_refused_before_it_uses_up_the_id(program, folder):
    outcome = run(program.home, "access", "add", "typo", "--folder", folder, "--import", "-", stdin=b"typo\ntopsecret")
    assert outcome.code == 2 and "its own --folder" in str(outcome)


@pytest.mark.safety
@pytest.mark.parametrize("options", [(), ("--shared",)])
def test_a_key_for_several_folders_reaches_all_of_them_and_nothing_else(program, bucket, options):
    second, other = program.bucket(), program.bucket()
    mine = ["a/x/1", "a/x/2", "a/y/1", "c/1"]
    for key in (*mine, "a/x-not/1", "a/z", "b/1"):
        bucket.put(key, b"1")
    for key in ("b/big", "c/big"):
        Upload(bucket, key)
    folders = (f"{bucket.name}/c", f"{bucket.name}/a/y", f"{bucket.name}/a/x", second.name, f"{second.name}/inner")
    limited = Program(program.home, program.url, *(word for one in folders for word in ("--folder", one)), *options)
    assert limited.key["folders"] == list(folders[:4])
    seen = Bucket(limited.s3, bucket.name)
    assert {one["Name"] for one in limited.s3.list_buckets()["Buckets"]} == {bucket.name, second.name}
    assert (seen.names(), seen.names(Delimiter="/")) == (mine, ["a/", "c/"])
    assert seen.names(Prefix="a/", Delimiter="/") == ["a/x/", "a/y/"]
    pages = limited.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket.name, PaginationConfig={"PageSize": 1})
    assert [one["Key"] for page in pages for one in page["Contents"]] == mine
    assert [one["Key"] for one in seen.list_multipart_uploads()["Uploads"]] == ["c/big"]
    limited.s3.copy_object(Bucket=second.name, Key="copy", CopySource=f"{bucket.name}/c/1")
    for path in (f"/{bucket.name}/a/z", f"/{bucket.name}/a/x-not/1", f"/{bucket.name}?prefix=b%2F", f"/{other.name}"):
        assert code_of(limited.ask("GET", path)) == (403, "AccessDenied")


def test_webdav_and_http_show_several_folders_and_every_request_is_logged_without_secrets(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    (home / "capsa.toml").write_text('access_log = "access.log"\n')
    for path in ("a/1", "a/2", "b/1", "c/d/1"):
        run_well(home, "put", "-", "--as", path, stdin=b"1")
    with up(home, "--dav", "127.0.0.1:0") as node:
        app, idle = Program(home, node.s3, "--folder", "c/d", "--folder", "a"), Program(home, node.s3, "--all-folders")
        listing = ask(node.dav, "/", "PROPFIND", authorization=basic(app.key), depth="1").body
        assert re.findall(rb"href>(/[^<]*)<", listing) == [b"/", b"/a/", b"/c/"]
        paths, after = [], ""
        while after is not None:
            page = json.loads(ask(node.http, f"/api/v1/files?limit=2&after={after}", authorization=basic(app.key)).body)
            paths, after = [*paths, *(one["key"] for one in page["files"])], page["next"]
        assert paths == ["a/1", "a/2", "c/d/1"]
        link = app.client(signature_version="s3v4").generate_presigned_url("get_object", {"Bucket": "a", "Key": "1"})
        assert [app.send("GET", link).status for _ in range(30)] == [200] * 30
        assert app.send("GET", "/a/%0A%1B%22%E2%80%AE").status == 403
        shown = json.loads(ask(node.http, "/api/v1/files?delimiter=/", authorization=f"Bearer {read_token(home)}").body)
        assert shown["folders"] == ["a/", "b/", "c/"]
        assert import_key(home, "old", "old-app").code == 0
        logins = (f"Bearer {SECRET}".encode(), basic({"id": "old-app", "secret": SECRET}))
        assert [ask(node.http, "/api/v1/files", authorization=one).status for one in logins] == [401, 200]
    assert not (home / "access.log").stat().st_mode & 0o007
    text = (home / "access.log").read_text()
    lines, name = [json.loads(line) for line in text.splitlines()], app.key["name"]
    assert [(one["frontend"], one["key"], one["path"], one["status"]) for one in lines] == [
        ("dav", name, "/", "207"),
        *[("http", name, "/api/v1/files", "200")] * 2,
        *[("s3", name, "/a/1", "200")] * 30,
        ("s3", None, '/a/\n\x1b"\u202e', "403"),
        ("http", None, None, "200"),
        ("http", None, None, "401"),
        ("http", "old", "/api/v1/files", "200"),
    ]
    assert [one["error"] for one in lines if one["error"]] == ["AccessDenied"]
    assert text.isascii() and "Signature" not in text and app.key["secret"] not in text
    assert (lines[3]["operation"], lines[3]["sent"], lines[3]["client"]) == ("GetObject", 1, "127.0.0.1")
    used = {one["id"]: one["last_used"] for one in run_well(home, "access", "list").documents}
    assert used[app.key["id"]] >= app.key["created"] and used[idle.key["id"]] is None


def test_a_damaged_record_of_uses_refuses_no_request_and_is_replaced(program):
    (program.home / "access.used").write_text("{damaged")
    fresh = Program(program.home, program.url, "--all-folders")
    assert fresh.ask("GET", "/").status == 200
    assert [one["id"] for one in run_well(program.home, "access", "list").documents if one["last_used"]] == [
        fresh.key["id"]
    ]


@pytest.mark.full
def test_an_imported_shared_key_works_on_every_server_and_one_that_is_cut_off_does_not_call_it_unknown(tmp_path):
    with cluster(tmp_path, 2, copies=1, are_servers=True) as hosts:
        first, second = hosts
        assert import_key(first.home, "app", "old-app", "--shared").code == 0
        key = {"id": "old-app", "secret": SECRET}
        assert [host.program(key).ask("GET", "/").status for host in hosts] == [200, 200]
        assert ask(second.node.dav, "/", "PROPFIND", authorization=basic(key), depth="0").status == 207
        assert import_key(second.home, "other", "old-app", "--shared").code == 7
        for host in hosts:
            host.node.stop()
        assert second.up().program(key).ask("GET", "/").status == 503
