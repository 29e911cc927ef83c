"""The index of names says what the catalog says, whatever happened to either; and tells others nothing."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.api.runtime import ThreadWorkers
from capsa.client.search import index
from capsa.client.search.index import FOLDER, NameIndex
from capsa.core.catalog.entries import Entry, VersionEntry
from capsa.core.files.pages import MEDIA_TYPE_SNAPSHOT, Kind
from capsa.core.ids import NodeId
from capsa.core.search.patterns import parse_pattern
from capsa.core.search.selection import Hit, Query, Scope
from tests.client.search.catalogs import KEYS, Catalogs, find, lines, scanned
from tests.core.catalog.samples import DESKTOP, LAPTOP, longer, removal, version
from tests.variants import some

WORDS = ("sea", "Sea", "caf\u00e9", "cafe\u0301", "lake", "\u00df", "sea.jpg", "\U0001f30a")


@pytest.fixture
def workers() -> Iterator[ThreadWorkers]:
    made = ThreadWorkers()
    yield made
    made.close()


def some_entries(rng: random.Random, device: NodeId, sequence: int, known: list[VersionEntry]) -> list[Entry]:
    """New versions and removals, also of what only another device has."""
    paths = ["/".join(rng.choices(WORDS, k=rng.randint(1, 3))) for _ in range(rng.randint(1, 30))]
    made = [version(path, sequence, place, device=device) for place, path in enumerate(paths)]
    ended = rng.sample(known, min(len(known), rng.randint(0, 5)))
    known += made
    made.append(replace(version(".capsa-snapshots/a", sequence, 99, device=device), media_type=MEDIA_TYPE_SNAPSHOT))
    return [*made, *(removal(one, sequence, 100 + place, device=device) for place, one in enumerate(ended))]


@pytest.mark.gate
@pytest.mark.parametrize("seed", range(some(6)))
async def test_it_says_what_a_scan_of_the_catalog_says(
    seed: int, tmp_path: Path, workers: ThreadWorkers, monkeypatch: pytest.MonkeyPatch
) -> None:
    rng, catalogs, known = random.Random(seed), Catalogs(), list[VersionEntry]()
    monkeypatch.setattr(index, "PART_PATHS", 7)
    for sequence in range(1, 12):
        device = rng.choice((LAPTOP, DESKTOP))
        entries = some_entries(rng, device, sequence, known)
        catalogs.add(device, *entries)
        if rng.random() < 0.7:
            assert await lines(tmp_path, catalogs, workers) == await scanned(catalogs)
    for text in ("sea", "*.jpg", "**/Sea/*", "cafe", "lake/"):
        pattern = parse_pattern(text)
        query = Query(pattern, Scope.ALL)
        every = [] if pattern.only_folders else await scanned(catalogs)
        wanted = [(one[0], one[4]) for one in every if pattern.fits(pattern.fold(one[0]))]
        hits = await find(tmp_path, catalogs, query, workers)
        assert [(hit.path, hit.removed) for hit in hits if not hit.path.endswith("/")] == wanted
        current = [one[0] for one in await scanned(catalogs) if not one[4]]
        folders = {path[: place + 1] for path in current for place, sign in enumerate(path) if sign == "/"}
        fitting = sorted(folder for folder in folders if pattern.fits(pattern.fold(folder[:-1])))
        assert sorted(hit.path for hit in hits if hit.path.endswith("/")) == fitting


@pytest.mark.gate
async def test_only_new_leaves_are_read(tmp_path: Path, workers: ThreadWorkers) -> None:
    catalogs = Catalogs()
    catalogs.add(LAPTOP, *(version(f"{place:05}") for place in range(2000)))
    catalogs.add(DESKTOP, version("00000", device=DESKTOP), version("01999", device=DESKTOP))
    await lines(tmp_path, catalogs, workers)
    every = set(catalogs.fetched)
    catalogs.fetched.clear()
    await lines(tmp_path, catalogs, workers)
    leaves = every - set(catalogs.fetched)
    assert len(leaves) > 100
    catalogs.fetched.clear()
    catalogs.add(DESKTOP, version("00001", 2, device=DESKTOP))
    assert await lines(tmp_path, catalogs, workers) == await scanned(catalogs)
    catalogs.fetched.clear()
    catalogs.add(LAPTOP, version("01000", 2))
    assert "01000" in [hit.path for hit in await find(tmp_path, catalogs, Query(), workers)]
    assert not leaves & set(catalogs.fetched)


async def test_a_removal_may_come_before_what_it_removes(tmp_path: Path, workers: ThreadWorkers) -> None:
    catalogs, film = Catalogs(), version("film")
    catalogs.add(DESKTOP, removal(film, device=DESKTOP))
    assert await lines(tmp_path, catalogs, workers) == []
    assert await find(tmp_path, catalogs, Query(), workers) == []
    catalogs.add(LAPTOP, film, longer(version("grown")).known)  # type: ignore[arg-type]
    assert await lines(tmp_path, catalogs, workers) == await scanned(catalogs) != []


@pytest.mark.gate
@pytest.mark.parametrize("step", [23, pytest.param(1, marks=pytest.mark.full)])
async def test_damage_anywhere_is_repaired_in_silence(step: int, tmp_path: Path, workers: ThreadWorkers) -> None:
    catalogs = Catalogs()
    catalogs.add(LAPTOP, version("a/one"), version("b/two"), removal(version("b/two")))
    wanted = await scanned(catalogs)
    assert await lines(tmp_path, catalogs, workers) == wanted
    files = {path: path.read_bytes() for path in (tmp_path / FOLDER).iterdir()}
    assert len(files) == 2
    for path, whole in files.items():
        for place in range(0, len(whole), step):
            path.write_bytes(whole[:place] + bytes((whole[place] ^ 1,)) + whole[place + 1 :])
            assert await lines(tmp_path, catalogs, workers) == wanted
            assert await lines(tmp_path, catalogs, workers) == wanted
        for size in (0, 1, len(whole) // 2, len(whole) - 1):
            path.write_bytes(whole[:size])
            assert await lines(tmp_path, catalogs, workers) == wanted
        path.unlink()
        assert await lines(tmp_path, catalogs, workers) == wanted
        assert await lines(tmp_path, catalogs, workers) == wanted
        assert {path: path.read_bytes() for path in (tmp_path / FOLDER).iterdir()} == files


@pytest.mark.gate
async def test_a_disk_that_takes_nothing_and_others_who_write_only_slow_it_down(
    tmp_path: Path, workers: ThreadWorkers
) -> None:
    catalogs = Catalogs()
    catalogs.add(LAPTOP, *(version(f"{place:03}") for place in range(300)))
    wanted = await scanned(catalogs)
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / FOLDER).write_bytes(b"in the way")
    assert await lines(tmp_path / "full", catalogs, workers) == wanted
    several = await asyncio.gather(*(lines(tmp_path, catalogs, workers) for _ in range(5)))
    assert several == [wanted] * 5
    catalogs.add(LAPTOP, version("new", 2))
    with NameIndex(tmp_path, KEYS, workers, catalogs.contents())._write_lock():
        assert await lines(tmp_path, catalogs, workers) == await scanned(catalogs)


async def test_nothing_on_the_disk_tells_a_name(tmp_path: Path, workers: ThreadWorkers) -> None:
    catalogs = Catalogs()
    catalogs.add(LAPTOP, version("letters/love.txt"))
    await lines(tmp_path, catalogs, workers)
    written = b"".join(path.name.encode() + path.read_bytes() for path in (tmp_path / FOLDER).iterdir())
    assert b"love" not in written and b"text/plain" not in written
    assert {path.stat().st_mode & 0o777 for path in (tmp_path / FOLDER).iterdir()} == {0o600}


async def test_types_sizes_times_and_scopes_narrow_it_down(tmp_path: Path, workers: ThreadWorkers) -> None:
    catalogs, gone = Catalogs(), version("old/gone.txt")
    folder = version("old/empty", kind=Kind.FOLDER)
    catalogs.add(LAPTOP, version("a.txt"), version("a.txt", 2), gone, removal(gone), folder)

    async def keys(query: Query) -> list[str]:
        return [hit.path for hit in await find(tmp_path, catalogs, query, workers)]

    everything = ["a.txt", "old/empty", "old/gone.txt"]
    assert await keys(Query()) == everything
    assert await keys(Query(scope=Scope.ALL)) == ["a.txt", *everything]
    assert await keys(Query(scope=Scope.CURRENT)) == everything[:2]
    assert await keys(Query(scope=Scope.DELETED)) == everything[2:]
    assert await keys(Query(parse_pattern("*"), type="folder")) == ["old/", "old/empty"]
    assert await keys(Query(type="text")) == ["a.txt", "old/gone.txt"] == await keys(Query(type="text/plain"))
    assert await keys(Query(type="plain")) == ["a.txt", "old/gone.txt"]
    assert await keys(Query(type="tex")) == [] == await keys(Query(type="link"))
    assert await keys(Query(larger=999, smaller=1001, newer=1.7e9, older=1.8e9)) == everything
    for none in (Query(larger=1000), Query(smaller=1000), Query(newer=1.7e9 + 1), Query(older=1.7e9)):
        assert await keys(none) == []
    assert await find(tmp_path, catalogs, Query(parse_pattern("gone")), workers) == [
        Hit("old/gone.txt", Kind.FILE, "text/plain", 1000, 1_700_000_000_000_000_000, removed=True)
    ]
