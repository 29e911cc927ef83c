"""A command's line to its node breaks, and the command waits for the node to be back."""

from __future__ import annotations

import asyncio
from typing import cast

import pytest

from capsa.client.link import ControlClient
from capsa.core.control.commands import Greet
from capsa.core.messages import Done, Message
from capsa.errors import LostConnectionError, UnknownKindError, UnreachableError
from capsa.net.rpc import Reply
from capsa.net.session import Session
from capsa.testing.world.world import World, simulate


class Line:
    """A session whose call takes a while, and is lost as often as told."""

    def __init__(self, losses: int, seconds: float) -> None:
        self.calls = 0
        self.losses = losses
        self._seconds = seconds
        self.closed = False

    async def call(self, message: Message, payload: object = (), *, timeout: float) -> Reply:
        self.calls += 1
        await asyncio.sleep(self._seconds)
        if self.calls <= self.losses:
            raise LostConnectionError("The session ended before the answer came.")
        return Reply(Done(), memoryview(b""))


def over(line: Line, patience: float) -> ControlClient:
    async def connect() -> Session:
        return cast(Session, line)

    return ControlClient(connect, patience=patience)


async def test_patience_begins_when_the_line_breaks() -> None:
    """However long the question was under way."""
    line = Line(losses=1, seconds=0.05)
    assert await over(line, patience=0.04).ask(Greet()) == Done()
    assert line.calls == 2


async def test_patience_ends() -> None:
    line = Line(losses=10**9, seconds=0)
    with pytest.raises(LostConnectionError):
        await over(line, patience=0.0).ask(Greet())
    assert line.calls == 1


def test_a_node_that_stays_away_is_waited_for_once_until_it_has_answered_again() -> None:
    async def main(world: World) -> None:
        line = Line(losses=10**9, seconds=0)
        link = over(line, patience=30.0)
        with pytest.raises(LostConnectionError):
            await link.ask(Greet())
        line.calls = 0
        with pytest.raises(LostConnectionError):
            await link.ask(Greet())
        assert line.calls == 1
        for losses in (0, 3):
            line.calls, line.losses = 0, losses
            assert await link.ask(Greet()) == Done()

    simulate(main, 1)


async def test_of_many_that_wait_for_the_node_one_dials() -> None:
    dials = 0

    async def connect() -> Session:
        nonlocal dials
        dials += 1
        await asyncio.sleep(0)
        raise UnreachableError("Nobody is there.")

    link = ControlClient(connect, patience=0.0)
    outcomes = await asyncio.gather(*(link.ask(Greet()) for _ in range(50)), return_exceptions=True)
    assert [type(outcome) for outcome in outcomes] == [LostConnectionError] * 50
    assert dials == 1


async def test_an_older_node_is_told_of_in_one_sentence() -> None:
    class Older(Line):
        async def call(self, message: Message, payload: object = (), *, timeout: float) -> Reply:
            raise UnknownKindError("This kind of message (170) is not known here.")

    with pytest.raises(UnknownKindError, match="The running node is an older version") as caught:
        await over(Older(losses=0, seconds=0), patience=0.0).ask(Greet())
    assert "capsa restart" in caught.value.hint
