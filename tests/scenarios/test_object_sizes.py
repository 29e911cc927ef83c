"""Objects of every size share group commits, within a memory budget, and a refused object leaves no block behind."""

from __future__ import annotations

import asyncio
import io
import random
from collections import Counter
from contextlib import contextmanager
from functools import partial
from unittest import mock

import pytest

from capsa.api.files.bin import empty_bin
from capsa.api.files.put import write
from capsa.api.files.remove import remove
from capsa.client.commit import unclaimed
from capsa.client.commit.holders import NoHolderError
from capsa.client.commit.queue import CommitQueue
from capsa.client.link import ControlClient
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.core.catalog.labels import Labels
from capsa.core.claims import ClaimPart
from capsa.core.control.commands import CommitBlocks, StoreBlocks
from capsa.errors import CapsaError, IntegrityError, NoSpaceError, SurpriseError
from capsa.node.control.puts import PutHandlers
from capsa.testing.world.inspection import present_among
from capsa.testing.world.wires import Link
from tests.scenarios.programs import in_street, pieces_of

MIB = 1024 * 1024
NODES = ("ann", "bob", "cat")
FILE_BLOCK_SIZE_MIN = 66_000
"""Larger blocks belong to files, because a catalog page has at most 64 KiB."""


def noise(size, seed=0):
    return random.Random(f"{size} {seed}").randbytes(size)


