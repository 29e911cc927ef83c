"""The SFTP adapter against a server in memory, on a virtual clock. `tests/big/test_sftp.py` uses OpenSSH."""

from __future__ import annotations

import asyncio
import random
from functools import wraps
from itertools import count
from types import SimpleNamespace

import pytest

from capsa.core.control.targets import TargetAddress
from capsa.core.targets.layout import prefix_of
from capsa.errors import NoSpaceError
from capsa.runtime import concurrently, loop_time
from capsa.stores.bucket.base import BucketError, BucketRefusedError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import read_descriptor
from capsa.stores.targets.directory import RemoteAbsentError
from capsa.testing.targets import TARGET_CHECKS
from capsa.testing.world.loop import run
from tests.stores.targets.remote.fake_sftp import FOLDER, LINK, FakeServer, FakeSsh, status, string

DATA = random.Random(0).randbytes(70_000)
STATE = "states/0123456789abcdef-0000000001-000000000001"
EXTENSIONS = pytest.mark.parametrize(
    "extensions", [("fsync", "posix-rename", "statvfs", "limits"), ()], ids=["openssh", "plain"]
)


@pytest.fixture
def server():
    return FakeServer()


def simulated(test):
    """Run a test on a virtual clock, which also fails it for tasks that are left behind and errors nobody has seen."""

    async def closing_server(**arguments):
        async with arguments.get("server") or FakeServer():
            await test(**arguments)

    return wraps(test)(lambda **arguments: run(closing_server(**arguments)))


def retrying(server):
    return Requests(server.bucket, SimpleNamespace(now=lambda: 1e9), SimpleNamespace(take=bytes))


def at_request(server, number, action):
    """Act once, before the server handles the request with this number, counted from now."""
    server.requests.clear()
    server.intercept = lambda _: action() if len(server.requests) == number else None


def all_calls(bucket):
    return bucket.get("a/b", 0, 1), bucket.put("a/b", [b"x"]), bucket.page("a", ""), bucket.delete("a/b")


@pytest.mark.full
@EXTENSIONS
@pytest.mark.parametrize("check", TARGET_CHECKS, ids=lambda check: check.__name__)
@simulated
async def test_contract(server, check, extensions):
    server.extensions = extensions
    await check(server.remote.bucket)
    await asyncio.sleep(3600)
    [connection] = server.connections
    assert not connection.handles and not connection.is_closed
    assert not [name for name in server.files if name.endswith(".part")]


@simulated
async def test_a_file_is_synced_before_it_gets_its_name_and_its_folder_afterwards(server):
    await server.bucket.put("a", [b"x"])
    assert server.requests[-5:] == ["write", "fsync", "close", "posix-rename", "fsync"]


@pytest.mark.full
@EXTENSIONS
@pytest.mark.parametrize("trouble", [FakeSsh.drop, FakeSsh.hang])
@simulated
async def test_a_connection_that_fails_in_any_request_is_replaced(trouble, extensions):
    for number in count(1):
        async with FakeServer(extensions) as server:
            at_request(server, number, lambda: trouble(server.connections[0]))
            requests = retrying(server)
            await requests.put(STATE, [DATA])
            assert (await requests.get(STATE, 0, 10**6))[0] == DATA
            assert STATE in [one.name for one in await requests.page("states")]
            await requests.delete(STATE)
            assert all(name.endswith(".part") and prefix_of(name) for name in server.files), "these get collected"
            if len(server.connections) == 1:
                assert number > len(server.requests)
                break


@EXTENSIONS
@pytest.mark.parametrize("old", [None, b"old", DATA], ids=["new", "replaced", "repeated"])
@simulated
async def test_a_put_succeeds_or_changes_nothing_whichever_request_fails(extensions, old):
    for number in range(1, 22):
        async with FakeServer(extensions) as server:
            server.entries |= {"/nas/a": bytearray(old)} if old else {}
            at_request(server, number, lambda: status(4, b"I/O error"))
            [outcome] = await asyncio.gather(server.bucket.put("a", [DATA]), return_exceptions=True)
        assert outcome == "" or isinstance(outcome, BucketError)
        assert server.files.get("a") == (old if outcome else DATA)


