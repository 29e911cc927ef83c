"""The rclone adapter with a fake rclone, in virtual time."""

from __future__ import annotations

import asyncio
import json
from contextlib import asynccontextmanager
from pathlib import PureWindowsPath

import pytest

from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.errors import CapsaError, NoSpaceError
from capsa.runtime import concurrently
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ThrottledError, UnreadableError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.directory import OutOfReachError, RemoteAbsentError
from capsa.stores.targets.remote.rclone import RcloneRemote
from capsa.stores.targets.remote.rclone_log import explain
from capsa.testing.targets import TARGET_CHECKS
from tests.stores.bucket.steps import virtual
from tests.stores.targets.remote.fake_rclone import FakeRclone

REQUESTS = {
    "get": lambda bucket: bucket.get("files/a", 0, 9),
    "page": lambda bucket: bucket.page("files", ""),
    "delete": lambda bucket: bucket.delete("files/a"),
    "put": lambda bucket: bucket.put("files/a", [b"content"]),
}
every_request = pytest.mark.parametrize("ask", REQUESTS.values(), ids=REQUESTS)
get, page, delete, put = REQUESTS.values()


@asynccontextmanager
async def opened(location="rclone:cloud:--backups"):
    rclone = FakeRclone()
    rclone.files = {"id/README.txt": b"readme", "id/files/a": b"content"}
    rclone.remote = RcloneRemote(location, rclone.start)
    try:
        yield rclone, rclone.remote.bucket("id")
    finally:
        await rclone.remote.close()
    assert all(child.has_exited for child in rclone.children)


def misbehave(rclone, response=None, *, seconds=0, only=None):
    """Delay the requests that concern the folder `files`, and give them another response."""

    async def answer(method, path, *rest):
        is_affected = "files" in path and only in (None, method)
        await asyncio.sleep(seconds if is_affected else 0)
        return response if response and is_affected else await rclone.answer_honestly(method, path, *rest)

    rclone.answer = answer


async def give_up(request, seconds):
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(request, seconds)


@pytest.mark.full
@pytest.mark.parametrize("check", TARGET_CHECKS, ids=lambda check: check.__name__)
@virtual
async def test_conformance(check):
    async with opened() as (rclone, _):
        await check(rclone.remote.bucket)
        assert len(rclone.children) == 1


@virtual
async def test_one_process_starts_on_demand_and_again_after_it_was_closed(monkeypatch):
    for name in ("DRY_RUN", "CONFIG_PASS", "DRIVE_USE_TRASH"):
        monkeypatch.setenv(f"RCLONE_{name}", "true")
    async with opened() as (rclone, bucket):
        assert not rclone.children
        assert all(await concurrently(get(bucket) for _ in range(20)))
        [child] = rclone.children
        assert child.words[-2:] == ["--", "cloud:--backups"]
        assert child.environment["RCLONE_DRY_RUN"] is None and "RCLONE_CONFIG_PASS" not in child.environment
        assert child.environment["RCLONE_DRIVE_USE_TRASH"] == "true"
        await rclone.remote.close()
        assert child.has_exited and await get(bucket)


@pytest.mark.full
@virtual
async def test_downloads_go_on_beyond_the_first_window():
    async with opened() as (rclone, bucket):
        rclone.files["id/large"] = data = bytes(5 << 20)
        for _ in range(8):
            assert (await bucket.get("large", 0, len(data)))[0] == data


@virtual
async def test_a_drive_of_windows_is_no_remote(monkeypatch):
    monkeypatch.setattr("capsa.stores.targets.remote.rclone_process.PurePath", PureWindowsPath)
    async with opened("rclone:d:backups") as (_, bucket):
        with pytest.raises(BucketRefusedError, match="one letter"):
            await get(bucket)


@every_request
@pytest.mark.parametrize("cause", ["", "the server said: object not found in the cache"])
@virtual
async def test_a_404_alone_proves_nothing(ask, cause):
    async with opened() as (rclone, bucket):
        misbehave(rclone, (404, {}, b"", cause))
        with pytest.raises(BucketError, match="has failed"):
            await ask(bucket)


