"""Removing, through real nodes: whose claims end, which do not, and how many go at once."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from unittest import mock

import pytest

from capsa.client.commit import changes, removal
from capsa.client.commit.removal import Removed
from capsa.client.files.blocks import block_ids
from capsa.client.scan.jobs import Job, PutOptions
from capsa.client.scan.sources import FileSource, Fingerprint
from capsa.client.scan.walk import walk
from capsa.core.catalog.heads import Head
from capsa.core.catalog.view import PathView
from capsa.core.control import commands as c
from capsa.core.files.names import NotStoredError
from capsa.core.files.restore_paths import Selection
from capsa.errors import SurpriseError
from tests.node.liar import lying
from tests.node.network import SMALL, Client, job_of, live, noise, until, write


async def remove(client: Client, *paths: str, version: str | None = None) -> list[Removed]:
    return [removed async for removed in client.files.remover.remove(paths, version)]


async def remove_under(client: Client, prefix: str) -> list[Removed]:
    return [removed async for removed in client.files.remover.remove_under(Selection.of(prefix))]


async def paths_of(client: Client) -> list[str]:
    return [view.path async for view in (await client.files.catalog.contents()).scan()]


async def put_all(client: Client, folder: Path, names: Sequence[str], wish: PutOptions | None = None) -> None:
    jobs = [job_of(write(folder / name.replace("/", "_"), noise(50, name)), name) for name in names]
    assert all(one.error is None for one in [one async for one in client.files.put(jobs, wish or PutOptions())])


@pytest.mark.gate
async def test_a_path_that_holds_another_version_than_expected_keeps_all(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        await put_all(ann, tmp_path, ["film"])
        [refused] = [one async for one in ann.files.remover.remove(["film"], expected=lambda version: version is None)]
        assert isinstance(refused.error, SurpriseError)
        assert await paths_of(ann) == ["film"]


@pytest.mark.full
async def test_claims_end_at_home_and_with_holders_and_only_those(tmp_path: Path) -> None:
    source = write(tmp_path / "film", noise(20_000))
    async with (
        live(tmp_path, "ann bob cid", copies=2) as network,
        lying(network, "eye", capacity=0) as eye,
        network.client("ann") as ann,
    ):
        stored = await ann.put(source, "film")
        await ann.put(source, "twin")
        assert stored.cap is not None
        blocks = [block async for block in block_ids(ann.link, stored.cap, shape=SMALL)]
        [removed] = await remove(ann, "film")
        assert (removed.versions, removed.size, removed.withheld) == (1, 20_000, False)
        for holder in ("ann", "bob", "cid"):
            assert await eye.proven(holder, blocks) >= len(blocks) - 1, (
                "all but the root, with the name, is the twin's too"
            )
        await remove(ann, "twin")

        async def unclaimed() -> bool:
            return not any([await eye.proven(holder, blocks) for holder in ("ann", "bob", "cid")])

        await until(unclaimed)
        again = await ann.put(source, "film")
        assert (again.durable, again.wanted, again.unchanged) == (3, 3, False)
        for holder in ("ann", "bob", "cid"):
            assert await eye.proven(holder, blocks) == len(blocks)


@pytest.mark.gate
async def test_a_file_that_looks_as_it_did_is_stored_again(tmp_path: Path) -> None:
    source = write(tmp_path / "film", noise(20_000))

    def job() -> Job:
        return Job("film", lambda: FileSource(source), 20_000, fingerprint=Fingerprint.of(source.stat()))

    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        for _ in range(2):
            [stored] = [one async for one in ann.files.put([job()])]
            assert (stored.unchanged, stored.error) == (False, None)
            await remove(ann, "film")
        assert await paths_of(ann) == []


@pytest.mark.gate
async def test_many_go_with_few_heads_and_one_after_the_other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(removal, "PATHS_MAX", 16)
    names = [f"a/{number:03}" for number in range(50)]
    beside = ["a", "a-b/c", "a0"]
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        await put_all(ann, tmp_path, [*names, *beside[1:]])
        outcomes = await remove_under(ann, "a")
        assert [one.path for one in outcomes] == names
        assert await paths_of(ann) == beside[1:]
        [head] = (await ann.link.ask(c.Heads())).heads
        number = Head.parse(head, network.home("ann").network).sequence
        assert number == 1 + 4, "one for the puts, four for the removals"
        assert await remove_under(ann, "a") == []


@pytest.mark.full
async def test_a_large_folder_is_not_read_again_for_each_head(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(removal, "PATHS_MAX", 10)
    (tmp_path / "a" / "in").mkdir(parents=True)
    for number in range(200):
        write(tmp_path / "a" / "in" / f"{number:03}", b"x")
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        jobs = [found for found in walk(str(tmp_path / "a"), "a") if isinstance(found, Job)]
        assert len([one async for one in ann.files.put(jobs)]) == 200 + 2
        read = mock.Mock(wraps=PathView.of)
        monkeypatch.setattr(PathView, "of", read)
        assert len(await remove_under(ann, "a")) == 200
        assert read.call_count < 10 * 200, "20 heads, each after reading all keys, would be 20 * 200"
        assert not [view async for view in (await ann.files.catalog.contents()).scan_all() if view.metadata]


@pytest.mark.full
async def test_a_path_of_more_versions_than_one_head_takes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(removal, "VERSIONS_MAX", 3)
    monkeypatch.setattr(changes, "VERSIONS_MAX", 3)
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        for number in range(8):
            source = write(tmp_path / "film", noise(50, str(number)))
            assert [
                one.error async for one in ann.files.put([job_of(source, "film")], PutOptions(new_version=True))
            ] == [None]
        await put_all(ann, tmp_path, ["b", "c"])
        outcomes = await remove(ann, "film", "b", "none", "c")
        assert {one.path: (one.versions, one.size) for one in outcomes} == {
            "film": (8, 400),
            "b": (1, 50),
            "none": (0, 0),
            "c": (1, 50),
        }
        assert [type(one.error) for one in outcomes if one.error] == [NotStoredError]
        assert await paths_of(ann) == []


@pytest.mark.gate
async def test_two_commands_that_remove_the_same_at_once(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob", copies=1) as network:
        async with network.client("ann") as ann, network.client("ann") as other:
            await put_all(ann, tmp_path, ["a", "b"])
            first, second = await remove(ann, "a", "b"), await remove(other, "a", "b")
        assert [one.error is None for one in first] == [True, True]
        assert [type(one.error) for one in second] == [NotStoredError, NotStoredError]


@pytest.mark.gate
async def test_a_preview_removes_nothing(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        await put_all(ann, tmp_path, ["a/b", "a/c"])
        told = [one async for one in ann.files.remover.preview_under(Selection.of("a"))]
        told += [one async for one in ann.files.remover.preview(["a/b", "a"])]
        assert [(one.path, one.versions, one.error is None) for one in told] == [
            ("a/b", 1, True),
            ("a/c", 1, True),
            ("a/b", 1, True),
            ("a", 0, False),
        ]
        assert await paths_of(ann) == ["a/b", "a/c"]
