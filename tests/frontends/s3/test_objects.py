"""Objects and their listings, through boto3."""

from __future__ import annotations

import base64
import hashlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree

import pytest

import capsa
from capsa.api.web.endpoint import saved_address
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.s3.conftest import MIB, Bucket, code_of, refused
from tests.node.network import noise

pytestmark = pytest.mark.steady

AWKWARD = ["a b", "a+b", "a%2Fb", "a&<b>", "a?b#c", "\u00e9", "e\u0301", "\U0001f600", "a\\b", " ", "~", "a.", "..."]


def in_days(days):
    return datetime.now(UTC).replace(microsecond=0) + timedelta(days=days)


@pytest.mark.parametrize("size", [0, 65536, 65537, 2 * MIB + 1])
def test_an_object_comes_back_with_its_md5_and_metadata(bucket, size):
    data, told = noise(size), {"ContentType": "text/plain; charset=KOI8-R", "Metadata": {"mtime": "1.5"}}
    assert bucket.put("dir/k", data, **told)["ETag"] == f'"{hashlib.md5(data).hexdigest()}"'
    got = bucket.get_object(Key="dir/k")
    assert (got["Body"].read(), {name: got[name] for name in told}) == (data, told)
    [listed] = bucket.list_objects()["Contents"]
    assert (listed["ETag"], listed["Size"], listed["LastModified"]) == (got["ETag"], size, got["LastModified"])


def test_ranges(bucket):
    bucket.put("k", data := noise(MIB + 100))
    for text, wanted in {"0-0": data[:1], f"{MIB - 1}-{MIB}": data[MIB - 1 : MIB + 1], "-3": data[-3:]}.items():
        assert bucket.get("k", Range=f"bytes={text}") == wanted
    assert bucket.get("k", Range=f"bytes={MIB}-99999999999") == data[MIB:]
    with refused("InvalidRange"):
        bucket.get("k", Range=f"bytes={len(data)}-")


def test_what_s3_stores_capsa_shows_and_the_other_way_round(program, bucket):
    bucket.put("theirs", b"by S3")
    with capsa.Client(program.home) as client:
        assert client.read(f"{bucket.name}/theirs") == b"by S3"
        client.write(f"{bucket.name}/ours", b"by capsa")
        client.move(f"{bucket.name}/theirs", f"{bucket.name}/moved")
    assert (bucket.names(), bucket.get("ours")) == (["moved", "ours"], b"by capsa")
    assert bucket.head_object(Key="ours")["ETag"].startswith('"blake3-')
    assert bucket.head_object(Key="moved")["ETag"].strip('"') == hashlib.md5(b"by S3").hexdigest()


def test_labels_come_back_from_the_bin(program, bucket):
    etag = bucket.put("k", b"1", Metadata={"a": "b"})["ETag"]
    bucket.delete_object(Key="k")
    run_well(program.home, "bin", "restore", f"{bucket.name}/k")
    found = bucket.head_object(Key="k")
    assert (found["ETag"], found["Metadata"]) == (etag, {"a": "b"})


@pytest.mark.parametrize("operation", ["list_objects", "list_objects_v2", "list_object_versions"])
def test_pages_follow_the_order_of_bytes_around_slashes_and_end(program, bucket, operation):
    names = ["a-1", "a.txt", "a/", "a/b", "a/c/d", "a0", "b!", "b/x", "b/y", "c/", "c0"]
    for name in reversed(names):
        bucket.put(name)
    for delimiter, wanted in (("", names), ("/", ["a-1", "a.txt", "a/", "a0", "b!", "b/", "c/", "c0"])):
        pages = program.s3.get_paginator(operation).paginate(Bucket=bucket.name, Delimiter=delimiter, MaxKeys=1)
        found = [
            [*page.get("Contents", ()), *page.get("Versions", ()), *page.get("CommonPrefixes", ())] for page in pages
        ]
        assert [one.get("Key") or one["Prefix"] for [one] in found] == wanted


def test_a_listing_takes_any_prefix_and_any_limit(bucket):
    bucket.put("k/.hidden")
    assert [bucket.names(Prefix=one) for one in ("k/.", "k//", "k/../", "/")] == [["k/.hidden"], [], [], []]
    nothing = bucket.list_objects_v2(MaxKeys=0)
    assert (nothing["KeyCount"], nothing["IsTruncated"]) == (0, False)
    assert (bucket.names(Prefix="k/", StartAfter="a/"), bucket.names(Prefix="k/", StartAfter="l")) == (
        ["k/.hidden"],
        [],
    )


