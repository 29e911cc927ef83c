"""Parsing the XML of S3 requests within size limits, and building the XML of responses."""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime
from typing import Final

from capsa.core.files.filenames import escape_non_ascii
from capsa.core.xml_reader import Element, XmlError, XmlLimits, parse_xml
from capsa.frontends.s3.errors import S3Error

SIZE_MAX: Final = 4 * 1024 * 1024
"""The maximum size of a request's XML, in bytes.

It is enough for 10,000 parts with checksums, or for 1,000 of the longest keys.
"""
TIME_MAX: Final = 253402300799
"""The last Unix time whose year has four digits."""
_LIMITS: Final = XmlLimits(elements=60_000, attributes=60_000, depth=8, names_length=SIZE_MAX)
_NAMESPACE: Final = "http://s3.amazonaws.com/doc/2006-03-01/"
DECLARATION: Final = b'<?xml version="1.0" encoding="UTF-8"?>\n'
_SPECIAL: Final = re.compile("[&<>\x00-\x1f\ufffe\uffff]")
_STAND_INS: Final = {character: escape_non_ascii(character.encode()) for character in "\ufffe\uffff"}
"""Substitutes for U+FFFE and U+FFFF, which may occur in object names, but which XML 1.0 cannot represent at all."""
_ESCAPED: Final = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "\t": "&#9;", "\n": "&#10;", "\r": "&#13;", **_STAND_INS}


def parse(data: bytes, root: str) -> Element:
    """Parse XML whose root element must have the given name, in any namespace; raise `MalformedXML` otherwise."""
    try:
        found = parse_xml(data, _LIMITS)
    except XmlError as error:
        raise malformed(str(error)) from None
    if found.name != root:
        raise malformed(f"it is no {root}")
    return found


def malformed(reason: str) -> S3Error:
    """Return S3's `MalformedXML` error with a reason."""
    return S3Error("MalformedXML", f"The XML of this request cannot be used: {reason}.")


def escape(text: str) -> str:
    """Escape a text for XML. Control characters that XML forbids, and that no name contains, become U+FFFD."""
    return _SPECIAL.sub(lambda found: _ESCAPED.get(found[0], "\ufffd"), text)


def read_name(name: str) -> str:
    """Decode an object name from a client, restoring the characters that XML listings replace with substitutes."""
    for character, stand_in in () if name.isascii() else _STAND_INS.items():
        name = name.replace(stand_in, character)
    return name


def fields(**values: str | int | bool | None) -> str:
    """Return an XML element for each keyword argument whose value is not None."""
    texts = ((name, str(one).lower() if isinstance(one, bool) else one) for name, one in values.items())
    return "".join([f"<{name}>{escape(str(text))}</{name}>" for name, text in texts if text is not None])


def element(name: str, *content: str) -> str:
    """Wrap already formatted XML in an element of the given name."""
    return f"<{name}>{''.join(content)}</{name}>"


def document(name: str, *content: str) -> bytes:
    """Return the root element of an XML response in S3's namespace, without the XML declaration."""
    return f'<{name} xmlns="{_NAMESPACE}">{"".join(content)}</{name}>'.encode()


def error_document(error: S3Error, request: str | None = None) -> bytes:
    """Return the XML `Error` element of an error response. `request` is the id of the request."""
    return element("Error", fields(Code=error.code, Message=error.message, **error.details, RequestId=request)).encode()


def show_time(seconds: float) -> str:
    """Format a Unix time in ISO 8601. It is truncated to seconds, because clients compare it with `Last-Modified`."""
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(min(max(seconds, 0), TIME_MAX)))


def parse_time(text: str) -> float:
    """Parse an ISO 8601 time, by default in UTC, into Unix seconds; raise `ValueError` if it is invalid."""
    moment = datetime.fromisoformat(text.strip())
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()
