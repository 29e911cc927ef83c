"""Parsing of the XML bodies of `PROPFIND`, `PROPPATCH` and `LOCK` requests, with size limits."""

from __future__ import annotations

from typing import Final

from msgspec import Struct, field
from starlette.requests import Request

from capsa.core.xml_reader import WholeElement, XmlError, XmlLimitError, XmlLimits, parse_whole_xml, write_xml
from capsa.frontends.dav.properties import DAV, PropertySelection
from capsa.frontends.dav.requests import DavError, cut_off, parse_time
from capsa.frontends.http.routes.files import content_of

XML_SIZE_MAX: Final = 64 * 1024
_XML_LIMITS: Final = XmlLimits(elements=1000, attributes=2000, depth=32, names_length=16 * 1024)
"""The limits for a request's XML. The limit on names is tight, because a listing repeats them for each file."""
_OWNER_SIZE_MAX: Final = 2048
_TIMES: Final = (f"{DAV}getlastmodified", f"{DAV}lastmodified", "{urn:schemas-microsoft-com:}Win32LastModifiedTime")
"""The WebDAV properties with which clients set a file's modification time."""
_SETTABLE: Final = (f"{DAV}creationdate", f"{DAV}displayname", f"{DAV}getcontentlanguage")


class Patch(Struct):
    """The property changes that a `PROPPATCH` request asks for."""

    names: list[str] = field(default_factory=list)
    changes: dict[str, str | None] = field(default_factory=dict)
    """The new XML of each property, by name; None means that the property is removed."""
    mtime_ns: int | None = None
    refused: dict[str, int] = field(default_factory=dict)
    """The HTTP status for each property whose change is rejected. If there is any, no property is changed."""


async def read_body(request: Request) -> bytes:
    """Read a small request body, or raise a 413 error if it is too long. A body of only whitespace counts as empty."""
    data = bytearray()
    too_long = DavError(413, f"This request can have {XML_SIZE_MAX:,} bytes.")
    if int(request.headers.get("content-length", 0)) > XML_SIZE_MAX:
        raise too_long
    async for piece in content_of(request, cut_off):
        data += piece
        if len(data) > XML_SIZE_MAX:
            raise too_long
    return bytes(data) if data.strip() else b""


def parse_propfind(body: bytes) -> PropertySelection:
    """Return the properties that a `PROPFIND` asks for; without a body, all."""
    if not body:
        return PropertySelection()
    root = _parse(body, "propfind")
    modes = [name for name in ("allprop", "propname", "prop") if root.find(DAV + name) is not None]
    if len(modes) != 1:
        raise _malformed("it must have one of allprop, propname and prop")
    if modes == ["prop"]:
        return PropertySelection([*dict.fromkeys(one.tag for one in root.iterfind(f"{DAV}prop/*"))])
    return PropertySelection(only_names=modes == ["propname"])


def parse_patch(body: bytes) -> Patch:
    """Parse the body of a `PROPPATCH` request, applying its instructions in document order."""
    patch = Patch()
    for step in _parse(body, "propertyupdate"):
        is_set = step.tag == f"{DAV}set"
        for value in step.iterfind(f"{DAV}prop/*") if is_set or step.tag == f"{DAV}remove" else ():
            patch.names.append(name := value.tag)
            if is_set and name in _TIMES:
                patch.mtime_ns = parse_time(value.text or "")
                patch.refused |= {name: 409} if patch.mtime_ns is None else {}
            elif name.startswith(DAV) and name not in _SETTABLE:
                patch.refused[name] = 403
            else:
                patch.changes[name] = write_xml(value) if is_set else None
    return patch


def parse_lock(body: bytes) -> tuple[bool, str]:
    """Parse the body of a `LOCK` request, and return whether the lock is exclusive and the XML of its owner."""
    root = _parse(body, "lockinfo")
    scope, owner = root.find(f"{DAV}lockscope/*"), root.find(f"{DAV}owner")
    if scope is None or scope.tag not in (f"{DAV}exclusive", f"{DAV}shared"):
        raise _malformed("a lock is exclusive or shared")
    if root.find(f"{DAV}locktype/{DAV}write") is None:
        raise _malformed("the only type of lock is write")
    if len((xml := "" if owner is None else write_xml(owner)).encode()) > _OWNER_SIZE_MAX:
        raise DavError(413, f"The owner of a lock can have {_OWNER_SIZE_MAX:,} bytes.")
    return scope.tag == f"{DAV}exclusive", xml


def _parse(body: bytes, name: str) -> WholeElement:
    try:
        root = parse_whole_xml(body, _XML_LIMITS)
    except XmlError as error:
        raise _malformed(str(error), 413 if isinstance(error, XmlLimitError) else 400) from None
    if root.tag != DAV + name:
        raise _malformed(f"it is no {name}")
    return root


def _malformed(reason: str, status: int = 400) -> DavError:
    return DavError(status, f"The XML of this request cannot be used: {reason}.")
