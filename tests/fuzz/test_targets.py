"""Every target takes thousands of inputs: no crash but a `CapsaError`, no hang, no more memory than is bounded."""

from __future__ import annotations

import importlib.util
import subprocess
import sys
import tracemalloc
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from capsa.errors import CapsaError
from tests.fuzz.mutations import mutations
from tests.fuzz.target import Target
from tests.fuzz.targets import TARGETS
from tests.variants import few

ROOT = Path(__file__).parents[2]
MEMORY_MAX = 48 * 1024 * 1024
SHARE = 20
"""Of the rounds, one in so many is in `make test`."""
TRACED = 50
"""Seeds, or a few more, that are fed while memory is traced, which is slow."""
LONG_ROUNDS = 40
"""Times more without coverage to go by."""
SECONDS = 30
"""For most targets, which keeps the whole long form within half an hour."""
SECONDS_OF_STORES = 180
OF_STORES = ("record header", "segment", "index row")
"""What an accident on a disk meets first, with nobody there to send it again."""


def feed(target: Target, rounds: int, seed: int) -> None:
    """Give it this many inputs."""
    for data in mutations(target.seeds(), rounds, seed):
        with suppress(CapsaError):
            target.run(data)


@pytest.mark.parametrize("target", TARGETS, ids=lambda target: target.name)
def test_a_little_garbage(target: Target) -> None:
    feed(target, target.rounds // SHARE, seed=0)


@pytest.mark.full
@pytest.mark.parametrize("target", TARGETS, ids=lambda target: target.name)
def test_fresh_garbage(target: Target, fresh_seed: int) -> None:
    feed(target, target.rounds, seed=fresh_seed)
    seeds = target.seeds()
    traced = replace(target, seeds=lambda: seeds[:: 1 + len(seeds) // TRACED])
    tracemalloc.start()
    try:
        feed(traced, 20, seed=1)
        assert tracemalloc.get_traced_memory()[1] < MEMORY_MAX
    finally:
        tracemalloc.stop()


@pytest.mark.long
@pytest.mark.parametrize("target", few(TARGETS, 0, rest="long"), ids=lambda target: target.name)
def test_much_garbage(target: Target, tmp_path: Path) -> None:
    """By coverage, for a while, where atheris is installed; else by chance."""
    if importlib.util.find_spec("atheris") is None:
        feed(target, LONG_ROUNDS * target.rounds, seed=2)
        return
    seconds = SECONDS_OF_STORES if target.name in OF_STORES else SECONDS
    options = [f"-max_total_time={seconds}", "-timeout=30", "-rss_limit_mb=1024", f"-artifact_prefix={tmp_path}/"]
    command = [sys.executable, "-m", "tests.fuzz.search", target.name, *options]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-4_000:]


def test_a_target_that_falls_over_is_noticed() -> None:
    def run(data: bytes) -> None:
        if data[:1] == b"\xff":
            raise KeyError("an error of no kind of ours")

    with pytest.raises(KeyError):
        feed(Target("weak", run, lambda: [b"abc"], 1_000), 1_000, seed=0)
