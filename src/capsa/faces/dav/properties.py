"""The properties of a file or a folder, and their XML.

WsgiDAV would build the whole answer to a `PROPFIND` in memory, some kilobytes for each file.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping, Sequence
from email.utils import formatdate
from html import escape
from typing import Final, Self

from msgspec import Struct

from capsa.api.view.drive import properties_of
from capsa.api.view.tree import Item
from capsa.core.files.pages import Kind

BEGIN: Final = b'<?xml version="1.0" encoding="utf-8"?>\n<D:multistatus xmlns:D="DAV:">'
END: Final = b"</D:multistatus>"
DAV: Final = "{DAV:}"
LOCKS: Final = f"{DAV}lockdiscovery"
_NOT_XML: Final = re.compile("[\x00-\x1f\ufffe\uffff]")
_LOCKABLE: Final = "".join(
    f"<D:lockentry><D:lockscope><D:{scope}/></D:lockscope><D:locktype><D:write/></D:locktype></D:lockentry>"
    for scope in ("exclusive", "shared")
)


class Facts(Struct, frozen=True, gc=False):
    """A file or a folder; `modified` in Unix seconds, and `tag` is an ETag without its quotes."""

    item: Item
    is_folder: bool
    modified: int
    size: int = 0
    media_type: str = "application/octet-stream"
    tag: str | None = None

    @classmethod
    def of(cls, item: Item, otherwise: int) -> Self:
        """Return those of an item; a folder without a time of its own gets the one given `otherwise`."""
        if (version := item.version) is None or version.kind is Kind.FOLDER:
            return cls(item, True, otherwise if version is None else version.mtime_ns // 10**9)
        return cls(item, False, version.mtime_ns // 10**9, version.size, version.media_type, version.digest[:16].hex())


class Wanted(Struct, frozen=True):
    """The properties that are asked for: those with these `names`, else all; maybe `only_names`."""

    names: Sequence[str] | None = None
    only_names: bool = False


def describe(facts: Facts, href: str, wanted: Wanted, locks: str = "") -> str:
    """Return the `response` for a resource; `locks` is its `lockdiscovery`, if it has any."""
    known = _properties(facts, locks)
    names = known if wanted.names is None else wanted.names
    found = "".join([_empty(name) if wanted.only_names else known[name] for name in names if name in known])
    missing = "".join([_empty(name) for name in names if name not in known])
    parts = _part(found, "200 OK") if found or not missing else "", _part(missing, "404 Not Found") if missing else ""
    return f"<D:response><D:href>{href}{'/' if facts.is_folder else ''}</D:href>{''.join(parts)}</D:response>"


def _properties(facts: Facts, locks: str) -> Mapping[str, str]:
    live = {
        "resourcetype": "<D:collection/>" if facts.is_folder else "",
        "displayname": escape(_NOT_XML.sub("\ufffd", facts.item.name.decode(errors="replace")), quote=False),
        "creationdate": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(facts.modified)),
        "getlastmodified": formatdate(facts.modified, usegmt=True),
        "supportedlock": _LOCKABLE,
    }
    if not facts.is_folder:
        live |= {"getcontentlength": str(facts.size), "getcontenttype": escape(facts.media_type)}
        live["getetag"] = f'"{facts.tag}"'
    elements = {DAV + name: f"<D:{name}>{text}</D:{name}>" for name, text in live.items()}
    return {**elements, LOCKS: locks or "<D:lockdiscovery/>", **properties_of(facts.item)}


def _empty(name: str) -> str:
    space, _, local = name[1:].rpartition("}") if name.startswith("{") else ("", "", name)
    return f"<D:{local}/>" if space == "DAV:" else f'<{local} xmlns="{escape(space)}"/>'


def _part(properties: str, status: str) -> str:
    return f"<D:propstat><D:prop>{properties}</D:prop><D:status>HTTP/1.1 {status}</D:status></D:propstat>"