def test_folder_markers_are_not_invented_doubled_or_lost(bucket):
    for name in ("made/", "made/file", "implied/file"):
        bucket.put(name)
    assert (bucket.names(), bucket.names(Delimiter="/")) == (
        ["implied/file", "made/", "made/file"],
        ["implied/", "made/"],
    )
    for name in ("implied/", "implied", "made"):
        with refused("404"):
            bucket.head_object(Key=name)
    for name in ("made/file", "implied/file", "made"):
        bucket.delete_object(Key=name)
    assert bucket.names() == ["made/"]
    bucket.put("made/file")
    bucket.delete_object(Key="made/")
    assert bucket.names() == ["made/file"]


def test_awkward_names_come_back_byte_for_byte_with_and_without_url_encoding(program, bucket):
    for name in AWKWARD:
        bucket.put(name, name.encode())
    assert bucket.names() == [one["Key"] for one in bucket.list_objects()["Contents"]] == sorted(AWKWARD)
    assert [bucket.get(name).decode() for name in AWKWARD] == AWKWARD
    assert b"<Key>a&amp;&lt;b&gt;</Key>" in program.ask("GET", f"/{bucket.name}").body
    assert b"<Key>a%2Bb</Key>" in program.ask("GET", f"/{bucket.name}?encoding-type=url").body
    for name in AWKWARD:
        bucket.copy_object(Key=f"copy/{name}", CopySource={"Bucket": bucket.name, "Key": name})
    assert [bucket.get(name).decode() for name in bucket.names(Prefix="copy/")] == sorted(AWKWARD)


def test_no_name_and_no_prefix_breaks_the_xml_of_a_listing(program, bucket):
    def listed(query, element):
        answer = program.ask("GET", f"/{bucket.name}?{query}")
        return [one.text for one in ElementTree.fromstring(answer.body).iterfind(f".//{{*}}{element}")]

    for name in (names := ["a\ufffe/b", "a\uffffb", "a\U0001f600"]):
        bucket.put(name, name.encode())
    assert bucket.names() == names
    shown = listed("list-type=2", "Key")
    assert [bucket.get(name).decode() for name in shown] == names
    assert listed(f"marker={quote(shown[1])}", "Key") == names[2:]
    assert listed("prefix=%01&versions=", "Prefix") == ["\ufffd"]
    bucket.delete_objects(Delete={"Objects": [{"Key": name} for name in shown]})
    assert bucket.names() == []


def test_a_copy_gets_the_checksum_that_is_asked_for(bucket):
    bucket.put("a", data := noise(MIB + 1))
    wanted, source = base64.b64encode(hashlib.sha256(data).digest()).decode(), {"Bucket": bucket.name, "Key": "a"}
    assert "ChecksumCRC32" in bucket.copy_object(Key="same", CopySource=source)["CopyObjectResult"]
    for name in ("b", "a"):
        copied = bucket.copy_object(Key=name, CopySource=source, ChecksumAlgorithm="SHA256")["CopyObjectResult"]
        assert (
            copied["ChecksumSHA256"] == bucket.head_object(Key=name, ChecksumMode="ENABLED")["ChecksumSHA256"] == wanted
        )


def test_a_name_that_s3_stored_in_another_normal_form_is_overwritten_through_http(program, bucket):
    bucket.put("e\u0301", b"old")
    login, url = {"authorization": f"Bearer {program.key['secret']}"}, saved_address(program.home)
    with closing(HTTPConnection(urlsplit(url).netloc)) as connection:
        connection.request("PUT", f"/api/v1/files/{bucket.name}/e%CC%81", b"new", login)
        assert connection.getresponse().status == 201
    assert (bucket.names(), bucket.get("e\u0301")) == (["e\u0301"], b"new")


def test_a_name_that_capsa_cannot_hold_is_refused_and_never_changed(bucket):
    bucket.put("a/b")
    for name in ("x//y", "/x", "x/./y", "x/../y", "x\n", "x" * 256, "folder/"):
        with refused("InvalidArgument"):
            bucket.put(name, b"content")
    for name in ("a", "a/b/c"):
        with refused("InvalidRequest"):
            bucket.put(name)
    with refused("KeyTooLongError"):
        bucket.put("x/" * 600)
    assert bucket.names() == ["a/b"]


def test_of_many_who_insist_on_a_new_name_one_wins(program, bucket):
    def write(number):
        return program.ask("PUT", f"/{bucket.name}/lock", b"%d" % number, {"If-None-Match": "*", "X-Try": str(number)})

    with ThreadPoolExecutor(8) as pool:
        statuses = [answer.status for answer in pool.map(write, range(8))]
    assert sorted(statuses) == [200, *[412] * 7]
    assert bucket.get("lock") == b"%d" % statuses.index(200)


