"""Channels against lists: whatever is sent both ways, in whatever portions it moves, it arrives once and in turn."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from capsa.core.wire import frames
from capsa.core.wire.frames import Outgoing
from capsa.testing.transports import pattern
from tests.net.line import Side, join, settle
from tests.variants import some

SMALL, FRAME = 40, 100
SIZES = (1, SMALL, SMALL + 1, 2 * FRAME, 7 * FRAME + 1, 20_000)
sides = st.integers(0, 1)


class ChannelMachine(RuleBasedStateMachine):
    """Two channels, and what each was given to send."""

    @initialize(
        secure=st.booleans(),
        room=st.sampled_from([30_000, 300, 70]),
        portion=st.sampled_from([30_000, 19]),
        proven=st.booleans(),
    )
    def begin(self, secure: bool, room: int, portion: int, proven: bool) -> None:
        """`room` is there for bytes on their way; what is left at the end moves in portions of this size."""
        self.runner = asyncio.Runner()
        self.failures: list[dict[str, object]] = []
        self.runner.get_loop().set_exception_handler(lambda _, failure: self.failures.append(failure))
        self.portion = portion
        self.sides = (Side("near"), Side("far"))
        self.sent: tuple[list[bytes], list[bytes]] = ([], [])
        self.outgoing: dict[bytes, Outgoing] = {}
        self.count = 0
        self.run(lambda: join(*self.sides, secure=secure, room=room))
        if proven:
            self.settle()

    @rule(side=sides, size=st.sampled_from(SIZES))
    def send(self, side: int, size: int) -> None:
        """Also before the other side is proven: then it waits."""
        self.count += 1
        data = pattern(size + self.count)[self.count :]
        self.sent[side].append(data)
        self.outgoing[data] = self.run(lambda: self.sides[side].send(data))

    @rule(side=sides, size=st.sampled_from([1, 7, 64, 1_000]))
    def carry(self, side: int, size: int) -> None:
        self.run(lambda: self.sides[side].end.carry(size))

    @rule()
    def let_the_loop_turn(self) -> None:
        self.run(lambda: None)

    @rule(side=sides, number=st.integers(0, 5))
    def take_back(self, side: int, number: int) -> None:
        """What has not begun to leave never arrives; the rest does."""
        waiting = [data for data in self.sent[side] if self.outgoing[data].left]
        if number < len(waiting):
            data = waiting[number]
            begun = self.outgoing[data].begun
            assert self.run(lambda: self.sides[side].channel.withdraw(self.outgoing[data])) is not begun
            if not begun:
                self.sent[side].remove(data)

    @rule(side=sides)
    def pause(self, side: int) -> None:
        self.run(self.sides[side].channel.pause_reading)

    @rule(side=sides)
    def resume(self, side: int) -> None:
        self.run(self.sides[side].channel.resume_reading)

    @invariant()
    def nothing_fails_on_the_loop(self) -> None:
        assert not self.failures

    @invariant()
    def what_arrived_was_sent_in_this_order(self) -> None:
        for sent, receiver in zip(self.sent, reversed(self.sides), strict=True):
            for small in (True, False):
                arrived = [data for data in receiver.arrived if (len(data) <= SMALL) == small]
                assert arrived == [data for data in sent if (len(data) <= SMALL) == small][: len(arrived)]

    def teardown(self) -> None:
        """What is left arrives, also after one side has closed; then both have ended in order."""
        try:
            for side in self.sides:
                self.run(side.channel.resume_reading)
            self.settle()
            assert [len(side.arrived) for side in reversed(self.sides)] == list(map(len, self.sent))
            self.send(0, 2 * FRAME)
            self.run(self.sides[0].channel.close)
            self.settle()
            assert self.sides[1].arrived[-1:] == self.sent[0][-1:]
            assert not self.failures
            assert all(side.over and side.error is None for side in self.sides)
        finally:
            self.runner.close()

    def settle(self) -> None:
        self.runner.run(settle(*self.sides, portion=self.portion))

    def run[R](self, what: Callable[[], R]) -> R:
        """Do it on the loop, which then turns once."""

        async def do() -> R:
            result = what()
            await asyncio.sleep(0)
            return result

        return self.runner.run(do())


@pytest.fixture(autouse=True)
def small_frames(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frames, "SMALL_SIZE_MAX", SMALL)
    monkeypatch.setattr(frames, "FRAME_SIZE_MAX", FRAME)


def search(examples: int) -> None:
    """Let hypothesis look for a sequence after which something is lost, doubled or out of turn."""
    run_state_machine_as_test(ChannelMachine, settings=settings(max_examples=examples, stateful_step_count=40))


@pytest.mark.gate
def test_channels_and_lists_agree() -> None:
    search(some(60))


@pytest.mark.long
def test_channels_and_lists_agree_for_long() -> None:
    search(1_500)