def text(size, seed=0):
    return noise(size // 2, seed).hex().encode()


async def by_s3(program, name, data, *, only_if_new=False):
    def condition(version):
        if version is not None:
            raise SurpriseError(name)

    view = await program.view()
    return await view.write(name, pieces_of(data), len, Labels, condition=condition if only_if_new else None)


async def by_python(program, name, data, *, only_if_new=False, needs_holder=True):
    options = PutOptions(new_version=True, needs_holder=needs_holder)
    expected = (lambda version: version is None) if only_if_new else None
    return await write(program.connection, name, data, options, ignore_progress, expected=expected)


async def by_python_file(program, name, data):
    return await by_python(program, name, io.BytesIO(data))


async def warm_up(program):
    """Write until the queue knows that the holders are fast, and accept what they are sent."""
    for number in range(3):
        await by_s3(program, f"b/warm{number}", noise(500_000, number))


class Requests(Counter):
    """How often each kind of request was sent to the local node."""

    def __init__(self):
        super().__init__()
        self.file_blocks = set()


@contextmanager
def counting_requests(program):
    network = program.connection.home.network
    requests, ask_on = Requests(), ControlClient.ask_on
    call = ControlClient.call

    def note(request):
        requests[type(request).__name__] += 1
        if isinstance(request, CommitBlocks):
            sized = ClaimPart.parse(request.part, network).sizes.items()
        else:
            sized = zip(request.ids, request.sizes, strict=True) if isinstance(request, StoreBlocks) else ()
        requests.file_blocks.update(block for block, size in sized if size >= FILE_BLOCK_SIZE_MIN)

    def counted_call(link, request, *args, **kwargs):
        note(request)
        return call(link, request, *args, **kwargs)

    def counted_ask_on(link, session, request, *args, **kwargs):
        note(request)
        return ask_on(link, session, request, *args, **kwargs)

    with mock.patch.multiple(ControlClient, call=counted_call, ask_on=counted_ask_on):
        yield requests


async def left_on_nodes(street, blocks):
    """Stop the nodes, and return how many of the blocks each has."""
    await asyncio.sleep(30)
    for name in NODES:
        await street.grid.host(name).stop()
    return [len(await present_among(street.grid, name, blocks)) for name in NODES]


@pytest.mark.full
@pytest.mark.parametrize("send", [by_s3, by_python, by_python_file])
@pytest.mark.parametrize("make", [noise, text])
@pytest.mark.parametrize("size", [65_538, 300_000])
def test_concurrent_medium_objects_share_their_requests(tmp_path, send, make, size):
    objects = {f"b/{number}": make(size, number) for number in range(16)}

    async def work(program):
        await warm_up(program)
        with counting_requests(program) as requests:
            await asyncio.gather(*(send(program, name, data) for name, data in objects.items()))
        assert 1 <= requests["PublishHead"] <= 3
        assert requests["Commit"] + requests["CommitBlocks"] == requests["OpenPuts"] == requests["PublishHead"]
        assert requests["Stage"] <= requests["PublishHead"]
        assert requests["StoreBlocks"] <= 6
        assert requests["NotePieces"] <= 4
        if send is by_python and size < 100_000:
            # These writes wait for no thread before their lookups, so they ask at the same time.
            assert requests["FindPieces"] <= 4
            assert requests["CheckFormats"] <= 3
        assert {name: await program.history(name) for name in objects} == {name: [objects[name]] for name in objects}

    async def main(street):
        for name in NODES[1:]:
            street.world.network.set_link("ann", name, Link(latency_s=0.001))
        await street.run("ann", work)

    in_street(tmp_path, main)


@pytest.mark.full
@pytest.mark.parametrize(("send", "make"), [(by_s3, noise), (by_python, noise), (by_python_file, text)])
@pytest.mark.parametrize("size", [MIB, MIB + 2, 4 * MIB, 4 * MIB + 2, 8 * MIB + 2])
def test_objects_at_the_thresholds_go_through_the_queue_and_read_back(tmp_path, send, make, size):
    async def work(program):
        await warm_up(program)
        with mock.patch.object(CommitQueue, "submit", autospec=True, side_effect=CommitQueue.submit) as submit:
            await send(program, "b/k", make(size))
        assert submit.call_count == 1
        assert await program.history("b/k") == [make(size)]

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.full
def test_python_objects_are_compressed_and_share_chunks_with_other_versions_and_computers(tmp_path):
    data = text(1_000_000)

    async def first(program):
        assert (await by_python(program, "b/k", data)).new_bytes < 600_000
        assert (await by_python(program, "b/copy", data)).new_bytes < 2_000
        assert (await by_python(program, "b/k", b"inserted" + data)).new_bytes < 300_000

    async def second(program):
        assert (await by_python(program, "b/elsewhere", data)).new_bytes < 2_000
        assert await program.history("b/k") == [b"inserted" + data, data]
        assert await program.history("b/elsewhere") == [data]

    async def main(street):
        await street.run("ann", first)
        await street.add_computer("laptop")
        await street.run("laptop", second)

    in_street(tmp_path, main)


@pytest.mark.full
@pytest.mark.parametrize("send", [by_s3, by_python])
def test_many_writers_wait_for_the_memory_budget_and_all_finish(tmp_path, monkeypatch, send):
    monkeypatch.setattr("capsa.client.commit.budgets.MEMORY_SIZE_MAX", 500_000)
    submit, held, most = CommitQueue.submit, Counter(), []

    async def counted_submit(queue, catalog, change):
        held[change.path] = change.arrival.unsent_size
        most.append(held.total())
        try:
            return await submit(queue, catalog, change)
        finally:
            del held[change.path]

    async def work(program):
        with mock.patch.object(CommitQueue, "submit", counted_submit):
            sizes = [400_000 if number % 10 == 5 else 70_000 for number in range(40)]
            await asyncio.gather(*(send(program, f"b/{at}", noise(size, at)) for at, size in enumerate(sizes)))
        assert len(most) == 40
        assert 400_000 < max(most) < 550_000

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.full
def test_on_a_slow_connection_objects_are_sent_ahead_instead_of_delaying_a_commit(tmp_path):
    async def work(program):
        await by_s3(program, "b/first", noise(200_000))
        with mock.patch("capsa.client.commit.unclaimed.send_ahead", wraps=unclaimed.send_ahead) as ahead:
            await asyncio.gather(*(by_s3(program, f"b/{number}", noise(200_000, 1 + number)) for number in range(4)))
        assert ahead.call_count == 4

    async def main(street):
        street.world.network.slow_down("ann", ["bob", "cat"], 100_000)
        await street.run("ann", work)

    in_street(tmp_path, main)


@pytest.mark.safety
@pytest.mark.parametrize("send", [by_s3, by_python])
@pytest.mark.parametrize("is_warm", [False, True])
def test_the_losers_of_a_conditional_write_leave_no_block(tmp_path, send, is_warm):
    async def work(program):
        await (warm_up(program) if is_warm else asyncio.sleep(0))
        with counting_requests(program) as requests:
            writes = (send(program, "b/k", noise(100_000, number), only_if_new=True) for number in range(4))
            outcomes = await asyncio.gather(*writes, return_exceptions=True)
        assert sum(isinstance(one, SurpriseError) for one in outcomes) == 3
        return requests.file_blocks

    async def main(street):
        if not is_warm:
            # With a holder away, files are claimed before their commit.
            await street.grid.host("cat").stop()
        assert await left_on_nodes(street, await street.run("ann", work)) == [1, 1, int(is_warm)]

    in_street(tmp_path, main)


@pytest.mark.safety
@pytest.mark.parametrize("send", [by_s3, by_python])
def test_objects_that_no_holder_accepts_leave_no_block_and_fail_no_other_write(tmp_path, send):
    async def main(street):
        async def work(program):
            await warm_up(program)
            for name in ("bob", "cat"):
                await street.grid.host(name).stop()
            with counting_requests(program) as requests:
                kept = by_python(program, "b/a", noise(100_000), needs_holder=False)
                refused = (send(program, f"b/{number}", noise(100_000, number)) for number in (1, 2))
                outcomes = await asyncio.gather(kept, *refused, return_exceptions=True)
            assert [isinstance(one, NoHolderError) for one in outcomes] == [False, True, True]
            assert await program.history("b/a") == [noise(100_000)]
            return requests.file_blocks

        assert await left_on_nodes(street, await street.run("ann", work)) == [1, 0, 0]

    in_street(tmp_path, main)


@pytest.mark.safety
def test_an_object_that_does_not_fit_leaves_no_block_and_fails_no_smaller_object(tmp_path):
    async def work(program, disk):
        await warm_up(program)
        disk.fill(free=800_000, size=20_000_000)
        with counting_requests(program) as requests:
            writes = (by_s3(program, f"b/{size}", noise(size)) for size in (71_000, 900_000, 70_000, 100))
            outcomes = await asyncio.gather(*writes, return_exceptions=True)
        assert [isinstance(one, NoSpaceError) for one in outcomes] == [False, True, False, False]
        assert await program.history("b/70000") == [noise(70_000)]
        return requests.file_blocks

    async def main(street):
        sent = await street.run("ann", partial(work, disk=street.grid.host("ann").disk))
        assert await left_on_nodes(street, sent) == [2, 2, 2]

    in_street(tmp_path, main)


@pytest.mark.safety
def test_an_object_that_does_not_fit_fails_no_write_of_the_next_commit(tmp_path):
    async def work(program, disk):
        await warm_up(program)
        disk.fill(free=800_000, size=20_000_000)
        async with program.connection.link.recording:
            writes = [asyncio.create_task(by_s3(program, "b/large", noise(900_000)))]
            await asyncio.sleep(1)
            writes.append(asyncio.create_task(by_s3(program, "b/small", b"small")))
            await asyncio.sleep(1)
        outcomes = await asyncio.gather(*writes, return_exceptions=True)
        assert isinstance(outcomes[0], NoSpaceError)
        assert await program.history("b/small") == [b"small"]

    in_street(tmp_path, lambda street: street.run("ann", partial(work, disk=street.grid.host("ann").disk)))


@pytest.mark.safety
def test_an_object_with_a_wrong_checksum_is_never_sent_and_frees_its_memory(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.client.commit.budgets.MEMORY_SIZE_MAX", 150_000)

    def refuse():
        raise IntegrityError("The checksum is wrong.")

    async def work(program):
        with counting_requests(program) as requests, pytest.raises(CapsaError, match="checksum"):
            await (await program.view()).write("b/k", pieces_of(noise(100_000)), len, refuse)
        assert not requests.file_blocks
        assert not requests["OpenPuts"]
        async with asyncio.timeout(60):
            await by_s3(program, "b/k", noise(100_000))

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.safety
@pytest.mark.parametrize("send", [by_s3, by_python])
def test_a_write_that_is_cancelled_in_the_queue_is_never_sent_and_frees_its_memory(tmp_path, monkeypatch, send):
    monkeypatch.setattr("capsa.client.commit.budgets.MEMORY_SIZE_MAX", 150_000)

    async def work(program):
        with counting_requests(program) as requests:
            # While this lock is held, the first commit cannot end, and later writes stay in the queue.
            async with program.connection.link.recording:
                first = asyncio.create_task(send(program, "b/first", b"small"))
                await asyncio.sleep(1)
                cancelled = asyncio.create_task(send(program, "b/k", noise(100_000)))
                await asyncio.sleep(1)
                cancelled.cancel()
            await asyncio.wait([first, cancelled])
            async with asyncio.timeout(60):
                await send(program, "b/later", noise(100_000, 1))
        assert len(requests.file_blocks) == 1
        assert await program.history("b/k") == []

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.safety
@pytest.mark.parametrize(("send", "size"), [(by_s3, 900_000), (by_s3, MIB + 100_000), (by_python, 900_000)])
@pytest.mark.parametrize("is_sent", [False, True])
def test_a_cancelled_write_that_was_sent_ahead_leaves_no_block(tmp_path, send, size, is_sent):
    stage, reached = unclaimed.UnclaimedVersions.stage, asyncio.Event()

    async def stage_and_tell(versions):
        await stage(versions)
        if versions.has_uploads:
            reached.set()
            await (asyncio.sleep(0) if is_sent else asyncio.Event().wait())

    async def work(program):
        with (
            counting_requests(program) as requests,
            mock.patch.object(CommitQueue, "_may_carry", return_value=False),
            mock.patch.object(unclaimed.UnclaimedVersions, "stage", stage_and_tell),
        ):
            async with program.connection.link.recording:
                first = asyncio.create_task(send(program, "b/first", b"small"))
                await asyncio.sleep(1)
                cancelled = asyncio.create_task(send(program, "b/k", noise(size)))
                await reached.wait()
                await asyncio.sleep(1)
                cancelled.cancel()
            await asyncio.wait([first, cancelled])
        await asyncio.sleep(10)
        assert await program.history("b/k") == []
        return requests.file_blocks

    async def main(street):
        sent = await street.run("ann", work)
        assert sent
        assert await left_on_nodes(street, sent) == [0, 0, 0]

    in_street(tmp_path, main)


@pytest.mark.safety
def test_a_large_write_that_is_cancelled_in_the_queue_is_not_stored(tmp_path):
    async def work(program):
        async with program.connection.link.recording:
            first = asyncio.create_task(by_python(program, "b/first", b"small"))
            await asyncio.sleep(1)
            cancelled = asyncio.create_task(by_python(program, "b/k", noise(4 * MIB + 2)))
            await asyncio.sleep(10)
            cancelled.cancel()
        await asyncio.wait([first, cancelled])
        await by_python(program, "b/k", b"later")
        assert await program.history("b/k") == [b"later"]

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.safety
@pytest.mark.parametrize("size", [10, 100_000])
def test_a_condition_that_raises_fails_no_other_write(tmp_path, size):
    def is_new(version):
        return {None: True}[version]

    async def work(program):
        await warm_up(program)
        options = PutOptions(new_version=True)
        async with program.connection.link.recording:
            writes = [asyncio.create_task(by_python(program, "b/k", b"first"))]
            await asyncio.sleep(1)
            faulty = write(program.connection, "b/k", noise(size), options, ignore_progress, expected=is_new)
            writes += map(asyncio.create_task, (faulty, by_python(program, "b/other", noise(100_000, 1))))
            await asyncio.sleep(1)
        outcomes = await asyncio.gather(*writes, return_exceptions=True)
        assert [isinstance(one, KeyError) for one in outcomes] == [False, True, False]
        assert await program.history("b/other") == [noise(100_000, 1)]

    in_street(tmp_path, lambda street: street.run("ann", work))


@pytest.mark.full
def test_removing_one_object_of_a_group_frees_exactly_its_blocks(tmp_path):
    async def main(street):
        async def work(program):
            await warm_up(program)
            with counting_requests(program) as requests:
                await asyncio.gather(*(by_python(program, f"b/{at}", noise(100_000, at)) for at in range(6)))
            await remove(program.connection, "b/3", version=None, recursive=False, expected=None)
            await empty_bin(program.connection)
            return requests.file_blocks

        assert (await left_on_nodes(street, await street.run("ann", work)))[0] == 5

    in_street(tmp_path, main)


@pytest.mark.full
def test_a_large_object_starts_with_the_message_size_that_the_previous_object_ended_with(tmp_path, monkeypatch):
    # The node asks for three blocks in each message, as it does on a connection that is faster than the simulated one.
    monkeypatch.setattr(PutHandlers, "_batch_length", lambda handlers: 3)

    async def work(program):
        await by_python(program, "b/first", noise(5 * MIB))
        with counting_requests(program) as requests:
            await by_python(program, "b/second", noise(9 * MIB))
        # Three messages have the nine chunks, one has the root page, and one has the pages of the catalog.
        assert requests["StoreBlocks"] == 5

    in_street(tmp_path, lambda street: street.run("ann", work))
