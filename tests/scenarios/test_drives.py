"""The mount and the drive, while holders sleep or lose blocks, lines are slow, the power fails, and clocks jump."""

from __future__ import annotations

import asyncio
import random
from contextlib import nullcontext, suppress
from itertools import count
from unittest import mock

import pytest

from capsa.api.mount import spans
from capsa.api.mount.spans import SPAN_SIZE
from capsa.api.mount.volume import open_volume
from capsa.api.mount.watchdog import STALL_SECONDS
from capsa.api.view.drive import DriveView
from capsa.api.view.objects import ObjectView
from capsa.client.link import ControlClient
from capsa.core.catalog.labels import DavMetadata
from capsa.core.files.safe_saves import FRESH_SECONDS, SafeSaves
from capsa.errors import CapsaError, DeadlineError, IntegrityError, RefusedError
from capsa.runtime import loop_time
from capsa.testing.world.inspection import forget_block, lose_disk
from tests.node.network import noise
from tests.scenarios.programs import KEEPER, in_street, pieces_of

pytestmark = pytest.mark.gate

FILM = noise(12 * SPAN_SIZE + 5)
HOLDERS = ("bob", "cat")


async def watch_film(street, work):
    """Store a film, and call `work` on another computer, which has none of it, with a way to read and the volume."""
    await street.run("ann", lambda program: program.put("b/film", FILM))
    await street.add_computer("laptop")
    await street.grid.host("ann").stop()

    async def main(program):
        async with open_volume(program.connection) as volume:
            file, _ = await volume.open("/now/b/film")

            async def read(offset, size=128 * 1024):
                async with volume.watchdog.watching():
                    assert await volume.spans.read(file, offset, size) == FILM[offset : offset + size]

            await work(read, volume)

    await street.run("laptop", main)


def test_only_what_is_read_is_fetched_once_and_a_stream_is_fetched_ahead(tmp_path):
    async def work(read, volume):
        with mock.patch.object(ControlClient, "fetch", autospec=True, side_effect=ControlClient.fetch) as fetched:
            await asyncio.gather(*(read(9 * SPAN_SIZE + 4096 * number, 4096) for number in range(50)))
            await read(0)
            await asyncio.sleep(5)
            assert fetched.call_count == 2
            for index in (1, 2, 3):
                await read(index * SPAN_SIZE)
            await asyncio.sleep(5)
            assert fetched.call_count > 6
            for offset in range(4 * SPAN_SIZE - 7, len(FILM) + 300_000, 300_000):
                await read(offset, 300_000)
            assert fetched.call_count == 13

    in_street(tmp_path, lambda street: watch_film(street, work))


@pytest.mark.full
def test_many_readers_get_the_right_bytes_from_a_cache_that_is_too_small(tmp_path, monkeypatch):
    monkeypatch.setattr(spans, "CACHE_SIZE", SPAN_SIZE)

    async def work(read, volume):
        async def jump(rng):
            for _ in range(3):
                start = rng.randrange(len(FILM))
                for step in range(rng.randrange(4)):
                    await read(start + step * SPAN_SIZE)

        await asyncio.gather(*(jump(random.Random(seed)) for seed in range(5)))

    in_street(tmp_path, lambda street: watch_film(street, work))


@pytest.mark.full
@pytest.mark.parametrize("trouble", ["silent", "off", "own node"])
def test_a_read_fails_within_seconds_and_works_again_when_the_nodes_are_back(tmp_path, trouble):
    async def main(street):
        grid, gone = street.grid, ("laptop",) if trouble == "own node" else HOLDERS

        async def work(read, volume):
            await read(0)
            if trouble == "silent":
                street.world.network.partition(HOLDERS, ["laptop"])
            else:
                await asyncio.gather(*(grid.host(name).stop() for name in gone))
            began = loop_time()
            for _ in range(2):  # as the kernel does
                with pytest.raises(DeadlineError if trouble == "own node" else CapsaError):
                    await read(5 * SPAN_SIZE)
            assert loop_time() - began < 2 * STALL_SECONDS
            await read(100)
            if trouble == "silent":
                street.world.network.heal()
            else:
                grid.start(*gone)
            await asyncio.sleep(60)
            await read(5 * SPAN_SIZE)

        await watch_film(street, work)

    in_street(tmp_path, main)


@pytest.mark.full
def test_a_slow_line_and_a_restart_of_the_node_are_waited_for(tmp_path):
    async def main(street):
        async def work(read, volume):
            await street.grid.host("laptop").stop()
            reading = asyncio.create_task(read(0))
            await asyncio.sleep(3)
            street.grid.start("laptop")
            await reading
            for holder in HOLDERS:
                street.world.network.narrow(holder, ["laptop"], 40_000)
            began = loop_time()
            for index in (1, 2, 3, 9):
                await read(index * SPAN_SIZE)
            assert loop_time() - began > 4 * STALL_SECONDS

        await watch_film(street, work)

    in_street(tmp_path, main)


