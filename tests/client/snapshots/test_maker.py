"""Snapshots of a real home: what they show stays, whatever becomes of the files, until they are forgotten."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from capsa.client.listings.snapshots import read_snapshots, recount
from capsa.core.control.claims import BatchClaims
from capsa.core.control.commands import Copies
from capsa.core.snapshots.record import SHARED
from tests.client.snapshots.archives import archive
from tests.node.network import noise, until


@pytest.mark.gate
async def test_a_snapshot_shows_what_was_there_and_keeps_it(tmp_path: Path) -> None:
    async with archive(tmp_path) as (_, home):
        await home.put("a/one", "one")
        await home.put("a/two", "two", 100)
        first = await home.service.make(name="first")
        await home.remove("a/one")
        await home.put("a/three", "three")
        second = await home.service.make()
        assert await home.keys(first) == ["a/one", "a/two"] and await home.keys(second) == ["a/three", "a/two"]
        assert await home.read(first, "a/one") == noise(30_000, "one")
        assert (first.record.files, first.record.size, first.record.lacking) == (2, 30_100, 0)
        contents = await home.client.files.catalog.contents()
        assert await read_snapshots(home.client.link, contents) == [first, second]
        assert [view.path async for view in contents.scan()] == ["a/three", "a/two"]


@pytest.mark.gate
async def test_forgetting_releases_what_nothing_else_shows(tmp_path: Path) -> None:
    async with archive(tmp_path) as (_, home):
        await home.put("stays", "stays")
        await home.put("goes", "goes")
        first = await home.service.make()
        await home.remove("goes")
        await home.put("between", "between")
        second = await home.service.make()
        await home.remove("between")
        third = await home.service.make()
        await home.service.forget([second])
        assert await home.read(first, "goes") == noise(30_000, "goes")
        assert await home.read(third, "stays") == noise(30_000, "stays")
        await home.remove("stays")
        await home.service.forget([third])
        assert await home.read(first, "stays") == noise(30_000, "stays")
        await home.service.forget([first])
        contents = await home.client.files.catalog.contents()
        assert await read_snapshots(home.client.link, contents) == []
        for one in (first, second, third):
            assert not (await home.client.link.ask(BatchClaims(one.record.batch))).claims


@pytest.mark.gate
async def test_a_snapshot_is_complete_once_its_copies_are_made(tmp_path: Path) -> None:
    async with archive(tmp_path, "ann") as (network, home):
        await home.put("alone", "alone")
        first = await home.service.make()
        assert first.record.lacking == 1
        await network.up("bob")
        ann = network.node("ann")

        async def is_complete() -> bool:
            return not (await recount(home.client.link, [first], ann))[0].record.lacking

        await until(is_complete)
        second = await home.service.make()
        assert second.record.lacking == 0
        found = await read_snapshots(home.client.link, await home.client.files.catalog.contents())
        assert [one.record.lacking for one in found] == [0, 0]


@pytest.mark.gate
async def test_what_snapshots_share_is_counted_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with archive(tmp_path, "ann") as (network, home):
        for path in ("one", "two"):
            await home.put(path, path)
        made = [await home.service.make() for _ in range(3)]
        link, asked = home.client.link, list[bytes]()
        ask = link.ask

        async def noting(message: Any) -> Any:
            asked.extend(message.claims if isinstance(message, Copies) else ())
            return await ask(message)

        monkeypatch.setattr(link, "ask", noting)
        assert [one.record.lacking for one in await recount(link, made, network.node("ann"))] == [2, 2, 2]
        assert len(asked) == 2


@pytest.mark.gate
async def test_the_cap_of_a_shared_snapshot_lasts(tmp_path: Path) -> None:
    async with archive(tmp_path, "ann") as (network, home):
        await home.put("alone", "alone")
        shared = await home.service.make(name=SHARED)
        assert shared.record.lacking == 1
        await network.up("bob")

        async def is_complete() -> bool:
            return not (await recount(home.client.link, [shared], network.node("ann")))[0].record.lacking

        await until(is_complete)
        assert (await home.service.make()).record.lacking == 0
        assert shared in await read_snapshots(home.client.link, await home.client.files.catalog.contents())
