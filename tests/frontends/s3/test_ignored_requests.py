"""Requests that would have no effect, or not the intended one, must not be acknowledged."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

import capsa
from tests.frontends.cli.inprocess import run_well
from tests.frontends.s3.conftest import ALL, Program, code_of, refused, up
from tests.walks.pages import example

pytestmark = [pytest.mark.steady, pytest.mark.safety]

INVALID = (400, "InvalidRequest")


def buckets_of(program):
    return [one["Name"] for one in program.s3.list_buckets()["Buckets"]]


@pytest.mark.parametrize("name", ["films", "my.films"])
def test_a_request_with_its_bucket_in_an_unknown_host_name_changes_no_other_bucket(program, bucket, name):
    program.s3.create_bucket(Bucket=name)
    bucket.put("today", b"kept")
    host, before = {"Host": f"{name}.s3.example.net"}, buckets_of(program)
    for method, path, body in (
        ("PUT", "/report.pdf", b"content"),
        ("PUT", "/empty.txt", b""),
        ("PUT", "/folder/", b""),
        ("PUT", f"/{bucket.name}/today", b"content"),
        ("POST", f"/{bucket.name}/today?uploads", b""),
        ("DELETE", f"/{bucket.name}/today", None),
        ("GET", "/report.pdf", None),
    ):
        answer = program.ask(method, path, body, host)
        assert code_of(answer) == INVALID and b"http_hosts" in answer.body, path
    assert program.ask("GET", "/?list-type=2", None, host).status == 501
    assert (buckets_of(program), bucket.versions("today")) == (before, [b"kept"])


def test_a_stored_folder_that_is_named_like_the_server_locks_no_client_out_of_its_buckets(program, bucket):
    host = {"Host": "backup.example.net"}
    run_well(program.home, "put", "-", "--as", "backup/note", stdin=b"1")
    assert program.ask("PUT", f"/{bucket.name}/k", b"2", host).status == 200
    assert program.ask("GET", f"/{bucket.name}/k", None, host).body == b"2"
    assert bucket.name.encode() in program.ask("GET", "/", None, host).body
    assert code_of(program.ask("PUT", "/empty.txt", b"", host)) == INVALID


def test_a_server_whose_name_begins_like_a_bucket_still_serves_that_bucket_and_other_keys(program, bucket):
    other, host = program.bucket(), {"Host": f"{bucket.name}.example.net"}
    assert program.ask("PUT", f"/{bucket.name}/k", b"1", host).status == 200
    limited = Program(program.home, program.url, "--folder", other.name)
    assert limited.ask("PUT", f"/{other.name}/k", b"2", host).status == 200
    assert (bucket.get("k"), other.get("k")) == (b"1", b"2")


def test_a_bucket_that_is_made_later_makes_only_changes_under_its_host_name_ambiguous(program, bucket):
    host = {"Host": "later.example.net"}
    assert program.ask("GET", f"/{bucket.name}", None, host).status == 200
    program.s3.create_bucket(Bucket="later")
    assert code_of(program.ask("PUT", f"/{bucket.name}/k", b"1", host)) == INVALID
    assert [program.ask("GET", path, None, host).status for path in ("/", f"/{bucket.name}")] == [200, 200]


def test_the_setting_that_the_refusal_names_makes_both_kinds_of_host_name_work(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    (home / "capsa.toml").write_text(example("buckets in host names").replace("]", ', "films.example.net"]'))
    with up(home) as node:
        program = Program(home, node.s3, "--all-folders", *ALL)
        for name in ("films", "logs"):
            program.s3.create_bucket(Bucket=name)
        assert program.ask("PUT", "/logs/today", b"1", {"Host": "films.s3.example.net"}).status == 200
        assert program.ask("PUT", "/logs/today", b"2", {"Host": "films.example.net"}).status == 200
        assert [program.ask("GET", path).body for path in ("/films/logs/today", "/logs/today")] == [b"1", b"2"]


def test_an_upload_or_a_copy_to_the_address_of_a_bucket_makes_no_bucket(program, bucket):
    bucket.put("k", b"1")
    for path in ("/report.pdf", f"/{bucket.name}", f"/{bucket.name}/"):
        for body in (b"content", b" ", b"<html></html>"):
            assert code_of(program.ask("PUT", path, body)) == (400, "MalformedXML")
        assert code_of(program.ask("PUT", path, b"", {"x-amz-copy-source": f"{bucket.name}/k"})) == INVALID
    assert "report.pdf" not in buckets_of(program)
    program.bucket(CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
    with refused("NotImplemented"):
        program.bucket(CreateBucketConfiguration={"Tags": [{"Key": "a", "Value": "b"}]})


@pytest.mark.parametrize("is_chunked", [False, True])
def test_an_operation_that_uses_no_body_refuses_one(program, bucket, is_chunked):
    bucket.put("k", b"kept")
    upload, source = bucket.create_multipart_upload(Key="parts")["UploadId"], {"x-amz-copy-source": f"{bucket.name}/k"}

    def ask(method, key, headers, body):
        return program.ask(method, f"/{bucket.name}/{key}", iter([body]) if is_chunked else body, headers)

    for request in (
        ("PUT", "copy", source),
        ("PUT", f"parts?partNumber=1&uploadId={upload}", source),
        ("POST", "new?uploads", {}),
        ("DELETE", "k", {}),
        ("DELETE", f"parts?uploadId={upload}", {}),
    ):
        assert code_of(ask(*request, b"content")) == (400, "UnexpectedContent"), request
    assert ask("PUT", "folder/", {}, b"content").status == 400
    assert (bucket.names(), len(bucket.list_multipart_uploads()["Uploads"])) == (["k"], 1)
    assert ask("PUT", "copy", source, b"").status == 200


@pytest.mark.parametrize("versioning", [None, "Enabled", "Suspended"])
def test_only_one_of_the_workers_that_delete_an_object_by_its_etag_succeeds(program, bucket, versioning):
    if versioning:
        bucket.put_bucket_versioning(VersioningConfiguration={"Status": versioning})
    etag, path = bucket.put("job", b"work")["ETag"], f"/{bucket.name}/job"
    with ThreadPoolExecutor(4) as workers:
        statuses = workers.map(lambda _: program.ask("DELETE", path, None, {"If-Match": etag}).status, range(4))
    assert sorted(statuses) == [204, 404, 404, 404]
    for key in ("job", "never", "in//valid"):
        with refused("NoSuchKey"):
            bucket.delete_object(Key=key, IfMatch="*")
    answer = bucket.delete_objects(Delete={"Objects": [{"Key": "job", "ETag": etag}]})
    assert ([one["Code"] for one in answer["Errors"]], "Deleted" in answer) == (["NoSuchKey"], False)
    assert len(bucket.list_object_versions().get("DeleteMarkers", ())) == bool(versioning)
    assert program.ask("DELETE", path, None, {"x-amz-if-match-size": "4"}).status == 204


def test_a_version_is_deleted_by_its_etag_only_once(bucket):
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
    stored = bucket.put("job", b"work")
    marker = bucket.delete_object(Key="job")["VersionId"]
    bucket.delete_object(Key="job", VersionId=stored["VersionId"], IfMatch=stored["ETag"])
    for version in (stored["VersionId"], marker):
        with refused("NoSuchKey"):
            bucket.delete_object(Key="job", VersionId=version, IfMatch=stored["ETag"])


def test_a_request_that_names_two_versions_is_refused(program, bucket):
    bucket.put("k", b"1")
    versions = "?versionId=other&versionId=null"
    source = {"x-amz-copy-source": f"{bucket.name}/k?versionId=null&versionId=other"}
    assert code_of(program.ask("PUT", f"/{bucket.name}/copy", b"", source)) == (400, "InvalidArgument")
    assert code_of(program.ask("DELETE", f"/{bucket.name}/k{versions}")) == (400, "InvalidArgument")
    assert bucket.names() == ["k"]