@pytest.mark.full
def test_a_lost_block_fails_its_own_bytes_alone(tmp_path):
    async def main(street):
        async def work(read, volume):
            file, _ = await volume.open("/now/b/film")
            for name in ("ann", *HOLDERS):
                await street.grid.host(name).stop()
                await forget_block(street.grid, name, among={file.root.entries[7].id})
                street.grid.start(name)
            await asyncio.sleep(60)
            for index in range(13):
                with pytest.raises(IntegrityError) if index == 7 else nullcontext():
                    await read(index * SPAN_SIZE)

        await watch_film(street, work)

    in_street(tmp_path, main)


class Editor:
    """Uses the drive of a program."""

    def __init__(self, program):
        self._program, self._saves = program, SafeSaves()

    async def _drive(self):
        return DriveView(await self._program.view(), self._saves)

    async def put(self, path, data):
        await (await self._drive()).write(path, pieces_of(data))

    async def move(self, path, target):
        drive = await self._drive()
        await drive.carry(await drive.find(path), target, await drive.find(target), move=True, expected=None)

    async def delete(self, path):
        drive = await self._drive()
        await drive.delete(await drive.find(path), None)

    async def save(self, data):
        """Save as Word does."""
        await self.put("b/new.tmp", b"")
        await self.put("b/new.tmp", data)
        if await (await self._drive()).find("b/doc"):
            await self.move("b/doc", "b/old.tmp")
        await self.move("b/new.tmp", "b/doc")


@pytest.mark.full
@pytest.mark.parametrize(("later", "stays"), [(FRESH_SECONDS - 5, False), (FRESH_SECONDS + 5, True), (-3600, True)])
def test_an_empty_version_goes_only_if_the_next_upload_begins_within_a_minute(tmp_path, later, stays):
    async def slowly():
        yield b"con"
        await asyncio.sleep(600)
        yield b"tent"

    async def work(program):
        await Editor(program).put("b/k", b"")
        view = await program.view()
        with mock.patch.object(ObjectView, "now", view.now + later):
            drive = DriveView(view, SafeSaves())
        await drive.write("b/k", slowly())
        assert await program.history("b/k") == [b"content", *[b""] * stays]

    in_street(tmp_path, lambda street: street.run("ann", work, KEEPER))


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(seed, marks=pytest.mark.full) for seed in range(2, 20))])
def test_each_saving_that_succeeded_outlives_power_failures_and_the_loss_of_the_computer(tmp_path, seed):
    rng, numbers, saved, progress = random.Random(seed), count(), [], asyncio.Event()

    async def edit(program):
        editor = Editor(program)
        while True:
            with suppress(CapsaError):
                await editor.save(data := noise(rng.choice([10, 70_000]), f"{next(numbers)}"))
                saved.append(data)
                progress.set()
                await editor.put("b/old.tmp", b"x")
                await editor.delete("b/old.tmp")

    async def check(program):
        assert [data for data in reversed(await program.history("b/doc")) if data in saved] == saved

    async def main(street):
        grid = street.grid
        for last in (False, False, True):
            command = grid.command("ann", street.as_program("ann", edit), failed=lambda error: None)
            progress.clear()
            await progress.wait()
            command.clock.offset = rng.choice([0, -3600, 3600])
            await asyncio.sleep(rng.uniform(0, 1))
            await grid.cut_power("ann")
            if not last:
                grid.start("ann")
                await grid.wait_connected()
                await street.run("ann", check)
        lose_disk(street.world, grid.host("ann"))
        await street.add_computer("new")
        await street.run("new", check)

    in_street(tmp_path, main, seed)


@pytest.mark.full
def test_a_name_of_release_0_4_0_accepts_any_unicode_form_until_one_is_recorded(tmp_path):
    path, decomposed = "b/\u00e9", "e\u0301".encode()

    async def work(program):
        with mock.patch(
            "capsa.api.view.drive.DavMetadata", lambda stored, properties, _: DavMetadata(stored, properties)
        ):
            await Editor(program).put(path, b"1")
        await Editor(program).put("b/draft", b"twin")
        drive, late = [DriveView(await program.view(), SafeSaves()) for _ in range(2)]
        await drive.check_name_forms(b"b/" + decomposed)
        await drive.write(path, pieces_of(b"2"), exact_name=decomposed)
        draft, there = await late.find("b/draft"), await late.find(path)
        with pytest.raises(RefusedError, match="another Unicode form"):
            await late.carry(draft, path, there, move=False, expected=None, exact_name="\u00e9".encode())
        assert await program.history(path) == [b"2", b"1"]

    in_street(tmp_path, lambda street: street.run("ann", work, KEEPER))
