"""What programs send to S3, and what is stored of it."""

from __future__ import annotations

import asyncio
from base64 import b64encode
from typing import Final

from capsa.core.catalog.entries import Dot
from capsa.core.catalog.labels import FolderRules, Labels, labels_of, with_labels
from capsa.core.catalog.notes import describe
from capsa.core.catalog.removals import Note
from capsa.core.files.attributes import ATTRIBUTES_SIZE_MAX
from capsa.core.files.exact_names import name_of_path, path_of_name
from capsa.core.lifecycle.ages import Ages, Timeline
from capsa.core.lifecycle.descriptions import describe_rule
from capsa.core.lifecycle.expiry import Lifecycle
from capsa.core.lifecycle.marks import DayMark, MergeMark, StartMark, read_marks
from capsa.core.public.policy import parse_policy
from capsa.frontends.s3 import cors, documents, lifecycle, tags
from capsa.frontends.s3.bodies import Body
from capsa.frontends.s3.form_policies import parse_form_policy
from capsa.frontends.s3.forms import Form
from capsa.frontends.s3.messages import Request
from tests.core.catalog.samples import LAPTOP, version
from tests.core.lifecycle.samples import at, head, timeline, uploaded, view_of
from tests.frontends.s3.policies import download_policy
from tests.fuzz.target import Target
from tests.fuzz.targets.notes import vectors_of

