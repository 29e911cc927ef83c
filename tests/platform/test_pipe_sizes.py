"""Larger pipes to a child process."""

from __future__ import annotations

import sys
from asyncio.subprocess import PIPE

import pytest

from capsa.platform.processes import enlarge_pipes, start_group


@pytest.mark.full
@pytest.mark.parametrize("size", [1 << 20, -1], ids=["allowed", "refused"])
async def test_pipes_work_whatever_the_system_says_to_their_size(size):
    process = await start_group(sys.executable, "-c", "print(len(input()))", stdin=PIPE, stdout=PIPE)
    enlarge_pipes(process, size)
    assert int((await process.communicate(b"x" * 2_000_000 + b"\n"))[0]) == 2_000_000
    enlarge_pipes(process, size)  # the process has exited
