"""The rclone adapter with the real rclone from `PATH`, and a WebDAV server on loopback."""

from __future__ import annotations

import asyncio
import base64
import os
import shutil
import signal
import socket
import subprocess
import threading
from pathlib import Path
from urllib.parse import quote

import pytest

from capsa.errors import CapsaError, NoSpaceError
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ThrottledError, UnreadableError
from capsa.stores.targets.directory import OutOfReachError, RemoteAbsentError
from capsa.stores.targets.remote import rclone_process
from capsa.stores.targets.remote.rclone import RcloneRemote
from capsa.testing.targets import TARGET_CHECKS
from tests.webdav import SECRET, gateway_before, webdav_server

pytestmark = pytest.mark.big
FOLDER = "-my backups/ü %41?#"


@pytest.fixture
def dav(tmp_path, monkeypatch):
    with webdav_server(tmp_path) as server:
        monkeypatch.setenv("RCLONE_CONFIG", str(server.config))
        yield server


@pytest.fixture
def gateway(dav):
    with gateway_before(dav) as running:
        yield running


@pytest.fixture
async def remote(dav):
    yield (made := RcloneRemote(f"rclone:dav:{FOLDER}"))
    await made.close()
    assert not rclones()


@pytest.fixture
def bucket(dav, remote):
    (folder := dav.files / FOLDER / "id/files").mkdir(parents=True)
    (folder / "a").write_bytes(b"content")
    (folder.parent / "README.txt").write_bytes(b"readme")
    return remote.bucket("id")


def rclones():
    """The ids of the processes that the adapter has started."""
    children = Path("/proc/thread-self/children").read_text().split()
    return [int(one) for one in children if b"--stdio" in Path(f"/proc/{one}/cmdline").read_bytes()]


async def read(bucket, name="files/a"):
    found = await bucket.get(name, 0, 1 << 30)
    return found and found[0]


@pytest.mark.parametrize("check", TARGET_CHECKS, ids=lambda check: check.__name__)
async def test_conformance(check, remote):
    await check(remote.bucket)


async def test_changes_on_the_server_are_seen_at_once(dav, bucket):
    assert await read(bucket) == b"content"
    dav.change("PUT", path := quote(f"/{FOLDER}/id/files/a"))
    assert await read(bucket) == b""
    dav.change("DELETE", path)
    assert await read(bucket) is None


@pytest.mark.parametrize(
    ("status", "kind", "words"),
    [
        (401, BucketRefusedError, "login"),
        (403, BucketRefusedError, "denies access"),
        (404, RemoteAbsentError, "not there"),
        (418, BucketError, "has failed"),
        (429, ThrottledError, "limits the rate"),
        (503, BucketError, "busy or down"),
        (0, BucketError, "lost its connection"),
    ],
)
async def test_a_failing_server_is_not_taken_for_an_empty_one(gateway, remote, bucket, status, kind, words):
    for request in (read, lambda one: one.page("files", ""), lambda one: one.delete("files/a")):
        gateway.judge = lambda *_: None
        assert await read(bucket) == b"content"
        gateway.judge = lambda *_: status
        with pytest.raises(CapsaError, match=words) as raised:
            await request(bucket)
        assert raised.type is kind and SECRET not in raised.value.message + raised.value.hint
        await remote.close()  # rclone has slowed down


async def test_a_failed_download_is_no_loss_and_spares_the_process(gateway, bucket):
    await read(bucket)
    before, gateway.judge = rclones(), lambda method, _: 404 if method == "GET" else None
    with pytest.raises(BucketError, match="has failed"):
        await read(bucket)
    assert await bucket.page("files", "") and rclones() == before


async def test_uploads_do_not_race_to_create_their_folder(gateway, bucket):
    created = []
    gateway.judge = lambda method, path: created.append(path) if method == "MKCOL" else None
    await asyncio.gather(*(bucket.put(f"new/a/b/c/{number}", [b"content"]) for number in range(8)))
    assert sum(path.endswith("/b/") for path in created) <= 2  # once before and once after its own parent


async def test_a_full_remote_can_free_space(gateway, bucket):
    gateway.judge = lambda method, _: 507 if method == "PUT" else None
    with pytest.raises(NoSpaceError):
        await bucket.put("files/b", [bytes(3 << 20)])
    await bucket.delete("files/a")
    assert await bucket.page("files", "") == []


