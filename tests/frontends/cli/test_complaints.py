"""What the event loop complains of."""

from __future__ import annotations

import asyncio
import errno
import subprocess
import sys

import pytest

from capsa.frontends.cli.runner import LoopErrorHandler


async def test_scarce_descriptors_are_told_once_and_in_a_sentence(caplog: pytest.LogCaptureFixture) -> None:
    LoopErrorHandler().install()
    for _ in range(100):
        error = OSError(errno.EMFILE, "Too many open files")
        asyncio.get_running_loop().call_exception_handler({"message": "out of system resource", "exception": error})
    assert caplog.messages == ["cannot accept connections for now: Too many open files"]
    assert not caplog.records[0].exc_info


async def test_a_fault_is_a_line_without_a_traceback(caplog: pytest.LogCaptureFixture) -> None:
    LoopErrorHandler().install()
    error = ValueError("a fault\nof ours")
    asyncio.get_running_loop().call_exception_handler({"message": "it broke", "exception": error})
    assert "it broke" in caplog.text and "of ours" in caplog.text
    assert caplog.text.count("\n") == 1 and not caplog.records[0].exc_info


async def test_a_fault_is_told_in_full_to_who_asks(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CAPSA_DEBUG", "1")
    LoopErrorHandler().install()
    error = ValueError("a fault of ours")
    asyncio.get_running_loop().call_exception_handler({"message": "it broke", "exception": error})
    assert caplog.records[0].exc_info and caplog.records[0].exc_info[1] is error


CANCELLED_DIALS = """
import asyncio, socket
from capsa.frontends.cli.runner import run
from capsa.net.transports.grpc import GrpcTransport

async def leave_a_dial_behind(silent):
    dial = asyncio.create_task(GrpcTransport().dial(f"grpc://127.0.0.1:{silent.getsockname()[1]}", None))
    accepted, _ = await asyncio.to_thread(silent.accept)
    return dial, accepted

with socket.create_server(("127.0.0.1", 0)) as silent:
    kept = [run(leave_a_dial_behind(silent)) for _ in range(100)]
"""


@pytest.mark.full
def test_late_events_of_grpc_for_an_earlier_loop_are_no_fault() -> None:
    done = subprocess.run([sys.executable, "-c", CANCELLED_DIALS], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
