"""Where the log goes."""

from __future__ import annotations

import logging
import threading
from pathlib import Path

import pytest

from capsa.api.home.settings import HomeSettings
from capsa.frontends.cli.logs.setup import end_logging, start_logging


@pytest.mark.full
def test_a_log_file_begins_anew_and_takes_no_more_and_more_room(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    log = tmp_path / "node.log"
    start_logging(HomeSettings(log_file=str(log), log_size=10_000, log_files=3))
    try:
        for number in range(1000):
            logging.getLogger(f"capsa.{number}").info("message %d", number)
        logging.getLogger("another.library").info("chatter")
        logging.getLogger("capsa").warning("look here")
    finally:
        end_logging()  # which does not wait for long
        for thread in threading.enumerate():
            if thread.name == "capsa-log":
                thread.join()
    files = sorted(tmp_path.iterdir())
    assert [file.name for file in files] == ["node.log", "node.log.1", "node.log.2"]
    assert all(0 < file.stat().st_size <= 10_000 for file in files)
    assert log.read_text().endswith("WARNING capsa: look here\n") and "chatter" not in log.read_text()
    assert capsys.readouterr().err.count("\n") == 1
