"""The programs of `test_processes`, which must not fork the process of pytest. The first argument names one."""

from __future__ import annotations

import asyncio
import logging
import multiprocessing
import os
import selectors
import signal
import socket
import sys
import threading
from contextlib import contextmanager
from pathlib import Path

import fsspec
import pytest

import capsa
from capsa.api.home.folder import DataDirectory
from capsa.api.home.running_node import stop_node
from capsa.errors import HomeError, LockedError, NotFoundError, UnreachableError, UsageError
from capsa.net import Peer

FORK = multiprocessing.get_context("fork")
ROOT = Path(os.environ["CAPSA_HOME"])
DATA = bytes(range(251)) * 8000


def raises(kind, words=None):
    return pytest.raises(kind, match=words)


@contextmanager
def forked(work):
    """Fork a worker before the block. It does its work when the block calls the yielded function, or has ended."""

    def wait_and_work():
        is_waiting.set()
        may_work.wait()
        work()

    def finish():
        may_work.set()
        worker.join()
        assert worker.exitcode == 0

    is_waiting, may_work = FORK.Event(), FORK.Event()
    worker = FORK.Process(target=wait_and_work, daemon=True)
    worker.start()
    is_waiting.wait()
    yield finish
    finish()


def in_worker(work):
    with forked(work):
        pass


def copy(client, file_system, file, number):
    with file:
        data = file_system.cat("source") + file.read(3)
    return client.write(f"copies/{number}", data)


def pool(method):
    async def frontend(_):
        is_running.set()
        await asyncio.Future()

    is_running = threading.Event()
    running = capsa.run_node(frontends=[frontend], listen=["tcp://127.0.0.1:0"])
    node = threading.Thread(target=asyncio.run, args=[running], daemon=True)
    node.start()
    is_running.wait()
    file_system = fsspec.filesystem("capsa", passphrase="correct horse")
    with capsa.Client(passphrase="correct horse") as client:
        client.write("source", DATA)
        with multiprocessing.get_context(method).Pool(2) as workers, file_system.open("source") as file:
            with raises(LockedError):
                workers.apply(capsa.Client.read, (client, "source"))
            client.unlock("correct horse")
            stored = workers.starmap(copy, [(client, file_system, file, number) for number in range(4)], chunksize=1)
            assert [client.read(one.key) for one in stored] == [DATA + DATA[:3]] * 4
            with raises(NotFoundError, "missing"):
                workers.apply(client.read, ["missing"])
    file_system.close()
    asyncio.run(stop_node(ROOT))
    node.join()


def inherited_reads():
    def work():
        assert file.read() == DATA[10:]
        assert through_fsspec.read() == DATA
        with raises(UsageError, "forked"):
            list(listing)
        file.close()
        assert client.read("file") == b"another version"

    with capsa.Client() as client:
        client.write("file", DATA)
        file, through_fsspec, listing = client.open("file"), fsspec.filesystem("capsa").open("file"), client.ls()
        file.read(10)
        next(listing)
        client.write("file", b"another version", new_version=True)
        in_worker(work)
        assert file.read() == DATA[10:]


def closed_parent():
    def work():
        with raises(HomeError, "was forked"):
            client.write("late", b"x")
        with raises(HomeError, "was forked"):
            asyncio.run(capsa.run_node(listen=[]))

    def work_before_and_after():
        # The client warns if the node is gone before it has renewed the published folders after this write.
        logging.disable(logging.WARNING)
        client.write("early", b"x")
        has_written.set()
        is_closed.wait()
        with raises(UnreachableError):
            client.write("late", b"x")

    has_written, is_closed = FORK.Event(), FORK.Event()
    client = capsa.Client()
    client.write("file", DATA)
    connected = FORK.Process(target=work_before_and_after, daemon=True)
    connected.start()
    has_written.wait()
    with forked(work):
        client.close()
        assert not DataDirectory.open(ROOT).is_held()
    is_closed.set()
    connected.join()
    assert connected.exitcode == 0
    with capsa.Client() as client:
        assert [file.key for file in client.ls()] == ["early", "file"]


def killed_parent():
    def fork_and_die():
        client = capsa.Client()
        client.write("file", DATA)
        with forked(signal.pause):
            os.kill(os.getpid(), signal.SIGKILL)

    if not (parent := os.fork()):
        # The orphan must not keep the test's pipe open. The test kills it.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())
        fork_and_die()
    assert os.waitpid(parent, 0)[1] == signal.SIGKILL
    assert not DataDirectory.open(ROOT).is_held()
    with capsa.Client() as client:
        assert client.read("file") == DATA


def exiting_child():
    file_system = fsspec.filesystem("capsa")
    with capsa.Client() as client, file_system.open("large", "wb") as file:
        client.write("file", DATA)
        file.write(DATA * 5)
        file.write(b"still in the buffer of the temporary file")
        if not (child := os.fork()):
            with raises(UsageError, "forked"):
                file.write(b"from the child")
            sys.exit()
        assert os.waitpid(child, 0)[1] == 0
        assert DataDirectory.open(ROOT).is_held()
        assert [one.key for one in client.ls()] == ["file"]
    assert file_system.cat("large") == DATA * 5 + b"still in the buffer of the temporary file"


def exiting_async_child():
    def fork_and_wait():
        if not (child := os.fork()):
            sys.exit()
        os.waitpid(child, 0)

    async def use_client():
        async with capsa.AsyncClient() as client:
            await client.write("file", DATA)
            fork_and_wait()
            async with capsa.AsyncClient() as other:
                await other.write("later", b"x")
            assert [await client.read(key) for key in ("file", "later")] == [DATA, b"x"]

    async def main():
        try:
            await use_client()
        except SystemExit:
            # An event loop that a child has inherited never ends, with or without capsa.
            os._exit(0)

    # With epoll, the child would unregister asyncio's own descriptors for its parent, too.
    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(selectors.PollSelector())) as runner:
        runner.run(main())


def inherited_async():
    async def use(client, file, peer):
        for call in (lambda: client.read("file"), client.status, client.__aenter__, file.read, peer.wait_for_peers):
            with raises(UsageError, "forked"):
                await call()
        await file.close()
        await client.close()

    async def main():
        async with capsa.AsyncClient() as client:
            await client.write("file", DATA)
            file = await client.open("file")
            peer = await Peer("a secret of this test", listen="tcp://127.0.0.1:0").__aenter__()
            with forked(lambda: asyncio.run(use(client, file, peer))):
                await peer.__aexit__(None, None, None)
                socket.create_server(("127.0.0.1", int(peer.addresses[0].rpartition(":")[2]))).close()
            assert await file.read() == DATA

    asyncio.run(main())


def fork_while_opening():
    class SlowPath:
        def __fspath__(self):
            if os.getpid() == parent:
                is_opening.set()
                may_open.wait()
            return str(ROOT)

    parent, is_opening, may_open = os.getpid(), threading.Event(), threading.Event()
    client = capsa.Client(SlowPath())
    threading.Thread(target=client.status, daemon=True).start()
    is_opening.wait()
    in_worker(lambda: client.write("file", b"x"))


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
