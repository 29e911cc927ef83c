"""Whole lives from fresh seeds."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from capsa.testing.swarm.command import run_seeds
from capsa.testing.swarm.plans import draw
from capsa.testing.swarm.reports import format_result
from capsa.testing.swarm.simulation import run_files
from tests.variants import few

LIVES = 10
AT_ONCE = 5
"""In one process, whose start takes as long as a seed."""


@pytest.mark.gate
@pytest.mark.parametrize("part", few(range(LIVES // AT_ONCE)))
def test_every_invariant_holds_in_fresh_lives(part: int, fresh_seed: int) -> None:
    first = fresh_seed + part * AT_ONCE
    failed = [result for result in run_seeds(range(first, first + AT_ONCE), jobs=1) if result.invariant]
    assert not failed, "\n".join(
        f"{format_result(result)}\n  PYTHONPATH=src .venv/bin/python -m capsa.testing.world --replay {result.seed}"
        for result in failed
    )


@pytest.mark.full
@pytest.mark.parametrize("seed", [772000047, 773000407], ids=["a copy is left", "none is left"])
def test_every_invariant_holds_when_a_write_is_lost_and_another_holder_is_gone(seed: int) -> None:
    result = run_files(draw(seed))
    assert not result.invariant, result.found


@pytest.mark.full
def test_every_invariant_holds_when_a_block_of_a_killed_put_rots() -> None:
    result = run_files(draw(1943))
    assert not result.invariant, result.found


@pytest.mark.full
def test_a_campaign_that_is_killed_leaves_nothing_behind() -> None:
    command = [sys.executable, "-m", "capsa.testing.world", "--seeds", "0-99", "--jobs", "2"]
    campaign = subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
    try:
        started = Path(f"/proc/{campaign.pid}/task/{campaign.pid}/children")
        give_up = time.monotonic() + 60
        while len(started.read_text().split()) < 3:  # two, and what multiprocessing counts its resources with
            assert time.monotonic() < give_up, "its processes do not start"
            time.sleep(0.05)
        campaign.kill()
        campaign.communicate(timeout=60)  # ends when nobody has its output open any more
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(campaign.pid, signal.SIGKILL)
