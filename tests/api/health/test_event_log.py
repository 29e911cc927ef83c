"""The log of a home's node: what it saw of a real network, and why it ended."""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path

import pytest

from capsa.api.health import event_log
from capsa.api.home.settings import HomeSettings
from capsa.api.node_runner import run_home
from tests.node.network import live, until


@pytest.mark.gate
async def test_a_node_logs_its_start_who_is_there_and_its_end(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(event_log, "LOOK_SECONDS", 0.05)
    caplog.set_level(logging.INFO, "capsa")

    async def told() -> bool:
        """Whether Ann was seen; she may be there a moment before Ben's first look, or after it."""
        return any(" of 1 other node " in text or text.startswith("ann (") for text in caplog.messages)

    async with live(tmp_path, "ann") as network:
        address, home = network.address("ann"), network.home("ben").root
        settings = HomeSettings(listen=(), peers=(address,), capacity=10**9)
        ready = asyncio.Event()
        running = asyncio.ensure_future(run_home(home, settings, lambda _: ready.set()))
        await ready.wait()
        assert " started: node " in caplog.text and "stores up to 1.0 GB for others." in caplog.text
        await until(told)
        running.cancel("SIGTERM was received")
        with pytest.raises(asyncio.CancelledError):
            await running
        assert caplog.messages[-1].endswith("SIGTERM was received.")


async def test_a_disk_that_cannot_be_asked_once_is_asked_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_log, "LOOK_SECONDS", 0.0)
    failures, again = [OSError("Input/output error")], asyncio.Event()

    async def look() -> None:
        if failures:
            raise failures.pop()
        again.set()

    async with event_log.log_lifecycle(look), asyncio.timeout(10):
        await again.wait()