def test_conditions(bucket):
    etag = bucket.put("k", b"1")["ETag"]
    with refused("304"):
        bucket.get("k", IfNoneMatch=etag)
    with refused("304"):
        bucket.get("k", IfModifiedSince=bucket.head_object(Key="k")["LastModified"])
    bucket.put("k", b"2", IfMatch=etag)
    for change in (bucket.put_object, bucket.get_object, bucket.delete_object):
        with refused("PreconditionFailed"):
            change(Key="k", IfMatch=etag)
    assert bucket.get("k") == b"2"


def test_a_copy_onto_itself_replaces_the_metadata_and_outlives_its_source(bucket):
    etag, source = bucket.put("k", data := noise(MIB), Metadata={"mtime": "1"})["ETag"], f"{bucket.name}/k"
    with refused("InvalidRequest"):
        bucket.copy_object(Key="k", CopySource=source)
    bucket.copy_object(Key="k", CopySource=source, MetadataDirective="REPLACE", Metadata={"mtime": "2"})
    bucket.copy_object(Key="copy", CopySource=source)
    bucket.delete_object(Key="k")
    got = bucket.get_object(Key="copy")
    assert (got["Body"].read(), got["ETag"], got["Metadata"]) == (data, etag, {"mtime": "2"})


@pytest.mark.parametrize("algorithm", ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"])
def test_checksums_are_checked_and_kept(bucket, algorithm):
    name = f"Checksum{algorithm}"
    value = bucket.put("k", b"old", ChecksumAlgorithm=algorithm)[name]
    for data in (b"new", noise(MIB)):
        with refused("BadDigest"):
            bucket.put("k", data, **{name: value})
    got = bucket.get_object(Key="k", ChecksumMode="ENABLED")
    assert (got["Body"].read(), got[name]) == (b"old", value)


def test_a_wrong_md5_stores_nothing(bucket):
    with refused("BadDigest"):
        bucket.put("k", b"new", ContentMD5=base64.b64encode(bytes(16)).decode())
    assert bucket.names() == []


@pytest.mark.safety
def test_s3_delete_objects_deletes_only_the_named_objects_and_ignores_missing_ones(bucket):
    for name in "abc":
        bucket.put(name)
    done = bucket.delete_objects(Delete={"Objects": [{"Key": name} for name in ("a", "b", "a", "none", "x//y")]})
    assert (len(done["Deleted"]), "Errors" in done, bucket.names()) == (5, False, ["c"])


def test_buckets(program, bucket):
    bucket.create_bucket()
    bucket.put("k")
    with refused("BucketNotEmpty"):
        bucket.delete_bucket()
    bucket.delete_object(Key="k")
    assert bucket.name in [one["Name"] for one in program.s3.list_buckets()["Buckets"]]
    bucket.delete_bucket()
    assert bucket.name not in [one["Name"] for one in program.s3.list_buckets()["Buckets"]]
    with refused("NoSuchBucket"):
        bucket.put("k")


def test_equal_bytes_make_a_new_version_and_a_marker_hides_them(program, bucket):
    bucket.put("k", b"before")
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
    ids = [bucket.put("k", b"same", Metadata={"n": number})["VersionId"] for number in "12"]
    assert [bucket.head_object(Key="k", VersionId=one)["Metadata"]["n"] for one in ids] == ["1", "2"]
    marker = bucket.delete_object(Key="k")["VersionId"]
    assert (bucket.names(), bucket.versions("k")) == ([], [b"same", b"same", b"before"])
    assert run(program.home, "get", f"{bucket.name}/k", "-o", str(program.home.parent / "k")).code == 3
    assert not run(program.home, "ls", f"{bucket.name}/").documents[1:]
    bucket.delete_object(Key="k", VersionId=marker)
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Suspended"})
    bucket.put("k", b"after")
    assert bucket.versions("k") == [b"after", b"same", b"same"]


@pytest.mark.safety
def test_an_s3_version_under_object_lock_survives_every_kind_of_deletion(program):
    bucket, until = program.bucket(ObjectLockEnabledForBucket=True), in_days(2)
    one = {
        "Key": "k",
        "VersionId": bucket.put("k", b"1", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)["VersionId"],
    }
    for bypass in (False, True):
        with refused("AccessDenied"):
            bucket.delete_object(**one, BypassGovernanceRetention=bypass)
    assert bucket.delete_objects(Delete={"Objects": [one]})["Errors"][0]["Code"] == "AccessDenied"
    for retention in ({"Mode": "COMPLIANCE", "RetainUntilDate": in_days(1)}, {}):
        with refused("AccessDenied"):
            bucket.put_object_retention(**one, Retention=retention)
    with refused("InvalidBucketState"):
        bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Suspended"})
    assert run(program.home, "mv", f"{bucket.name}/k", "elsewhere").code == 7
    bucket.put("k", b"2")
    bucket.delete_object(Key="k")
    assert run(program.home, "rm", f"{bucket.name}/k").code == 7
    with refused("BucketNotEmpty"):
        bucket.delete_bucket()
    assert (
        bucket.get("k", VersionId=one["VersionId"]),
        bucket.get_object_retention(**one)["Retention"]["RetainUntilDate"],
    ) == (b"1", until)


def test_a_default_retention_applies_and_a_longer_one_keeps_the_id_and_the_place(program):
    bucket = program.bucket(ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    bucket.put_object_lock_configuration(ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    old = {"Key": "k", "VersionId": bucket.put("k", b"old")["VersionId"]}
    bucket.put("k", b"new")
    assert bucket.head_object(**old)["ObjectLockMode"] == "COMPLIANCE"
    for days in (2, 3):
        bucket.put_object_retention(
            **old, Retention={"Mode": "COMPLIANCE", "RetainUntilDate": (until := in_days(days))}
        )
    assert (bucket.head_object(**old)["ObjectLockRetainUntilDate"], bucket.versions("k")) == (until, [b"new", b"old"])
    with refused("AccessDenied"):
        bucket.put_object_retention(**old, Retention={"Mode": "COMPLIANCE", "RetainUntilDate": in_days(31)})


def test_what_capsa_does_not_do_is_never_a_success(program):
    bucket = program.bucket(ObjectLockEnabledForBucket=True)
    for options in (
        {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": in_days(1)},
        {"ObjectLockLegalHoldStatus": "ON"},
        {"ACL": "public-read"},
        {"ACL": "authenticated-read"},
        {"ServerSideEncryption": "aws:kms"},
        {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32},
        {"StorageClass": "EXPRESS_ONEZONE"},
    ):
        with refused("NotImplemented"):
            bucket.put("k", **options)
    bucket.put("k", b"kept")
    for subject in ("?replication", "?website", "?events", "/k?legal-hold", "/k?torrent", "/k?policy"):
        for method in ("PUT", "DELETE", "GET"):
            assert code_of(program.ask(method, f"/{bucket.name}{subject}")) == (501, "NotImplemented")
    assert bucket.versions("k") == [b"kept"]


def test_forgetting_a_snapshot_spares_the_versions_of_objects(program, bucket):
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
    bucket.put("k", b"1")
    with capsa.Client(program.home) as client:
        client.snapshot(bucket.name, name="before")
        bucket.put("k", b"2")
    run_well(program.home, "forget", "before")
    assert bucket.versions("k") == [b"2", b"1"]


def test_a_longer_retention_never_changes_the_order_of_moved_versions(program):
    bucket, retention = (
        program.bucket(ObjectLockEnabledForBucket=True),
        {"Mode": "COMPLIANCE", "RetainUntilDate": in_days(1)},
    )
    for data in (b"old", b"new"):
        bucket.put("k", data)
    run_well(program.home, "mv", f"{bucket.name}/k", f"{bucket.name}/moved")
    new, old = (one["VersionId"] for one in bucket.list_object_versions()["Versions"])
    with refused("InvalidRequest"):
        bucket.put_object_retention(Key="moved", VersionId=old, Retention=retention)
    bucket.put_object_retention(Key="moved", VersionId=new, Retention=retention)
    assert bucket.versions("moved") == [b"new", b"old"]


def test_a_hidden_file_does_not_come_back_where_a_folder_is_now(bucket):
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
    bucket.put("a")
    marker = bucket.delete_object(Key="a")["VersionId"]
    bucket.put("a/b")
    with refused("InvalidRequest"):
        bucket.delete_object(Key="a", VersionId=marker)
    assert bucket.names() == ["a/b"]


def test_a_folder_that_capsa_made_outlasts_its_last_object(program):
    with capsa.Client(program.home) as client:
        client.write("implied/old", b"")
    (bucket := Bucket(program.s3, "implied")).delete_object(Key="old")
    bucket.put("new")
    assert bucket.names(StartAfter="-" * 30_000) == ["new"]
