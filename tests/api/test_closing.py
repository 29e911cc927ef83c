"""Nothing waits for ever for the background thread of a `Client`: neither a late call nor the garbage collector."""

from __future__ import annotations

import asyncio
import gc
import threading
from concurrent.futures import Future

import pytest

import capsa
from capsa.api.files.open_file import AsyncStoredFile
from capsa.errors import LostConnectionError

pytestmark = pytest.mark.gate

GIVE_UP_SECONDS = 30


@pytest.fixture
def client(tmp_path):
    """A client that has stored one file. The tests close it themselves, because that is what may hang."""
    capsa.create_home(tmp_path / "home", copies=0)
    client = capsa.Client(tmp_path / "home")
    client.write("notes", b"Salve!")
    return client


@pytest.fixture
def no_automatic_collection():
    gc.disable()
    yield
    gc.enable()


def start_thread(action):
    """Call a function in a new thread, and return a future of the type of its exception, or of None."""
    outcome = Future()

    def act():
        try:
            action()
        except Exception as error:  # noqa: BLE001 - the test examines it
            outcome.set_result(type(error))
        else:
            outcome.set_result(None)

    threading.Thread(target=act, daemon=True).start()
    return outcome


def error_in_another_thread(action):
    """Return the type of a function's exception, or None. If the function hangs, return `TimeoutError`."""
    try:
        return start_thread(action).result(GIVE_UP_SECONDS)
    except TimeoutError:
        return TimeoutError


def open_file(client):
    return client.open("notes")


def begin_listing(client):
    listing = client.ls()
    next(listing)
    return listing


@pytest.mark.parametrize(
    ("begin", "method", "expected"),
    [
        (open_file, "read", LostConnectionError),
        (open_file, "close", None),
        (begin_listing, "__next__", LostConnectionError),
        (begin_listing, "close", None),
    ],
)
def test_a_call_ends_although_it_comes_after_the_last_turn_of_the_event_loop(
    client, monkeypatch, begin, method, expected
):
    unfinished = begin(client)
    close_loop = asyncio.BaseEventLoop.close
    errors = []

    def call_and_close(loop):
        errors.append(error_in_another_thread(getattr(unfinished, method)))
        close_loop(loop)

    monkeypatch.setattr(asyncio.BaseEventLoop, "close", call_and_close)
    client.close()
    assert set(errors) == {expected}


def test_a_client_closes_while_it_stores_a_file_that_it_is_still_reading(client, monkeypatch):
    is_reading = threading.Event()

    async def read_for_ever(*_):
        is_reading.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(AsyncStoredFile, "read", read_for_ever)
    source = client.open("notes")
    writing = start_thread(lambda: client.write("copy", source))
    assert is_reading.wait(GIVE_UP_SECONDS)
    assert error_in_another_thread(client.close) is None
    assert writing.result(GIVE_UP_SECONDS) is LostConnectionError


@pytest.mark.usefixtures("no_automatic_collection")
@pytest.mark.parametrize("begin", [open_file, begin_listing])
def test_the_collector_frees_what_was_dropped_in_a_thread_for_which_the_client_waits(client, begin):
    errors = set()
    with client:
        # Each file that fsspec opens for reading is in such a reference cycle.
        cycle = [begin(client)]
        cycle.append(cycle)
        del cycle
        # The callback makes the event loop wait for another thread, as the loop does when it stops its workers.
        client.write("other", b"new", progress=lambda _: errors.add(error_in_another_thread(gc.collect)))
    assert errors == {None}


def test_a_closed_file_has_freed_its_buffers_before_the_next_call_returns(client, monkeypatch):
    closed = []

    async def record(file):
        closed.append(file.name)

    with client:
        file = client.open("notes")
        monkeypatch.setattr(AsyncStoredFile, "close", record)
        file.close()
        client.status()
        assert closed == ["notes"]
