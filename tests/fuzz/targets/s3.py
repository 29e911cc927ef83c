"""What programs send to S3, and what is stored of it."""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.core.catalog.labels import labels_of
from capsa.core.catalog.notes import describe
from capsa.core.files.attributes import ATTRIBUTES_SIZE_MAX
from capsa.core.files.exact_names import name_of_path, path_of_name
from capsa.frontends.s3 import cors, documents, tags
from capsa.frontends.s3.bodies import Body
from capsa.frontends.s3.messages import Request
from tests.core.catalog.samples import version
from tests.fuzz.target import Target
from tests.fuzz.targets.notes import vectors_of

_CHUNKS: Final = b"2\r\nhe\r\n3\r\nllo\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n"
_CORS: Final = (
    b"<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
    b"<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>9</MaxAgeSeconds>"
    b"</CORSRule></CORSConfiguration>"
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


TARGETS: Final = [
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
