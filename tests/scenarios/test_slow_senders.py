"""Slow and broken uploads through S3 and WebDAV cost only themselves. Time is virtual."""

from __future__ import annotations

import asyncio

import pytest

from capsa.client.encode.intake import PLAIN_BUFFERS
from capsa.core.catalog.labels import Labels
from capsa.core.files.pages import CHUNK_SIZE
from capsa.errors import ChangedError
from capsa.runtime import loop_time
from tests.memory import tracing_buffers
from tests.node.network import noise
from tests.scenarios.programs import in_street

pytestmark = pytest.mark.gate


@pytest.mark.parametrize("start_size", [70_000, 300_000])
def test_senders_that_trickle_do_not_delay_a_fast_one(tmp_path, start_size):
    start = noise(start_size)

    async def trickling():
        yield start
        while True:
            await asyncio.sleep(0.01)
            yield b"x"

    async def seconds_of_put(program, name):
        began = loop_time()
        async with asyncio.timeout(5):
            await program.put(name, name.encode() + start)
        return loop_time() - began

    async def work(program):
        alone = await seconds_of_put(program, "b/alone")
        view = await program.view()
        slow = [asyncio.create_task(view.write("b/slow", trickling(), len, Labels)) for _ in range(2 * PLAIN_BUFFERS)]
        await asyncio.sleep(0.2)
        assert await seconds_of_put(program, "b/beside") <= 2 * alone
        for task in slow:
            task.cancel()
        await asyncio.wait(slow)

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.safety
def test_uploads_that_alternate_between_fast_and_slow_are_stored_intact(tmp_path):
    contents = {f"b/{number}": bytes([number]) + noise(2 * CHUNK_SIZE + 100_000 * number) for number in range(3)}

    async def uneven(content, period):
        for number, start in enumerate(range(0, len(content), 200_000)):
            await asyncio.sleep(0.5 if number % period == 0 else 0)
            yield content[start : start + 200_000]

    async def work(program):
        view = await program.view()
        pairs = zip(contents.items(), (1, 4, 9), strict=True)
        await asyncio.gather(*(view.write(name, uneven(data, period), len, Labels) for (name, data), period in pairs))
        for name, content in contents.items():
            assert await program.history(name) == [content]

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.parametrize(("size", "kept_max"), [(100_000, 300_000), (300_000, 2 * CHUNK_SIZE)])
def test_a_hung_upload_holds_little_memory_and_frees_it_when_it_is_aborted(tmp_path, size, kept_max):
    async def work(program):
        async def breaking():
            yield bytes(size)
            await asyncio.sleep(1)
            assert buffer_bytes() <= kept_max
            raise ChangedError("The connection broke.")

        view = await program.view()
        with tracing_buffers() as buffer_bytes:
            try:
                await view.write("b/k", breaking(), len, Labels)
            except ChangedError:
                await asyncio.sleep(1)
            assert buffer_bytes() == 0

    in_street(tmp_path, lambda street: street.run("ann", work))
