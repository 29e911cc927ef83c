"""The short form of the torture, and what it rests on."""

from __future__ import annotations

import asyncio
import os
import signal
import struct
import subprocess
import sys
from contextlib import suppress
from itertools import islice
from pathlib import Path

import pytest

from tests.net.all_transports import WITHOUT_TLS
from tests.torture.account import Account, WrongError
from tests.torture.machines import send_signal
from tests.torture.network import compile_clock
from tests.torture.schedule import LANES, troubles
from tests.torture.watch import Look, Watch, check_flat

ROOT = Path(__file__).parents[2]

CLOCKS = """
import sys, time
for _ in sys.stdin:
    began = time.monotonic()
    time.sleep(0.01)
    print(time.time(), time.monotonic(), time.monotonic() - began, flush=True)
"""


@pytest.mark.parametrize("lane", LANES)
def test_a_seed_always_brings_the_same_troubles(lane: str) -> None:
    first, second, other = (list(islice(troubles(seed, lane), 20)) for seed in (1, 1, 2))
    assert first == second != other
    assert {trouble.what for trouble in first} == set(LANES[lane])


@pytest.mark.full
def test_a_command_that_is_killed_as_it_ends_keeps_its_exit_code() -> None:
    async def kill_too_late() -> int:
        process = await asyncio.create_subprocess_exec("true")
        with suppress(ChildProcessError):  # Until it has ended, and before the event loop hears of that.
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # noqa: ASYNC222 - the loop must not turn
        send_signal(process, signal.SIGKILL)
        return await process.wait()

    assert {asyncio.run(kill_too_late()) for _ in range(100)} == {0}


@pytest.mark.big
def test_the_wall_clock_jumps_alone(tmp_path: Path) -> None:
    clock = tmp_path / "clock"
    clock.write_bytes(bytes(8))
    environment = {**os.environ, "LD_PRELOAD": str(compile_clock(tmp_path)), "WRONG_CLOCK": str(clock)}
    words = [sys.executable, "-c", CLOCKS]
    with subprocess.Popen(words, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdin is not None and process.stdout is not None
        told = []
        for ahead in (0, 1_000_000, -1_000_000):
            with clock.open("r+b") as file:
                file.write(struct.pack("q", ahead))
            process.stdin.write("\n")
            process.stdin.flush()
            wall, steady, slept = map(float, process.stdout.readline().split())
            told.append((wall - steady - ahead, slept))
        process.stdin.close()
    assert max(offset for offset, _ in told) - min(offset for offset, _ in told) < 1
    assert all(slept >= 0.01 for _, slept in told)


@pytest.mark.parametrize("more", [Look(100, 0, 0), Look(0, 3, 0), Look(0, 0, 10)], ids=["memory", "threads", "files"])
def test_what_grows_on_and_on_is_a_leak(more: Look) -> None:
    def life(goes_on: bool) -> Watch:
        watch = Watch([])
        shares = [number / 100 if goes_on else min(number / 100, 0.25) for number in range(100)]
        watch.lives["ann", 1] = [
            Look(50 + share * more.resident_mib, round(3 + share * more.threads), round(20 + share * more.descriptors))
            for share in shares
        ]
        return watch

    check_flat(life(goes_on=False), Account())
    with pytest.raises(WrongError, match="leaks"):
        check_flat(life(goes_on=True), Account())


def test_sockets_that_an_outage_brings_are_a_leak_only_if_they_stay() -> None:
    def life(descriptors_afterwards: int) -> Watch:
        watch = Watch([])
        outage = [Look(50, 3, 40, is_in_outage=True)] * 45
        watch.lives["ann", 1] = [Look(50, 3, 30)] * 50 + outage + [Look(50, 3, descriptors_afterwards)] * 10
        return watch

    check_flat(life(descriptors_afterwards=30), Account())
    with pytest.raises(WrongError, match="leaks"):
        check_flat(life(descriptors_afterwards=35), Account())


@pytest.mark.big
@pytest.mark.parametrize(
    ("transport", "minutes"), [(transport, "3" if transport == "tcp" else "1") for transport in WITHOUT_TLS]
)
def test_minutes_of_torture(transport: str, minutes: str) -> None:
    words = [sys.executable, "-m", "tests.torture", "--minutes", minutes, "--seed", "2026", "--transport", transport]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
