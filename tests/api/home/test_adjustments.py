"""A running node takes a new capacity, and pauses."""

from __future__ import annotations

from unittest.mock import AsyncMock

import pytest

from capsa import AsyncClient
from capsa.api.home.connection import connect_home
from capsa.api.members.network import ask_peers
from capsa.errors import UsageError
from capsa.node.blocks.sender import BlockSender
from capsa.node.copies.releases import PendingReleases
from capsa.node.store.refill import Refiller
from tests.api.home.adjusting import adjust, complete
from tests.node.network import live, noise, until, write


@pytest.mark.gate
async def test_a_pause_holds_copies_back_over_a_restart_and_takes_those_of_others(tmp_path, monkeypatch):
    # A pause does not keep a new member from fetching its share, which it might do just after the put.
    monkeypatch.setattr(Refiller, "_take_from", AsyncMock(return_value=True))
    file = write(tmp_path / "file", noise(20_000))
    async with live(tmp_path, "ann bob", copies=1) as network:
        assert await adjust(tmp_path / "ann", pause_seconds=3600)
        await network.down("ann")
        await network.up("ann")
        await network.acquainted("ann", "bob")
        async with network.client("ann") as ann, network.client("bob") as bob:
            await ann.put(file, "file")
            assert (await ann.status()).underreplicated and not (await bob.status()).blocks
            await bob.put(file, "file")
            await complete(bob)
            assert await adjust(tmp_path / "ann", pause_seconds=0) is None
            await complete(ann)


@pytest.mark.gate
async def test_a_pause_interrupts_copies_that_are_under_way(tmp_path, monkeypatch):
    send, sent = BlockSender.send, []

    async def send_and_pause(*arguments):
        await send(*arguments)
        await adjust(tmp_path / "ann", pause_seconds=3600)
        sent.append(arguments)

    async def has_stopped():
        return bool(sent) and not (await ann.status()).repair_size

    async with live(tmp_path, "ann bob", copies=1) as network, network.client("ann") as ann:
        await adjust(tmp_path / "ann", pause_seconds=3600)
        await ann.put(write(tmp_path / "file", noise(20_000)), "file")
        with monkeypatch.context() as patch:
            patch.setattr("capsa.node.copies.copy_sender.LIST_MAX", 1)
            patch.setattr(BlockSender, "send", send_and_pause)
            for _ in range(2):  # the file and its entry, in either order
                sent.clear()
                await adjust(tmp_path / "ann", pause_seconds=0)
                await until(has_stopped)
                assert len(sent) == 1
        await adjust(tmp_path / "ann", pause_seconds=0)
        await complete(ann)


@pytest.mark.gate
async def test_a_new_capacity_is_announced_and_taken_with_its_share_for_an_owner(tmp_path):
    async with live(tmp_path, copies=1) as network, network.client("ann") as ann:
        await network.up("bob", capacity=0, owner_limit="50%")
        await network.acquainted("ann", "bob")
        await ann.put(write(tmp_path / "file", noise(20_000)), "file")
        assert (await ann.status()).underreplicated
        await adjust(tmp_path / "bob", capacity=10**8)
        await complete(ann)
        async with connect_home(tmp_path / "ann") as connection:
            assert (await ask_peers(connection))[1].capacity == 10**8


@pytest.mark.gate
async def test_others_keep_a_removed_file_until_they_have_the_list_without_it(tmp_path, monkeypatch):
    release, released = PendingReleases.release, []

    async def is_released():
        return bool(released)

    async with live(tmp_path, "ann bob", copies=1), AsyncClient(tmp_path / "ann") as ann:
        for name in ("kept", "removed"):
            await ann.put(write(tmp_path / name, noise(200_000, name)))
        await adjust(tmp_path / "ann", pause_seconds=3600)
        monkeypatch.setattr(PendingReleases, "release", lambda *given: released.append(given) or release(*given))
        await ann.remove("removed")
        await ann.put(write(tmp_path / "new", noise(200_000)))
        assert not released
        await adjust(tmp_path / "ann", pause_seconds=0)
        await until(is_released)


async def test_a_value_out_of_range_changes_nothing(tmp_path):
    async with live(tmp_path):
        for wrong in (
            {"capacity": -1},
            {"limit_upload": -1},
            {"pause_seconds": 86401},
            {"pause_seconds": float("nan")},
        ):
            with pytest.raises(UsageError):
                await adjust(tmp_path / "ann", **{"pause_seconds": 60} | wrong)
        assert await adjust(tmp_path / "ann") is None
