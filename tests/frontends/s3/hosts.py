"""Hosts of one owner, each a process that serves S3, WebDAV and HTTP."""

from __future__ import annotations

import ssl
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPSConnection
from urllib.parse import urlsplit

from msgspec.structs import replace

from capsa.api.home.settings import read_settings, write_settings
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import until
from tests.frontends.s3.conftest import Program, answer_of, up


def connect(url, authority=None):
    """Return a connection to a server. `authority` is the file with the certificate to trust."""
    if url.startswith("http:"):
        return HTTPConnection(urlsplit(url).netloc, timeout=60)
    return HTTPSConnection(urlsplit(url).netloc, timeout=60, context=ssl.create_default_context(cafile=authority))


def ask(url, path, method="GET", body=None, authority=None, **headers):
    with closing(connect(url, authority)) as connection:
        connection.request(method, path, body, headers)
        return answer_of(connection)


class Host:
    """A data directory and its node, which keeps its S3 address when it starts again."""

    def __init__(self, home, s3):
        self.home, self.s3, self.node = home, s3, None
        self.authority = home / "certificate.pem"

    def up(self):
        self.node = up(self.home, "--dav", "127.0.0.1:0", "--capacity", "1GB", s3=self.s3)
        self.s3 = self.node.s3
        return self

    def is_ready(self):
        return ask(self.s3, "/readyz", authority=self.authority).status == 200

    def program(self, key):
        return Program(self.home, self.s3, key=key)


class Hosts(list):
    """The hosts store1, store2 and so on, in a folder."""

    def __init__(self, folder, s3, are_servers=False):
        self._folder, self._s3, self._are_servers = folder, s3, are_servers

    def add(self, *options):
        """Start one more host, and return what `init` or `recover` has printed."""
        name, kit = f"store{len(self) + 1}", self._folder / f"kit{len(self)}"
        host = Host(self._folder / name, self._s3)
        if self:
            run_well(self[0].home, "kit", "--format", "text", "-o", str(kit))
        command = ("recover", "--kit", str(kit)) if self else ("init",)
        printed = run_well(host.home, *command, "--name", name, "--no-passphrase", *options).last
        if self._are_servers:
            write_settings(host.home, replace(read_settings(host.home), consistency="quorum"))
        self.append(host.up())
        return printed


@contextmanager
def cluster(folder, count, copies, s3="127.0.0.1:0", *, are_servers=False):
    """Yield hosts that are all ready. S3 on loopback does not make them servers, which vote on their commits."""
    hosts = Hosts(folder, s3, are_servers)
    try:
        hosts.add("--copies", str(copies))
        for _ in range(count - 1):
            hosts.add("--replaces", "")
        for host in hosts:
            until(host.is_ready)
        yield hosts
    finally:
        for host in hosts:
            host.node.kill()
    for host in hosts:
        assert "Traceback" not in host.node.log.read_text()
