"""CORS for buckets. The links lead to reports of the same cases in other S3 servers."""

from __future__ import annotations

import re

import pytest

from tests.frontends.s3.conftest import Bucket, Program, code_of, refused

pytestmark = pytest.mark.full

SITE = "https://app.example.net"
RULES = [
    {
        "ID": "the app",
        "AllowedOrigins": ["https://*.example.net"],
        "AllowedMethods": ["GET", "PUT"],
        "AllowedHeaders": ["Content-Type", "x-amz-*"],
        "ExposeHeaders": ["ETag"],
        "MaxAgeSeconds": 0,
    },
    {"AllowedOrigins": ["*"], "AllowedMethods": ["HEAD"]},
]


def configure(bucket, rules=RULES):
    bucket.put_bucket_cors(CORSConfiguration={"CORSRules": rules})


def preflight(program, path, origin=SITE, method="PUT", headers=None):
    asked = {"origin": origin, "access-control-request-method": method}
    return program.send("OPTIONS", path, None, asked | ({"access-control-request-headers": headers} if headers else {}))


def granted(answer):
    prefix = "access-control-"
    return {name.removeprefix(prefix): value for name, value in answer.headers.items() if name.startswith(prefix)}


def test_cors_is_off_until_it_is_configured_and_keeps_the_other_settings(program, bucket):
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Suspended"})
    for _ in range(2):
        with refused("NoSuchCORSConfiguration"):
            bucket.get_bucket_cors()
        assert preflight(program, f"/{bucket.name}/k").status == 403
        assert granted(program.ask("GET", f"/{bucket.name}", None, {"origin": SITE})) == {}
        configure(bucket)
        assert bucket.get_bucket_versioning()["Status"] == "Suspended"
        bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
        assert bucket.get_bucket_cors()["CORSRules"] == RULES
        bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Suspended"})
        bucket.delete_bucket_cors()


def test_a_preflight_is_answered_by_the_first_rule_that_allows_it(program, bucket):
    configure(bucket)
    # A browser sends the whole presigned URL: https://github.com/versity/versitygw/issues/1486
    answer = preflight(program, f"/{bucket.name}/k?X-Amz-Signature=0", headers="content-type,X-Amz-Meta-A")
    assert (answer.status, answer.body, answer.headers["vary"].split(",")[0]) == (200, b"", "Origin")
    assert granted(answer) == {
        "allow-origin": SITE,
        "allow-credentials": "true",
        "allow-methods": "GET, PUT",
        "allow-headers": "content-type, x-amz-meta-a",
        "expose-headers": "ETag",
        "max-age": "0",
    }
    public = preflight(program, f"/{bucket.name}", "https://other.example", "HEAD")
    assert granted(public) == {"allow-origin": "*", "allow-methods": "HEAD"}
    assert code_of(program.send("OPTIONS", f"/{bucket.name}", None, {"origin": SITE})) == (400, "BadRequest")


def test_refusals_do_not_tell_which_buckets_or_objects_exist(program, bucket):
    def told(answer):
        headers = {name: value for name, value in answer.headers.items() if name not in ("date", "x-amz-request-id")}
        return answer.status, headers, re.sub(b"<RequestId>.*</RequestId>", b"", answer.body)

    configure(bucket)
    bucket.put("k")
    paths = [f"/{bucket.name}/k", f"/{program.bucket().name}/k", "/missing/k", "/.capsa-snapshots/k", "/", "//k"]
    stranger = "https://app.example.net.other.example"
    refusals = [preflight(program, path, stranger) for path in paths]
    refusals += [preflight(program, paths[0], method="DELETE"), preflight(program, paths[0], headers="range")]
    assert all(told(one) == told(refusals[0]) for one in refusals)
    assert (code_of(refusals[0]), granted(refusals[0])) == ((403, "AccessForbidden"), {})
    unsigned = [program.send("GET", path, None, {"origin": stranger}) for path in paths]
    assert all(told(one) == told(unsigned[0]) for one in unsigned)
    assert told(preflight(program, paths[0])) == told(preflight(program, f"/{bucket.name}/missing"))


def test_responses_and_errors_have_the_headers_and_a_rule_grants_no_access(program, bucket):
    # https://github.com/floci-io/floci/issues/72, https://github.com/gaul/s3proxy/issues/343
    configure(bucket)
    path, origin = f"/{bucket.name}/k", {"origin": SITE}
    answers = [
        program.ask("GET", path, None, origin),
        program.ask("PUT", path, b"data", origin),
        program.ask("GET", path, None, origin),
        program.ask("GET", path, None, origin | {"if-none-match": "*"}),
        program.ask("GET", path + "?torrent", None, origin),
        program.ask("GET", path, None, origin, age=3600),
        program.send("GET", path, None, origin),
    ]
    assert [one.status for one in answers] == [404, 200, 200, 304, 501, 403, 403]
    assert {granted(one)["allow-origin"] for one in answers} == {SITE}


def test_a_response_without_an_origin_is_not_cached_for_requests_with_one(program, bucket):
    # https://github.com/seaweedfs/seaweedfs/issues/8071
    bucket.put("k")
    assert "vary" not in program.ask("GET", f"/{bucket.name}/k").headers
    configure(bucket)
    answer = program.ask("GET", f"/{bucket.name}/k")
    assert (answer.headers["vary"].split(",")[0], granted(answer)) == ("Origin", {})


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"AllowedMethods": ["OPTIONS"]}, "InvalidRequest"),
        ({"AllowedMethods": []}, "MalformedXML"),
        ({"AllowedOrigins": ["https://*.*.net"]}, "InvalidRequest"),
        ({"AllowedOrigins": [""]}, "InvalidRequest"),
        ({"ExposeHeaders": ["a\r\nset-cookie: b"]}, "InvalidRequest"),
        ({"MaxAgeSeconds": -1}, "InvalidArgument"),
        ({"AllowedOrigins": [SITE] * 400}, "InvalidArgument"),
    ],
)
def test_a_rule_that_cannot_be_used_changes_nothing(bucket, change, code):
    configure(bucket)
    with refused(code):
        configure(bucket, [RULES[0] | change])
    assert bucket.get_bucket_cors()["CORSRules"] == RULES


@pytest.mark.parametrize(("folder", "rights"), [("", "read,add"), ("/inside", "read,add,delete")])
def test_only_a_key_that_may_delete_in_the_whole_bucket_changes_the_rules(program, bucket, folder, rights):
    limited = Program(program.home, program.url, "--folder", bucket.name + folder, "--can", rights)
    with refused("AccessDenied"):
        configure(Bucket(limited.s3, bucket.name))
