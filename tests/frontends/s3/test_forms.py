"""POST uploads from HTML forms."""

from __future__ import annotations

import json
from base64 import b64encode
from contextlib import closing
from urllib.parse import parse_qsl, urlsplit

import pytest

from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.form_policies import parse_form_policy
from tests.frontends.s3.conftest import MIB, Program, answer_of, code_of
from tests.node.network import noise

pytestmark = pytest.mark.steady

TYPE = {"Content-Type": "multipart/form-data; boundary=edge"}
DENIED = (403, "AccessDenied")
INVALID = (400, "InvalidArgument")
END = b"--edge--\r\n"


def part(name, value, filename=None):
    head = f'--edge\r\nContent-Disposition: form-data; name="{name}"'
    head += "" if filename is None else f'; filename="{filename}"'
    return f"{head}\r\n\r\n".encode() + (value if isinstance(value, bytes) else value.encode()) + b"\r\n"


def body_of(fields, content=b"content", filename="a.txt", after=b""):
    return b"".join(part(*field) for field in fields.items()) + part("file", content, filename) + after + END


def signed(program, bucket, key="k", *conditions, version="s3v4", seconds=600, **fields):
    """Return the fields of a form that boto3 has signed. The given fields are fixed by its policy."""
    fields = {name.replace("__", "-"): value for name, value in fields.items()}
    conditions = [*conditions, *({name: value} for name, value in fields.items())]
    client = program.client(signature_version=version)
    return client.generate_presigned_post(bucket.name, key, fields, conditions, seconds)["fields"]


def post(program, bucket, body, **headers):
    return program.send("POST", f"/{bucket.name}", body, TYPE | headers)


@pytest.mark.parametrize("version", [None, "s3v4"])
def test_a_form_stores_its_file_with_the_metadata_of_its_fields_and_of_no_header(program, bucket, version):
    tagging = "<Tagging><TagSet><Tag><Key>a b</Key><Value>c</Value></Tag></TagSet></Tagging>"
    chosen = {"Content__Type": "image/png", "x__amz__meta__by": "Ann", "tagging": tagging, "acl": "private"}
    fields = signed(program, bucket, "up/${filename}", version=version, **chosen)
    content = noise(3 * MIB, "form") + b"\r\n--edg\r\n"
    fields = {name.title(): value for name, value in fields.items()} | {"x-ignore-note": "1"}
    body = body_of(fields, content, "C:\\Users\\ann\\caf\u00e9.png", after=part("submit", "Send"))
    answer = post(program, bucket, body, **{"Cache-Control": "no-store", "x-amz-meta-other": "1", "If-Match": '"x"'})
    stored = bucket.get_object(Key="up/caf\u00e9.png")
    assert (answer.status, answer.headers["etag"]) == (204, stored["ETag"])
    assert answer.headers["location"] == f"{program.url}/{bucket.name}/up/caf%C3%A9.png"
    assert (stored["Body"].read(), stored["ContentType"], stored["Metadata"]) == (content, "image/png", {"by": "Ann"})
    assert "CacheControl" not in stored
    assert bucket.get_object_tagging(Key="up/caf\u00e9.png")["TagSet"] == [{"Key": "a b", "Value": "c"}]


@pytest.mark.safety
def test_a_form_that_breaks_its_policy_or_is_incomplete_stores_nothing(program, bucket):
    other = program.bucket()
    bucket.put("up/k", b"kept")
    conditions = (
        ["starts-with", "$Content-Type", "image/"],
        ["content-length-range", 2, 9],
        ["content-length-range", 0, 99],
    )
    good = signed(program, bucket, "up/${filename}", *conditions) | {"Content-Type": "image/png"}
    whole = body_of(good, filename="k")
    for body, refusal in (
        (body_of(good | {"key": "other/k"}), DENIED),
        (body_of(good | {"key": "up/../k"}), INVALID),
        (body_of(good | {"Content-Type": "text/html"}), DENIED),
        (body_of(good | {"Content-Type": "image/png, text/html"}), DENIED),
        (body_of({name: value for name, value in good.items() if name != "Content-Type"}), DENIED),
        (body_of(good | {"x-amz-meta-role": "admin"}), DENIED),
        (body_of(good | {"success_action_redirect": "https://example.net/"}), DENIED),
        (body_of(good | {"bucket": other.name}), DENIED),
        (body_of(good | {"KEY": "other/k"}), INVALID),
        (body_of(good | {"x-amz-checksum-crc32": "AAAAAA=="}, filename="k"), (400, "BadDigest")),
        (body_of(good | {"policy": signed(program, bucket, "up/k")["policy"]}), (403, "SignatureDoesNotMatch")),
        (body_of({name: value for name, value in good.items() if name != "policy"}), INVALID),
        (body_of({"key": "up/k"}), DENIED),
        (body_of(signed(program, bucket, "up/k", seconds=-1)), DENIED),
        (body_of(good, b"1", "k"), (400, "EntityTooSmall")),
        (body_of(good, b"0123456789", "k"), (400, "EntityTooLarge")),
        (body_of(good, filename=""), INVALID),
        (body_of(good | {"key": "up/k"}, filename="n" * 256), INVALID),
        (body_of(good, filename="k", after=part("file", "second", "b")), INVALID),
        (body_of(good, filename="k", after=part("more", bytes(MIB))), (400, "MaxPostPreDataLengthExceededError")),
        (body_of({"x-ignore-a": bytes(65536)} | good), (400, "MaxPostPreDataLengthExceededError")),
        (whole.replace(b'name="file"', b'name="upload"'), INVALID),
        (whole.removesuffix(b"t\r\n" + END), (400, "MalformedPOSTRequest")),
        (whole.removesuffix(b"--\r\n") + b"\r\n", (400, "MalformedPOSTRequest")),
        (b"", (400, "MalformedPOSTRequest")),
    ):
        assert code_of(post(program, bucket, body)) == refusal, body[-200:]
    assert code_of(post(program, other, whole)) == DENIED
    assert (bucket.names(), bucket.versions("up/k"), other.names()) == (["up/k"], [b"kept"], [])
    assert post(program, bucket, whole).status == 204


