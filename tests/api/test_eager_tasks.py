"""Peers, clients and nodes work in a program whose event loop starts tasks eagerly."""

from __future__ import annotations

import asyncio

import pytest

import capsa
from capsa.net import Peer
from tests.node.network import noise

SECRET = "not random, but long enough"


@pytest.fixture(autouse=True)
async def _eager_tasks():
    """Switch eager tasks on, and check that no task of capsa is one."""

    def create_task(loop, coroutine, **options):
        modules.add(coroutine.cr_frame.f_globals["__name__"] if hasattr(coroutine, "cr_frame") else "")
        return asyncio.eager_task_factory(loop, coroutine, **options)

    loop, modules = asyncio.get_running_loop(), set()
    loop.set_task_factory(create_task)
    yield
    assert loop.get_task_factory() is create_task
    assert not {module for module in modules if module.startswith("capsa.")}


@pytest.mark.gate
async def test_peers_exchange_requests_and_streams():
    async def serve():
        async for message in server.messages():
            if message.stream is None:
                message.reply(message.data)
                continue
            async with message.stream as stream:
                await stream.write(b"".join([piece async for piece in stream]))

    data = noise(1_000_000)
    async with (
        asyncio.TaskGroup() as tasks,
        Peer(SECRET, listen="tcp://127.0.0.1:0") as server,
        Peer(SECRET, listen=[], bootstrap=server.addresses) as client,
    ):
        tasks.create_task(serve())
        [other] = await client.wait_for_peers()
        assert await client.request(other, "Salve!") == "Salve!"
        async with client.open_stream(other) as stream:
            await stream.write(data)
            stream.write_eof()
            assert b"".join([piece async for piece in stream]) == data


@pytest.mark.gate
async def test_a_client_that_is_the_node_backs_up_to_a_disk_and_restores(tmp_path):
    async def store(name):
        await client.write(name, [data, name.encode()])
        return await client.read(name)

    data = noise(1_500_000)
    for folder in ("folder", "disk"):
        (tmp_path / folder).mkdir()
    (tmp_path / "folder" / "file").write_bytes(data)
    await asyncio.to_thread(capsa.create_home, tmp_path / "home", copies=0)
    async with capsa.AsyncClient(tmp_path / "home") as client:
        assert await asyncio.gather(store("a"), store("b")) == [data + b"a", data + b"b"]
        await client.add_target(tmp_path / "disk")
        await client.backup(tmp_path / "folder")
        await client.restore_folder("folder", tmp_path / "back")
    assert (tmp_path / "back" / "folder" / "file").read_bytes() == data
