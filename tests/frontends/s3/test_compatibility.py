"""Parameters, headers and operations that change no result, and that clients of other servers send."""

from __future__ import annotations

import botocore.session
import pytest

from tests.frontends.s3.conftest import code_of, refused
from tests.frontends.s3.uploads import FIRST, Upload

pytestmark = pytest.mark.steady

UNSUPPORTED = (501, "NotImplemented")


def test_unknown_parameters_are_ignored_only_where_they_cannot_change_the_result(program, bucket):
    path = f"/{bucket.name}/k"
    assert program.ask("PUT", f"{path}?x-purpose=SnapshotData&x-id=PutObject", b"1").status == 200
    for query in ("anything", "x-amz-other=1", "append&position=1"):
        assert code_of(program.ask("PUT", f"{path}?{query}", b"2")) == UNSUPPORTED
        assert code_of(program.ask("DELETE", f"{path}?{query}")) == UNSUPPORTED
        assert program.ask("GET", f"{path}?{query}").body == b"1"
        assert program.ask("HEAD", f"{path}?{query}").status == 200
    assert b"<Key>k</Key>" in program.ask("GET", f"/{bucket.name}?list-type=2&metadata=true").body
    link = program.s3.generate_presigned_url("get_object", {"Bucket": bucket.name, "Key": "k"})
    statuses = [
        program.send("GET", f"{link}&{query}").status for query in ("v=2", "attributes", "acl", "versionId=null")
    ]
    assert statuses == [200, 403, 403, 403]


def test_a_get_with_any_s3_subresource_never_returns_the_plain_object_or_listing(program, bucket):
    bucket.put("k", b"content")
    model = botocore.session.get_session().get_service_model("s3")
    queries = {model.operation_model(name).http["requestUri"].partition("?")[2] for name in model.operation_names}
    for query in sorted(queries - {"", "list-type=2"}):
        assert program.ask("GET", f"/{bucket.name}/k?{query}").body != b"content", query
        assert b"ListBucketResult" not in program.ask("GET", f"/{bucket.name}?{query}").body, query


def test_a_bucket_truthfully_reports_no_tags_a_private_acl_and_its_encryption(program, bucket):
    bucket.put("k", b"1")
    with refused("NoSuchTagSet"):
        bucket.get_bucket_tagging()
    for acl in (bucket.get_bucket_acl(), bucket.get_object_acl(Key="k")):
        assert acl["Grants"] == [{"Grantee": {**acl["Owner"], "Type": "CanonicalUser"}, "Permission": "FULL_CONTROL"}]
    configuration = bucket.get_bucket_encryption()["ServerSideEncryptionConfiguration"]
    assert configuration["Rules"][0]["ApplyServerSideEncryptionByDefault"] == {"SSEAlgorithm": "AES256"}
    bucket.put_bucket_encryption(ServerSideEncryptionConfiguration=configuration)
    with refused("NotImplemented"):
        kms = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}]}
        bucket.put_bucket_encryption(ServerSideEncryptionConfiguration=kms)
    with refused("NoSuchKey"):
        bucket.get_object_acl(Key="missing")
    for query in ("acl", "policy", "tagging", "encryption", "policyStatus"):
        assert code_of(program.ask("GET", f"/missing?{query}")) == (404, "NoSuchBucket")


def test_encryption_with_aes_and_weaker_storage_classes_are_accepted(bucket):
    options = {"ServerSideEncryption": "AES256", "StorageClass": "REDUCED_REDUNDANCY"}
    answers = [
        bucket.put("k", b"1", **options),
        bucket.copy_object(Key="k", CopySource=f"{bucket.name}/k", **options),
        bucket.create_multipart_upload(Key="parts", **options),
        bucket.head_object(Key="k"),
    ]
    assert [one["ServerSideEncryption"] for one in answers] == ["AES256"] * 4
    assert bucket.list_objects_v2()["Contents"][0]["StorageClass"] == "STANDARD"
    for contradiction in ({"SSEKMSKeyId": "key"}, {"ServerSideEncryption": "AES128"}):
        with refused("InvalidArgument"):
            bucket.put("k", b"2", **options | contradiction)


def test_the_attributes_and_the_parts_of_an_object_agree_with_its_upload(bucket):
    upload, contents, sums = Upload(bucket, ChecksumAlgorithm="SHA256"), [FIRST, FIRST + b"more", b""], []
    for number, content in enumerate(contents, start=1):
        sent = bucket.upload_part(**upload.named, PartNumber=number, Body=content, ChecksumAlgorithm="SHA256")
        upload.etags[number] = sent["ETag"]
        sums.append(sent["ChecksumSHA256"])
    etag = upload.complete()["ETag"]
    bucket.put_object_tagging(Key="k", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    wanted = ["ETag", "Checksum", "ObjectParts", "ObjectSize", "StorageClass"]
    found = bucket.get_object_attributes(Key="k", ObjectAttributes=wanted, MaxParts=1, PartNumberMarker=1)
    assert (f'"{found["ETag"]}"', found["ObjectSize"], found["Checksum"]["ChecksumType"]) == (
        etag,
        2 * len(FIRST) + 4,
        "COMPOSITE",
    )
    parts = found["ObjectParts"]
    assert (parts["TotalPartsCount"], parts["IsTruncated"], parts["NextPartNumberMarker"]) == (3, True, 2)
    assert parts["Parts"] == [{"PartNumber": 2, "Size": len(FIRST) + 4, "ChecksumSHA256": sums[1]}]
    read = [bucket.get_object(Key="k", PartNumber=number, ChecksumMode="ENABLED") for number in (1, 2, 3)]
    assert [(one["Body"].read(), one["ChecksumSHA256"]) for one in read] == list(zip(contents, sums, strict=True))
    assert (
        f"{found['Checksum']['ChecksumSHA256']}-3"
        == bucket.head_object(Key="k", ChecksumMode="ENABLED")["ChecksumSHA256"]
    )
    with refused("InvalidPartNumber"):
        bucket.get("k", PartNumber=4)
    assert "ETag" not in bucket.get_object_attributes(Key="k", ObjectAttributes=["ObjectSize"])


def test_the_status_not_modified_repeats_the_headers_of_caching(program, bucket):
    etag = bucket.put("k", b"1", CacheControl="max-age=600", Expires="2099-01-01")["ETag"]
    answer = program.ask("GET", f"/{bucket.name}/k", None, {"If-None-Match": etag})
    assert (answer.status, answer.headers["cache-control"], answer.headers["etag"]) == (304, "max-age=600", etag)
    assert "2099" in answer.headers["expires"]


def test_a_bucket_with_dots_works_in_the_host_name(program):
    program.s3.create_bucket(Bucket="www.example.net")
    assert program.ask("PUT", "/index.html", b"1", {"Host": "www.example.net.localhost:4750"}).status == 200
    assert program.ask("GET", "/www.example.net/index.html").body == b"1"
