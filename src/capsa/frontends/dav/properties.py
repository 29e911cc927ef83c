"""The WebDAV properties of files and folders, and the XML responses that report them."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping, Sequence
from email.utils import formatdate
from html import escape
from http import HTTPStatus
from typing import Final, Self

from msgspec import Struct

from capsa.api.view.drive import properties_of
from capsa.api.view.tree import Item
from capsa.core.files.filenames import unescape_path
from capsa.core.files.pages import Kind
from capsa.frontends.dav.locks import Lock
from capsa.frontends.dav.requests import href_of

_DECLARATION: Final = '<?xml version="1.0" encoding="utf-8"?>\n'
BEGIN: Final = f'{_DECLARATION}<D:multistatus xmlns:D="DAV:">'.encode()
END: Final = b"</D:multistatus>"
XML: Final = "application/xml; charset=utf-8"
DAV: Final = "{DAV:}"
LOCKS: Final = f"{DAV}lockdiscovery"
_NOT_XML: Final = re.compile("[\x00-\x1f\ufffe\uffff]")
_PHRASES: Final = {status.value: status.phrase for status in HTTPStatus}
_LOCKABLE: Final = "".join(
    f"<D:lockentry><D:lockscope><D:{scope}/></D:lockscope><D:locktype><D:write/></D:locktype></D:lockentry>"
    for scope in ("exclusive", "shared")
)


class ResourceInfo(Struct, frozen=True, gc=False):
    """The metadata that WebDAV reports for a file or a folder."""

    item: Item
    is_folder: bool
    modified: int
    """The modification time, in Unix seconds."""
    size: int = 0
    media_type: str = "application/octet-stream"
    etag: str | None = None
    """The ETag, including its quotes; None for a folder."""

    @classmethod
    def of(cls, item: Item, otherwise: int) -> Self:
        """Return the metadata of a stored item.

        `otherwise` is the Unix time to report for a folder that has no time.
        """
        if (version := item.version) is None or version.kind is Kind.FOLDER:
            return cls(item, True, otherwise if version is None else version.mtime_ns // 10**9)
        return cls(item, False, version.mtime_ns // 10**9, version.size, version.media_type, etag_of(version.digest))


class PropertySelection(Struct, frozen=True):
    """The selection of properties that a `PROPFIND` request asks for."""

    names: Sequence[str] | None = None
    """The names of the requested properties, or None for all properties."""
    only_names: bool = False
    """Whether to return the properties' names without their values (`propname`)."""


def etag_of(digest: bytes) -> str:
    """Return the ETag of content with this BLAKE3 digest."""
    return f'"{digest[:16].hex()}"'


def document(name: str, content: str) -> bytes:
    """Return a complete XML response body, with a root element of the given name in the `DAV:` namespace."""
    return f'{_DECLARATION}<D:{name} xmlns:D="DAV:">{content}</D:{name}>'.encode()


def describe(facts: ResourceInfo, href: str, wanted: PropertySelection, locks: str) -> str:
    """Return the XML `response` element with a resource's requested properties. `locks` is its `lockdiscovery` XML."""
    known = _properties(facts, locks)
    names = known if wanted.names is None else wanted.names
    found = "".join([_empty(name) if wanted.only_names else known[name] for name in names if name in known])
    missing = "".join([_empty(name) for name in names if name not in known])
    parts = _part(found, 200) if found or not missing else "", _part(missing, 404) if missing else ""
    return _response(facts, href, "".join(parts))


def describe_patch(facts: ResourceInfo, href: str, names: Sequence[str], refused: Mapping[str, int]) -> str:
    """Return the XML `response` element for a `PROPPATCH`. If any property is refused, all others get status 424."""
    parts = (_part(_empty(name), refused.get(name, 424 if refused else 200)) for name in dict.fromkeys(names))
    return _response(facts, href, "".join(parts) or _part("", 200))


def describe_locks(locks: Sequence[Lock], now: float) -> str:
    """Return the XML `lockdiscovery` element, which lists a resource's active locks."""
    return f"<D:lockdiscovery>{''.join([_active(lock, now) for lock in locks])}</D:lockdiscovery>"


def _active(lock: Lock, now: float) -> str:
    root = href_of(unescape_path(lock.path)) + ("/" if lock.is_folder else "")
    return (
        "<D:activelock><D:locktype><D:write/></D:locktype>"
        f"<D:lockscope><D:{'exclusive' if lock.is_exclusive else 'shared'}/></D:lockscope>"
        f"<D:depth>{'infinity' if lock.is_deep else 0}</D:depth>{lock.owner}"
        f"<D:timeout>Second-{max(0, int(lock.ends - now))}</D:timeout>"
        f"<D:locktoken><D:href>{lock.token}</D:href></D:locktoken>"
        f"<D:lockroot><D:href>{root}</D:href></D:lockroot></D:activelock>"
    )


def _response(facts: ResourceInfo, href: str, parts: str) -> str:
    return f"<D:response><D:href>{href}{'/' if facts.is_folder else ''}</D:href>{parts}</D:response>"


def _properties(facts: ResourceInfo, locks: str) -> Mapping[str, str]:
    live = {
        "resourcetype": "<D:collection/>" if facts.is_folder else "",
        "displayname": escape(_NOT_XML.sub("\ufffd", facts.item.name.decode(errors="replace")), quote=False),
        "creationdate": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(facts.modified)),
        "getlastmodified": formatdate(facts.modified, usegmt=True),
        "supportedlock": _LOCKABLE,
    }
    if not facts.is_folder:
        live |= {"getcontentlength": str(facts.size), "getcontenttype": escape(facts.media_type)}
        live["getetag"] = facts.etag or ""
    elements = {DAV + name: f"<D:{name}>{text}</D:{name}>" for name, text in live.items()}
    return {**elements, LOCKS: locks, **properties_of(facts.item)}


def _empty(name: str) -> str:
    space, _, local = name[1:].rpartition("}") if name.startswith("{") else ("", "", name)
    return f"<D:{local}/>" if space == "DAV:" else f'<{local} xmlns="{escape(space)}"/>'


def _part(properties: str, status: int) -> str:
    line = f"HTTP/1.1 {status} {_PHRASES[status]}"
    return f"<D:propstat><D:prop>{properties}</D:prop><D:status>{line}</D:status></D:propstat>"
