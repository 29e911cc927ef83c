"""What programs send to WebDAV."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final
from xml.etree import ElementTree

from starlette.requests import Request
from wsgidav.dav_error import DAVError

from capsa.api.view.tree import Item
from capsa.errors import UsageError
from capsa.faces.dav.judge import Judge
from capsa.faces.dav.locks import Locks
from capsa.faces.dav.properties import BEGIN, END, Facts, describe
from capsa.faces.dav.requests import destination_of, href_of, parse_time, path_of, read_document
from tests.faces.dav.conftest import LOCK, patch
from tests.fuzz.target import Target

_METHODS: Final = ("PROPFIND", "PROPPATCH", "LOCK", "PUT", "GET")
_HEADERS: Final = (b"if", b"timeout", b"if-match", b"if-unmodified-since", b"depth")
_FILE: Final = Facts(Item("a"), is_folder=False, modified=0, tag="t")


def _request(method, body=b"", headers=()):
    async def receive():
        return {"type": "http.request", "body": body}

    return Request({"type": "http", "method": method, "headers": list(headers)}, receive)


def _judge(request):
    judge, document = Judge(Locks(), "key", {"a": _FILE}), asyncio.run(read_document(request, UsageError("Cut off.")))
    with suppress(DAVError):
        judge.judge(request, "a", document)
        ElementTree.fromstring(BEGIN + describe(_FILE, "/a", judge.wanted, judge.locks_on(_FILE)).encode() + END)
        for xml in filter(None, judge.changes.values()):
            ElementTree.fromstring(xml)


def _xml(data):
    for method in _METHODS[:3]:
        _judge(_request(method, data))


def _header(data):
    parse_time(data.decode("latin-1"))
    method = _METHODS[len(data) % 5]
    _judge(_request(method, LOCK if method == "LOCK" else b"", [(_HEADERS[len(data) // 5 % 5], data)]))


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
