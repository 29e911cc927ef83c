"""Uploads in parts."""

from __future__ import annotations

import hashlib
import io
from contextlib import closing

import pytest
from boto3.s3.transfer import TransferConfig

from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.s3.conftest import MIB, answer_of, code_of, refused
from tests.frontends.s3.uploads import FIRST, Upload
from tests.node.network import noise

pytestmark = pytest.mark.steady


def test_parts_may_come_twice_and_in_any_order_and_the_etag_counts_them(program, bucket, tmp_path):
    upload = Upload(bucket, Metadata={"a": "b"})
    for number, data in ((7, b"last"), (1, noise(5 * MIB)), (2, b"left out"), (1, FIRST)):
        upload.send(number, data)
    assert bucket.names() == []
    assert [one["Size"] for one in bucket.list_parts(**upload.named)["Parts"]] == [len(FIRST), 8, 4]
    etag = hashlib.md5(hashlib.md5(FIRST).digest() + hashlib.md5(b"last").digest()).hexdigest()
    assert upload.complete(1, 7)["ETag"] == upload.complete(1, 7)["ETag"] == f'"{etag}-2"'
    assert (bucket.versions("k"), bucket.get("k", PartNumber=2)) == ([FIRST + b"last"], b"last")
    assert bucket.get("k", Range=f"bytes={5 * MIB - 1}-") == FIRST[-8:] + b"last"
    assert bucket.head_object(Key="k")["Metadata"] == {"a": "b"}
    run_well(program.home, "get", f"{bucket.name}/k", "-o", str(tmp_path / "k"))  # it checks the digest of all parts


@pytest.mark.parametrize("algorithm", ["CRC32", "CRC64NVME"])
def test_boto3_sends_and_fetches_a_large_file_side_by_side(program, bucket, algorithm):
    data, back, config = FIRST * 2 + b"end", io.BytesIO(), TransferConfig(5 * MIB, multipart_chunksize=5 * MIB)
    program.s3.upload_fileobj(io.BytesIO(data), bucket.name, "k", {"ChecksumAlgorithm": algorithm}, Config=config)
    program.s3.download_fileobj(bucket.name, "k", back, Config=config)
    assert back.getvalue() == bucket.get("k", ChecksumMode="ENABLED") == data


@pytest.mark.parametrize("data", [b"", b"tiny"])
def test_a_tiny_file_may_come_as_a_part(bucket, data):
    (upload := Upload(bucket)).send(1, data)
    assert (upload.complete()["ETag"][-3:], bucket.get("k")) == ('-1"', data)


def test_a_wrong_end_leaves_the_old_object_and_the_upload(bucket):
    bucket.put("k", b"old")
    upload = Upload(bucket)
    for number in (1, 2):
        upload.send(number, b"small")
    upload.etags[3] = upload.etags[1]
    for numbers, code in {(1, 2): "EntityTooSmall", (2, 1): "InvalidPartOrder", (3,): "InvalidPart"}.items():
        with refused(code):
            upload.complete(*numbers)
    with refused("PreconditionFailed"):
        upload.complete(1, IfNoneMatch="*")
    with refused("BadDigest"):
        upload.complete(1, ChecksumCRC32="AAAAAA==")
    with refused("InvalidArgument"):
        upload.send(10_001, b"")
    assert bucket.get("k") == b"old"
    upload.complete(2)
    assert bucket.get("k") == b"small"


def test_a_part_that_ends_after_an_abort_leaves_nothing(program, bucket):
    upload = Upload(bucket)
    assert [one["Key"] for one in bucket.list_multipart_uploads()["Uploads"]] == ["k"]
    path = f"/{bucket.name}/k?partNumber=1&uploadId={upload.named['UploadId']}"
    with closing(program.connect()) as connection:
        connection.request("PUT", path, FIRST[:-1], program.sign("PUT", path, {"Content-Length": str(len(FIRST))}))
        bucket.abort_multipart_upload(**upload.named)
        connection.send(FIRST[-1:])
        assert code_of(answer_of(connection)) == (404, "NoSuchUpload")
    assert "Uploads" not in bucket.list_multipart_uploads()


def test_an_id_names_no_other_file_and_no_other_object(bucket):
    upload = Upload(bucket)
    for named in ({"Key": "other"}, {"UploadId": "../keys"}, {"UploadId": "0" * 32}):
        with refused("NoSuchUpload"):
            bucket.list_parts(**upload.named | named)


def test_parts_are_copied_from_ranges(bucket):
    bucket.put("source", FIRST)
    upload = Upload(bucket)
    for number, span in ((1, f"bytes=1-{5 * MIB}"), (2, "bytes=0-2")):
        done = bucket.upload_part_copy(
            **upload.named, PartNumber=number, CopySource=f"{bucket.name}/source", CopySourceRange=span
        )
        upload.etags[number] = done["CopyPartResult"]["ETag"]
    upload.complete()
    assert bucket.get("k") == FIRST[1 : 5 * MIB + 1] + FIRST[:3]


def test_nothing_of_a_part_lies_in_the_home_in_the_clear(program, bucket):
    secret = b"a line of my diary "
    Upload(bucket, "my-secret-name").send(1, secret * 100_000)
    stored = [path.read_bytes() for path in program.home.rglob("*") if path.is_file()]
    assert not [data[:20] for data in stored if secret in data or b"my-secret-name" in data]


def test_parts_are_listed_in_pages(bucket):
    upload = Upload(bucket)
    for number in (10_000, 2, 10):
        upload.send(number, b"part")
    for marker, numbers, is_truncated in ((0, [2, 10], True), (2, [10, 10_000], False), (99_999, [], False)):
        page = bucket.list_parts(**upload.named, MaxParts=2, PartNumberMarker=marker)
        assert ([one["PartNumber"] for one in page.get("Parts", ())], page["IsTruncated"]) == (numbers, is_truncated)


def test_the_notes_of_uploads_are_neither_listed_nor_reached_as_files(program, bucket):
    (upload := Upload(bucket)).send(1, b"part")
    Upload(bucket, "open").send(1, b"part")
    upload.complete()
    identifier = upload.named["UploadId"]
    for path in (f"/.capsa-uploads/{identifier}", f"/.capsa-parts/{identifier}/00001"):
        assert {program.ask(method, path).status for method in ("GET", "PUT", "DELETE")} <= {400, 403, 404}
    assert b".capsa-" not in program.ask("GET", "/").body
    for command in (("ls",), ("du",), ("bin", "list"), ("find", "capsa"), ("status",)):
        assert ".capsa-" not in str(run(program.home, *command).documents)
