"""The endpoint for phones of a running node."""

from __future__ import annotations

import asyncio
import socket
import ssl
from pathlib import Path

import pytest

from capsa.frontends.http import phones
from capsa.frontends.http.phones import PhoneEndpoint, Phones


@pytest.mark.gate
async def test_an_endpoint_that_closes_can_be_opened_again(monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []

    def open_endpoint(root: Path) -> PhoneEndpoint:
        told.append("opened")
        return PhoneEndpoint(socket.socket(), "", ssl.create_default_context(), "")

    async def answer(endpoint: PhoneEndpoint) -> None:
        try:
            await asyncio.Event().wait()
        finally:  # a phone that plays a film is given a moment
            for _ in range(99):
                await asyncio.sleep(0)
            endpoint.listener.close()
            told.append("closed")

    monkeypatch.setattr(phones, "open_endpoint", open_endpoint)
    async with asyncio.TaskGroup() as tasks:
        access = Phones(Path(), tasks, answer)
        first, _ = await access.open(60)
        assert (await access.open(60))[0] is first
        access.close()
        access.close()
        second, _ = await access.open(60)
        assert second is not first
        access.close()
    assert told == ["opened", "closed", "opened", "closed"]