def test_a_form_has_only_the_permissions_of_its_key_and_cannot_copy(program, bucket):
    bucket.put("private", b"1")
    limited = Program(program.home, program.url, "--folder", f"{bucket.name}/up")
    assert code_of(post(program, bucket, body_of(signed(limited, bucket, "k")))) == DENIED
    copying = signed(program, bucket, x__amz__copy__source=f"{bucket.name}/private")
    assert code_of(post(program, bucket, body_of(copying))) == INVALID
    assert code_of(post(program, bucket, body_of(signed(program, bucket, acl="public-read")))) == (
        501,
        "NotImplemented",
    )
    assert program.send("POST", f"/{bucket.name}?uploadId=1", body_of(signed(program, bucket)), TYPE).status == 400
    assert bucket.names() == ["private"]


def test_a_file_that_is_too_large_is_refused_while_it_is_still_arriving(program, bucket):
    body = body_of(signed(program, bucket, "k", ["content-length-range", 0, MIB]), bytes(2 * MIB))
    with closing(program.connect()) as connection:
        connection.request("POST", f"/{bucket.name}", body, TYPE | {"Content-Length": str(1024 * MIB)})
        assert code_of(answer_of(connection)) == (400, "EntityTooLarge")


def test_the_fields_of_a_form_choose_its_response(program, bucket):
    def answer_to(**fields):
        return post(program, bucket, body_of(signed(program, bucket, "a&b", **fields), b""))

    created = answer_to(success_action_status="201")
    assert created.status == 201 and b"<Key>a&amp;b</Key>" in created.body
    assert [answer_to(success_action_status=one).status for one in ("200", "404")] == [200, 204]
    assert answer_to(success_action_redirect="javascript:alert(1)").status == 204
    moved = answer_to(success_action_redirect="https://example.net/done?id=7\r\nSet-Cookie: a")
    assert (moved.status, "set-cookie" in moved.headers) == (303, False)
    query = dict(parse_qsl(urlsplit(moved.headers["location"]).query))
    assert (query["bucket"], query["key"], query["etag"]) == (bucket.name, "a&b", created.headers["etag"])


def test_a_page_of_an_allowed_site_can_read_the_response_and_the_refusal(program, bucket):
    bucket.put_bucket_cors(CORSConfiguration={"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["POST"]}]})
    fields, headers = (
        signed(program, bucket),
        TYPE | {"Origin": "https://example.net", "Host": f"{bucket.name}.localhost"},
    )
    answers = [program.send("POST", "/", body_of(fields | {"key": key}), headers) for key in ("k", "other")]
    assert [(one.status, one.headers["access-control-allow-origin"]) for one in answers] == [(204, "*"), (403, "*")]
    assert b"http_hosts" in program.send("POST", "/", body_of(fields), TYPE | {"Host": "a.example.net"}).body


@pytest.mark.parametrize(
    "change",
    [
        {"expiration": "2036-01-31 00:00:00"},
        {"expiration": "2036-13-31T00:00:00Z"},
        {"conditions": {}},
        {"conditions": [{}]},
        {"conditions": [["ends-with", "$key", "a"]]},
        {"conditions": [["eq", "key", "a"]]},
        {"conditions": [["eq", "$key", 1]]},
        {"conditions": [["content-length-range", -1, 1]]},
        {"conditions": [["content-length-range", 0]]},
        {"other": 1},
    ],
)
def test_a_policy_with_a_part_that_is_not_understood_is_refused(change):
    def parse(**members):
        policy = {"expiration": "2036-01-31T00:00:00.000Z", "conditions": [["content-length-range", "1", 2]]}
        return parse_form_policy(b64encode(json.dumps(policy | members).encode()).decode())

    assert parse().sizes == range(1, 3)
    with pytest.raises(S3Error, match="cannot be used"):
        parse(**change)
