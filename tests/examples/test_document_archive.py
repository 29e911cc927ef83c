"""The document archive runs in a real server, and streams."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
from contextlib import closing
from hashlib import file_digest, sha256
from http.client import HTTPConnection
from pathlib import Path

import pytest

import capsa
from tests.node.network import noise

EXAMPLE = Path(__file__).parents[2] / "examples" / "document_archive.py"
MEBIBYTE = 1024 * 1024


class Archive:
    """The example's server, on a socket that listens before the server has started."""

    def __init__(self, home):
        self.home = home
        with socket.create_server(("127.0.0.1", 0)) as listening:
            self.address = listening.getsockname()
            options = ["--fd", str(listening.fileno()), "--app-dir", EXAMPLE.parent, "--log-level", "critical"]
            self.process = subprocess.Popen(
                [sys.executable, "-B", "-m", "uvicorn", *options, "document_archive:app"],
                env={**os.environ, "CAPSA_HOME": str(home)},
                pass_fds=[listening.fileno()],
            )

    def ask(self, method, path, body=None, read=json.load):
        with closing(HTTPConnection(*self.address, timeout=300)) as connection:
            connection.request(method, f"/documents/{path}", body)
            response = connection.getresponse()
            return response.status, read(response)

    def store_and_fetch(self, mebibytes):
        """Store a document without repeated blocks, check its download, and return the server's peak memory."""
        sent, piece = sha256(), noise(MEBIBYTE)

        def pieces():
            for number in range(mebibytes):
                unique = piece.replace(b"\0", f"{mebibytes} {number}".encode())
                sent.update(unique)
                yield unique

        assert self.ask("PUT", "large", pieces())[0] == 200
        status, digest = self.ask("GET", "large", read=lambda response: file_digest(response, "sha256").digest())
        assert (status, digest) == (200, sent.digest())
        status_lines = Path(f"/proc/{self.process.pid}/status").read_text("ascii")
        return int(status_lines.partition("VmHWM:")[2].split()[0]) * 1024

    def stop(self):
        self.process.terminate()
        self.process.wait()


@pytest.fixture
def archive(tmp_path):
    capsa.create_home(tmp_path / "home", copies=0)
    archive = Archive(tmp_path / "home")
    yield archive
    archive.stop()


def test_the_example_has_at_most_forty_lines():
    assert len(EXAMPLE.read_text("utf-8").splitlines()) <= 40


@pytest.mark.steady
def test_documents_are_stored_whole_or_not_at_all_and_in_constant_memory(archive):
    assert archive.ask("PUT", "2027/note.txt", b"Salve!") == (200, {"size": 6, "copies": 1})
    assert archive.ask("GET", "2027/note.txt", read=lambda response: response.read()) == (200, b"Salve!")
    assert archive.ask("GET", "missing")[0] == 404
    assert archive.ask("PUT", "../outside", b"x")[0] == 400

    with socket.create_connection(archive.address) as cut_off:
        cut_off.sendall(b"PUT /documents/half HTTP/1.1\r\nHost: here\r\nContent-Length: 99999999\r\n\r\n")
        cut_off.sendall(noise(8 * MEBIBYTE))

    usual = archive.store_and_fetch(40)
    assert archive.store_and_fetch(400) - usual < 90 * MEBIBYTE

    archive.stop()
    with capsa.Client(archive.home) as client:
        assert [file.key for file in client.ls()] == ["documents/2027/note.txt", "documents/large"]
