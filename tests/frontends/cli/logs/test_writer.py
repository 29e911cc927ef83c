"""The thread that writes the log: it holds up nobody."""

from __future__ import annotations

import logging
from threading import Event

import pytest

from capsa.frontends.cli.logs.writer import LogWriter


class Clogged(logging.Handler):
    """Takes one message, and waits: a pipe that nobody reads."""

    def __init__(self) -> None:
        super().__init__()
        self.free = Event()
        self.told: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.free.wait()
        self.told.append(record.getMessage())


@pytest.mark.gate
def test_a_log_that_nobody_reads_stops_no_node_and_its_gap_is_told() -> None:
    outlet = Clogged()
    writer = LogWriter([outlet], close_seconds=0.01)
    for number in range(30_000):
        writer.handle(logging.LogRecord("capsa", logging.INFO, __file__, 1, f"message {number}", (), None))
    writer.close()  # gives up
    outlet.free.set()
    while not any("messages are missing here" in text for text in outlet.told):
        assert len(outlet.told) < 30_000
    assert outlet.told[0] == "message 0"


def test_a_message_whose_arguments_do_not_fit_ends_no_log() -> None:
    outlet = Clogged()
    outlet.free.set()
    writer = LogWriter([outlet])
    writer.handle(logging.LogRecord("library", logging.INFO, __file__, 1, "%d blocks", ("many",), None))
    writer.handle(logging.LogRecord("capsa", logging.INFO, __file__, 1, "all is well", (), None))
    writer.close()
    assert outlet.told == ["%d blocks", "all is well"]
