"""Object tags. The links lead to reports of the same cases in other S3 servers and clients."""

from __future__ import annotations

from urllib.parse import urlencode

import pytest

import capsa
from tests.frontends.cli.inprocess import run_well
from tests.frontends.s3.conftest import Bucket, Program, code_of, refused
from tests.frontends.s3.uploads import FIRST, Upload

pytestmark = pytest.mark.full

ODD = {"a b+c": "x=y/z:@ ", "größe": "", "हिन्दी": "日本"}


def tags_of(bucket, key="k", **options):
    return {one["Key"]: one["Value"] for one in bucket.get_object_tagging(Key=key, **options)["TagSet"]}


def set_tags(bucket, tags, key="k", **options):
    tag_set = [{"Key": name, "Value": value} for name, value in tags.items()]
    return bucket.put_object_tagging(Key=key, Tagging={"TagSet": tag_set}, **options)


def test_tags_are_encoded_in_a_header_and_plain_in_xml(bucket):
    # https://github.com/aws/aws-sdk-js/issues/2490
    bucket.put("header", Tagging=urlencode(ODD))
    bucket.put("xml")
    set_tags(bucket, ODD, "xml")
    assert tags_of(bucket, "header") == tags_of(bucket, "xml") == ODD
    assert bucket.get_object(Key="xml")["TagCount"] == 3


def test_changing_tags_changes_nothing_else_and_a_new_object_has_none(program, bucket):
    def described():
        headers = dict(program.ask("HEAD", f"/{bucket.name}/k").headers)
        return {name: value for name, value in headers.items() if name not in ("date", "x-amz-request-id")}

    bucket.put("k", b"data", Metadata={"a": "b"}, ContentType="text/x-test")
    before = described()
    set_tags(bucket, {"a": "1"})
    assert described() == before | {"x-amz-tagging-count": "1"}
    bucket.delete_object_tagging(Key="k")
    assert (described(), tags_of(bucket), bucket.versions("k")) == (before, {}, [b"data"])
    set_tags(bucket, {"a": "1"})
    bucket.put("k", b"data")
    assert tags_of(bucket) == {}


def test_each_version_has_tags_of_its_own_even_while_it_is_retained(program):
    bucket = program.bucket(ObjectLockEnabledForBucket=True)
    old = {"VersionId": bucket.put("k", b"same", Tagging="v=1")["VersionId"]}
    new = bucket.put("k", b"same")["VersionId"]
    until = bucket.head_object(Key="k")["LastModified"].timestamp() + 3600
    bucket.put_object_retention(Key="k", **old, Retention={"Mode": "COMPLIANCE", "RetainUntilDate": until})
    assert (tags_of(bucket, **old), tags_of(bucket)) == ({"v": "1"}, {})
    assert set_tags(bucket, {"v": "old"}, **old)["VersionId"] == old["VersionId"]
    assert set_tags(bucket, {"v": "new"})["VersionId"] == new
    assert (tags_of(bucket, **old), tags_of(bucket)) == ({"v": "old"}, {"v": "new"})
    marker = bucket.delete_object(Key="k")["VersionId"]
    with refused("NoSuchKey"):
        set_tags(bucket, {"v": "gone"})
    with refused("MethodNotAllowed"):
        tags_of(bucket, VersionId=marker)
    with refused("NoSuchBucket"):
        tags_of(Bucket(program.s3, "no-such-bucket"))


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, {"old": "1"}),  # https://github.com/sivchari/kumo/pull/691
        ({"Tagging": "new=2", "MetadataDirective": "REPLACE"}, {"old": "1"}),
        ({"Tagging": "new=2", "TaggingDirective": "REPLACE"}, {"new": "2"}),
        ({"TaggingDirective": "REPLACE"}, {}),  # https://github.com/minio/minio-java/issues/1633
    ],
)
def test_a_copy_has_the_tags_of_its_source_unless_its_directive_replaces_them(bucket, options, expected):
    bucket.put("source", Tagging="old=1")
    bucket.copy_object(Key="k", CopySource=f"{bucket.name}/source", **options)
    assert (tags_of(bucket), tags_of(bucket, "source")) == (expected, {"old": "1"})


def test_an_upload_in_parts_gets_the_tags_with_which_it_began(bucket):
    # https://github.com/floci-io/floci/pull/2151
    (upload := Upload(bucket, Tagging="a=b")).send(1, FIRST)
    upload.complete()
    assert tags_of(bucket) == {"a": "b"}