@pytest.mark.full
@EXTENSIONS
@simulated
async def test_a_cancellation_at_any_moment_leaves_whole_files_and_no_handles(extensions):
    async def work(bucket):
        await bucket.put("a/b", [DATA, DATA, DATA])
        await bucket.get("a/b", 0, 10**6)
        await bucket.page("a", "")

    for turns in count():
        async with FakeServer(extensions) as server:
            task = asyncio.create_task(work(server.bucket))
            for _ in range(turns):
                await asyncio.sleep(0)
            if not task.cancel():
                break
            await asyncio.sleep(1)
            assert server.files in ({}, {"a/b": 3 * DATA})
            await server.bucket.delete("a/b")
            assert [one.handles for one in server.connections] == [{}]


@simulated
async def test_closing_at_any_moment_ends_the_calls_and_the_next_call_connects_again(server):
    for turns in range(25):
        call = asyncio.gather(server.bucket.put("a", [b"x"]), return_exceptions=True)
        for _ in range(turns):
            await asyncio.sleep(0)
        await server.remote.close()
        assert isinstance((await call)[0], str | BucketError)
    await server.bucket.put("a", [b"y"])


@simulated
async def test_without_an_atomic_rename_a_repeated_put_never_removes_the_file(server):
    server.extensions, seen = (), set()
    await server.bucket.put("a", [DATA])
    server.intercept = lambda _: seen.add(server.files.get("a"))
    await server.bucket.put("a", [DATA])
    assert seen == {DATA}


@pytest.mark.parametrize(
    ("request_name", "reply", "disk", "kind", "words"),
    [
        *((name, status(4), {"free_blocks": 3}, NoSpaceError, "is full") for name in ("mkdir", "open", "write")),
        *((name, status(4), {"free_blocks": 0}, NoSpaceError, "is full") for name in ("fsync", "close")),
        ("write", status(4), {}, BucketRefusedError, "gives no reason"),
        ("write", status(4), {"extensions": ()}, BucketRefusedError, "gives no reason"),
        ("write", status(15), {}, NoSpaceError, "is full"),
        ("open", status(4, b"Disk quota exceeded"), {}, NoSpaceError, "is full"),
        ("open", status(4), {"mount_flags": 1}, BucketRefusedError, "read-only"),
        ("open", status(3), {"free_blocks": 0}, BucketRefusedError, "denies"),
        ("write", status(4, b"bad\x1bdisk"), {}, BucketError, "bad disk"),
        ("posix-rename", status(4), {}, BucketError, "Failure"),
    ],
)
@simulated
async def test_a_failed_put_names_its_cause_and_leaves_no_file(server, request_name, reply, disk, kind, words):
    vars(server).update(disk, intercept={request_name: reply}.get)
    with pytest.raises(kind, match=words):
        await server.bucket.put("a/b", [DATA])
    await server.remote.close()
    assert not server.files


@simulated
async def test_login_noise_short_reads_and_an_unsupported_sync_do_no_harm(server):
    server.greeting, server.read_size_max = b"Welcome!\n" * 100, 10_000
    server.intercept = {"fsync": status(8), "fstat": status(8)}.get
    await server.bucket.put("a", [DATA])
    assert (await server.bucket.get("a", 5, 10**12))[0] == DATA[5:]


@pytest.mark.parametrize(
    "replies",
    [
        *({name: status(code)} for name in ("stat", "open", "read", "opendir", "readdir") for code in (0, 3, 4)),
        {"read": status(1)},
        {"read": (103, string(b""))},
        {"read": (103, string(b"too much"))},
        {"fstat": (105, (1).to_bytes(4) + (9).to_bytes(8))},
        {"stat": (105, bytes(4))},
        {"readdir": (104, (1).to_bytes(4) + string(b"b") + bytes(8))},
        {"readdir": (104, bytes(4))},
    ],
)
@simulated
async def test_a_wrong_reply_is_never_taken_for_a_missing_or_shorter_file(server, replies, monkeypatch):
    monkeypatch.setattr("capsa.stores.targets.remote.sftp.files.ENTRIES_MAX", 50)
    await server.bucket.put("a/b", [b"data"])
    server.intercept = replies.get
    with pytest.raises(BucketError):
        await (
            server.bucket.page("a", "") if replies.keys() & {"opendir", "readdir"} else server.bucket.get("a/b", 0, 9)
        )


@pytest.mark.parametrize(
    ("garble", "words"),
    [
        (lambda packet: b"y\n" * 40_000, "does not speak"),
        (lambda packet: packet + b"late noise", "too long"),
        (lambda packet: packet if packet[4] == 2 else 2 * packet, "was not made"),
        (lambda packet: b"", "does not answer"),
    ],
)
@simulated
async def test_a_server_that_breaks_the_protocol_loses_its_connection(server, garble, words):
    server.garble = garble
    with pytest.raises(BucketError, match=words):
        await server.bucket.get("a", 0, 1)
    assert server.connections[0].is_closed