_CHUNKS: Final = b"2\r\nhe\r\n3\r\nllo\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n"
_CORS: Final = (
    b"<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
    b"<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>9</MaxAgeSeconds>"
    b"</CORSRule></CORSConfiguration>"
)
_LIFECYCLE: Final = (
    b"<L><Rule><ID>a</ID><Status>Enabled</Status><Filter><And><Prefix>p</Prefix><Tag><Key>k</Key><Value>v</Value></Tag>"
    b"<ObjectSizeLessThan>9</ObjectSizeLessThan></And></Filter><Expiration><Date>2030-01-01T00:00:00Z</Date>"
    b"</Expiration></Rule><Rule><Status>Disabled</Status><Prefix/><NoncurrentVersionExpiration>"
    b"<NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></L>"
)
_FORM: Final = (
    b'--e\r\nContent-Disposition: form-data; name="key"\r\n\r\nk\r\n'
    b'--e\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\nhello\r\n--e--\r\n'
)
_FORM_POLICY: Final = (
    b'{"expiration":"2036-01-31T00:00:00Z","conditions":[{"key":"a"},["starts-with","$key",""],'
    b'["content-length-range",0,9]]}'
)
_HEADERS: Final = [
    (b"x-amz-content-sha256", b"STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
    (b"x-amz-trailer", b"x-amz-checksum-crc32"),
]


def _chunks(data):
    """However it is cut on the way, nothing passes but the bytes that have the checksum."""
    step = len(data) % 7 + 1
    pieces = [data[start : start + step] for start in range(0, len(data), step)] or [b""]

    async def receive():
        return {"type": "http.request", "body": pieces.pop(0), "more_body": bool(pieces)}

    request = Request({"method": "PUT", "raw_path": b"/b/k", "query_string": b"", "headers": _HEADERS}, receive, ())
    assert asyncio.run(Body(request, None).read()) in (b"hello", b"")


def _name(data):
    name = data.decode(errors="replace")
    assert name_of_path(path_of_name(name)) == name.removesuffix("/")


def _labels(data):
    labels_of(describe(version("k"), data[:ATTRIBUTES_SIZE_MAX]))


def _request(name, value):
    headers = [(b"origin", b"https://a.example"), (name, value)]
    return Request({"method": "GET", "raw_path": b"/b/k", "query_string": b"", "headers": headers}, None, ())


def _cors(data):
    """No rule can put anything into a response that is not a valid header."""
    rules = cors.parse_configuration(documents.parse(data, "CORSConfiguration"))
    for value in cors.response_headers(_request(b"access-control-request-headers", b"a"), rules).values():
        assert value.isascii() and value.isprintable()


def _lifecycle(data):
    """Rules that are accepted can be stored, and mean the same when a client sends them back."""
    rules = lifecycle.parse_configuration(documents.parse(data, "L"))
    labels = Labels(rules=FolderRules(lifecycle=rules))
    assert labels_of(with_labels(version("b"), labels)) == labels
    shown = documents.document("L", *map(lifecycle.show_rule, rules))
    assert lifecycle.parse_configuration(documents.parse(shown, "L")) == rules


def _stored_rules(data):
    """Whatever rules a bucket has, they can be described and applied."""
    if settings := labels_of(describe(version("b"), data)).rules:
        for rule in settings.lifecycle:
            assert describe_rule("b", rule) and lifecycle.show_rule(rule)
        assert Lifecycle(settings, timeline(9)).next_change(view_of(uploaded(1), uploaded(2))) >= 0


def _day_mark(data):
    """No mark makes an upload older than its own time says."""
    notes = [Note("p", Dot(LAPTOP, 1, 0), 1, mark.kind, data) for mark in (MergeMark, StartMark, DayMark)]
    marks = Timeline(read_marks(notes), [head(9)], at(9))
    assert Ages(marks, view_of(uploaded(1))).after_days(uploaded(1), 1) >= at(3)


def _form(data):
    """However it is cut on the way, a form gives the same fields and the same file."""

    async def read(step):
        pieces = [data[start : start + step] for start in range(0, len(data), step)] or [b""]

        async def receive():
            return {"type": "http.request", "body": pieces.pop(0), "more_body": bool(pieces)}

        headers = [(b"content-type", b"multipart/form-data; boundary=e")]
        form = Form(
            Request({"method": "POST", "raw_path": b"/b", "query_string": b"", "headers": headers}, receive, ())
        )
        await form.read_fields()
        form.allowed_sizes, content = range(len(data) + 1), b""
        while (message := await form.receive_file()).get("more_body"):
            content += message["body"]
        return form.fields, form.filename, content

    assert asyncio.run(read(len(data) % 7 + 1)) == asyncio.run(read(len(data) + 1))


def _form_policy(data):
    parse_form_policy(b64encode(data).decode()).check({"key": "a"}, 0)


def _bucket_policy(data):
    """No policy makes anything public unless it allows something to everybody."""
    policy = parse_policy("site", data.decode(errors="replace"))
    assert not policy.prefixes or "*" in policy.text or "\\u" in policy.text


TARGETS: Final = [
    Target("form of S3", _form, lambda: [_FORM], 300),
    Target("policy of a form", _form_policy, lambda: [_FORM_POLICY], 500),
    Target("bucket policy", _bucket_policy, lambda: [download_policy("site", "a", listable=True).encode()], 500),
    Target(
        "tags in a header",
        lambda data: tags.tags_to_keep(_request(b"x-amz-tagging", data)),
        lambda: [b"a=%C3%A9+1&b"],
        500,
    ),
    Target(
        "tags in XML",
        lambda data: tags.parse_tagging(documents.parse(data, "Tagging")),
        lambda: [b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"],
        500,
    ),
    Target("CORS rules", _cors, lambda: [_CORS], 500),
    Target("lifecycle rules", _lifecycle, lambda: [_LIFECYCLE], 500),
    Target("stored lifecycle rules", _stored_rules, lambda: [bytes.fromhex(vectors_of("lifecycle")["bucket"])], 500),
    Target("day mark", _day_mark, lambda: [bytes.fromhex(vectors_of("lifecycle")["mark"])], 500),
    Target("chunks of S3", _chunks, lambda: [_CHUNKS], 500),
    Target(
        "XML of S3",
        lambda data: documents.parse(data, "Delete"),
        lambda: [
            b'<?xml version="1.0" encoding="UTF-8"?><Delete xmlns="x"><Object><Key>a&amp;</Key></Object></Delete>'
        ],
        1_000,
    ),
    Target("name of an object", _name, lambda: ["b/e\u0301/\u00e9.txt/".encode()], 1_000),
    Target(
        "labels", _labels, lambda: [bytes.fromhex(one["encoded"]) for one in vectors_of("objects")["labels"]], 1_000
    ),
]
