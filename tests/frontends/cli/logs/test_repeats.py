"""A log that nothing floods."""

from __future__ import annotations

import logging

import pytest

from capsa.frontends.cli.logs.writer import WINDOW_SECONDS, RepeatLimiter


def record(text: str, *args: object, level: int = logging.WARNING) -> logging.LogRecord:
    return logging.LogRecord("capsa.net", level, __file__, 1, text, args, None)


def test_the_same_message_is_told_once_a_minute_with_a_count() -> None:
    repeats = RepeatLimiter()
    told = [repeats.is_new(record("ended a session with %s", "ben"), at / 20) for at in range(1000)]
    assert told == [True] + [False] * 999
    assert repeats.ended(WINDOW_SECONDS - 1) == []
    [summary] = repeats.ended(WINDOW_SECONDS)
    assert summary.getMessage().startswith("ended a session with ben (left out 999 more")
    assert repeats.ended(1e9) == []
    assert repeats.is_new(record("ended a session with %s", "ben"), WINDOW_SECONDS)


def test_messages_that_differ_only_in_a_name_are_told_a_few_times() -> None:
    repeats = RepeatLimiter()
    assert sum(repeats.is_new(record("ended a session with %s", number), 0.0) for number in range(10_000)) == 20
    assert repeats.is_new(record("the disk is full"), 0.0)
    assert repeats.is_new(record("ended a session with %s", "ben", level=logging.ERROR), 0.0)
    [summary] = repeats.ended(WINDOW_SECONDS)
    assert "9,980" in summary.getMessage()


@pytest.mark.gate
def test_texts_that_are_never_the_same_take_no_more_and_more_memory() -> None:
    repeats = RepeatLimiter()
    assert sum(repeats.is_new(record(f"made up: {number}"), 0.0) for number in range(100_000)) < 2000
