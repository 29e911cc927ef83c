"""obstore against a service on loopback: what its answers mean, and which credentials it gets."""

from __future__ import annotations

import ssl
import sys
import traceback
from base64 import b64encode
from datetime import UTC, datetime
from hashlib import sha256
from ipaddress import ip_address

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from capsa.errors import CapsaError, NoSpaceError
from capsa.installation import how_to_add
from capsa.stores.bucket.base import BucketError, BucketRefusedError, Credentials, MissingBucketError, ThrottledError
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
        (error(503, "SlowDown"), ThrottledError, "503 SlowDown"),
        (error(429, "TooManyRequests", "request quota exceeded"), ThrottledError, "429"),
        (error(400, "RequestTimeout"), BucketError, "busy"),
        ((200, b"<html>Please log in</html>", {}), BucketError, "cannot be reached"),
        (error(400, "ExpiredToken"), BucketRefusedError, "credentials"),
        (error(403, "InvalidAccessKeyId", "No such key: DUMMYID"), BucketRefusedError, "credentials"),
        (error(403, "RequestTimeTooSkewed"), BucketRefusedError, "another time"),
        ((301, b"", {}), BucketRefusedError, "another region"),
        (error(400, "InvalidRegionName", "Must be one of: wnam, auto"), BucketRefusedError, "not know this region"),
        (error(403, "AccessDenied", "Transaction cap exceeded."), BucketRefusedError, "daily cap"),
        (error(403, "AccessDenied", "Cannot upload files, storage cap exceeded."), NoSpaceError, "quota"),
        (error(404, "NoSuchBucket"), MissingBucketError, "does not exist"),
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


async def test_a_checksum_is_sent_once_object_lock_demands_it(bucket, service):
    demand = error(400, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object")
    service.instead = lambda request: None if "x-amz-checksum-sha256" in request.headers else demand
    with pytest.raises(BucketError) as caught:
        await bucket.put("x", [b"a", b"b"])
    assert type(caught.value) is BucketError and await bucket.put("x", [b"a", b"b"])
    assert service.seen[-1]["x-amz-checksum-sha256"] == b64encode(sha256(b"ab").digest()).decode()
    service.instead = lambda request: demand
    with pytest.raises(BucketRefusedError, match="another checksum"):
        await bucket.put("x", [b"a", b"b"])


@pytest.mark.parametrize(("version", "expected"), [(None, False), ("null", False), ("4_z27c", True)])
async def test_a_read_shows_versioning_and_the_time_of_the_write(bucket, service, version, expected):
    service.read_headers = {"x-amz-version-id": version} if version else {}
    await bucket.put("x", [b"x"])
    _, info = await bucket.get("x", 0, 1)
    assert (info.is_versioned, info.written_at) == (expected, datetime(2026, 1, 1, tzinfo=UTC).timestamp())


@pytest.mark.parametrize(
    ("endpoint", "days"), [("https://S3.eu-central-1.Wasabisys.com:443", 90), ("https://s3.example.net", 0), ("", 0)]
)
def test_the_minimum_storage_duration_follows_from_the_endpoint(endpoint, days):
    assert S3Bucket("s3://pool", endpoint, "", lambda: None).billed_days_min == days


def self_signed(path, *, is_authority):
    """Return a server's TLS context for loopback, and its certificate."""
    key, pem = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM
    name = x509.Name.from_rfc4514_string("CN=bucket")
    dates = datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, *dates)
        .add_extension(x509.BasicConstraints(is_authority, None), critical=True)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), critical=False)
        .sign(key, hashes.SHA256())
        .public_bytes(pem)
    )
    path.write_bytes(
        certificate + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(path)
    return context, certificate


# On Windows, obstore hands further authorities to the system's verifier, which refuses that under Wine.
TRUSTED = [] if sys.platform == "win32" else [(False, True, None), (True, True, "CA:FALSE")]


@pytest.mark.parametrize(("is_authority", "trusted", "advice"), [*TRUSTED, (False, False, "tls_authorities")])
async def test_a_self_signed_certificate_works_or_the_advice_says_why_not(tmp_path, is_authority, trusted, advice):
    context, certificate = self_signed(tmp_path / "server.pem", is_authority=is_authority)
    with s3_service(context) as service:
        key, authorities = Credentials(*KEY.values()), certificate if trusted else b""
        bucket = S3Bucket("s3://pool", service.url, "", lambda: key, authorities)
        if advice is None:
            assert await bucket.put("x", [b"x"])
        else:
            with pytest.raises(BucketError) as caught:
                await bucket.put("x", [b"x"])
            assert advice in caught.value.hint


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
