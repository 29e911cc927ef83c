"""As much of an S3 service as a store needs, on loopback; it fails as it is told to."""

from __future__ import annotations

import re
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import parse_qsl, unquote, urlsplit
from zlib import crc32

KEY = {"AWS_ACCESS_KEY_ID": "DUMMYID", "AWS_SECRET_ACCESS_KEY": "DUMMYSECRET"}


def error(status, code, message="", more=""):
    """Return an answer that repeats the key, as Amazon's do."""
    fields = f"<Code>{code}</Code><Message>{message}</Message><AWSAccessKeyId>DUMMYID</AWSAccessKeyId>{more}"
    return status, f"<Error>{fields}</Error>".encode(), {}


class Handler(BaseHTTPRequestHandler):
    def answer(self):
        self.server.seen.append(self.headers)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, data, headers = self.server.instead(self) or self.carry_out(body)
        with suppress(ConnectionError):
            self.send_response(status)
            for name, value in {"Content-Length": len(data), **headers}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(data)

    do_GET = do_PUT = do_DELETE = answer  # noqa: N815

    def carry_out(self, body):
        url, objects = urlsplit(self.path), self.server.objects
        name = unquote(url.path).removeprefix("/pool/")
        if url.query:
            return self.page(dict(parse_qsl(url.query)), dict(objects))
        if self.command == "PUT":
            objects[name] = body
            return 200, b"", {"ETag": f'"{crc32(body)}"', "x-amz-version-id": "1"}  # as R2 and Garage, which have none
        if name not in objects:
            return error(404, "NoSuchKey")
        if self.command == "DELETE":
            del objects[name]
            return 204, b"", {}
        data, (first, last) = objects[name], map(int, re.findall(r"\d+", self.headers["Range"]))
        if first >= len(data):
            return error(416, "InvalidRange")
        span = f"bytes {first}-{min(last, len(data) - 1)}/{len(data)}"
        headers = {
            "Content-Range": span,
            "ETag": f'W/"{crc32(data)}"',
            "Last-Modified": "Thu, 01 Jan 2026 00:00:00 GMT",
        }
        return 206, data[first : last + 1], headers | self.server.read_headers

    def page(self, query, objects):
        """List two at a time: S3 may send fewer than it was asked for."""
        after = query.get("continuation-token") or query.get("start-after", "")
        names = sorted(name for name in objects if name.startswith(query["prefix"]) and name > after)
        rows = "".join(
            f"<Contents><Key>{name}</Key><Size>{len(objects[name])}</Size><ETag>{crc32(objects[name])}</ETag>"
            "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            for name in names[:2]
        )
        token = f"<NextContinuationToken>{names[1]}</NextContinuationToken>" if names[2:] else ""
        return 200, f"<ListBucketResult>{rows}{token}</ListBucketResult>".encode(), {}

    def log_message(self, *_): ...


@contextmanager
def s3_service(tls=None):
    """Serve the bucket `pool` at `url`. `instead` may return another answer; `seen` has the headers of all requests."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.objects, server.seen, server.instead = {}, [], lambda request: None
        server.read_headers = {}
        server.socket.listen(128)  # the default backlog of 5 resets some of many concurrent connections
        server.url = f"http{'s' if tls else ''}://127.0.0.1:{server.server_port}"
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        (thread := Thread(target=server.serve_forever, args=(0.01,))).start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()
