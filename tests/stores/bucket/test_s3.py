"""obstore against a service on loopback: what its answers mean, and which credentials it gets."""

from __future__ import annotations

import sys
import traceback

import pytest

from capsa.errors import CapsaError, NoSpaceError
from capsa.installation import how_to_add
from capsa.stores.bucket.base import BucketError, BucketRefusedError, Credentials
from capsa.stores.bucket.s3 import S3Bucket
from tests.stores.bucket.service import KEY, error, s3_service


@pytest.fixture
def service():
    with s3_service() as running:
        running.key = Credentials(*KEY.values())
        yield running


@pytest.fixture
def bucket(service):
    return S3Bucket("s3://pool/a quota/ü", service.url, "", lambda: service.key)


async def test_objects_are_written_read_listed_and_deleted(bucket, service):
    [etag] = {await bucket.put(f"f/{number}", [b"ab", b"cd"]) for number in range(6)}
    assert service.objects["a quota/ü/f/0"] == b"abcd"
    listed = await bucket.page("f", "f/0")
    assert [(one.name, one.size, one.etag) for one in listed] == [(f"f/{n}", 4, etag) for n in range(1, 6)]
    assert await bucket.get("f/1", 1, 99) == (b"bcd", listed[0])
    assert (await bucket.get("f/1", 4, 99))[0] == b""
    for _ in range(2):
        await bucket.delete("f/1")
    assert await bucket.get("f/1", 0, 1) is None


@pytest.mark.parametrize(
    ("answer", "kind", "cause"),
    [
        (error(503, "SlowDown"), BucketError, "503 SlowDown"),
        (error(429, "TooManyRequests", "request quota exceeded"), BucketError, "429"),
        (error(400, "RequestTimeout"), BucketError, "busy"),
        ((200, b"<html>Please log in</html>", {}), BucketError, "cannot be reached"),
        (error(400, "ExpiredToken"), BucketRefusedError, "credentials"),
        (error(403, "InvalidAccessKeyId", "No such key: DUMMYID"), BucketRefusedError, "credentials"),
        (error(403, "RequestTimeTooSkewed"), BucketRefusedError, "another time"),
        ((301, b"", {}), BucketRefusedError, "another region"),
        (error(404, "NoSuchBucket"), BucketRefusedError, "does not exist"),
        (error(403, "QuotaExceeded"), NoSpaceError, "quota"),
        (error(403, "AccessDenied", "Forbidden: Bucket size quota is reached"), NoSpaceError, "quota"),
        (error(507, "XMinioStorageFull"), NoSpaceError, "quota"),
    ],
)
async def test_a_failed_write_is_one_request_and_names_its_cause_but_no_key(bucket, service, answer, kind, cause):
    service.instead = lambda request: answer
    with pytest.raises(CapsaError, match=cause) as caught:
        await bucket.put("x", [b"x"])
    assert type(caught.value) is kind and len(service.seen) == 1
    assert "DUMMY" not in "".join(traceback.format_exception(caught.value))


@pytest.mark.parametrize(
    "answer",
    [
        error(404, "NoSuchBucket"),
        (404, b"<html>no such route</html>", {}),
        error(403, "InvalidObjectState"),
        (200, b"all of it", {}),
        (206, b"a", {"Content-Range": "bytes 0-3/9"}),
        (206, b"a", {"Content-Range": "bytes 0-3/9", "Content-Length": 4}),
        (206, bytes(10**6), {"Content-Range": "bytes 0-3/9"}),
    ],
)
async def test_a_strange_answer_is_not_taken_for_a_lost_object(bucket, service, answer):
    service.instead = lambda request: answer
    with pytest.raises(BucketError):
        await bucket.get("x", 0, 4)


async def test_a_new_key_and_the_region_that_the_service_names_are_used_for_the_repeat(bucket, service):
    await bucket.put("x", [b"x"])
    service.key = Credentials("NEWID", "new", "token")
    answers = [None, error(400, "AuthorizationHeaderMalformed", more="<Region>garage</Region>")]
    service.instead = lambda request: answers.pop()
    with pytest.raises(BucketError) as caught:
        await bucket.get("x", 0, 1)
    assert type(caught.value) is BucketError and await bucket.get("x", 0, 1)
    signed = service.seen[-1]["Authorization"]
    assert "=NEWID/" in signed and "/garage/" in signed and service.seen[-1]["X-Amz-Security-Token"] == "token"


async def test_other_variables_of_aws_change_nothing(bucket, service, monkeypatch):
    others = {"ENDPOINT_URL_S3": f"{service.url}/wrong", "SESSION_TOKEN": "t", "SKIP_SIGNATURE": "true"}
    for name, value in {**others, "ACCESS_KEY_ID": "OTHER", "SECRET_ACCESS_KEY": "other"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    await bucket.put("x", [b"x"])
    [seen] = service.seen
    assert list(service.objects) == ["a quota/ü/x"]
    assert "=DUMMYID/" in seen["Authorization"] and "X-Amz-Security-Token" not in seen


def test_without_obstore_the_extra_is_named(bucket, monkeypatch):
    monkeypatch.setitem(sys.modules, "obstore.store", None)
    with pytest.raises(CapsaError, match="needs the package obstore") as caught:
        bucket.check()
    assert caught.value.hint == how_to_add("cloud")
