"""What a program's key allows through S3."""

from __future__ import annotations

import json
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from tests.frontends.cli.inprocess import run_well
from tests.frontends.http.conftest import Site
from tests.frontends.s3.conftest import MIB, Bucket, Program, answer_of, code_of, refused
from tests.frontends.s3.uploads import Upload

pytestmark = pytest.mark.steady


def limited(program, bucket, *options, folder=""):
    """Return a bucket as a new key for a folder in it sees it."""
    other = Program(program.home, program.url, "--folder", f"{bucket.name}/{folder}", *options)
    return Bucket(other.s3, bucket.name)


def test_by_default_a_program_destroys_nothing(program, bucket, tmp_path):
    bucket.put("k", b"1")
    mine = limited(program, bucket)
    mine.put("k", b"2")
    mine.copy_object(Key="k", CopySource=f"{bucket.name}/k", MetadataDirective="REPLACE")
    mine.delete_object(Key="k")
    assert mine.names() == []
    with refused("AccessDenied"):
        mine.delete_object(Key="k", VersionId="null")
    assert mine.delete_objects(Delete={"Objects": [{"Key": "k", "VersionId": "null"}]})["Errors"]
    with refused("AccessDenied"):
        mine.put_bucket_versioning(VersioningConfiguration={"Status": "Suspended"})
    with refused("AccessDenied"):
        mine.delete_bucket()
    assert bucket.versions("k") == [b"2", b"2", b"1"]

    key = f"{bucket.name}/k"
    assert len(run_well(program.home, "history", key).documents) == 3
    run_well(program.home, "get", key, "--version", "1", "-o", str(tmp_path / "k"))
    assert (tmp_path / "k").read_bytes() == b"1"
    for words in ((key,), ("-r", bucket.name)):
        run_well(program.home, "bin", "restore", *words)
        assert mine.get("k") == b"2"
        mine.delete_object(Key="k")
    run_well(program.home, "rm", key)
    bucket.delete_bucket()


def test_a_key_reaches_nothing_outside_its_folder(program, bucket):
    for key in ("mine/k", "mine-too/k", "other/k"):
        bucket.put(key, key.encode())
    Upload(bucket, "other/big")
    mine, outside = limited(program, bucket, "--can", "read,add,delete", folder="mine"), f"{bucket.name}/mine-too/k"
    for prefix in ("", "m", "mine"):
        assert mine.names(Prefix=prefix) == mine.names(Prefix=prefix, StartAfter="a/") == ["mine/k"]
        assert [one["Key"] for one in mine.list_object_versions(Prefix=prefix)["Versions"]] == ["mine/k"]
    assert "Uploads" not in mine.list_multipart_uploads()
    assert [one["Name"] for one in mine.s3.list_buckets()["Buckets"]] == [bucket.name]
    upload = Upload(mine, "mine/big").named
    for deed in (
        lambda: mine.get("mine-too/k"),
        lambda: mine.get("missing"),
        lambda: mine.names(Prefix="other/"),
        lambda: mine.put("mine-too/new"),
        lambda: mine.delete_object(Key="other/k"),
        lambda: mine.copy_object(Key="mine/copy", CopySource=outside),
        lambda: mine.upload_part_copy(**upload, PartNumber=1, CopySource=outside),
        lambda: mine.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"}),
        lambda: mine.s3.create_bucket(Bucket="another"),
        lambda: mine.s3.list_objects_v2(Bucket="another"),
    ):
        with refused("AccessDenied"):
            deed()
    with refused("NoSuchKey"):
        mine.copy_object(Key="mine/copy", CopySource=f"{bucket.name}/mine/../other/k")


def test_a_key_does_only_what_it_can(program):
    bucket = program.bucket(ObjectLockEnabledForBucket=True)
    reader, writer = limited(program, bucket, "--can", "read"), limited(program, bucket, "--can", "add")
    writer.put("k", b"1")
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=2)}
    brief = limited(program, bucket, "--can", "add,lock", "--longest-lock", "1d")
    for deed in (
        lambda: reader.put("k"),
        lambda: reader.delete_object(Key="k"),
        lambda: Upload(reader),
        lambda: writer.get("k"),
        writer.names,
        lambda: writer.copy_object(Key="copy", CopySource=f"{bucket.name}/k"),
        lambda: writer.put("k", **lock),
        lambda: brief.put("k", **lock),
        lambda: Upload(brief, **lock),
        lambda: writer.abort_multipart_upload(**Upload(bucket).named),
    ):
        with refused("AccessDenied"):
            deed()
    assert reader.versions("k") == [b"1"]


