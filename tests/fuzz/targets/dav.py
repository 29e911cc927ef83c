"""What programs send to WebDAV."""

from __future__ import annotations

from contextlib import suppress
from typing import Final
from xml.etree import ElementTree

from starlette.requests import Request

from capsa.api.view.tree import Item
from capsa.frontends.dav.documents import parse_lock, parse_patch, parse_propfind
from capsa.frontends.dav.if_header import parse_if
from capsa.frontends.dav.locks import Lock
from capsa.frontends.dav.properties import ResourceInfo, describe, describe_locks, describe_patch, document
from capsa.frontends.dav.requests import (
    DavError,
    destination_of,
    href_of,
    lock_timeout_of,
    parse_time,
    path_in,
    path_of,
)
from capsa.frontends.http.conditions import Conditions, Validators, wanted_range
from tests.frontends.dav.conftest import LOCK, patch
from tests.fuzz.target import Target

_FILE: Final = ResourceInfo(Item("a"), is_folder=False, modified=0, etag='"t"')


def _request(method, headers=()):
    return Request({"type": "http", "method": method, "headers": list(headers)})


def _xml(data):
    answers = []
    with suppress(DavError):
        answers.append(describe(_FILE, "/a", parse_propfind(data), ""))
    with suppress(DavError):
        asked = parse_patch(data)
        answers += [describe_patch(_FILE, "/a", asked.names, asked.refused), *filter(None, asked.changes.values())]
    with suppress(DavError):
        answers.append(describe_locks([Lock("a", "key", owner=parse_lock(data)[1])], 0))
    for answer in answers:
        ElementTree.fromstring(document("multistatus", answer))


def _header(data):
    text, current = data.decode("latin-1"), Validators('"t"', 0, is_date_strong=True)
    parse_time(text)
    lock_timeout_of(_request("LOCK", [(b"timeout", data)]))
    wanted_range({"range": "bytes=1-", "if-range": text}, current, 9)
    for name in ("if-match", "if-unmodified-since", "if-modified-since"):
        Conditions.parse({name: text}, reads=True).allow_change(current)
    for one in parse_if(text):
        one.holds(["x:y"], '"t"')
        path_in(one.url or "")


def _destination(data):
    path = destination_of(_request("MOVE", headers=[(b"destination", data)]), ["h"])
    assert path_of(href_of(path).encode()) == path


_FIND: Final = b'<propfind xmlns="DAV:"><prop><getetag/><a xmlns="b&amp;"/></prop></propfind>'
TARGETS: Final = [
    Target(
        "XML of WebDAV", _xml, lambda: [LOCK, _FIND, patch("<Z:a b='c'>1</Z:a><D:lastmodified>5</D:lastmodified>")], 300
    ),
    Target(
        "header of WebDAV",
        _header,
        lambda: [b'</a> (Not <x:y> ["t"])', b"Second-60", b"Sun, 03 Jan 2021 10:00:00 GMT"],
        300,
    ),
    Target("destination of WebDAV", _destination, lambda: [b"https://h:1/a%20b/%C3%A9;?#"], 1_000),
]
