"""The XML of requests, read within bounds, and that of answers."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final, NoReturn
from xml.parsers import expat

from msgspec import Struct, field

from capsa.faces.s3.errors import S3Error

SIZE_MAX: Final = 4 * 1024 * 1024
"""Enough for 10,000 parts with their checksums, and for 1,000 of the longest names."""
_ELEMENTS_MAX: Final = 60_000
_DEPTH_MAX: Final = 8
_NAMESPACE: Final = "http://s3.amazonaws.com/doc/2006-03-01/"
DECLARATION: Final = b'<?xml version="1.0" encoding="UTF-8"?>\n'
_SPECIAL: Final = re.compile("[&<>\x00-\x1f\ufffe\uffff]")
_NAMED: Final = {"&": "&amp;", "<": "&lt;", ">": "&gt;"}


class Element(Struct):
    """An element of a request, named without its namespace."""

    name: str
    text: str = ""
    children: list[Element] = field(default_factory=list)

    def each(self, name: str) -> Iterator[Element]:
        """Yield the children of this name."""
        return (child for child in self.children if child.name == name)

    def child(self, name: str) -> Element | None:
        """Return the first child of this name."""
        return next(self.each(name), None)

    def get(self, name: str) -> str | None:
        """Return its text."""
        return None if (child := self.child(name)) is None else child.text


def parse(data: bytes, root: str) -> Element:
    """Return a document whose outermost element has this name. It may have no DTD, and so no entities."""
    parser, path, texts, count = expat.ParserCreate(namespace_separator=" "), [Element("")], [list[str]()], 0

    def begin(name: str, attributes: object) -> None:
        nonlocal count
        count += 1
        if count > _ELEMENTS_MAX or len(path) > _DEPTH_MAX:
            raise malformed("it has too many elements")
        path[-1].children.append(element := Element(name.rpartition(" ")[2]))
        path.append(element)
        texts.append([])

    def add(text: str) -> None:
        texts[-1].append(text)

    def end(name: str) -> None:
        path.pop().text = "".join(texts.pop())

    def refuse(*_: object) -> NoReturn:
        raise malformed("it has a DTD")

    parser.buffer_text = True
    parser.StartElementHandler, parser.EndElementHandler, parser.StartDoctypeDeclHandler = begin, end, refuse
    parser.CharacterDataHandler = add
    try:
        parser.Parse(data, True)
    except (expat.ExpatError, ValueError, LookupError) as error:  # the latter two for unknown encodings
        raise malformed(str(error)) from None
    if (found := path[0].child(root)) is None:
        raise malformed(f"it is no {root}")
    return found


def malformed(reason: str) -> S3Error:
    """Return the refusal of a document."""
    return S3Error("MalformedXML", f"The XML of this request cannot be used: {reason}.")


def escape(text: str) -> str:
    """Return a text as it stands in an element."""
    return _SPECIAL.sub(lambda found: _NAMED.get(found[0]) or f"&#{ord(found[0])};", text)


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
