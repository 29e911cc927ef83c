"""Nothing waits for ever for the background thread of a `Client`: neither a late call nor the garbage collector."""

from __future__ import annotations

import asyncio
import gc
import threading

import pytest

import capsa
from capsa.errors import LostConnectionError

pytestmark = pytest.mark.gate

GIVE_UP_SECONDS = 30


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("closing") / "home"
    capsa.create_home(folder, copies=0)
    with capsa.Client(folder) as client:
        client.write("notes", b"Salve!")
    return folder


@pytest.fixture
def no_automatic_collection():
    gc.disable()
    yield
    gc.enable()


def in_another_thread(action):
    """Call a function in a new thread. Return "returned", the type of its exception, or "hangs"."""
    outcome = ["hangs"]

    def act():
        try:
            action()
        except LostConnectionError as error:
            outcome[0] = type(error)
        else:
            outcome[0] = "returned"

    thread = threading.Thread(target=act, daemon=True)
    thread.start()
    thread.join(GIVE_UP_SECONDS)
    return outcome[0]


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
        (open_file, "close", "returned"),
        (begin_listing, "__next__", LostConnectionError),
        (begin_listing, "close", "returned"),
    ],
)
def test_a_call_ends_although_it_comes_after_the_last_turn_of_the_event_loop(
    root, monkeypatch, begin, method, expected
):
    close_loop = asyncio.BaseEventLoop.close
    outcomes = []

    def call_and_close(loop):
        if threading.current_thread() not in earlier_threads:
            outcomes.append(in_another_thread(getattr(unfinished, method)))
        close_loop(loop)

    earlier_threads = threading.enumerate()
    with capsa.Client(root) as client:
        unfinished = begin(client)
        monkeypatch.setattr(asyncio.BaseEventLoop, "close", call_and_close)
    assert outcomes == [expected]


@pytest.mark.usefixtures("no_automatic_collection")
@pytest.mark.parametrize("begin", [open_file, begin_listing])
def test_the_collector_frees_what_was_dropped_in_a_thread_for_which_the_client_waits(root, begin):
    outcomes = set()
    with capsa.Client(root) as client:
        # Each file that fsspec opens for reading is in such a reference cycle.
        cycle = [begin(client)]
        cycle.append(cycle)
        del cycle
        # The callback makes the event loop wait for another thread, as the loop does when it stops its workers.
        client.write(begin.__name__, b"new", progress=lambda _: outcomes.add(in_another_thread(gc.collect)))
    assert outcomes == {"returned"}
