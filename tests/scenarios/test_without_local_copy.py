"""Puts without a local copy: the home's disk may be smaller than the folder, and the wanted copies are enough."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest

from capsa.api.copies.holders import describe
from capsa.api.copies.local_copy import fetch_local_copy, wants_local_copy
from capsa.api.copies.offload import offload
from capsa.api.copies.verification import verify_copies
from capsa.api.files.put import put_sources
from capsa.api.files.sources import make_sources
from capsa.api.snapshots.create import make_snapshot
from capsa.client.puts.moves import Route
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.control.commands import Commit
from capsa.core.control.copies import Evict
from capsa.errors import NoSpaceError
from capsa.testing.world.inspection import lose_store
from capsa.testing.world.members import Content
from capsa.testing.world.world import simulate
from tests.scenarios.without_local_copy import FILM, MIB, REST, Family, full

pytestmark = pytest.mark.gate


@pytest.fixture
def among(tmp_path):
    def run(names, *, copies=1, **settings):
        def decorate(story):
            async def main(world):
                family = Family(world, tmp_path / "homes", names, copies, "")
                family.files = {}
                family.grid.change("ann", **settings)
                await family.grid.gather()
                await story(family)

            simulate(main, 0)

        return decorate

    return run


@pytest.mark.parametrize("sizes", [[5000, 20 * MIB], full([MIB] * 20), full([60_000] * 300)])
def test_more_than_the_free_disk_is_stored_and_read_and_the_space_returns(among, sizes):
    @among("ann ben", segment_size=64 * MIB, preallocation=0)
    async def story(net):
        await net.put("ann", "kept", 15 * MIB)  # the newest segment is mostly live
        disk = net.leave_free(14 * MIB)
        net.write(**{f"file {number}": size for number, size in enumerate(sizes)})
        stored = await net.back_up(wait=False)
        assert {(one.local, one.durable, one.wanted) for one in stored.values()} == {(False, 1, 1)}
        assert (await net.at("ann", make_snapshot)).complete
        assert await net.can_read("ann", "file 1")
        assert disk.space()[0] > 10 * MIB


@pytest.mark.parametrize(("names", "copies"), [("ann ben", 1), full("ann ben cat dan", 3)])
def test_the_wanted_copies_are_complete_for_every_command_and_nothing_comes_back(among, names, copies):
    @among(names, copies=copies)
    async def story(net):
        net.write(film=FILM, note=40_000)
        await net.back_up()
        assert (await net.at("ann", make_snapshot)).complete
        net.files["film"] = (net.files["film"][0], 2)
        net.files["renamed"] = net.files["film"]
        stored = await net.back_up()
        assert stored["film"].metadata_changed and stored["renamed"].new_bytes < 1000
        await net.at("ann", lambda home: home.files().mover.carry(Route("note", "moved", True)))
        net.files["moved"] = net.files.pop("note")
        await net.grid.host("ann").restart()
        await net.grid.wait_connected()
        await asyncio.sleep(200)
        assert await net.is_freed()
        again = await net.back_up(reread=True)
        assert {(one.local, one.durable, one.wanted) for one in again.values()} == {(False, copies, copies)}
        assert (await net.at("ann", describe, "film")).copies.complete
        assert not (await net.at("ann", lambda home: verify_copies(home.files().recorder))).missing
        await net.check_content()

        await net.at("ann", offload, list(net.files), undo=True)
        await asyncio.sleep(200)
        for name in names.split()[1:]:
            await net.grid.cut_power(name)
        await net.check_content()


def test_unchanged_files_leave_with_their_snapshots_unless_another_file_needs_them(among, unpacked):
    @among("ann ben")
    async def story(net):
        net.write(film=FILM, song=FILM, note=40_000)
        await net.back_up(local_copy=True)
        await net.at("ann", make_snapshot)
        await net.put("ann", "twin", data=net.files["song"][0])
        assert not any(one.local for one in (await net.back_up()).values())
        assert not net.read
        assert FILM < (await net.status()).size_bytes < FILM + REST
        await net.grid.cut_power("ben")
        assert await net.can_read("ann", "twin")


def test_content_stays_while_a_holder_is_off_and_then_leaves_by_itself(among):
    @among("ann ben cat", copies=2)
    async def story(net):
        await net.switch_off("cat")
        net.write(film=FILM)
        film = (await net.back_up())["film"]
        assert (film.local, film.durable, film.wanted) == (True, 2, 3)
        await net.at("ann", make_snapshot)
        await asyncio.sleep(200)
        assert (await net.status()).size_bytes > FILM
        await net.switch_on("cat")
        await asyncio.sleep(200)
        assert await net.is_freed()


@pytest.mark.safety
def test_the_local_copy_is_not_dropped_while_its_only_holder_is_offline(among):
    @among("ann ben")
    async def story(net):
        net.write(film=FILM)
        await net.back_up(local_copy=True)
        await net.switch_off("ben")
        assert (await net.back_up())["film"].local
        await net.check_content()


@pytest.mark.full
def test_a_disk_that_fills_while_the_holder_is_off_names_the_cause(among):
    @among("ann ben")
    async def story(net):
        await net.switch_off("ben")
        net.leave_free(8 * MIB)
        net.write(film=10 * MIB)
        with pytest.raises(NoSpaceError, match="until the files are on 1 other node, and they are on 0") as raised:
            await net.back_up()
        assert "online: ben" in raised.value.hint
        await net.switch_on("ben")
        assert not (await net.back_up())["film"].local


@pytest.mark.full
def test_a_file_that_lacks_a_copy_is_not_fetched_back_and_one_that_is_lost_is_stored_again(among):
    @among("ann ben cat", copies=2)
    async def story(net):
        async def wipe(name):
            await net.grid.cut_power(name)
            lose_store(net.grid.host(name))
            net.grid.change(name, capacity=0)

        net.write(film=FILM)
        await net.back_up()
        for name in ("cat", "ben"):
            await wipe(name)
            await net.switch_on(name)
            await asyncio.sleep(400)
            status = await net.status()
            assert status.underreplicated and status.size_bytes < REST
        await net.grid.cut_power("ben")
        net.grid.change("ben", capacity=100 * MIB)
        await net.switch_on("ben")
        await asyncio.sleep(60)
        await net.back_up()
        await net.check_content()


@pytest.mark.full
def test_an_evicted_copy_moves_to_the_one_other_node(among):
    @among("ann ben cat")
    async def story(net):
        await net.switch_off("cat")
        net.write(film=FILM)
        await net.back_up()
        await net.switch_on("cat")
        await net.at("ben", lambda home: home.link.ask(Evict((net.grid.members["ann"].keys.owner,))))
        await asyncio.sleep(600)
        assert (await net.status("ben")).size_bytes < REST
        assert await net.is_freed()
        await net.check_content()


@pytest.mark.full
def test_a_put_that_counted_on_blocks_that_are_dropped_meanwhile_succeeds(among):
    @among("ann ben")
    async def story(net):
        net.write(film=3 * MIB)
        await net.back_up(local_copy=True)
        signing, dropped = asyncio.Event(), asyncio.Event()

        async def put_twin(home):
            ask = home.link.ask

            async def late(message, *rest):
                if isinstance(message, Commit):
                    signing.set()
                    await dropped.wait()
                return await ask(message, *rest)

            home.link.ask = late
            job = Job("twin", lambda: opened.append(Content(net.files["film"][0])) or opened[-1], 3 * MIB)
            return [one.error async for one in home.files().put([job])]

        opened, twin = [], asyncio.create_task(net.at("ann", put_twin))
        await signing.wait()
        await net.back_up()
        assert await net.is_freed()
        dropped.set()
        assert await twin == [None] and len(opened) == 1


def test_the_local_copy_stays_if_no_other_copies_are_wanted(among):
    @among("ann ben")
    async def story(net):
        net.write(film=FILM)
        await net.back_up(local_copy=True, copies=0)
        assert (await net.back_up(copies=0))["film"].local
        await net.grid.cut_power("ben")
        await net.check_content()


@pytest.mark.full
@pytest.mark.parametrize("seconds", [0.02, 0.05, 0.1, 0.2, 0.4])
def test_a_put_of_a_large_file_is_repeated_after_a_power_cut(among, seconds):
    @among("ann ben")
    async def story(net):
        net.leave_free(14 * MIB)
        data = net.world.rng.randbytes(10 * MIB)
        net.files["film"] = (data + bytes(6 * MIB) + data, 1)
        first = asyncio.create_task(net.back_up())
        await asyncio.sleep(seconds)
        first.cancel()
        await net.grid.cut_power("ann")
        await net.switch_on("ann")
        assert not (await net.back_up())["film"].local
        await net.check_content()


def test_auto_counts_what_a_run_adds_and_stays_with_its_choice(among, tmp_path):
    folder = tmp_path / "films"
    folder.mkdir()
    sources = make_sources([str(folder)], None, homes=[])

    @among("ann ben")
    async def story(net):
        auto = partial(net.at, "ann", wants_local_copy, sources, "auto")
        net.leave_free(6 * MIB)
        (folder / "first").write_bytes(net.world.rng.randbytes(2 * MIB))
        assert await auto()
        await net.at("ann", put_sources, sources, PutOptions())
        assert await auto(), "it is stored already"
        (folder / "second").write_bytes(net.world.rng.randbytes(2 * MIB))
        assert not await auto()
        assert await net.at("ann", wants_local_copy, sources, "yes")
        assert await net.at("ann", fetch_local_copy, "films", lambda size: None)  # as that backup does at its end
        stored = await net.at("ann", put_sources, sources, PutOptions(local_copy=False))
        assert [one.local for one in stored] == [False, False]
        assert not await auto()
        await net.at("ann", offload, ["films"], recursive=True, undo=True)
        assert await auto()