@pytest.mark.parametrize(("size", "readable"), [(1000, 0), (70_000, 65_536)])
async def test_only_the_end_of_a_truncated_file_of_a_crypt_remote_is_unreadable(tmp_path, monkeypatch, size, readable):
    password = await asyncio.to_thread(subprocess.check_output, ["rclone", "obscure", "dummy"], text=True)
    config = f"[secret]\ntype = crypt\nremote = {tmp_path}\nfilename_encryption = off\npassword = {password}"
    (tmp_path / "rclone.conf").write_text(config)
    monkeypatch.setenv("RCLONE_CONFIG", str(tmp_path / "rclone.conf"))
    remote = RcloneRemote("rclone:secret:backups")
    try:
        await remote.bucket().put("a", [bytes(300_000)])
        os.truncate(tmp_path / "backups/a.bin", size)
        with pytest.raises(UnreadableError):
            await read(remote.bucket(), "a")
        assert not readable or (await remote.bucket().get("a", 0, readable))[0] == bytes(readable)
    finally:
        await remote.close()


async def test_a_corrected_configuration_is_used_at_once(dav, bucket):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        dav.configure(unused.getsockname()[1])
        with pytest.raises(OutOfReachError):
            await read(bucket)
    dav.configure(dav.port)
    assert await read(bucket) == b"content"


@pytest.mark.parametrize(
    ("config", "words"),
    [("", "no remote of this name"), (f"RCLONE_ENCRYPT_V0:\n{base64.b64encode(bytes(99)).decode()}", "is encrypted")],
    ids=["empty", "encrypted"],
)
async def test_an_unusable_configuration_is_named(dav, bucket, config, words):
    dav.config.write_text(config)
    with pytest.raises(BucketRefusedError, match=words):
        await read(bucket)


async def test_a_missing_rclone_is_named(bucket, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("capsa.platform.programs._USUAL_FOLDERS", ())
    with pytest.raises(BucketRefusedError, match="needs the program rclone"):
        await read(bucket)


async def test_a_file_is_not_taken_for_the_folder_around_it(dav, remote, bucket):
    shutil.rmtree(dav.files / FOLDER)
    (dav.files / FOLDER).write_bytes(b"a file")
    with pytest.raises(BucketRefusedError, match="is a file"):
        await remote.bucket().put("a", [b"content"])


async def test_variables_neither_skip_uploads_nor_open_a_port(dav, bucket, monkeypatch, tmp_path):
    for name in ("DRY_RUN", "PROGRESS", "INTERACTIVE", "RC", "QUIET", "APPEND_ONLY"):
        monkeypatch.setenv(f"RCLONE_{name}", "true")
    monkeypatch.setenv("RCLONE_EXCLUDE", "*")
    monkeypatch.setenv("RCLONE_LOG_FILE", str(tmp_path / "log"))
    await bucket.put("files/a", [b"new"])
    assert (dav.files / FOLDER / "id/files/a").read_bytes() == b"new" and await bucket.page("files", "")
    [process] = rclones()
    assert not listening_sockets(process)


def listening_sockets(process):
    rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()]
    listening = {f"socket:[{row[9]}]" for row in rows if row[3] == "0A"}
    return listening & {one.resolve().name for one in Path(f"/proc/{process}/fd").iterdir()}


async def test_an_rclone_that_dies_during_an_upload_is_replaced(gateway, bucket):
    await read(bucket)
    [process] = rclones()
    gateway.judge = lambda method, _: os.kill(process, signal.SIGKILL) if method == "PUT" else None
    with pytest.raises(BucketError, match="rclone has stopped"):
        await bucket.put("files/b", [b"new"])
    assert await read(bucket) == b"content"


async def test_a_frozen_rclone_is_replaced(bucket, monkeypatch):
    monkeypatch.setattr(rclone_process, "_HANG_SECONDS", 0)
    await read(bucket)
    [process] = rclones()
    os.kill(process, signal.SIGSTOP)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(read(bucket), 0.1)
    assert await read(bucket) == b"content"


async def test_the_cleanup_of_a_cancelled_upload_spares_its_repetition(gateway, bucket):
    """rclone deletes the file a second after a failed upload."""
    arrived, cancelled, deleted = (threading.Event() for _ in range(3))

    def judge(method, _):
        if method == "MKCOL":
            arrived.set()
            cancelled.wait(60)
        elif method == "DELETE":
            deleted.set()

    gateway.judge = judge
    first = asyncio.create_task(bucket.put("files/b", [b"new"]))
    assert await asyncio.to_thread(arrived.wait, 60)
    first.cancel()
    await asyncio.wait([first])
    cancelled.set()
    await bucket.put("files/b", [b"new"])
    assert deleted.is_set() and await read(bucket, "files/b") == b"new"
