"""A `Client`, its files and its iterations end cleanly, and nothing waits for ever for its background thread."""

from __future__ import annotations

import asyncio
import gc
import threading
from concurrent.futures import Future

import pytest

import capsa
from capsa.api.blocking.thread import ClientThread
from capsa.api.files.open_file import AsyncStoredFile
from capsa.client.gets.restore import Restorer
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
    return begun(client.ls())


def begun(iterator):
    next(iterator)
    return iterator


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


def leave_to_collector(dropped):
    """Put an object into a reference cycle, as fsspec does with each file that is open for reading."""
    cycle = [dropped]
    cycle.append(cycle)


def errors_of_collector(client):
    """Run the collector in a thread for which the client's event loop waits, as it does when it stops its workers."""
    errors = set()
    client.write("other", b"new", progress=lambda _: errors.add(error_in_another_thread(gc.collect)))
    return errors


@pytest.mark.usefixtures("no_automatic_collection")
@pytest.mark.parametrize("begin", [open_file, begin_listing])
def test_garbage_collection_of_an_open_file_or_listing_does_not_wait_for_the_client(client, monkeypatch, begin):
    monkeypatch.setattr("capsa.api.blocking.thread._CLEANUP_SECONDS", None)
    with client:
        leave_to_collector(begin(client))
        assert errors_of_collector(client) == {None}


@pytest.mark.usefixtures("no_automatic_collection")
def test_garbage_collection_of_an_unfinished_download_waits_only_a_limited_time(client, monkeypatch, tmp_path):
    monkeypatch.setattr("capsa.api.blocking.thread._CLEANUP_SECONDS", 0.01)
    with client:
        client.write("folder/one", b"1")
        leave_to_collector(begun(client.get_folder("folder", tmp_path)))
        assert errors_of_collector(client) == {None}


def test_a_download_has_stopped_once_the_program_has_left_its_loop(client, monkeypatch, tmp_path):
    restore = Restorer.restore
    stopped = []

    async def restore_without_end(restorer, versions):
        try:
            await restore(restorer, versions)
            await asyncio.Event().wait()
        finally:
            await asyncio.to_thread(stopped.append, True)

    monkeypatch.setattr(Restorer, "restore", restore_without_end)
    with client:
        client.write("folder/one", b"1")
        for _ in client.get_folder("folder", tmp_path):
            break
        assert stopped


def test_ctrl_c_during_a_download_raises_keyboard_interrupt(client, monkeypatch, tmp_path):
    has_begun, may_stop = threading.Event(), threading.Event()
    wait_for_result = Future.result

    async def stop_slowly(*_):
        has_begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.to_thread(may_stop.wait, GIVE_UP_SECONDS)

    def interrupt_once(_):
        monkeypatch.setattr(Future, "result", wait_for_result)
        assert has_begun.wait(GIVE_UP_SECONDS)
        raise KeyboardInterrupt

    with client:
        client.write("folder/one", b"1")
        monkeypatch.setattr(Restorer, "restore", stop_slowly)
        monkeypatch.setattr(Future, "result", interrupt_once)
        with pytest.raises(KeyboardInterrupt):
            next(client.get_folder("folder", tmp_path))
        may_stop.set()


def test_a_file_that_opens_while_its_client_closes_can_only_be_closed(client, monkeypatch):
    run = ClientThread.run

    def run_and_close(*arguments):
        result = run(*arguments)
        client.close()
        return result

    monkeypatch.setattr(ClientThread, "run", run_and_close)
    with client.open("notes") as file, pytest.raises(LostConnectionError):
        file.read()


def test_closing_a_file_closes_its_asynchronous_file_before_the_next_call_returns(client, monkeypatch):
    closed = []

    async def record(file):
        closed.append(file.name)

    with client:
        file = client.open("notes")
        monkeypatch.setattr(AsyncStoredFile, "close", record)
        file.close()
        client.status()
        assert closed == ["notes"]
