"""A body is stored whole, whichever client sends it, or not at all."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess

import pytest

import capsa
from capsa.api.runtime import SystemEntropy
from capsa.api.web.endpoint import read_token
from capsa.frontends.http.app import make_app
from capsa.frontends.http.upload_sessions import Uploads


@pytest.mark.full
@pytest.mark.parametrize("wrong_by", [-1, 1])
def test_a_body_of_another_length_than_was_announced_is_not_stored(tmp_path, wrong_by):
    """The server under the application says that all is well, as one with a fault would."""
    home = tmp_path / "home"
    capsa.create_home(home, name="Ann", copies=0)

    async def ask(app, method, path, body, wrong_by=wrong_by):
        headers = {"host": "localhost", "authorization": f"Bearer {read_token(home)}", "upload-offset": "0"}
        headers["content-length"] = str(len(body) + wrong_by)
        scope = {"type": "http", "method": method, "path": f"/api/v1{path}", "raw_path": b"/", "query_string": b""}
        scope["headers"] = [(name.encode(), value.encode()) for name, value in headers.items()]
        received, sent = asyncio.Queue(), asyncio.Queue()
        received.put_nowait({"type": "http.request", "body": body})
        await app(scope, received.get, sent.put)
        return sent.get_nowait()["status"], json.loads(sent.get_nowait()["body"])

    async def send_all():
        async with capsa.AsyncClient(home) as client, asyncio.TaskGroup() as tasks:
            uploads = Uploads(client, SystemEntropy())
            running, app = tasks.create_task(uploads.run()), make_app(home, client, uploads)
            await asyncio.sleep(0)
            _, upload = await ask(app, "POST", "/uploads", b'{"key": "c", "size": 3}', 0)
            requests = [
                ("PUT", "/files/a", b"abc"),
                ("POST", "/files", b'[{"key": "b", "size": 3}]\nabc'),
                ("PATCH", f"/uploads/{upload['id']}", b"abc"),
                ("POST", "/folders", b'{"key": "d"}'),
            ]
            statuses = [(await ask(app, *request))[0] for request in requests]
            running.cancel()
            return statuses, (await client.browse()).files

    assert asyncio.run(send_all()) == ([409, 409, 409, 400], ())


@pytest.mark.big
@pytest.mark.parametrize("header", ["Expect:", "Expect: 100-continue", "Transfer-Encoding: chunked"])
def test_curl_stores_files_while_it_offers_http_2(site, tmp_path, header):
    files = {"small": os.urandom(3000), "large": os.urandom(3_000_000)}
    command = ["curl", "--silent", "--fail", "--noproxy", "*", "--http2", "--header", header, "--header", "@-"]
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
        command += ["--upload-file", str(tmp_path / name), f"{site.url}/api/v1/files/{name}"]
    subprocess.run(command, input=f"Authorization: Bearer {site.token}".encode(), capture_output=True, check=True)
    assert {name: site.file("GET", name).body for name in files} == files