def test_a_folder_that_is_backed_up_can_only_be_read_and_capsas_entries_not_even_that(program, tmp_path):
    (tmp_path / "documents").mkdir()
    (tmp_path / "documents" / "letter").write_text("Dear")
    run_well(program.home, "backup", str(tmp_path / "documents"))
    documents = Bucket(program.s3, "documents")
    assert (documents.names(), documents.get("letter")) == (["letter"], b"Dear")
    for deed in (lambda: documents.put("new"), lambda: documents.delete_object(Key="letter"), documents.delete_bucket):
        with refused("AccessDenied"):
            deed()
    assert not [one for one in program.s3.list_buckets()["Buckets"] if one["Name"].startswith(".")]
    for method, path in (("GET", "/.capsa-snapshots"), ("PUT", "/.capsa-snapshots/x"), ("GET", "/@Ann/x")):
        assert code_of(program.ask(method, path)) == (403, "AccessDenied")


def test_a_removal_works_at_once_even_on_an_upload(program, bucket):
    other, path = Program(program.home, program.url, "--all-folders"), f"/{bucket.name}/k"
    with closing(other.connect()) as connection:
        connection.request("PUT", path, bytes(20 * MIB), other.sign("PUT", path, {"Content-Length": str(20 * MIB + 1)}))
        run_well(program.home, "access", "remove", other.key["name"])
        connection.send(b"x")
        assert answer_of(connection).status == 403
    assert (code_of(other.ask("GET", "/")), bucket.names()) == ((403, "InvalidAccessKeyId"), [])


def test_a_key_expires(program):
    other = Program(program.home, program.url, "--all-folders", "--expires", "1d")
    assert other.ask("GET", "/").status == 200
    keys = json.loads((file := program.home / "access.json").read_text())
    keys[-1]["expires"] -= 2 * 86400
    file.write_text(json.dumps(keys))
    assert b"expired" in other.ask("GET", "/").body


def test_deleting_a_folder_spares_the_hidden_file_of_its_name(program, bucket):
    mine = limited(program, bucket)
    mine.put("z", b"kept")
    mine.delete_object(Key="z")
    mine.put("z/")
    bucket.put("z/")
    bucket.delete_object(Key="z/")
    assert (bucket.names(), bucket.versions("z")) == ([], [b"kept"])


def test_the_http_api_is_no_way_around_the_settings_of_a_bucket(program):
    vault, plain = program.bucket(ObjectLockEnabledForBucket=True), program.bucket()
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    vault.put_object_lock_configuration(ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    versioned = program.bucket(ObjectLockEnabledForBucket=True)
    site = Site(program.home, (program.home / "http.address").read_text())
    site.token = Program(program.home, program.url, "--all-folders", "--can", "read,add,delete").key["secret"]
    over = {"merge": True, "new_version": True}
    for method, path, body in (
        ("DELETE", f"/files/{vault.name}?recursive=true", None),
        ("POST", "/move", {"source": vault.name, "to": "moved"}),
        ("POST", "/copy", {"source": plain.name, "to": versioned.name, **over}),
    ):
        assert site.call(method, path, body).status == 403, path
    assert site.call("PUT", f"/files/{vault.name}/k", b"retained").status == 201
    assert vault.head_object(Key="k")["ObjectLockMode"] == "COMPLIANCE"
    assert site.call("POST", "/copy", {"source": vault.name, "to": "copied"}).status == 200
    with refused("ObjectLockConfigurationNotFoundError"):
        program.s3.get_object_lock_configuration(Bucket="copied")


def test_the_owner_sees_what_is_hidden_and_frees_only_that(program, bucket):
    mine = limited(program, bucket)
    for key in ("live", "live", "pruned"):
        mine.put(key, b"1")
    mine.delete_object(Key="pruned")
    [hidden] = run_well(program.home, "bin", "list", f"{bucket.name}/").documents
    assert (hidden["key"], hidden["until"], bool(hidden["removed"])) == (f"{bucket.name}/pruned", None, True)
    found = run_well(program.home, "find", "--prefix", bucket.name, "pruned").documents
    assert [(one["key"], one["state"]) for one in found] == [(hidden["key"], "older")]
    for wanted in ([hidden["key"]], []):
        assert [one["key"] for one in run_well(program.home, "rm", "-r", "--hidden", bucket.name).documents] == wanted
    assert (len(bucket.versions("live")), "Versions" in bucket.list_object_versions(Prefix="pruned")) == (2, False)
