"""Signatures, chunks and limits: requests that boto3 would not send."""

from __future__ import annotations

import hmac
import socket
import time
from contextlib import closing
from hashlib import sha256
from urllib.parse import urlsplit

import pytest

from capsa.api.view.access_keys import AccessKeys
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import Request
from capsa.frontends.s3.signatures import Signatures
from tests.frontends.s3.conftest import MIB, answer_of, code_of
from tests.node.network import noise

pytestmark = pytest.mark.steady

CRC32_OF_HELLO = "NhCmhg=="


def signed_chunks(program, headers, chunks):
    """Return a body as AWS's "Signature calculations: transferring payload in multiple chunks" describes it."""
    stamp, previous = headers["X-Amz-Date"], headers["Authorization"].rpartition("=")[2]
    key, scope, body = f"AWS4{program.key['secret']}".encode(), f"{stamp[:8]}/us-east-1/s3/aws4_request", b""
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    for chunk in (*chunks, b""):
        lines = ("AWS4-HMAC-SHA256-PAYLOAD", stamp, scope, previous, sha256().hexdigest(), sha256(chunk).hexdigest())
        previous = hmac.digest(key, "\n".join(lines).encode(), "sha256").hex()
        body += b"%x;chunk-signature=%b\r\n%b\r\n" % (len(chunk), previous.encode(), chunk)
    return body


def test_signed_chunks_are_stored_without_their_framing_and_only_if_all_are_signed(program, bucket):
    chunks, path = [noise(65536, "1"), noise(65536, "2"), b"end"], f"/{bucket.name}/k"
    told = {"Content-Encoding": "aws-chunked", "x-amz-decoded-content-length": str(2 * 65536 + 3)}
    headers = program.sign("PUT", path, told, payload="STREAMING-AWS4-HMAC-SHA256-PAYLOAD")
    body = signed_chunks(program, headers, chunks)
    forged = body.replace(b"\nend\r", b"\nEND\r")
    assert code_of(program.send("PUT", path, forged, headers)) == (403, "SignatureDoesNotMatch")
    assert code_of(program.send("PUT", path, body[: body.rindex(b"0;chunk")], headers)) == (400, "IncompleteBody")
    assert bucket.names() == []
    assert program.send("PUT", path, body, headers).status == 200
    got = bucket.get_object(Key="k")
    assert (got["Body"].read(), "ContentEncoding" in got) == (b"".join(chunks), False)


@pytest.mark.parametrize(
    ("end", "length", "answer"),
    [
        (f"0\r\nx-amz-checksum-crc32:{CRC32_OF_HELLO}\r\n\r\n", 5, (200, "")),
        ("0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n", 5, (400, "BadDigest")),
        ("0\r\n\r\n", 5, (400, "BadDigest")),
        (f"0\r\nx-amz-checksum-crc32:{CRC32_OF_HELLO}\r\n\r\n", 6, (400, "IncompleteBody")),
        ("f" * 1000, 5, (400, "IncompleteBody")),
        ("0\r\n" + "x" * 10_000, 5, (400, "MalformedTrailerError")),
    ],
    ids=["right", "wrong", "missing", "short", "long size", "long trailer"],
)
def test_a_checksum_in_a_trailer_is_checked(program, bucket, end, length, answer):
    bucket.put("k", b"old")
    told = {"x-amz-trailer": "x-amz-checksum-crc32", "x-amz-decoded-content-length": str(length)}
    body = f"2\r\nhe\r\n3\r\nllo\r\n{end}".encode()
    done = program.ask("PUT", f"/{bucket.name}/k", body, told, payload="STREAMING-UNSIGNED-PAYLOAD-TRAILER")
    assert (code_of(done), bucket.get("k")) == (answer, b"hello" if done.status == 200 else b"old")


def test_bytes_that_were_not_signed_are_refused(program, bucket):
    done = program.ask("PUT", f"/{bucket.name}/k", b"other", payload=sha256(b"signed").hexdigest())
    assert (code_of(done), bucket.names()) == ((400, "XAmzContentSHA256Mismatch"), [])


@pytest.mark.parametrize("size", [100, 3 * MIB])
def test_an_upload_that_is_cut_off_leaves_the_old_object(program, bucket, size):
    bucket.put("k", b"old")
    path = f"/{bucket.name}/k"
    with closing(program.connect()) as connection:
        connection.request("PUT", path, noise(size), program.sign("PUT", path, {"Content-Length": str(size + 1)}))
        connection.sock.shutdown(socket.SHUT_WR)
        assert b" 200 " not in connection.sock.recv(100)
    bucket.put("later")
    assert bucket.versions("k") == [b"old"]


def test_a_signature_covers_the_path_as_it_was_sent_and_survives_what_proxies_do(program, bucket):
    bucket.put("a+b c", b"1")
    bucket.put("a%2Bb", b"2")
    path = f"/{bucket.name}/a%2Bb%20c"
    headers = program.sign("GET", path, {"X-Amz-Meta-A": "b   c"}) | {"X-Forwarded-For": "::1", "Accept-Encoding": "br"}
    assert program.send("GET", path, None, headers).body == b"1"
    assert program.send("GET", path.replace("%2B", "+"), None, headers).body == b"1"
    assert (
        program.send("GET", f"/{bucket.name}/a%252Bb", None, program.sign("GET", f"/{bucket.name}/a%2Bb")).status == 403
    )
    changed = program.send("GET", path, None, headers | {"Host": "elsewhere"})
    assert code_of(changed) == (403, "SignatureDoesNotMatch") and b"proxy" in changed.body
    assert code_of(program.send("GET", path, None, headers | {"x-amz-copy-source": "a/b"})) == (403, "AccessDenied")
    assert code_of(program.send("GET", path)) == (403, "AccessDenied")


