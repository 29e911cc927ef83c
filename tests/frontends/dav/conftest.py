"""A node that answers WebDAV, and a plain way to send it exactly the requests that a test means."""

from __future__ import annotations

from base64 import b64encode
from contextlib import closing
from http.client import HTTPConnection
from itertools import count
from urllib.parse import quote, unquote, urlsplit
from xml.etree import ElementTree

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run_well
from tests.frontends.http.conftest import Answer

ALL = ("--can", "read,add,delete")
MIB = 1024 * 1024
LOCK = b"""<?xml version="1.0" encoding="utf-8"?><D:lockinfo xmlns:D="DAV:"><D:lockscope><D:exclusive/></D:lockscope>
<D:locktype><D:write/></D:locktype><D:owner><D:href>ann</D:href></D:owner></D:lockinfo>"""
_numbers = count()


def patch(*properties, verb="set"):
    spaces = 'xmlns:D="DAV:" xmlns:Z="urn:schemas-microsoft-com:"'
    inner = f"<D:{verb}><D:prop>{''.join(properties)}</D:prop></D:{verb}>"
    return f"<D:propertyupdate {spaces}>{inner}</D:propertyupdate>".encode()


class Drive:
    """A new key of a home, or an existing `key`.

    Names are those in its `folder`, unless they begin with a slash: then they are as sent.
    """

    def __init__(self, home, url, *options, folder="", key=None):
        self.home, self.url, self.folder = home, url, folder
        self.key = key or run_well(home, "access", "add", f"key {next(_numbers)}", *options).last
        self.login = "Basic " + b64encode(f"{self.key['id']}:{self.key['secret']}".encode()).decode()

    def path(self, name):
        return name if name.startswith("/") else quote(f"/{self.folder}/{name}")

    def connect(self):
        return HTTPConnection(urlsplit(self.url).netloc, timeout=60)

    def ask(self, method, name, body=None, **headers):
        named = {"authorization": self.login} | {key.strip("_").replace("_", "-"): one for key, one in headers.items()}
        with closing(self.connect()) as connection:
            connection.request(method, self.path(name), body, named)
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())

    def __call__(self, status, method, name, body=None, **headers):
        """Ask, and expect this status."""
        answer = self.ask(method, name, body, **headers)
        assert answer.status == status, (method, name, answer.body)
        return answer

    def move(self, status, name, target, method="MOVE", **headers):
        return self(status, method, name, destination=self.url + self.path(target), **headers)

    def lock(self, status, name, **headers):
        """Return the header by which the holder of a new lock shows it."""
        return {"if_": f"({self(status, 'LOCK', name, LOCK, **headers).headers['lock-token']})"}

    def unlock(self, name, held):
        self(204, "UNLOCK", name, lock_token=held["if_"].strip("()"))

    def read(self, name):
        return self(200, "GET", name).body

    def found(self, name="", depth="1", body=None):
        """Return the properties that were found, by their local names, for each href."""
        return {
            response.findtext("{DAV:}href"): {
                one.tag.rpartition("}")[2]: one.text or ("".join(child.tag for child in one))
                for part in response.iterfind("{DAV:}propstat")
                if " 200 " in part.findtext("{DAV:}status")
                for one in part.find("{DAV:}prop")
            }
            for response in ElementTree.fromstring(self(207, "PROPFIND", name, body, depth=depth).body)
        }

    def properties(self, name):
        [found] = self.found(name, "0").values()
        return found

    def names(self, name=""):
        own, *others = self.found(name)
        return [unquote(href.removeprefix(own)) for href in others]

    def history(self, name):
        """Return the contents of the versions of a file by their numbers."""
        key = f"{self.folder}/{name}"
        with capsa.Client(self.home) as client:
            return {one.number: client.read(key, version=one.number) for one in client.history(key)}

    def binned(self):
        return [one["key"].partition("/")[2] for one in run_well(self.home, "bin", "list", f"{self.folder}/").documents]


def up(home, *options, dav="127.0.0.1:0", listen="tcp://127.0.0.1:0"):
    return NodeProcess.started(home, "--listen", listen, "--http", "off", "--dav", dav, *options)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """That of a home alone in its network."""
    home = tmp_path_factory.mktemp("dav") / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    with up(home) as running:
        yield running
    assert "Traceback" not in running.log.read_text()


@pytest.fixture
def drive(node):
    """A key that may do all in a new folder."""
    return Drive(node.home, node.dav, "--folder", folder := f"folder{next(_numbers)}", *ALL, folder=folder)
