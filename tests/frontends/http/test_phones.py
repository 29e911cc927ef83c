"""The door for phones of a running node."""

from __future__ import annotations

import asyncio
import socket
import ssl
from pathlib import Path

import pytest

from capsa.frontends.http import phones
from capsa.frontends.http.phones import Door, Phones


@pytest.mark.gate
async def test_a_door_that_closes_can_be_opened_again(monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []

    def open_door(root: Path) -> Door:
        told.append("opened")
        return Door(socket.socket(), "", ssl.create_default_context(), "")

    async def answer(door: Door) -> None:
        try:
            await asyncio.Event().wait()
        finally:  # a phone that plays a film is given a moment
            for _ in range(99):
                await asyncio.sleep(0)
            door.listener.close()
            told.append("closed")

    monkeypatch.setattr(phones, "open_door", open_door)
    async with asyncio.TaskGroup() as tasks:
        door = Phones(Path(), tasks, answer)
        first, _ = await door.open(60)
        assert (await door.open(60))[0] is first
        door.close()
        door.close()
        second, _ = await door.open(60)
        assert second is not first
        door.close()
    assert told == ["opened", "closed", "opened", "closed"]
