"""A stand-in for `rclone serve restic --stdio` that runs in the test's event loop, and answers as rclone 1.60 does."""

from __future__ import annotations

import asyncio
import json
from urllib.parse import unquote

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection


class FakeRclone:
    """The files of a remote, and the processes that were started for it."""

    def __init__(self):
        self.files = {}
        self.children = []
        self.not_found = "object not found"
        """The cause that is logged for a missing file; empty to log nothing."""
        self.start_seconds = 0
        self.answer = self.answer_honestly
        """Returns the status, the headers, the body and the logged cause for a request."""

    async def start(self, words, environment, on_stderr_line):
        self.children.append(FakeChild(self, words, environment, on_stderr_line))
        return self.children[-1]

    async def answer_honestly(self, method, path, headers, body):
        if method == "POST":
            if len(body) != int(headers.get("content-length", 0)):
                return 500, {}, b"", "the body is too short"
            self.files[path] = body
            return 200, {}, b"", ""
        if not path or path.endswith("/"):
            inside = {name: data for name, data in self.files.items() if name.startswith(path)}
            listed = [{"name": name.rpartition("/")[2], "size": len(data)} for name, data in inside.items()]
            return 200, {}, json.dumps(listed).encode(), ""
        if (data := self.files.get(path)) is None:
            return 404, {}, b"", self.not_found
        if method == "GET":
            first, last = map(int, headers["range"].removeprefix("bytes=").split("-"))
            sent = {"content-range": f"bytes {first}-{min(last, len(data) - 1)}/{len(data)}"}
            return (206, sent, data[first : last + 1], "") if first < len(data) else (404, sent, b"", "416")
        if method == "DELETE":
            del self.files[path]
        return 200, {"content-length": str(len(data))} if method == "HEAD" else {}, b"", ""


class FakeChild:
    """One process, which is its own stdin. Its log arrives later than its responses."""

    def __init__(self, rclone, words, environment, log):
        self.words, self.environment, self.log = words, environment, log
        self.stdin, self.stdout = self, asyncio.StreamReader()
        self.has_exited = False
        self._rclone, self._input, self._requests = rclone, asyncio.Queue(), {}
        self._connection = H2Connection(H2Configuration(client_side=False, header_encoding="ascii"))
        self._tasks = {0: asyncio.create_task(self._serve())}

    def write(self, data):
        self._input.put_nowait(data)

    def is_closing(self):
        return self.has_exited

    def kill(self):
        self.has_exited = True
        self.stdout.feed_eof()
        for task in self._tasks.values():
            task.cancel()

    async def close(self):
        self.kill()
        await asyncio.wait(self._tasks.values())

    async def _serve(self):
        await asyncio.sleep(self._rclone.start_seconds)
        self._connection.initiate_connection()
        while True:
            for event in self._connection.receive_data(await self._input.get()):
                self._handle(event, getattr(event, "stream_id", 0))
            self.stdout.feed_data(self._connection.data_to_send())

    def _handle(self, event, stream):
        match event:
            case events.RequestReceived():
                self._requests[stream] = dict(event.headers), bytearray()
                self._connection.streams[stream]._expected_content_length = None  # Go fails only this request
                if "expect" in dict(event.headers):
                    self._connection.send_headers(stream, [(":status", "100")])
            case events.DataReceived():
                self._requests[stream][1].extend(event.data)
                self._connection.acknowledge_received_data(event.flow_controlled_length, stream)
            case events.StreamEnded():
                self._tasks[stream] = asyncio.create_task(self._respond(stream, *self._requests.pop(stream)))
            case events.StreamReset():
                self._tasks[stream].cancel()

    async def _respond(self, stream, asked, body):
        method, path = asked[":method"], unquote(asked[":path"][1:])
        status, headers, content, cause = await self._rclone.answer(method, path, asked, bytes(body))
        self._connection.send_headers(stream, [(":status", str(status)), *headers.items()])
        for start in range(0, len(content), size := self._connection.max_outbound_frame_size):
            self._connection.send_data(stream, content[start : start + size])
        self._connection.end_stream(stream)
        self.stdout.feed_data(self._connection.data_to_send())
        if cause:
            what = {"POST": "Post request rcat", "DELETE": "Delete request"}.get(method, f"{method} request")
            message = f"list failed: {cause}" if path.endswith("/") else f"{what} error: {cause}"
            await asyncio.sleep(0.01)
            self.log(json.dumps({"level": "debug", "msg": message, "object": path.strip("/")}).encode())
