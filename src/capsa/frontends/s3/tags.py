"""Object tags: the operations on them, the header `x-amz-tagging`, and S3's limits.

See "Categorizing your objects using tags" in the user guide of Amazon S3.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Iterable, Sequence
from typing import Final
from urllib.parse import parse_qsl

from capsa.core.access import Right
from capsa.core.catalog.labels import Tags, labels_of
from capsa.core.xml_reader import Element
from capsa.frontends.s3.documents import element, fields, malformed
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.lookup import find_version
from capsa.frontends.s3.messages import Request, Response, xml_response
from capsa.frontends.s3.metadata import version_headers
from capsa.frontends.s3.operations import Call, Level, Operations

_TAGS_MAX: Final = 10
_KEY_LENGTH_MAX: Final = 128
_VALUE_LENGTH_MAX: Final = 256
_SYMBOLS: Final = "+-=._:/@"
_CATEGORIES: Final = "LMNZ"
"""The Unicode categories that a tag may use: letters, their combining marks, numbers and spaces."""
_RESERVED_PREFIX: Final = "aws:"

operations = Operations()


def tags_to_keep(request: Request) -> Tags:
    """Return the tags in the header `x-amz-tagging`, which is encoded like the query of a URL."""
    try:
        query = request.headers.get("x-amz-tagging", "").encode("latin-1").decode()
        pairs = parse_qsl(query, keep_blank_values=True, errors="strict")
    except UnicodeDecodeError:
        raise S3Error("InvalidArgument", "x-amz-tagging is not UTF-8, encoded as the query of a URL.") from None
    return _checked(pairs)


def parse_tagging(document: Element) -> Tags:
    """Return the tags in the XML of `PutObjectTagging`."""
    if (tag_set := document.child("TagSet")) is None:
        raise malformed("it has no TagSet")
    return parse_tags(tag_set.children)


def parse_tags(elements: Iterable[Element]) -> Tags:
    """Return the tags that some `Tag` elements describe."""
    pairs = []
    for tag in elements:
        key, value = tag.get("Key"), tag.get("Value")
        if tag.name != "Tag" or key is None or value is None:
            raise malformed("each tag must be a Tag element with a Key and a Value")
        pairs.append((key, value))
    return _checked(pairs)


@operations.add("GetObjectTagging", "GET", Level.OBJECT, "tagging", "versionId")
async def get_tagging(call: Call) -> Response:
    request = call.request
    rules = await call.view.rules(request.bucket)
    version = await find_version(call, request.name, request.query.get("versionId"))
    tags = (element("Tag", fields(Key=key, Value=value)) for key, value in labels_of(version).tags)
    return xml_response("Tagging", element("TagSet", *tags), headers=version_headers(version, rules))


@operations.add("PutObjectTagging", "PUT", Level.OBJECT, "tagging", "versionId")
async def put_tagging(call: Call) -> Response:
    tags = parse_tagging(await call.document("Tagging"))
    # The object may have been replaced while the request's body was arriving.
    await call.view.refresh()
    return Response(200, await _set_tags(call, tags, Right.ADD))


@operations.add("DeleteObjectTagging", "DELETE", Level.OBJECT, "tagging", "versionId")
async def delete_tagging(call: Call) -> Response:
    return Response(204, await _set_tags(call, (), Right.DELETE))


async def _set_tags(call: Call, tags: Tags, right: Right) -> dict[str, str]:
    """Replace the tags of the version that a request names, and return the headers of the response."""
    request, view = call.request, call.view
    rules = await view.rules(request.bucket)
    version = await find_version(call, request.name, request.query.get("versionId"), right)
    await view.set_tags(version, tags, right)
    return version_headers(version, rules)


def _checked(pairs: Sequence[tuple[str, str]]) -> Tags:
    """Return tags sorted by their keys, or raise `InvalidTag` if S3 would refuse them."""
    if len(pairs) > _TAGS_MAX:
        raise S3Error("InvalidTag", f"An object can have {_TAGS_MAX} tags at most.")
    if len(dict(pairs)) < len(pairs):
        raise S3Error("InvalidTag", "The keys of the tags are not unique.")
    for key, value in pairs:
        if not all(one in _SYMBOLS or unicodedata.category(one)[0] in _CATEGORIES for one in key + value):
            raise S3Error("InvalidTag", f"A tag may contain only letters, digits, spaces and the symbols {_SYMBOLS}")
        if not 0 < _length(key) <= _KEY_LENGTH_MAX or key.startswith(_RESERVED_PREFIX):
            rule = f"1 to {_KEY_LENGTH_MAX} characters, and does not begin with '{_RESERVED_PREFIX}'"
            raise S3Error("InvalidTag", f"The key of a tag has {rule}.")
        if _length(value) > _VALUE_LENGTH_MAX:
            raise S3Error("InvalidTag", f"The value of a tag has {_VALUE_LENGTH_MAX} characters at most.")
    return tuple(sorted(pairs))


def _length(text: str) -> int:
    """Return the length of a text in UTF-16 code units, as S3 counts it."""
    return len(text.encode("utf-16-le")) // 2
