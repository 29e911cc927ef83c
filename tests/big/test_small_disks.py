"""The store on a small disk of its own: filled to the brim by somebody else, mounted read-only, owned by others."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from capsa.api.runtime import SystemEntropy, ThreadWorkers
from capsa.core.ids import OwnerId
from capsa.errors import DiskError, NoSpaceError
from capsa.frontends.cli.demo.processes import run
from capsa.stores.disk import SystemDisk
from capsa.stores.segments import SegmentStore
from capsa.stores.wrappers.quota import SpaceGuard
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import (
    ALICE,
    START,
    TestClock,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
    running,
)

pytestmark = pytest.mark.big
MIB = 1024 * 1024
LATER = START + 1e9


def remount(root: Path, how: str) -> None:
    subprocess.run(["mount", "-o", f"remount,{how}", str(root)], check=True)


@pytest.fixture
def workers() -> Iterator[ThreadWorkers]:
    made = ThreadWorkers()
    yield made
    made.close()


def make(root: Path, workers: ThreadWorkers) -> tuple[SegmentStore, SpaceGuard]:
    """As a node has it, with nothing set."""
    disk = SystemDisk(root)
    store = SegmentStore(disk, workers=workers, clock=TestClock(), entropy=SystemEntropy())
    guard = SpaceGuard(
        VerifyingStore(store), own=OwnerId(ALICE.public), disk=disk, workers=workers, spare=lambda: store.spare
    )
    return store, guard


def fill(root: Path) -> None:
    """Somebody else fills the disk to its last byte."""
    with (root / "others").open("ab", buffering=0) as file:
        for size in (MIB, 4096):
            try:
                while file.write(bytes(size)) == size:
                    pass
            except OSError:
                pass


async def test_a_disk_that_somebody_else_fills(small_disk: Path, workers: ThreadWorkers) -> None:
    store, guard = make(small_disk, workers)
    blocks = make_blocks(*[100_000] * 100)
    async with running(guard):
        await guard.put(claim_id(1), blocks)
        fill(small_disk)
        await guard.look()
        fitted = []
        for turn in range(20):
            with pytest.raises(NoSpaceError):
                for seed in range(10):  # into what was taken ahead, and not beyond
                    [large] = make_blocks(2 * MIB, seed=100 * turn + seed + 5)
                    await guard.put(claim_id(1), [large])
                    fitted.append(large)
            await guard.claim(claim_part(claim_id(2 + turn), blocks[:5]))
            await guard.release(release_of(claim_id(2 + turn)))
            assert await guard.get(blocks[turn][0]) == blocks[turn][1]
        await guard.bin(ids_of(blocks), LATER)
        await guard.discard(ids_of([*blocks, *fitted]), LATER)
        assert store.failure is None
        while await guard.compact():
            pass
        await guard.look()
        assert guard.free > 5 * MIB
        await guard.claim(claim_part(claim_id(100), blocks))
    (small_disk / "others").unlink()
    _, again = make(small_disk, workers)
    async with running(again):
        assert await again.missing(ids_of(blocks)) == ids_of(blocks)
        await again.put(claim_id(1), blocks)
        assert await again.claimed(ids_of(blocks)) == ids_of(blocks)


async def test_a_disk_that_is_mounted_read_only(small_disk: Path, workers: ThreadWorkers) -> None:
    _, guard = make(small_disk, workers)
    async with running(guard):
        await guard.put(claim_id(1), make_blocks(100))
    remount(small_disk, "ro")
    _, again = make(small_disk, workers)
    with pytest.raises(DiskError, match="mounted read-only"):
        await again.open()
    await again.close()
    remount(small_disk, "rw")
    _, again = make(small_disk, workers)
    async with running(again):
        assert await again.missing(ids_of(make_blocks(100))) == []


def test_a_home_on_a_disk_that_is_mounted_read_only(small_disk: Path) -> None:
    home = small_disk / "home"
    assert run(home, "init", "--no-passphrase", "--copies", "0").code == 0
    assert run(home, "put", __file__, "--as", "test").code == 0
    remount(small_disk, "ro")
    assert run(home, "status").code == 0
    assert run(home, "ls").last["key"] == "test"
    with tempfile.TemporaryDirectory() as folder:
        assert run(home, "get", "test", "-o", f"{folder}/back").code == 0
        assert Path(folder, "back").read_bytes() == Path(__file__).read_bytes()
    for words in (["put", __file__], ["doctor", "--rebuild"], ["rm", "test"]):
        outcome = run(home, *words)
        assert (outcome.code, outcome.last["error"]["kind"]) == (1, DiskError.kind), outcome
        assert "mounted read-only" in outcome.last["error"]["message"], outcome


@pytest.fixture
def everybodys() -> Iterator[Path]:
    """A folder that every user may enter and write to, which those of pytest are not."""
    with tempfile.TemporaryDirectory(prefix="capsa-everybodys-") as folder:
        Path(folder).chmod(0o777)
        yield Path(folder)


def test_a_segment_of_somebody_else(everybodys: Path) -> None:
    """The node's user may not open it, until somebody mends that."""
    assert os.geteuid() == 0, "this test becomes another user"
    script = """
import asyncio, os, sys
from pathlib import Path
from capsa.api.runtime import SystemEntropy, ThreadWorkers
from capsa.stores.disk import SystemDisk
from capsa.stores.segments import SegmentStore
from capsa.testing.store_cast import TestClock, claim_id, ids_of, make_blocks, running

async def main():
    workers = ThreadWorkers()
    store = SegmentStore(SystemDisk(Path(sys.argv[1])), workers=workers, clock=TestClock(), entropy=SystemEntropy())
    async with running(store):
        if sys.argv[2] == "put":
            await store.put(claim_id(1), make_blocks(100))
        print(len(await store.missing(ids_of(make_blocks(100)))), len(await store.damaged()))
    workers.close()

os.setuid(65534)
asyncio.run(main())
"""

    def told(what: str) -> str:
        done = subprocess.run(
            [sys.executable, "-c", script, str(everybodys), what], check=True, capture_output=True, text=True
        )
        return done.stdout.strip()

    assert told("put") == "0 0"
    segment = everybodys / "store" / "segments" / "0000000001.segment"
    os.chown(segment, 0, 0)
    segment.chmod(0o600)
    assert told("look") == "1 1"
    assert told("look") == "1 1"
    segment.chmod(0o644)
    assert told("look") == "0 0", "what may only be read is read"