def test_links_carry_tags(program, bucket):
    # https://github.com/floci-io/floci/pull/3615
    named = {"Bucket": bucket.name, "Key": "k"}
    link = program.s3.generate_presigned_url("put_object", {**named, "Tagging": "a=b+c"})
    assert program.send("PUT", link, b"data").status == 200
    answer = program.send("GET", program.s3.generate_presigned_url("get_object_tagging", named))
    assert b"<Key>a</Key><Value>b c</Value>" in answer.body


@pytest.mark.parametrize(
    ("header", "code"),
    [
        ("a=1&a=2", "InvalidTag"),  # https://github.com/versity/versitygw/issues/1215
        ("=", "InvalidTag"),
        ("a=%FF", "InvalidArgument"),
        ("a=%0D%0Ab", "InvalidTag"),
        ("a=<b>", "InvalidTag"),
        ("aws:a=1", "InvalidTag"),
        ("k" * 129, "InvalidTag"),
        ("a=" + "v" * 257, "InvalidTag"),
        (urlencode({"a": "\U00020000" * 129}), "InvalidTag"),
        ("&".join("abcdefghijk"), "InvalidTag"),
    ],
    ids=lambda value: value[:20],
)
def test_tags_that_s3_refuses_store_nothing(bucket, header, code):
    for deed in (bucket.put_object, bucket.create_multipart_upload):
        with refused(code):
            deed(Key="k", Tagging=header)
    assert bucket.names() == []


def test_the_largest_ascii_tags_fit_beside_the_largest_metadata_and_larger_ones_fail_at_once(bucket):
    largest, metadata = {str(number) * 128: "v" * 256 for number in range(10)}, {"m": "x" * 2047}
    (upload := Upload(bucket, Tagging=urlencode(largest), Metadata=metadata)).send(1, b"data")
    upload.complete()
    too_large = dict.fromkeys(largest, "語" * 150)
    with refused("InvalidArgument"):
        Upload(bucket, Tagging=urlencode(too_large), Metadata=metadata)
    with refused("InvalidArgument"):
        set_tags(bucket, too_large)
    assert tags_of(bucket) == largest


@pytest.mark.parametrize("content", ["", "<TagSet><Key>a</Key></TagSet>", "<TagSet><Tag><Key>a</Key></Tag></TagSet>"])
def test_malformed_xml_deletes_no_tags(program, bucket, content):
    bucket.put("k", Tagging="a=b")
    answer = program.ask("PUT", f"/{bucket.name}/k?tagging", f"<Tagging>{content}</Tagging>")
    assert (code_of(answer), tags_of(bucket)) == ((400, "MalformedXML"), {"a": "b"})


def test_a_key_that_may_not_delete_only_adds_tags(program, bucket):
    def with_key(folder, rights):
        return Bucket(Program(program.home, program.url, "--folder", folder, "--can", rights).s3, bucket.name)

    reader, adder, other = with_key(bucket.name, "read"), with_key(bucket.name, "add"), with_key("other", "read,add")
    adder.put("k", Tagging="a=1")
    set_tags(adder, {"a": "1", "b": "2"})
    for deed in (
        lambda: set_tags(adder, {"a": "changed", "b": "2"}),
        lambda: set_tags(adder, {}),
        lambda: adder.delete_object_tagging(Key="k"),
        lambda: tags_of(adder),
        lambda: set_tags(reader, {"a": "1", "b": "2", "c": "3"}),
        lambda: tags_of(other),
    ):
        with refused("AccessDenied"):
            deed()
    assert tags_of(reader) == {"a": "1", "b": "2"}


def test_a_file_that_was_written_from_python_takes_tags_and_keeps_them_when_it_is_moved(program, bucket):
    with capsa.Client(program.home) as client:
        client.write(f"{bucket.name}/first", b"data")
        etag = bucket.head_object(Key="first")["ETag"]
        set_tags(bucket, {"a": "b"}, "first")
        list(client.move(f"{bucket.name}/first", f"{bucket.name}/k"))
    assert (tags_of(bucket), bucket.head_object(Key="k")["ETag"], bucket.get("k")) == ({"a": "b"}, etag, b"data")


def test_a_file_from_a_disk_keeps_its_permissions_and_gets_tags_only_in_a_new_version(program, bucket, tmp_path):
    (tmp_path / "k").write_bytes(b"data")
    run_well(program.home, "put", str(tmp_path / "k"), "--as", f"{bucket.name}/k")
    with refused("InvalidRequest"):
        set_tags(bucket, {"a": "b"})
    bucket.copy_object(Key="k", CopySource=f"{bucket.name}/k", TaggingDirective="REPLACE", Tagging="a=b")
    assert (tags_of(bucket), bucket.versions("k")) == ({"a": "b"}, [b"data", b"data"])