@virtual
async def test_a_listing_decides_if_the_log_says_nothing():
    async with opened() as (rclone, bucket):
        rclone.not_found = ""
        assert await bucket.get("files/b", 0, 1) is None
        misbehave(rclone, (404, {}, b"", ""), only="DELETE")
        with pytest.raises(BucketError):
            await delete(bucket)


@every_request
@virtual
async def test_a_vanished_folder_is_absent_and_is_not_created_again(ask):
    async with opened() as (rclone, bucket):
        del rclone.files["id/README.txt"]
        await ask(bucket)
        rclone.files.clear()
        with pytest.raises(RemoteAbsentError):
            await ask(bucket)
        assert not rclone.files


@pytest.mark.parametrize(
    ("cause", "kind", "words"),
    [
        ("googleapi: Error 403: The storage quota has been exceeded., storageQuotaExceeded", NoSpaceError, "full"),
        ("quotaLimitReached: Quota limit reached", NoSpaceError, "full"),
        ("upload failed: path/insufficient_space/..", NoSpaceError, "full"),
        ("googleapi: Error 403: Quota exceeded for quota metric 'Queries', rateLimitExceeded", ThrottledError, "rate"),
        ("too_many_write_operations/.", ThrottledError, "rate"),
        ("couldn't fetch token: invalid_grant: maybe token expired?", BucketRefusedError, "login"),
        ('refresh with "rclone config reconnect a:": dial tcp: no such host', OutOfReachError, "out of reach"),
        ("x509: certificate has expired", BucketRefusedError, "certificate"),
        ("segments/507-401-403: something new", BucketError, "has failed: Put ... something new"),
    ],
)
@virtual
async def test_a_cause_is_explained_or_quoted_without_its_secrets(cause, kind, words):
    async with opened() as (rclone, bucket):
        misbehave(rclone, (500, {}, b"", f"Put ?tempauth=SECRET: {cause}"))
        with pytest.raises(CapsaError, match=words) as raised:
            await put(bucket)
        assert raised.type is kind and "SECRET" not in raised.value.message + raised.value.hint


@virtual
async def test_an_unknown_cause_of_an_exit_is_quoted():
    async with opened() as (rclone, bucket):
        await get(bucket)
        misbehave(rclone, seconds=2)
        rclone.children[0].log(b"Failed to create file system: the vault is sealed, token=SECRET")
        asyncio.get_running_loop().call_later(1, rclone.children[0].kill)
        with pytest.raises(BucketError, match=r"unexpectedly: Failed to create file system: the vault is sealed,\.$"):
            await get(bucket)


@pytest.mark.parametrize(("failures", "kind"), [(1, BucketError), (2, UnreadableError)])
@virtual
async def test_a_file_is_unreadable_only_if_its_end_fails_to_decrypt_twice(failures, kind):
    async with opened() as (rclone, bucket):
        causes = ["failed to authenticate decrypted block - bad password?"] * failures

        async def answer(method, *rest):
            is_failing = method == "GET" and causes
            return (404, {}, b"", causes.pop()) if is_failing else await rclone.answer_honestly(method, *rest)

        rclone.answer = answer
        with pytest.raises(BucketError) as raised:
            await get(bucket)
        assert raised.type is kind


@pytest.mark.parametrize(
    ("sent", "body"), [("0-6/7", b"cont"), ("1-7/7", b"content"), ("0-6/7", bytes(9000)), ("x", b"content")], ids=len
)
@virtual
async def test_a_wrong_download_fails_alone(sent, body):
    async with opened() as (rclone, bucket):
        misbehave(rclone, (206, {"content-range": f"bytes {sent}", "content-length": "7"}, body, ""), only="GET")
        with pytest.raises(BucketError):
            await get(bucket)
        assert await bucket.get("README.txt", 0, 1) and len(rclone.children) == 1


