"""Snapshots when something comes in between: a node that restarts, blocks and pages that are lost, two who forget."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from capsa.client.claim.again import Claimer, ClaimRequest, ClaimResult
from capsa.client.listings.snapshots import StoredSnapshot, open_snapshot, read_snapshots
from capsa.client.needs.walk import NeededData
from capsa.client.scan.jobs import PutOptions
from capsa.client.snapshots.earlier_versions import find_shown_only_by
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.core.catalog.scan import PathRange
from capsa.core.control.claims import BatchClaims, ListClaimBlocks
from capsa.core.control.commands import PublishHead
from capsa.core.ids import BlockId, ClaimId
from capsa.core.snapshots.listing import UNCLAIMED
from capsa.errors import CapsaError, LostConnectionError, NotFoundError, UnreachableError
from tests.client.snapshots.archives import Archive, archive
from tests.node.network import job_of, noise, write


@pytest.mark.gate
async def test_a_head_that_a_node_published_as_it_went_away_is_not_published_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with archive(tmp_path) as (_, home):
        await home.put("one", "one")
        link, heads = home.client.link, list[bytes]()
        ask = link.ask_on

        async def ask_once(session: Any, message: Any) -> Any:
            answer = await ask(session, message)
            if isinstance(message, PublishHead):
                heads.append(message.head)
                if len(heads) <= 2:
                    raise LostConnectionError("The node restarted.")
            return answer

        monkeypatch.setattr(link, "ask_on", ask_once)
        made = await home.service.make()
        [found] = await read_snapshots(link, await home.client.files.catalog.contents())
        assert found.record == made.record and not found.others
        assert (await link.ask(ListClaimBlocks((ClaimId(found.entry.claim),)))).blocks == (1,)


async def claim_nothing(_: Claimer, requests: Sequence[ClaimRequest]) -> ClaimResult:
    """Stand for a claimer when no other node answers."""
    return ClaimResult(len(requests), frozenset(request.claim for request in requests))


@pytest.mark.gate
async def test_what_could_not_be_claimed_is_claimed_by_the_next_snapshot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with archive(tmp_path) as (_, home):
        await home.put("one", "one")

        async def claims() -> list[bytes]:
            [made] = await read_snapshots(home.client.link, await home.client.files.catalog.contents())
            views = [view async for view in open_snapshot(home.client.link, made).scan()]
            return [view.versions[0].claim for view in views]

        with monkeypatch.context() as away:
            away.setattr(Claimer, "claim", claim_nothing)
            first = await home.service.make()
        assert first.record.lacking == 1 and await claims() == [UNCLAIMED]
        second = await home.service.make()
        await home.service.forget([first])
        assert second.record.lacking == 0 and UNCLAIMED not in await claims()
        await home.remove("one")
        assert await home.read(second, "one") == noise(30_000, "one")


@pytest.mark.safety
async def test_removing_a_file_from_a_snapshot_keeps_its_other_files_even_after_a_failed_attempt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with archive(tmp_path) as (_, home):
        await home.put("one", "one")
        await home.put("two", "two")
        made = await home.service.make()
        await home.remove("one")
        with monkeypatch.context() as away:
            away.setattr(Claimer, "claim", claim_nothing)
            with pytest.raises(UnreachableError, match="snapshot was not changed"):
                await home.service.remove_paths([PathRange.only("two")], [made])
        assert await read_snapshots(home.client.link, await home.client.files.catalog.contents()) == [made]
        await home.service.remove_paths([PathRange.only("two")], [made])
        [now] = await read_snapshots(home.client.link, await home.client.files.catalog.contents())
        assert await home.keys(now) == ["one"] and await home.read(now, "one") == noise(30_000, "one")


@pytest.mark.gate
async def test_a_lost_page_of_the_snapshot_before_has_all_claimed_anew(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with archive(tmp_path) as (_, home):
        await home.put("one", "one")
        first = await home.service.make()
        link = home.client.link
        fetch = link.fetch

        async def fetch_others(block: BlockId, **how: Any) -> memoryview:
            if first.record.listing is not None and block == first.record.listing.id:
                raise NotFoundError("No node has it.")
            return await fetch(block, **how)

        monkeypatch.setattr(link, "fetch", fetch_others)
        await home.put("two", "two")
        second = await home.service.make()
        assert await home.keys(second) == ["one", "two"] and second.record.files == 2
        assert len((await link.ask(BatchClaims(second.record.batch))).claims) == 3


@pytest.mark.gate
async def test_a_snapshot_that_was_forgotten_does_not_come_back_when_it_is_forgotten_again(tmp_path: Path) -> None:
    async with archive(tmp_path) as (_, home):
        await home.put("one", "one")
        first, second = await home.service.make(), await home.service.make()
        await home.service.forget([first])
        await home.service.forget([first, second])
        contents = await home.client.files.catalog.contents()
        assert not [view async for view in contents.scan_all(".capsa-snapshots/") if view.snapshots]


@pytest.mark.gate
async def test_a_snapshot_is_forgotten_though_its_file_was_written_anew_since_it_was_read(tmp_path):
    async with archive(tmp_path, "ann") as (_, home):
        files = home.client.files
        first, second = await home.service.make(), await home.service.make()
        await SnapshotFiles(files.recorder, files.journal).write(replace(first.record, lacking=1), first)
        await home.service.forget([first])
        assert await read_snapshots(home.client.link, await files.catalog.contents()) == [second]


async def put_version(home: Archive, folder: Path, content: bytes) -> StoredSnapshot:
    """Make a snapshot that shows a new version of a file."""
    job = job_of(write(folder / "source", content), "a")
    [stored] = [one async for one in home.client.files.put([job], PutOptions(new_version=True))]
    assert stored.error is None
    return await home.service.make()


@pytest.mark.gate
async def shown_only_by(home, going, staying):
    contents = await home.client.files.catalog.contents()
    return await find_shown_only_by(going, await NeededData.open(home.client.link, contents, staying))


async def test_a_snapshot_with_a_lost_page_can_be_forgotten_and_what_it_may_show_stays(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with archive(tmp_path, "ann") as (_, home):
        first, second, third = [await put_version(home, tmp_path, text) for text in (b"1", b"22", b"333")]
        link = home.client.link
        fetch = link.fetch

        async def fetch_others(block: BlockId, **how: Any) -> memoryview:
            if first.record.listing is not None and block == first.record.listing.id:
                raise NotFoundError("No node has it.")
            return await fetch(block, **how)

        monkeypatch.setattr(link, "fetch", fetch_others)
        monkeypatch.setattr(link, "fetch_several", lambda blocks: asyncio.sleep(0, {}))
        assert await shown_only_by(home, [first], [second, third]) == []
        made_later = replace(first, entry=third.entry)
        assert await shown_only_by(home, [second], [made_later, third]) == []
        assert [one.size for one in await shown_only_by(home, [second], [first, third])] == [2]
        assert [one.size for one in await shown_only_by(home, [first, second], [third])] == [2]


@pytest.mark.gate
async def test_a_clock_that_jumped_hides_no_snapshot_that_shows_a_version(tmp_path: Path) -> None:
    async with archive(tmp_path, "ann") as (_, home):
        first, second = await put_version(home, tmp_path, b"1"), await put_version(home, tmp_path, b"22")
        third, fourth = await home.service.make(), await put_version(home, tmp_path, b"333")
        ahead = replace(second, record=replace(second.record, created=2 * second.created))
        assert await shown_only_by(home, [third], [first, ahead, fourth]) == []
        assert len(await shown_only_by(home, [ahead, third], [first, fourth])) == 1


@pytest.mark.gate
async def test_the_other_snapshots_are_read_if_the_file_of_one_is_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with archive(tmp_path, "ann") as (_, home):
        first, second = await home.service.make(), await home.service.make()
        link = home.client.link

        async def lose(block: BlockId, **_: Any) -> memoryview:
            assert block == first.entry.root
            raise NotFoundError("No node has it.")

        fetch_several = link.fetch_several

        async def fetch_others(blocks: Sequence[BlockId]) -> dict[BlockId, memoryview]:
            return await fetch_several([block for block in blocks if block != first.entry.root])

        contents = await home.client.files.catalog.contents()
        assert await read_snapshots(link, contents) == [first, second]  # which caches the catalog's pages
        monkeypatch.setattr(link, "fetch", lose)
        monkeypatch.setattr(link, "fetch_several", fetch_others)
        assert await read_snapshots(link, contents) == [second]
        named = await read_snapshots(link, contents, with_unreadable=True)
        assert [one.id[:8] for one in named] == [first.id[:8], second.id[:8]] and named[0].lost


@pytest.mark.full
async def test_a_longer_series_is_rewritten_with_no_more_heads(tmp_path):
    heads = []
    for length in (2, 6):
        async with archive(tmp_path / str(length)) as (_, home):
            await home.put("one", "one")
            await home.put("two", "two")
            made = [await home.service.make() for _ in range(length)]
            catalog, device = home.client.files.catalog, made[0].device
            before = (await catalog.contents()).newest[device].sequence
            await home.service.remove_paths([PathRange.only("two")], made)
            heads.append((await catalog.contents()).newest[device].sequence - before)
            now = await read_snapshots(home.client.link, await catalog.contents())
            assert [await home.keys(one) for one in now] == [["one"]] * length
    assert heads[0] == heads[1]


@pytest.mark.gate
async def test_a_snapshot_stays_if_its_unfinished_replacement_was_removed_meanwhile(tmp_path, monkeypatch):
    async with archive(tmp_path) as (_, home):
        await home.put("one", "one")
        await home.put("two", "two")
        made, switch = await home.service.make(), SnapshotFiles.switch

        async def remove_first(files, pairs):
            await files.remove([new for new, _ in pairs])  # as a computer does that takes this one for gone
            await switch(files, pairs)

        monkeypatch.setattr(SnapshotFiles, "switch", remove_first)
        with pytest.raises(CapsaError, match="still in 1"):
            await home.service.remove_paths([PathRange.only("two")], [made])
        assert await read_snapshots(home.client.link, await home.client.files.catalog.contents()) == [made]
        assert await home.read(made, "one") == noise(30_000, "one")


@pytest.mark.safety
async def test_a_failure_while_removing_a_file_from_several_snapshots_loses_no_snapshot(tmp_path, monkeypatch):
    async with archive(tmp_path) as (_, home):
        await home.put("one", "one")
        await home.put("two", "two")
        first = await home.service.make()
        await home.put("three", "three")
        second, claim = await home.service.make(), Claimer.claim

        def claim_without_three(claimer, requests):
            return (claim_nothing if requests[0].version.key == "three" else claim)(claimer, requests)

        monkeypatch.setattr(Claimer, "claim", claim_without_three)
        with pytest.raises(UnreachableError, match="snapshot was not changed"):
            await home.service.remove_paths([PathRange.only("two")], [first, second])
        now = await read_snapshots(home.client.link, await home.client.files.catalog.contents())
        assert sorted([await home.keys(one) for one in now]) == [["one"], ["one", "three", "two"]]
