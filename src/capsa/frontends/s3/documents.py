"""The XML of requests, read within bounds, and that of answers."""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime
from typing import Final

from capsa.core.files.filenames import spell_exactly
from capsa.core.xml_reader import Element, XmlError, XmlLimits, parse_xml
from capsa.frontends.s3.errors import S3Error

SIZE_MAX: Final = 4 * 1024 * 1024
"""Enough for 10,000 parts with their checksums, and for 1,000 of the longest names."""
_LIMITS: Final = XmlLimits(elements=60_000, attributes=60_000, depth=8, names_length=SIZE_MAX)
_NAMESPACE: Final = "http://s3.amazonaws.com/doc/2006-03-01/"
DECLARATION: Final = b'<?xml version="1.0" encoding="UTF-8"?>\n'
_SPECIAL: Final = re.compile("[&<>\x00-\x1f\ufffe\uffff]")
_STAND_INS: Final = {character: spell_exactly(character.encode()) for character in "\ufffe\uffff"}
"""Names may have these two characters, but XML 1.0 cannot carry them, not even as references."""
_ESCAPED: Final = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "\t": "&#9;", "\n": "&#10;", "\r": "&#13;", **_STAND_INS}


def parse(data: bytes, root: str) -> Element:
    """Return a document whose outermost element has this name, in any namespace."""
    try:
        found = parse_xml(data, _LIMITS)
    except XmlError as error:
        raise malformed(str(error)) from None
    if found.name != root:
        raise malformed(f"it is no {root}")
    return found


def malformed(reason: str) -> S3Error:
    """Return the refusal of a document."""
    return S3Error("MalformedXML", f"The XML of this request cannot be used: {reason}.")


def escape(text: str) -> str:
    """Return a text as it stands in an element. Control characters that XML forbids are in no name, and get lost."""
    return _SPECIAL.sub(lambda found: _ESCAPED.get(found[0], "\ufffd"), text)


def read_name(name: str) -> str:
    """Return the name that a program means, which it may have taken from a listing with stand-ins."""
    for character, stand_in in () if name.isascii() else _STAND_INS.items():
        name = name.replace(stand_in, character)
    return name


def fields(**values: str | int | bool | None) -> str:
    """Return an element for each value that is not None."""
    texts = ((name, str(one).lower() if isinstance(one, bool) else one) for name, one in values.items())
    return "".join([f"<{name}>{escape(str(text))}</{name}>" for name, text in texts if text is not None])


def element(name: str, *content: str) -> str:
    """Return an element around others."""
    return f"<{name}>{''.join(content)}</{name}>"


def document(name: str, *content: str) -> bytes:
    """Return the outermost element of an answer, without the `DECLARATION`."""
    return f'<{name} xmlns="{_NAMESPACE}">{"".join(content)}</{name}>'.encode()


def error_document(error: S3Error, request: str | None = None) -> bytes:
    """Return the document of an error, which has no namespace."""
    return element("Error", fields(Code=error.code, Message=error.message, **error.details, RequestId=request)).encode()


def show_time(seconds: float) -> str:
    """Return a Unix time to the second, as in `Last-Modified`: programs compare the two."""
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(min(max(seconds, 0), 253402300799)))


def parse_time(text: str) -> float:
    """Return the Unix time that ISO 8601 tells; `ValueError`."""
    moment = datetime.fromisoformat(text.strip())
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()