@virtual
async def test_duplicates_are_listed_once_and_a_cut_listing_fails():
    listing = json.dumps([{"name": name, "size": size} for name, size in zip("baaac", (1, 7, 3, 7, -1), strict=True)])
    async with opened() as (rclone, bucket):
        misbehave(rclone, (200, {}, listing.encode(), ""))
        assert [(one.name, one.size) for one in await page(bucket)] == [("files/a", 3), ("files/b", 1)]
        misbehave(rclone, (200, {}, listing[:-1].encode(), ""))
        with pytest.raises(BucketError, match="cannot read"):
            await page(bucket)


@virtual
async def test_an_upload_that_rclone_only_pretends_is_not_confirmed():
    async with opened() as (rclone, bucket):
        misbehave(rclone, (200, {}, b"", ""), only="POST")
        with pytest.raises(BucketError):
            await Requests(bucket, SystemClock(), SystemEntropy()).put("files/a", [b"changed"])


@every_request
@pytest.mark.parametrize("end", [lambda child: child.kill(), lambda child: child.stdout.feed_data(bytes(99))])
@virtual
async def test_a_process_that_dies_or_sends_nonsense_is_replaced(ask, end):
    async with opened() as (rclone, bucket):
        misbehave(rclone, seconds=2)
        asyncio.get_running_loop().call_later(1, lambda: end(rclone.children[0]))
        with pytest.raises(BucketError, match="rclone has stopped"):
            await ask(bucket)
        await ask(bucket)


@every_request
@virtual
async def test_a_hung_process_is_replaced(ask):
    async with opened() as (rclone, bucket):
        misbehave(rclone, seconds=1000)
        await give_up(ask(bucket), 30)
        misbehave(rclone)
        await ask(bucket)
        assert [child.has_exited for child in rclone.children] == [True, False]


@pytest.mark.parametrize(("seconds", "processes"), [(30, 1), (70, 2)])
@virtual
async def test_a_start_may_take_a_minute(seconds, processes):
    async with opened() as (rclone, bucket):
        rclone.start_seconds = seconds + 10
        await give_up(get(bucket), seconds)
        assert await get(bucket) and len(rclone.children) == processes


@virtual
async def test_a_read_that_times_out_spares_a_slow_upload():
    async with opened() as (rclone, bucket):
        misbehave(rclone, seconds=100)
        await concurrently([put(bucket), give_up(get(bucket), 30)])


@pytest.mark.parametrize(("seconds", "processes"), [(5, 1), (100, 2)])
@virtual
async def test_a_cancelled_write_cannot_undo_a_later_one(seconds, processes):
    async with opened() as (rclone, bucket):
        misbehave(rclone, seconds=seconds, only="DELETE")
        await give_up(delete(bucket), 1)
        await put(Requests(bucket, SystemClock(), SystemEntropy()))  # the attempt that kills rclone fails
        await asyncio.sleep(seconds)
        assert await get(bucket) and len(rclone.children) == processes


@pytest.mark.parametrize(
    "message",
    [
        'failed to open directory "id/files": open /srv/id/files: permission denied',
        'failed to get info about directory entry "/srv/id/files/b": lstat /srv/id/files/b: input/output error',
    ],
)
@virtual
async def test_a_listing_fails_if_rclone_has_logged_that_it_left_out_files(message):
    async with opened() as (rclone, bucket):

        async def answer(*request):
            rclone.children[-1].log(json.dumps({"level": "error", "msg": message, "object": "id/files"}).encode())
            return await rclone.answer_honestly(*request)

        rclone.answer = answer
        with pytest.raises(BucketError):
            await page(bucket)
        assert await get(bucket)


@pytest.mark.parametrize(("reason", "is_final"), [("read f: input/output error", True), ("connection lost", False)])
def test_a_download_is_not_repeated_if_the_servers_disk_has_failed(reason, is_final):
    error = explain(f"Didn't finish writing GET request (wrote 0/9 bytes): {reason}")
    assert isinstance(error, BucketRefusedError) == is_final
