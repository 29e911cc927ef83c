"""A WebDAV server on loopback, and an rclone configuration with a remote for it. Both need rclone on `PATH`."""

from __future__ import annotations

import os
import re
import subprocess
import threading
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

REMOTE = "dav"
SECRET = "dummy-token-4711"
"""What a `Gateway` puts into its refusals, as services repeat a token in theirs."""


@dataclass
class WebDav:
    files: Path
    """The folder that is served, which is the root of the remote. The server caches what it has seen of it."""
    port: int
    config: Path
    host: str = "127.0.0.1"

    @property
    def environment(self):
        """The variables with which rclone knows the remote, and no other."""
        return {"RCLONE_CONFIG": str(self.config)}

    def change(self, method, path):
        """Change the files by a request without a body, so that the server's cache stays right."""
        with closing(HTTPConnection(self.host, self.port)) as connection:
            connection.request(method, path)
            assert connection.getresponse().status in (201, 204)

    def configure(self, port):
        """Point the remote at a port, such as that of a proxy in front of the server."""
        self.config.write_text(f"[{REMOTE}]\ntype = webdav\nurl = http://{self.host}:{port}\nvendor = other\n")


@contextmanager
def webdav_server(folder, host="127.0.0.1"):
    """Yield a running `WebDav` that keeps everything in a folder."""
    (files := folder / "files").mkdir(parents=True, exist_ok=True)
    words = ["rclone", "serve", "webdav", f"--addr={host}:0", f"--config={os.devnull}", files]
    with subprocess.Popen(words, stderr=subprocess.PIPE, env={"PATH": os.environ["PATH"], "HOME": folder}) as process:
        draining = threading.Thread(target=process.stderr.read)
        try:
            address = re.compile(rf"{host}:(\d+)".encode())
            port = next(int(found[1]) for line in process.stderr if (found := address.search(line)))
            draining.start()
            server = WebDav(files, port, folder / "rclone.conf", host)
            server.configure(port)
            yield server
        finally:
            process.kill()
            if draining.is_alive():
                draining.join()


class Gateway(ThreadingHTTPServer):
    """A proxy that lets requests fail."""

    request_queue_size = 64

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), _Forwarder)
        self.upstream = port
        self.judge = lambda method, path: None
        """Returns the status with which to answer, 0 to drop the connection, or None to forward. It may block."""


class _Forwarder(BaseHTTPRequestHandler):
    def forward(self):
        with suppress(OSError, HTTPException):  # rclone has hung up
            body = self.rfile.read(size := int(self.headers.get("Content-Length", 0)))
            if (status := self.server.judge(self.command, self.path)) == 0 or len(body) < size:
                return
            headers, content = [], f"refused: access_token={SECRET}".encode()
            if status is None:
                upstream = HTTPConnection("127.0.0.1", self.server.upstream)
                try:
                    upstream.request(self.command, self.path, body, dict(self.headers))
                    answer = upstream.getresponse()
                    status, headers, content = answer.status, answer.getheaders(), answer.read()
                finally:
                    upstream.close()
            self.send_response_only(status)
            for name, value in headers:
                if name.startswith("Content-"):
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content)

    do_GET = do_PUT = do_DELETE = do_MKCOL = do_PROPFIND = forward  # noqa: N815


@contextmanager
def gateway_before(server):
    """Yield a running `Gateway`, through which the remote of a `WebDav` now leads."""
    with Gateway(server.port) as gateway:
        thread = threading.Thread(target=gateway.serve_forever, args=(0.05,))
        thread.start()
        server.configure(gateway.server_port)
        try:
            yield gateway
        finally:
            gateway.shutdown()
            thread.join()