@pytest.mark.parametrize("age", [1000, -1000])
def test_a_signature_of_another_time_is_refused(program, age):
    assert code_of(program.ask("GET", "/", age=age)) == (403, "RequestTimeTooSkewed")


def request_of(program, method, url, headers=None):
    raw = [(name.lower().encode(), value.encode()) for name, value in (headers or {}).items()]
    scope = {"method": method, "raw_path": urlsplit(url).path.encode(), "query_string": urlsplit(url).query.encode()}
    return Request(scope | {"headers": [*raw, (b"host", urlsplit(program.url).netloc.encode())]}, None, ())


def test_a_change_that_was_done_cannot_be_replayed(program):
    request = request_of(program, "DELETE", "/b/k", program.sign("DELETE", "/b/k"))
    signatures, now = Signatures(AccessKeys(program.home), lambda *_: False), time.time()
    signatures.check(request, now + 60)  # it failed, and is tried again
    signatures.note_done(request, now + 60)
    for ending in ("", ", XSignature=1"):
        request.headers["authorization"] += ending
        with pytest.raises(S3Error, match="done before"):
            signatures.check(request, now + 120)


@pytest.mark.parametrize("version", [None, "s3v4"])
def test_a_link_expires(program, version):
    link = program.client(signature_version=version).generate_presigned_url("get_object", {"Bucket": "b", "Key": "k"})
    signatures, now = Signatures(AccessKeys(program.home), lambda *_: False), time.time()
    assert signatures.check(request_of(program, "GET", link), now + 3000)[0].id == program.key["id"]
    with pytest.raises(S3Error, match="expired"):
        signatures.check(request_of(program, "GET", link), now + 3700)


@pytest.mark.parametrize("version", [None, "s3v4"])
def test_a_link_allows_one_thing_for_a_while(program, bucket, version):
    def link(operation, seconds=600, **more):
        named = {"Bucket": bucket.name, "Key": "a b+\u00e9", **more}
        return program.client(signature_version=version).generate_presigned_url(operation, named, seconds)

    assert program.send("PUT", link("put_object"), b"<script>").status == 200
    got = program.send("GET", link("get_object", ResponseContentType="text/html"))
    assert (got.body, got.headers["content-type"], got.headers["content-security-policy"]) == (
        b"<script>",
        "text/html",
        "sandbox",
    )
    get, copy = link("get_object"), {"x-amz-copy-source": f"{bucket.name}/other"}
    for request in (
        ("DELETE", get),
        ("GET", get.replace("a%20b", "other")),
        ("GET", f"{get}&versionId=null"),
        ("GET", link("get_object", 8 * 86400)),
        ("PUT", link("put_object"), None, copy),
    ):
        assert program.send(*request).status == 403, request
    assert program.send("GET", link("get_object", ResponseContentType="a\r\nSet-Cookie: b")).status == 400


@pytest.mark.parametrize(
    "document",
    [
        '<!DOCTYPE d [<!ENTITY a "aa">]><Delete><Object><Key>&a;</Key></Object></Delete>',
        "<Delete>" + "<a>" * 100_000,
        "<Delete>" + "<a/>" * 100_000 + "</Delete>",
        "<Delete>" + "<Object><Key>aa</Key></Object>" * 1001 + "</Delete>",
        '<?xml version="1.0" encoding="nothing"?><Delete/>',
        "",
    ],
    ids=["entities", "deep", "wide", "too many", "encoding", "empty"],
)
def test_xml_past_its_limits_deletes_nothing(program, bucket, document):
    bucket.put("aa")
    assert code_of(program.ask("POST", f"/{bucket.name}?delete", document.encode())) == (400, "MalformedXML")
    assert bucket.names() == ["aa"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_xml_is_read_as_editors_save_it(program, bucket, encoding):
    bucket.put("\u00e9")
    document = "<Delete>\r\n <Object>\r\n  <Key>\u00e9</Key>\r\n </Object>\r\n</Delete>\r\n".encode(encoding)
    assert (program.ask("POST", f"/{bucket.name}?delete", document).status, bucket.names()) == (200, [])


@pytest.mark.parametrize(
    ("method", "end", "told", "code"),
    [
        ("POST", "?delete", {"Content-Length": str(5 * MIB)}, "MaxMessageLengthExceeded"),
        ("PUT", "/k", {"Content-Length": str(6000 * MIB)}, "EntityTooLarge"),
        ("PUT", "/k", {"Content-Length": "9", "x-amz-meta-a": "x" * 3000}, "MetadataTooLarge"),
    ],
)
def test_what_is_too_large_is_refused_before_its_body(program, bucket, method, end, told, code):
    path = f"/{bucket.name}{end}"
    with closing(program.connect()) as connection:
        connection.request(method, path, None, program.sign(method, path, told | {"Expect": "100-continue"}))
        assert code_of(answer_of(connection)) == (400, code)


def test_too_many_parts_and_endless_headers_are_refused(program, bucket):
    parts = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>a</ETag></Part>" for number in range(1, 10_002))
    document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    assert code_of(program.ask("POST", f"/{bucket.name}/k?uploadId=1", document)) == (400, "MalformedXML")
    with closing(program.connect()) as connection, pytest.raises(ConnectionError):
        connection.connect()
        connection.send(b"GET / HTTP/1.1\r\nA: " + b"a" * 100 * MIB)