@pytest.mark.parametrize(
    ("entries", "folder", "kind"),
    [
        ({}, "", RemoteAbsentError),
        ({"/nas": FOLDER, "/nas/capsa-target": FOLDER}, "capsa-target/id", RemoteAbsentError),
        ({"/nas": FOLDER, "/nas/a": LINK, "/nas/a/b": bytearray(b"outside")}, "", BucketRefusedError),
    ],
)
@simulated
async def test_nothing_is_done_without_the_folder_or_through_a_link(server, entries, folder, kind):
    server.entries = dict(entries)
    errors = await asyncio.gather(*all_calls(server.remote.bucket(folder)), return_exceptions=True)
    assert {type(error) for error in errors} == {kind} and server.entries == entries


@simulated
async def test_calls_take_few_round_trips(server):
    async def round_trips(call):
        began = loop_time()
        await call
        return round((loop_time() - began) / server.round_trip_seconds)

    server.round_trip_seconds, bucket = 0.05, server.bucket
    await bucket.put("a/b", [b"x"])
    assert [await round_trips(call) for call in all_calls(bucket)] == [2, 3, 2, 2]
    assert await round_trips(bucket.put("a/b", [bytes(2_000_000)])) == 4
    assert await round_trips(bucket.get("a/b", 0, 2_000_000)) == 3
    server.entries |= {f"/nas/a/{number}": bytearray() for number in range(1000)}
    assert await round_trips(bucket.page("a", "")) == 4
    assert len(await bucket.page("a", "")) == 1001


@simulated
async def test_a_fast_connection_uses_the_largest_requests_that_the_server_allows(server):
    await server.bucket.put("a", [DATA])
    server.requests.clear()
    await server.bucket.put("a", [DATA] * 10)
    assert server.requests.count("write") == 7 and server.files == {"a": 10 * DATA}


@simulated
async def test_a_slow_connection_is_kept_and_serves_small_requests_during_uploads(server):
    server.bytes_per_second, server.round_trip_seconds = 50_000, 0.2
    uploads = asyncio.create_task(concurrently(server.bucket.put(name, [bytes(2_000_000)]) for name in "abc"))
    await asyncio.sleep(10)
    async with asyncio.timeout(24):  # the third of four attempts has this limit
        await server.bucket.put("small", [b"x"])
    assert not uploads.done()
    await uploads
    assert len(server.connections) == 1


@simulated
async def test_a_read_that_the_server_has_failed_is_not_repeated_but_a_failed_open_is(server):
    await server.bucket.put("a/b", [b"data"])
    for request, is_final in (("read", True), ("open", False)):
        server.intercept = {request: status(4)}.get
        with pytest.raises(BucketError) as caught:
            await server.bucket.get("a/b", 0, 4)
        assert (type(caught.value) is BucketRefusedError) == is_final


@pytest.mark.parametrize("limits", [(17_408, 16_384, 16_384, 8), (9000, 0, 0, 8)], ids=["data", "packets"])
@simulated
async def test_small_announced_limits_are_kept(server, limits):
    server.limits, server.round_trip_seconds, handles = limits, 0.1, []
    server.intercept = lambda _: handles.append(len(server.connections[0].handles))
    await asyncio.gather(*(server.bucket.put(f"a/{number}", [DATA]) for number in range(8)))
    assert list(server.files.values()) == [DATA] * 8
    assert max(handles) <= 8


@simulated
async def test_a_slow_login_is_waited_for(server):
    server.login_seconds = 80
    assert await read_descriptor(SimpleNamespace(open=lambda _: server.bucket), TargetAddress(b"sftp://nas/")) is None
    assert len(server.connections) == 1


@simulated
async def test_transfers_and_listings_that_progress_slowly_are_not_repeated(server):
    server.bytes_per_second = 5000
    requests = retrying(server)
    await asyncio.gather(*(requests.put(f"a/{number}", [DATA]) for number in range(3)))
    await asyncio.gather(*(requests.get(f"a/{number}", 0, len(DATA)) for number in range(3)))
    server.entries |= {f"/nas/a/empty {number}": bytearray() for number in range(200)}
    server.round_trip_seconds = 5
    assert len(await requests.page("a")) == 203
    assert (requests.usage.puts, requests.usage.gets, requests.usage.lists) == (3, 3, 1)
